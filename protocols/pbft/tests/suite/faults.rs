//! Crashes, lost messages, Byzantine replicas, and clients with partly invalid proofs.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use qlab_driver::cluster::reliable;
use qlab_kernel::limits::SNAPSHOT_CHUNK_BYTES;
use qlab_kernel::{Event, Index, Lsn, NodeId, NodeSet, Request, Term};
use qlab_keys::{Digest, MAC_BYTES};
use qlab_pbft::{Config, Message, Record};

use crate::world::{SECOND, World, as_received, clients, config, lose, partly_valid, proposal, signed};

/// Frequent checkpoints and snapshots, and no executed entries kept for replicas that are behind.
fn small() -> Config {
    let (snapshot_log_bytes, retained_log_bytes) = (300, 0);
    Config {
        log_window: 16,
        checkpoint_entries: 4,
        window_entries: 4,
        snapshot_log_bytes,
        retained_log_bytes,
        ..config()
    }
}

/// Replica 3 was down while the others executed 50 entries. Snapshots have so many chunks.
fn lagging_replica(chunks: usize) -> World {
    let mut world = World::new(small());
    for member in &mut world.members {
        member.snapshot_bytes += chunks * SNAPSHOT_CHUNK_BYTES;
    }
    world.disconnected.insert(NodeId(3));
    world.write_in_turn(0, clients(50));
    world.members[3].restart();
    world.disconnected = NodeSet::EMPTY;
    world
}

#[test]
fn checkpoints_become_stable_and_the_journal_releases_old_records() {
    let mut world = World::new(small());
    world.write_in_turn(0, clients(40));
    world.pass(SECOND);
    for (place, node) in world.members.iter().enumerate() {
        assert_eq!(world.core(place).stable(), Index(40));
        let records = node.needed_records().count();
        assert!(records < 20, "{records} records are kept");
    }
}

#[test]
fn a_primary_with_conflicting_proposals_is_replaced_and_replicas_agree() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    let (one, two) = (world.write(1), world.write(2));
    let first = Message::PrePrepare(proposal(0, 1, as_received(one.clone())));
    let second = Message::PrePrepare(proposal(0, 1, as_received(two.clone())));
    world.receive(1, 0, first.clone());
    world.receive(2, 0, first.clone());
    world.receive(3, 0, second.clone());
    world.receive(1, 0, second);
    world.settle();
    assert!(
        world.members[1].events.contains(&Event::Misbehaved(NodeId(0))),
        "replica 1 received both proposals"
    );
    world.ask_all(one);
    world.ask_all(two);
    // The next primary has both requests executed, in one entry or two.
    world.run_until(10 * SECOND, |world| (1..4).all(|place| world.commands(place) == 2));
    assert!(world.core(1).view() > Term(0));
}

#[test]
fn a_disconnected_replica_catches_up_by_retransmission() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(3)].into_iter().collect();
    world.write_in_turn(0, clients(20));
    assert_eq!(world.executed(3).len(), 0);
    world.disconnected = NodeSet::EMPTY;
    world.pass(SECOND);
    assert!(world.have_executed(0..4, 20), "{}", world.summary());
    assert!(!world.members[3].events.iter().any(|event| matches!(event, Event::Installed(_))));
}

#[test]
fn a_replica_that_was_down_for_long_installs_a_snapshot() {
    let mut world = lagging_replica(0);
    world.pass(2 * SECOND);
    assert_eq!(world.core(3).executed(), Index(50), "{}", world.summary());
    assert!(world.members[3].events.iter().any(|event| matches!(event, Event::Installed(_))));
    world.write_in_turn(0, clients(10));
    world.pass(SECOND);
    assert_eq!(world.core(3).executed(), Index(60));
    assert_eq!(world.core(3).stable(), Index(60));
}

#[test]
fn a_replica_without_checkpoint_messages_receives_the_proof_of_stability() {
    let mut world = World::new(small());
    lose(&mut world, |_, to, message| to == NodeId(3) && matches!(message, Message::Checkpoint { .. }));
    world.write_in_turn(0, clients(4));
    world.pass(SECOND);
    assert_eq!(world.core(0).stable(), Index(4));
    assert_eq!(world.core(3).stable(), Index(4), "{}", world.summary());
}

#[test]
fn a_snapshot_transfer_continues_after_its_senders_restart() {
    let mut world = lagging_replica(12);
    // More pieces than one answer has arrive.
    let pieces = Cell::new(0);
    lose(&mut world, move |_, _, message| {
        matches!(message, Message::State { .. }) && pieces.replace(pieces.get() + 1) >= 9
    });
    world.pass(SECOND);
    assert!(world.core(3).executed() < Index(48));
    (0..3).for_each(|place| world.members[place].restart());
    world.network = reliable();
    world.run_until(5 * SECOND, |world| world.core(3).executed() == Index(50));
}

