//! Whole clusters in virtual time, with the figures that the paper publishes.

mod attacks;
mod relays;

use std::time::Duration;

use qlab_bft::quorum::Quorum;
use qlab_driver::cluster::Cluster;
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{
    Batch, Command, Event, Input, NodeId, NodeSet, Protocol, Refusal, Request, Sequence, SessionId, Ticket,
    Wire,
};
use qlab_keys::{Authentication, Keyring, MAC_BYTES, Signature};
use qlab_parts::Configuration;
use qlab_system::System;
use qlab_system::formulas::Places;

use crate::block::{Block, body_bytes_max};
use crate::certificate::{Certificate, Qc, Tc, Vote};
use crate::message::Message;
use crate::rounds::Round;
use crate::{CommitRule, Config, Jolteon, Leader};

const TIMEOUT: Duration = Duration::from_millis(500);

struct World {
    cluster: Cluster<Jolteon>,
    config: Config,
    requests: u64,
}

impl World {
    fn new(replicas: usize, config: Config) -> Self {
        let config = Config { keys: Keyring::simulated(replicas, 2, 1), ..config };
        Self { cluster: Cluster::new(replicas, &config), config, requests: 0 }
    }

    /// A new request of a client. Its MAC is invalid at those in `invalid_at`.
    fn request(&mut self, client: u16, invalid_at: &[usize]) -> Input<Message> {
        self.requests += 1;
        let request =
            Request::Write(Batch::of(SessionId::owned(client, 1), Sequence(self.requests), &[b"x"]));
        let mut proof = self.config.keys.prover(client, Authentication::Macs).prove(&request).to_vec();
        invalid_at.iter().for_each(|replica| proof[replica * MAC_BYTES] ^= 1);
        Input::Request { ticket: Ticket(1), request, proof: proof.into() }
    }

    fn send(&mut self, client: u16, invalid_at: &[usize]) {
        let request = self.request(client, invalid_at);
        self.cluster.members.iter_mut().for_each(|member| member.give(request.clone()));
    }

    fn write(&mut self, count: usize) {
        for _ in 0..count {
            self.send(0, &[]);
            self.cluster.settle();
        }
    }

    /// One message delay.
    fn deliver(&mut self) {
        self.cluster.members.iter_mut().for_each(|member| while member.sync() {});
        self.cluster.deliver();
    }

    fn applied(&self) -> Vec<u64> {
        self.cluster.members.iter().map(|member| member.state.index.0).collect()
    }

    fn total(&self, counter: &str) -> u64 {
        self.cluster.members.iter().map(|member| member.counter(counter)).sum()
    }
}

fn all_kinds() -> impl Iterator<Item = Config> {
    [Leader::Rotating, Leader::Stable].into_iter().flat_map(|leader| {
        [CommitRule::TwoChain, CommitRule::ThreeChain].map(|commit_rule| Config {
            leader,
            commit_rule,
            ..Config::default()
        })
    })
}

fn stable() -> Config {
    Config { leader: Leader::Stable, ..Config::default() }
}

#[test]
fn a_commit_takes_five_message_delays_and_seven_with_three_chains() {
    for config in all_kinds() {
        let published = if config.commit_rule == CommitRule::TwoChain { 5 } else { 7 };
        let mut world = World::new(4, config);
        world.send(0, &[]);
        let delays = (1..20).find(|_| {
            world.deliver();
            world.applied() == [1; 4]
        });
        assert_eq!(delays, Some(published));
    }
}

#[test]
fn the_formula_adds_the_client_and_half_a_round_of_waiting() {
    let round_trip = Duration::from_millis(200);
    let between = (0..4).map(|from| (0..4).map(|to| round_trip * u32::from(from != to)).collect()).collect();
    let places = Places { between, from_clients: vec![round_trip; 4] };
    let delays = all_kinds().map(|config| {
        let latency = (Jolteon::formulas(&config).latency)(&Jolteon::ABOUT, &places, Some(0));
        (latency.unwrap().as_millis() + 1) / 10
    });
    assert_eq!(Vec::from_iter(delays), [80, 100, 80, 100]);
}

#[test]
fn a_block_takes_two_messages_for_each_peer_and_a_write_one_proof_at_each_replica() {
    for replicas in (4..=31).step_by(3) {
        let mut world = World::new(replicas, Config::default());
        world.write(5);
        assert_eq!((world.applied(), world.total("blocks")), (vec![5; replicas], 15));
        assert_eq!(world.total("messages"), 15 * 2 * (replicas as u64 - 1));
        assert_eq!(world.total("messages"), world.cluster.delivered as u64);
        assert_eq!(world.total("proofs"), 5 * replicas as u64);
    }
}

