//! The election of Omni-Paxos under the three partial partitions of its paper, whichever replica is the follower that they name.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use qlab_driver::cluster::Cluster;
use qlab_kernel::{Command, Event, Input, NodeId, NodeSet};
use qlab_paxos::MultiPaxos;
use qlab_paxos::multi::{Config, Election, Message};

const ROUND: Duration = Duration::from_millis(150);

/// A cluster and its leader.
fn cluster(replicas: usize) -> (Cluster<MultiPaxos>, usize) {
    let mut cluster =
        Cluster::<MultiPaxos>::new(replicas, &Config { election: Election::Omni, ..Config::default() });
    cluster.pass(4 * ROUND);
    let leader =
        cluster.members.iter().position(|member| member.core().is_leader()).expect("a replica leads");
    (cluster, leader)
}

fn cut(cluster: &mut Cluster<MultiPaxos>, is_cut: impl Fn(usize, usize) -> bool + 'static) {
    cluster.network =
        Box::new(move |from, to, message| (!is_cut(from.0.into(), to.0.into())).then_some(message));
}

fn write(cluster: &mut Cluster<MultiPaxos>, node: usize, session: u64) -> bool {
    let before = cluster.members[node].state.index;
    cluster.members[node].ask(session, 1, Command::Put { key: b"key", value: b"value" });
    cluster.settle();
    cluster.members[node].state.index > before
}

/// Expects that a replica commits a write after so many rounds, and that no election follows. Returns that replica.
fn expect_stable_leader(cluster: &mut Cluster<MultiPaxos>, rounds: u32) -> usize {
    let elections = |cluster: &Cluster<MultiPaxos>| {
        let events = cluster.members.iter().flat_map(|member| &member.events);
        events.filter(|event| matches!(event, Event::Campaigned(_))).count()
    };
    cluster.pass(rounds * ROUND);
    let leader = (0..cluster.members.len()).find(|node| write(cluster, *node, 2)).expect("a replica commits");
    let before = elections(cluster);
    cluster.pass(50 * ROUND);
    assert!(write(cluster, leader, 3) && elections(cluster) == before, "leadership is not stable");
    leader
}

#[test]
fn the_only_replica_that_reaches_a_quorum_is_elected() {
    for after in 1..5 {
        let (mut cluster, leader) = cluster(5);
        let follower = (leader + after) % 5;
        cut(&mut cluster, move |from, to| from != follower && to != follower);
        assert_eq!(expect_stable_leader(&mut cluster, 5), follower);
    }
}

#[test]
fn it_is_also_elected_if_its_log_is_behind() {
    for after in 1..5 {
        let (mut cluster, leader) = cluster(5);
        let follower = (leader + after) % 5;
        cut(&mut cluster, move |from, to| {
            [from, to] == [leader, follower] || [to, from] == [leader, follower]
        });
        assert!(write(&mut cluster, leader, 1));
        cut(&mut cluster, move |from, to| [from, to].contains(&leader) || ![from, to].contains(&follower));
        assert_eq!(expect_stable_leader(&mut cluster, 4), follower);
    }
}

#[test]
fn a_replica_that_is_behind_learns_several_slots_in_a_round_trip_despite_a_small_window() {
    let config = Config { election: Election::Omni, window_bytes: 1, ..Config::default() };
    let mut cluster = Cluster::<MultiPaxos>::new(3, &config);
    cluster.disconnected.insert(NodeId(0));
    cluster.pass(4 * ROUND);
    assert!((1..=80).all(|session| write(&mut cluster, 2, session)));
    let questions = Rc::new(Cell::new(0));
    let counted = Rc::clone(&questions);
    cluster.disconnected = NodeSet::EMPTY;
    cluster.network = Box::new(move |_, _, message| {
        counted.set(counted.get() + u32::from(matches!(message, Message::Learn { .. })));
        Some(message)
    });
    cluster.pass(4 * ROUND);
    assert_eq!(cluster.members[0].state.index, cluster.members[2].state.index);
    assert!((1..=12).contains(&questions.get()), "{questions:?}");
}

#[test]
fn the_ends_of_a_chain_do_not_outbid_each_other() {
    for after in 1..3 {
        let (mut cluster, leader) = cluster(3);
        let middle = 3 - leader - (leader + after) % 3;
        cut(&mut cluster, move |from, to| from != middle && to != middle);
        expect_stable_leader(&mut cluster, 4);
    }
}

#[test]
fn a_ring_of_one_way_links_keeps_a_leader() {
    let (mut cluster, leader) = cluster(5);
    let ring = [leader, (leader + 1) % 5, (leader + 2) % 5];
    cut(&mut cluster, move |from, to| (0..3).any(|at| (ring[(at + 1) % 3], ring[at]) == (from, to)));
    expect_stable_leader(&mut cluster, 8);
}

#[test]
fn a_successor_is_not_outbid_after_a_transfer() {
    let (mut cluster, leader) = cluster(3);
    let successor = (leader + 1) % 3;
    cluster.members[leader].give(Input::Yield { to: Some(NodeId(successor as u16)) });
    assert_eq!(expect_stable_leader(&mut cluster, 1), successor);
}

#[test]
fn a_candidate_whose_disk_stalls_is_outbid() {
    let mut cluster =
        Cluster::<MultiPaxos>::new(3, &Config { election: Election::Omni, ..Config::default() });
    // The last replica has the highest ballot, and never syncs.
    for _ in 0..1_500 {
        cluster.members.iter_mut().for_each(|member| member.pass(Duration::from_millis(1)));
        while cluster.members[..2].iter_mut().any(|member| member.sync()) || cluster.deliver() {}
    }
    assert!(cluster.members[2].events.iter().any(|event| matches!(event, Event::Campaigned(_))));
    assert!(cluster.members[..2].iter().any(|member| member.core().is_leader()));
}

#[test]
fn a_transfer_to_any_acceptor_passes_over_one_that_has_just_failed() {
    for (failed, living) in [(1, 2), (2, 1)] {
        let (mut cluster, leader) = cluster(3);
        let (failed, living) = ((leader + failed) % 3, (leader + living) % 3);
        cut(&mut cluster, move |from, to| from == failed || to == failed);
        cluster.members[leader].give(Input::Yield { to: None });
        cluster.settle();
        assert!(cluster.members[living].core().is_leader());
    }
}

#[test]
fn a_transfer_waits_for_no_timeout_if_the_last_value_or_its_acknowledgement_was_lost() {
    for (is_named, is_value_lost) in [(false, true), (false, false), (true, true), (true, false)] {
        let (mut cluster, leader) = cluster(3);
        let (failed, living) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.disconnected.insert(NodeId(failed as u16));
        cut(&mut cluster, move |_, to| (to == living) == is_value_lost);
        assert!(!write(&mut cluster, leader, 1));
        cut(&mut cluster, |_, _| false);
        cluster.members[leader].give(Input::Yield { to: is_named.then_some(NodeId(living as u16)) });
        cluster.pass(Config::default().heartbeat_interval);
        assert!(cluster.members[living].core().is_leader(), "{is_named}, {is_value_lost}");
    }
}