/// Replaces the pieces of a snapshot, or their hashes, by wrong ones.
fn forged(message: Message) -> Message {
    match message {
        Message::State { mut chunk } => {
            chunk.bytes = vec![7; chunk.bytes.len()].into();
            Message::State { chunk }
        }
        Message::StateHashes { seq, offset, digests } => {
            Message::StateHashes { seq, offset, digests: vec![Digest::default(); digests.len()] }
        }
        other => other,
    }
}

#[test]
fn a_byzantine_replica_cannot_prevent_a_snapshot_transfer() {
    for byzantine in 0..3 {
        let mut world = lagging_replica(12);
        world.network = Box::new(move |from, _, message| {
            Some(if from == NodeId(byzantine) { forged(message) } else { message })
        });
        world.run_until(5 * SECOND, |world| world.core(3).executed() == Index(50));
        assert!(world.members[3].events.contains(&Event::Installed(Index(48))));
    }
}

#[test]
fn the_sender_of_a_wrong_snapshot_piece_is_reported() {
    let mut world = lagging_replica(0);
    // The source of the pieces sends wrong ones; the hashes from the others are correct.
    world.network = Box::new(|_, _, message| match message {
        Message::State { .. } => Some(forged(message)),
        other => Some(other),
    });
    world.pass(2 * SECOND);
    assert!(world.members[3].events.iter().any(|event| matches!(event, Event::Misbehaved(_))));
    assert_eq!(world.core(3).executed(), Index::ZERO, "{}", world.summary());
    world.network = reliable();
    world.run_until(5 * SECOND, |world| world.core(3).executed() == Index(50));
}

#[test]
fn a_replica_far_behind_catches_up_while_others_execute_requests() {
    let mut world = lagging_replica(12);
    for _ in 0..300 {
        world.write_in_turn(0, clients(1));
        world.pass(Duration::from_millis(10));
    }
    let (others_executed, own_executed) = (world.core(0).executed(), world.core(3).executed());
    assert!(own_executed.0 + 16 > others_executed.0, "{}", world.summary());
}

#[test]
fn a_primary_leaves_its_view_if_its_proposal_is_not_executed() {
    let mut world = World::new(config());
    // Replica 1 sends nothing, and votes do not reach the primary: only the primary waits for the entry.
    lose(&mut world, |from, to, message| {
        let is_vote = matches!(message, Message::Prepare { .. } | Message::Commit { .. });
        is_vote && to == NodeId(0) || from == NodeId(1)
    });
    world.write_to(0, 1);
    world.run_until(10 * SECOND, |world| world.core(0).view() > Term(0));
}

#[test]
fn requests_doubted_by_different_replicas_cost_no_view() {
    let mut world = World::new(config());
    for (client, unconvinced) in [(1, 1), (2, 2), (3, 3)] {
        let convinced: Vec<usize> = (0..4).filter(|place| *place != unconvinced).collect();
        let request = partial(&mut world, client, &convinced);
        world.ask_all(request);
    }
    world.run_until(10 * SECOND, |world| world.have_executed(0..4, 1));
    world.write_to_all(0);
    world.pass(5 * SECOND);
    assert_eq!(world.core(1).view(), Term(0), "{}", world.summary());
    assert!((0..4).all(|place| world.commands(place) == 4), "{}", world.summary());
}

#[test]
fn a_restarted_primary_votes_for_the_next_view() {
    let mut world = World::new(config());
    world.write_in_turn(0, clients(5));
    world.members[0].restart();
    world.pass(SECOND);
    assert_eq!(world.core(0).view(), Term(1));
    world.write_to_all(1);
    world.run_until(10 * SECOND, |world| world.have_executed(1..4, 6));
    world.run_until(10 * SECOND, |world| world.core(0).executed() == world.core(1).executed());
}

#[test]
fn an_entry_of_a_new_view_is_executed_after_restarts_although_no_client_waits() {
    let mut world = World::new(config());
    lose(&mut world, |_, to, message| match message {
        // The new primary proposes the request a second time.
        Message::PrePrepare(proposal) => proposal.view == Term(1),
        Message::Prepare { view: Term(1), .. } => to == NodeId(2),
        Message::Commit { view, .. } => *view == Term(0) || to != NodeId(3),
        _ => false,
    });
    world.write_to(0, 0);
    world.run_until(SECOND, |world| world.core(3).executed() > Index(0));
    assert!((0..3).all(|place| world.core(place).executed() == Index(0)));
    // Replica 1 was the primary and leaves its view. Replica 2 may not prepare the entry again. Replica 0 holds a certificate.
    (0..3).for_each(|place| world.members[place].restart());
    world.network = reliable();
    world.run_until(5 * SECOND, |world| {
        (0..3).all(|place| world.core(place).executed() >= world.core(3).executed())
    });
}