#[test]
fn an_entry_of_pbft_takes_n_times_as_many_messages() {
    for replicas in (4..=31).step_by(3) {
        let keys = Keyring::simulated(replicas, 1, 1);
        let request = Request::Write(Batch::of(SessionId::owned(0, 1), Sequence(1), &[b"x"]));
        let proof = keys.prover(0, Authentication::Macs).prove(&request);
        let mut cluster = Cluster::<qlab_pbft::Pbft>::new(replicas, &qlab_pbft::Config::new(keys));
        cluster.members[0].give(Input::Request { ticket: Ticket(1), request, proof });
        cluster.settle();
        assert!(cluster.members.iter().all(|member| member.state.index.0 == 1));
        assert_eq!(cluster.delivered, 2 * replicas * (replicas - 1));
    }
}

#[test]
fn a_crashed_leader_costs_two_timeouts_in_each_rotation() {
    for config in all_kinds().filter(|config| config.leader == Leader::Rotating) {
        let mut world = World::new(4, Config { batching: false, ..config });
        world.cluster.disconnected.insert(NodeId(3));
        (0..100).for_each(|_| world.send(0, &[]));
        world.cluster.settle();
        let commits_after = (1..=40).filter(|_| {
            let before = world.applied()[0];
            world.cluster.pass(TIMEOUT / 5);
            world.applied()[0] > before
        });
        assert_eq!(Vec::from_iter(commits_after), [10, 20, 30, 40]);
    }
}

#[test]
fn a_timer_starts_with_its_request_until_a_rotation_has_had_no_timeout() {
    for config in all_kinds().filter(|config| config.leader == Leader::Rotating) {
        let mut world = World::new(4, config);
        world.cluster.disconnected.insert(NodeId(3));
        world.write(2);
        world.cluster.pass(10 * TIMEOUT);
        for _ in 0..8 {
            let before = world.applied()[0];
            world.write(1);
            world.cluster.pass(2 * TIMEOUT);
            assert_eq!(world.applied()[..3], [before + 1; 3]);
        }

        world.cluster.disconnected.remove(NodeId(3));
        world.cluster.pass(10 * TIMEOUT);
        world.write(3);
        let [messages, blocks] = ["messages", "blocks"].map(|counter| world.total(counter));
        world.write(1);
        assert_eq!(world.total("messages") - messages, 2 * 3 * (world.total("blocks") - blocks), "no vouch");
    }
}

#[test]
fn early_vouches_start_no_timer_for_the_retry_of_an_executed_request() {
    let mut world = World::new(10, Config::default());
    world.cluster.disconnected.insert(NodeId(0));
    world.write(1);
    world.cluster.pass(2 * TIMEOUT);
    let request = world.request(0, &[]);
    // Another request is first at replica 3, so only its peers vouch for this one.
    let other = world.request(1, &[]);
    world.cluster.members[3].give(other.clone());
    for input in [&request, &other] {
        world.cluster.members.iter_mut().for_each(|member| member.give(input.clone()));
    }
    world.cluster.settle();
    assert!(world.cluster.members[1..].iter().all(|member| member.core().mempool.len() == 0));

    world.cluster.members[3].give(request);
    assert_eq!(world.cluster.members[3].core().view_deadline(), None);
}

#[test]
fn an_idle_cluster_proposes_nothing_and_each_replica_sends_one_message_in_an_interval() {
    let mut world = World::new(7, Config::default());
    world.write(1);
    world.cluster.pass(2 * TIMEOUT);
    let before = world.total("messages");
    world.cluster.pass(20 * TIMEOUT);
    assert_eq!(
        [world.total("messages") - before, world.total("blocks"), world.total("timeouts")],
        [7 * 100, 3, 0]
    );
}

#[test]
fn rotating_leaders_are_never_named_to_clients() {
    let mut world = World::new(4, Config::default());
    world.write(8);
    assert!(
        world.cluster.members.iter().all(|member| member.refusals.is_empty() && member.events.is_empty())
    );
}

#[test]
fn a_stable_leader_that_ignores_one_client_is_replaced_although_it_serves_another() {
    let mut world = World::new(4, stable());
    world.cluster.network =
        Box::new(|_, _, message| (!matches!(message, Message::Relay(_))).then_some(message));
    world.send(1, &[0]);
    for _ in 0..8 {
        world.write(1);
        world.cluster.pass(TIMEOUT / 5);
    }
    assert_eq!(world.applied(), [9; 4]);
    assert_eq!(world.cluster.members[2].core().leader(), Some(NodeId(1)));
}

