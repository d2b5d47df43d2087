//! A correct stable leader stays, whatever a faulty client and a Byzantine replica do with vouches and relays.

use qlab_bft::request::ClientRequest;
use qlab_kernel::{Input, NodeId, NodeSet};

use super::{TIMEOUT, World, stable};
use crate::message::{ITEMS_MAX, Message};

const BYZANTINE: NodeId = NodeId(3);

/// Four replicas. The test speaks for the last one.
fn world() -> World {
    let mut world = World::new(4, stable());
    world.cluster.disconnected.insert(BYZANTINE);
    world
}

fn copy(input: &Input<Message>) -> ClientRequest {
    let Input::Request { request, proof, .. } = input else { panic!("not a request") };
    ClientRequest::new(request.clone(), proof.clone()).unwrap()
}

fn vouch(from: NodeId, request: &Input<Message>) -> Input<Message> {
    Input::Message { from, message: Message::Vouch { requests: vec![*copy(request).digest()] } }
}

fn relay(from: NodeId, request: &Input<Message>) -> Input<Message> {
    Input::Message { from, message: Message::Relay(copy(request)) }
}

fn vouched_relay(from: NodeId, request: &Input<Message>) -> [Input<Message>; 3] {
    [vouch(NodeId(2), request), vouch(BYZANTINE, request), relay(from, request)]
}

#[test]
fn a_stable_leader_gets_a_request_that_it_lacks_from_its_peers_and_stays() {
    let mut world = World::new(7, stable());
    world.send(1, &[0, 6]);
    world.cluster.pass(10 * TIMEOUT);
    assert_eq!((world.applied(), world.total("timeouts")), (vec![1; 7], 0));
}

#[test]
fn no_delay_of_a_vouch_makes_a_replica_time_out() {
    let outcomes = (0..50).map(|tenths| {
        let mut world = world();
        let request = world.request(1, &[0]);
        world.cluster.members[1].give(request.clone());
        world.cluster.pass(3 * TIMEOUT);
        world.cluster.members[2].give(request.clone());
        world.cluster.pass(TIMEOUT * tenths / 10);
        world.cluster.members[2].give(vouch(BYZANTINE, &request));
        world.cluster.pass(6 * TIMEOUT);
        (world.applied()[0], world.total("timeouts"))
    });
    let outcomes = std::collections::BTreeSet::from_iter(outcomes);
    assert_eq!(outcomes, [(0, 0), (1, 0)].into(), "the request is executed or forgotten");
}

#[test]
fn a_relay_does_not_repeat_an_executed_request() {
    let mut world = world();
    let request = world.request(1, &[0]);
    world.cluster.members[1..3].iter_mut().for_each(|member| member.give(request.clone()));
    for _ in 0..50 {
        for input in [vouch(BYZANTINE, &request), relay(BYZANTINE, &request)] {
            world.cluster.members[..3].iter_mut().for_each(|member| member.give(input.clone()));
        }
        world.cluster.pass(TIMEOUT / 10);
    }
    assert_eq!(world.applied(), [1, 1, 1, 0]);
}

#[test]
fn a_leader_proposes_the_clients_copy_of_a_relayed_request_at_once() {
    let mut world = World::new(7, stable());
    let corrupt = world.request(1, &[0, 1, 2, 3, 4, 5, 6]);
    world.cluster.members[0].give(vouch(NodeId(1), &corrupt));
    vouched_relay(BYZANTINE, &corrupt).into_iter().for_each(|input| world.cluster.members[0].give(input));
    world.cluster.settle();
    assert_eq!((world.cluster.members[0].core().mempool.len(), world.total("blocks")), (1, 0));
    world.requests = 0;
    let intact = world.request(1, &[]);
    world.cluster.members[0].give(intact);
    world.cluster.settle();
    assert_eq!(world.applied(), [1; 7]);
}

#[test]
fn only_the_latest_relay_of_each_peer_is_kept() {
    let mut world = world();
    world.cluster.disconnected = NodeSet::first(4);
    let requests = [(); 4].map(|()| world.request(1, &[]));
    let member = &mut world.cluster.members[1];
    member.give(requests[1].clone());
    vouched_relay(BYZANTINE, &requests[1]).into_iter().for_each(|input| member.give(input));
    let relays = [(NodeId(2), &requests[0])].into_iter().chain(requests.iter().map(|it| (BYZANTINE, it)));
    relays.flat_map(|(from, request)| vouched_relay(from, request)).for_each(|input| member.give(input));
    assert_eq!(
        requests.map(|it| member.core().mempool.contains(copy(&it).digest())),
        [true, true, false, true]
    );
}

#[test]
fn a_request_behind_more_than_one_message_of_vouches_is_executed_when_its_timer_runs() {
    let mut world = world();
    for _ in 0..ITEMS_MAX {
        let other = world.request(1, &[]);
        world.cluster.members[1].give(other);
    }
    let request = world.request(1, &[]);
    world.cluster.members[2].give(request.clone());
    for input in [vouch(BYZANTINE, &request), relay(BYZANTINE, &request), vouch(BYZANTINE, &request)] {
        world.cluster.pass(TIMEOUT * 3 / 10);
        world.cluster.members[1].give(input);
    }
    world.cluster.network = Box::new(|from, _, message| {
        (from != NodeId(2) || !matches!(message, Message::Relay(_))).then_some(message)
    });
    world.cluster.pass(2 * TIMEOUT);
    assert_eq!((world.applied(), world.total("timeouts")), (vec![1, 1, 1, 0], 0));
}

#[test]
fn a_flood_of_relays_causes_few_vouches() {
    let mut world = world();
    let request = world.request(1, &[]);
    let [first, second, relay] = vouched_relay(BYZANTINE, &request);
    [first, second]
        .into_iter()
        .chain(vec![relay; 5_000])
        .for_each(|input| world.cluster.members[1].give(input));
    assert!((3..1_000).contains(&world.total("messages")));
}

#[test]
fn a_relay_does_not_displace_the_request_of_a_running_timer() {
    let mut world = world();
    let requests = [(); 3].map(|()| world.request(1, &[]));
    let member = &mut world.cluster.members[1];
    requests
        .iter()
        .flat_map(|request| vouched_relay(BYZANTINE, request))
        .for_each(|input| member.give(input));
    assert_eq!(
        requests.map(|it| member.core().mempool.is_confirmed(copy(&it).digest())),
        [true, false, true]
    );
}

#[test]
fn vouches_that_a_fault_has_delayed_make_no_replica_time_out() {
    let mut world = world();
    let request = world.request(1, &[]);
    world.cluster.members[2].give(request.clone());
    world.cluster.pass(TIMEOUT);
    [0, 1].into_iter().for_each(|peer| world.cluster.members[2].give(vouch(NodeId(peer), &request)));
    assert!(world.cluster.members[2].core().view_deadline().is_some());
    world.cluster.pass(6 * TIMEOUT);
    assert_eq!((world.cluster.members[2].core().mempool.len(), world.total("timeouts")), (0, 0));
}