#[test]
fn an_accepted_entry_binds_after_a_restart_without_the_record_of_its_view() {
    let mut world = World::new(config());
    let (one, two) = (world.write(1), world.write(2));
    let first = proposal(3, 1, as_received(one));
    let entered = Record::Entered { view: Term(3) };
    world.members[0].journal = vec![(Lsn(7), Record::Accepted(first)), (Lsn(8), entered)];
    world.members[0].restart();
    let second = Message::PrePrepare(proposal(3, 1, as_received(two)));
    world.receive(0, 3, second);
    world.settle();
    assert!(world.members[0].events.contains(&Event::Misbehaved(NodeId(3))), "{}", world.summary());
}

/// A request whose proof is valid only at these replicas.
fn partial(world: &mut World, client: u16, convinced: &[usize]) -> (Request, Bytes) {
    let (request, proof) = world.write(client);
    (request, partly_valid(&proof, |place| convinced.contains(&place)))
}

#[test]
fn a_proof_valid_at_the_primary_and_one_backup_is_sufficient() {
    let mut world = World::new(config());
    let request = partial(&mut world, 1, &[0, 2]);
    world.ask(0, request);
    world.settle();
    assert!(world.have_executed(0..4, 1), "{}", world.summary());
    assert_eq!(world.core(0).view(), Term(0));
}

#[test]
fn proofs_valid_only_at_the_primary_cost_at_most_one_view_per_primary() {
    let mut world = World::new(config());
    for _ in 0..30 {
        let primary = world.members.iter().position(|node| node.core().is_primary());
        if let Some(primary) = primary {
            let request = partial(&mut world, 3, &[primary]);
            world.ask(primary, request);
        }
        world.write_to_all(1);
        world.pass(3 * SECOND);
    }
    assert!(world.core(1).view() <= Term(4), "{}", world.summary());
    assert!(world.have_executed(0..4, 25), "requests of other clients are not executed: {}", world.summary());
}

/// The primary has proposed a request of client 3 that no backup can authenticate. A request of client 1 waits.
fn stalled_first_view() -> World {
    let mut world = World::new(config());
    let stalling = partial(&mut world, 3, &[0]);
    world.ask(0, stalling);
    world.settle();
    world.write_to_all(1);
    world
}

#[test]
fn a_new_primary_proposes_no_request_of_a_bad_client_without_support() {
    let mut world = stalled_first_view();
    world.run_until(10 * SECOND, |world| world.executed(2).len() == 1);
    assert_eq!(world.core(2).view(), Term(1), "{}", world.summary());
    assert!(world.core(2).is_in_bad_standing(3));
    // No doubts reach replica 2, which becomes the primary.
    lose(&mut world, |from, _, message| from == NodeId(1) || matches!(message, Message::Doubt { .. }));
    let waits = partial(&mut world, 3, &[2]);
    world.ask(2, waits);
    world.settle();
    world.write_to_all(1);
    world.run_until(10 * SECOND, |world| world.executed(2).len() == 2);
    world.disconnected = [NodeId(1)].into_iter().collect();
    world.pass(3 * SECOND);
    assert_eq!(world.core(2).view(), Term(2), "{}", world.summary());
    let sent = Rc::new(Cell::new(0));
    let counted = Rc::clone(&sent);
    lose(&mut world, move |from, _, _| {
        counted.set(counted.get() + u32::from(from == NodeId(2)));
        false
    });
    world.pass(SECOND);
    assert!(sent.get() < 100, "doubts make replica 2 relay the request repeatedly");
}

/// One backup vouches, one doubts and one is down. The primary withholds the request, so the first backup must not wait for it.
#[test]
fn a_request_that_is_neither_vouched_for_nor_doubted_enough_costs_no_view() {
    let mut world = stalled_first_view();
    world.run_until(10 * SECOND, |world| world.core(1).is_primary());
    assert!(world.core(1).is_in_bad_standing(3));
    world.pass(SECOND);

    lose(&mut world, |from, to, _| from.0 == 0 || to.0 == 0);
    for asked in [1, 2] {
        let request = partial(&mut world, 3, &[1, 2]);
        world.ask(asked, request);
        world.pass(10 * SECOND);
        assert_eq!(world.core(2).view(), Term(1), "asked at {asked}: {}", world.summary());
    }
}