#[test]
fn a_stable_leader_cannot_restart_timers_by_sending_blocks_out_of_order() {
    let mut world = World::new(4, stable());
    world.send(1, &[0]);
    for turn in 0..8 {
        let mut is_first = true;
        world.cluster.network = Box::new(move |_, to, message| {
            let is_aimed_at = to.0 == 1 + turn % 3 && matches!(message, Message::Proposal { .. });
            (!(is_aimed_at && std::mem::take(&mut is_first) || matches!(message, Message::Relay(_))))
                .then_some(message)
        });
        world.write(1);
        world.cluster.pass(TIMEOUT / 5);
    }
    assert_eq!(world.cluster.members[2].core().leader(), Some(NodeId(1)));
}

#[test]
fn a_doubt_does_not_make_a_stable_leader_wait_for_vouches() {
    let mut world = World::new(4, stable());
    world.cluster.members[0].give(Input::Message { from: NodeId(3), message: Message::Doubt });
    world.write(1);
    assert_eq!(world.applied(), [1; 4]);
}

#[test]
fn a_request_that_only_a_rotating_leader_has_costs_no_round() {
    let mut world = World::new(4, Config::default());
    let request = world.request(0, &[]);
    world.cluster.members[0].give(request.clone());
    world.cluster.settle();
    world.cluster.pass(TIMEOUT / 50);
    assert_eq!(world.applied(), [1; 4]);
    world.cluster.members[1..].iter_mut().for_each(|member| member.give(request.clone()));
    world.cluster.pass(4 * TIMEOUT);
    assert_eq!((world.applied(), world.total("timeouts")), (vec![1; 4], 0), "late copies are ignored");
}

#[test]
fn a_late_request_fills_its_outline_while_the_whole_proposal_is_under_way() {
    let mut world = World::new(4, Config::default());
    world.cluster.network =
        Box::new(|_, _, message| (!matches!(message, Message::WantProposal(_))).then_some(message));
    let request = world.request(0, &[]);
    world.cluster.members[0].give(request.clone());
    world.cluster.settle();
    world.cluster.pass(TIMEOUT / 50);
    assert_eq!(world.applied(), [0; 4]);
    world.cluster.members[1..].iter_mut().for_each(|member| member.give(request.clone()));
    world.cluster.settle();
    assert_eq!(world.applied(), [1; 4]);
}

#[test]
fn a_single_replica_that_has_had_a_late_request_makes_no_later_one_wait_for_a_timer() {
    for is_vouch_first in [false, true] {
        let mut world = World::new(4, Config::default());
        let late = world.request(0, &[]);
        world.cluster.members[..3].iter_mut().for_each(|member| member.give(late.clone()));
        world.cluster.settle();
        world.cluster.pass(TIMEOUT / 4);
        world.cluster.members[3].give(late);
        world.cluster.pass(TIMEOUT / 4);
        let is_high =
            Vec::from_iter(world.cluster.members.iter().map(|it| it.core().intake.lateness.is_high));
        assert_eq!(is_high, [false, false, false, true]);

        // Each replica leads at least once, and no time passes.
        for written in 2..10 {
            let request = world.request(0, &[]);
            world.cluster.members[3].give(request.clone());
            if is_vouch_first {
                world.cluster.settle();
            }
            world.cluster.members[..3].iter_mut().for_each(|member| member.give(request.clone()));
            world.cluster.settle();
            assert_eq!(world.applied(), [written; 4]);
        }
    }
}

#[test]
fn echoes_start_no_timer_for_the_retry_of_an_executed_request() {
    let mut world = World::new(4, Config::default());
    let request = world.request(0, &[]);
    world.cluster.members.iter_mut().for_each(|member| member.give(request.clone()));
    let requests = Vec::from_iter(world.cluster.members[3].core().mempool.first().map(|it| *it.digest()));
    world.cluster.settle();
    assert_eq!((world.applied(), requests.len()), (vec![1; 4], 1));

    for member in &mut world.cluster.members[2..] {
        for from in [NodeId(0), NodeId(1)] {
            member.give(Input::Message { from, message: Message::Vouch { requests: requests.clone() } });
        }
        member.give(request.clone());
        assert!(!member.core().mempool.is_confirmed(&requests[0]));
    }
}

#[test]
fn macs_that_are_valid_only_at_the_leaders_cost_one_round() {
    let mut world = World::new(4, Config::default());
    for _ in 0..6 {
        (0..4).for_each(|valid| world.send(1, &Vec::from_iter((0..4).filter(|other| *other != valid))));
        world.write(1);
        world.cluster.pass(2 * TIMEOUT);
    }
    assert_eq!((world.applied(), world.total("timeouts")), (vec![6; 4], 4));
}