/// More requests wait for vouchers than a backup demands at a time, or a primary keeps.
#[test]
fn relays_end_although_no_request_gets_enough_vouchers() {
    let mut world = stalled_first_view();
    world.run_until(10 * SECOND, |world| world.core(1).is_primary());
    world.pass(SECOND);

    let requests = 5_000;
    let relays = Rc::new(Cell::new(0));
    let counted = Rc::clone(&relays);
    lose(&mut world, move |from, _, message| {
        counted.set(counted.get() + u32::from(matches!(message, Message::Relay(_))));
        // To three peers: once by the primary, and by the backup in each of the ten status intervals of its doubled timeout.
        assert!(counted.get() <= 3 * (1 + 10) * requests, "relays cause relays");
        from.0 == 0 || from.0 == 3
    });
    for _ in 0..requests {
        let request = partial(&mut world, 3, &[1, 2]);
        world.ask(1, request.clone());
        world.ask(2, request);
    }
    world.pass(5 * SECOND);
    // The backup keeps 64 requests of the client.
    assert!(relays.replace(0) >= 3 * (requests + 64), "{}", world.summary());
    world.pass(SECOND);
    assert_eq!((relays.get(), world.core(2).view()), (0, Term(1)));
}

#[test]
fn a_backup_accepts_a_corrupted_copy_of_a_request_that_it_has_from_the_client() {
    let mut world = World::new(config());
    lose(&mut world, |from, to, _| from.0 >= 2 || to.0 >= 2 || from.0 == 1);
    let (request, proof) = world.write(1);
    world.ask(1, (request.clone(), proof.clone()));
    world.settle();
    let mut corrupted = proof.to_vec();
    corrupted[MAC_BYTES] ^= 1;
    world.ask(0, (request, corrupted.into()));
    world.settle();
    assert!(world.core(1).accepted_at(Index(1)).is_some(), "{}", world.summary());
}

#[test]
fn proofs_invalid_at_the_primary_cost_at_most_one_view() {
    let mut world = World::new(config());
    for _ in 0..20 {
        let primary = world.members.iter().position(|node| node.core().is_primary()).unwrap_or(0);
        let others: Vec<usize> = (0..4).filter(|place| *place != primary).collect();
        for convinced in [&others[..], &others[..2], &others[..1]] {
            let request = partial(&mut world, 3, convinced);
            world.ask_all(request);
            world.pass(SECOND);
        }
    }
    assert!(world.core(1).view() <= Term(1), "{}", world.summary());
    assert!(world.have_executed(0..4, 20), "requests that f + 1 replicas support are not executed");
}

#[test]
fn requests_without_a_valid_proof_are_ignored() {
    let mut world = World::new(config());
    let (request, _) = world.write(1);
    world.ask_all((request.clone(), Bytes::new()));
    let foreign = world.prover(2).prove(&request);
    world.ask_all((request, foreign));
    world.pass(10 * SECOND);
    assert_eq!((world.core(1).view(), world.executed(1).len()), (Term(0), 0));
}

#[test]
fn a_view_change_verifies_only_the_signatures_of_its_votes_and_its_new_view() {
    const ENTRIES: usize = 100;
    let mut world = World::new(config());
    world.write_in_turn(0, clients(ENTRIES));
    assert!(world.have_executed(0..4, ENTRIES));
    let verified =
        |world: &World| -> Vec<u64> { (1..4).map(|place| world.core(place).work().verified()).collect() };
    let before = verified(&world);
    world.disconnected.insert(NodeId(0));
    world.write_to_all(1);
    world.run_until(10 * SECOND, |world| (1..4).all(|place| world.core(place).executed() > Index(100)));
    assert_eq!((before, verified(&world)), (vec![0; 3], vec![2, 3, 3]));
}

#[test]
fn a_replica_that_alone_left_the_view_catches_up() {
    // With MACs, its timer would not start without vouchers.
    let mut world = World::new(signed());
    world.disconnected = [NodeId(3)].into_iter().collect();
    world.write_to(3, 1);
    world.pass(SECOND);
    assert!(!world.core(3).is_active(), "replica 3 has not left its view");
    world.write_in_turn(0, clients(200));
    assert_eq!((world.core(0).executed(), world.core(3).executed()), (Index(200), Index(0)));
    world.disconnected = NodeSet::EMPTY;
    world.pass(SECOND / 2);
    assert!(world.core(3).executed() >= Index(200), "{}", world.summary());
}