#[test]
fn a_replica_catches_up_by_blocks_or_by_a_snapshot_and_keeps_that_across_a_restart() {
    for retained_log_bytes in [0, 1 << 20] {
        let config = Config {
            checkpoint_bytes: 5_000,
            snapshot_log_bytes: 5_000,
            fetched_bytes: 1,
            retained_log_bytes,
            ..stable()
        };
        let mut world = World::new(4, config);
        world.cluster.disconnected.insert(NodeId(3));
        world.write(50);
        world.cluster.disconnected = NodeSet::EMPTY;
        world.cluster.pass(2 * TIMEOUT);
        let members = &mut world.cluster.members;
        let has_installed = members[3].events.iter().any(|event| matches!(event, Event::Installed(_)));
        assert_eq!((has_installed, members[3].state), (retained_log_bytes == 0, members[0].state));
        assert!(members[0].needed_records().count() < 100, "the journal keeps all 150 blocks");
        let state = members[0].state;
        members.iter_mut().for_each(|member| member.restart());
        world.cluster.pass(TIMEOUT);
        assert!(world.cluster.members.iter().all(|member| member.state == state));
    }
}

#[test]
fn replicas_stop_while_no_checkpoint_becomes_stable_and_then_go_on() {
    let mut world = World::new(4, Config { checkpoint_bytes: 2_000, ..Config::default() });
    world.cluster.network =
        Box::new(|_, _, message| (!matches!(message, Message::Checkpoint { .. })).then_some(message));
    world.write(100);
    assert!(world.total("blocks") < 60);
    world.cluster.network = qlab_driver::cluster::reliable();
    world.cluster.pass(TIMEOUT);
    assert!(world.cluster.members.iter().all(|member| member.core().mempool.len() == 0));
}

#[test]
fn rotating_leaders_push_back_until_rounds_stall() {
    let mut world = World::new(4, Config::default());
    (0..10).for_each(|_| world.send(0, &[]));
    world.deliver();
    assert_eq!(world.cluster.members[2].core().backlog(), 9);
    world.cluster.disconnected = NodeSet::first(4);
    world.cluster.pass(TIMEOUT);
    assert_eq!(world.cluster.members[2].core().backlog(), 0);
}

#[test]
fn a_client_beyond_its_share_is_refused_and_another_is_not() {
    let mut world = World::new(4, Config { client_bytes_max: 1, ..Config::default() });
    [0, 0, 1].into_iter().for_each(|client| world.send(client, &[]));
    assert_eq!(world.cluster.members[1].refusals, [Refusal::Busy]);
}

#[test]
fn the_default_share_holds_the_backlog_of_an_open_loop() {
    let mut world = World::new(4, Config::default());
    let prover = world.config.keys.prover(0, Authentication::Macs);
    let put = Command::Put { key: &[0; 24], value: &[0; 256] }.to_bytes();
    let member = &mut world.cluster.members[2];
    for sequence in 1..=65_536 {
        let request = Request::Write(Batch::of(SessionId::owned(0, 1), Sequence(sequence), &[&put]));
        member.give(Input::Request { ticket: Ticket(1), proof: prover.prove(&request), request });
    }
    assert_eq!(member.refusals.len(), 0);
}

#[test]
fn the_largest_block_fits_a_frame_beside_either_certificate() {
    for replicas in [4, 31, 64] {
        let quorum = Quorum::of(NodeSet::first(replicas));
        let (signer, signature) = (NodeId(0), Signature([0; 64]));
        let qc = Qc::new(Certificate {
            of: Vote::default(),
            signatures: vec![(signer, signature); quorum.certificate()],
        });
        let tc =
            Tc { round: Round(1), signatures: vec![(signer, (Round(1), signature)); quorum.certificate()] };
        let block = Block::new(Round(2), qc.clone(), qlab_bft::request::Requests::null());
        let fetched = Message::Blocks { blocks: vec![block.clone()], qc, ends_answer: true };
        for message in [fetched, Message::Proposal { block, tc: Some(tc.into()) }] {
            assert!(message.to_bytes().len() + body_bytes_max(quorum) <= FRAME_BYTES_MAX);
        }
    }
}

#[test]
fn a_size_that_tolerates_nothing_is_refused_with_those_that_do() {
    let error = Config::default().validate(3).unwrap_err();
    assert_eq!(error.to_string(), "3 replicas are not 3f + 1: choose 4, 7, 10, …");
}
