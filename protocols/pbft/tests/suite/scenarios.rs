//! Scenarios with four replicas, some of which may be down or silent.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use qlab_kernel::{Batch, Commit, Index, NodeId, Request, Term};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, batch, config, lose, signed};

#[test]
fn a_request_is_executed_by_all_in_the_first_view() {
    for config in [config(), signed()] {
        let mut world = World::new(Config { window_entries: 1, ..config });
        for client in 0..4 {
            world.write_to(0, client);
        }
        world.settle();
        let commands = |place| world.executed(place).iter().map(Batch::commands).collect::<Vec<_>>();
        assert!((0..4).all(|place| commands(place) == [1, 3]), "requests that wait share an entry");
        assert_eq!(world.core(3).view(), Term(0));
    }
}

#[test]
fn requests_wait_for_others_only_while_an_entry_is_in_flight_and_only_for_the_batch_delay() {
    let delay = Duration::from_millis(2);
    let mut world = World::new(Config { batch_delay: delay, ..config() });
    // Nothing is executed, because two replicas are down.
    world.disconnected = [NodeId(2), NodeId(3)].into_iter().collect();
    let proposed =
        |world: &World| (1..9).filter(|seq| world.core(0).accepted_at(Index(*seq)).is_some()).count();
    world.write_in_turn(0, [0]);
    assert_eq!(proposed(&world), 1, "an idle primary proposes at once");
    world.write_to(0, 1);
    world.write_to(0, 2);
    world.settle();
    assert_eq!(proposed(&world), 1);
    world.pass(delay);
    assert_eq!(proposed(&world), 2, "the requests that waited share an entry");
    (0..16).for_each(|_| world.write_to(0, 3));
    world.settle();
    assert_eq!(proposed(&world), 3, "enough requests do not wait");
    world.write_in_turn(0, [3; 18]);
    assert_eq!(proposed(&world), 3, "19 requests are in flight");
    world.write_in_turn(0, [3]);
    assert_eq!(proposed(&world), 4);
}

#[test]
fn the_batch_delay_grows_with_the_part_of_the_window_that_is_in_flight() {
    let batch_delay = Duration::from_millis(2);
    for (window_entries, expected) in [(8, [0, 1, 2, 3]), (1024, [0, 1, 1, 1])] {
        let mut world = World::new(Config { batch_delay, window_entries, ..config() });
        world.disconnected = [NodeId(2), NodeId(3)].into_iter().collect();
        for (seq, delays) in (1..).map(Index).zip(expected) {
            world.write_in_turn(0, [0]);
            for _ in 0..delays {
                assert_eq!(world.core(0).accepted_at(seq), None);
                world.pass(batch_delay);
            }
            assert!(world.core(0).accepted_at(seq).is_some());
        }
    }
}

#[test]
fn a_full_entry_does_not_wait() {
    let mut world = World::new(Config { batch_delay: SECOND, entry_bytes: 1, ..config() });
    world.disconnected = [NodeId(2), NodeId(3)].into_iter().collect();
    world.write_in_turn(0, [0; 3]);
    assert!(world.core(0).accepted_at(Index(3)).is_some());
}

/// Signatures that all replicas have made and verified.
fn signatures(world: &World) -> [u64; 2] {
    let count = |name: &str| world.members.iter().map(|member| member.counter(name)).sum();
    ["signatures", "verifications"].map(count)
}

/// OSDI '99 §4.2: with n = 3f + 1, an entry costs n − 1 pre-prepares, (n − 1)² prepares and n (n − 1) commits. It costs no signature.
#[test]
fn the_messages_and_signatures_of_an_entry_match_the_formula() {
    let mut world = World::new(config());
    let sent = Rc::new(RefCell::new([0; 4]));
    let counted = Rc::clone(&sent);
    lose(&mut world, move |_, _, message| {
        let kind = match message {
            Message::PrePrepare(_) => 0,
            Message::Prepare { .. } => 1,
            Message::Commit { .. } => 2,
            _ => 3,
        };
        counted.borrow_mut()[kind] += 1;
        false
    });
    let before = signatures(&world);
    world.write_in_turn(0, [0]);
    assert!(world.have_executed(0..4, 1), "{}", world.summary());
    assert_eq!(*sent.borrow(), [3, 9, 12, 0]);
    let after = signatures(&world);
    assert_eq!([after[0] - before[0], after[1] - before[1]], [0, 0]);
}

#[test]
fn every_replica_verifies_the_signature_of_a_client() {
    let mut world = World::new(signed());
    let before = signatures(&world);
    world.write_in_turn(0, [0]);
    let after = signatures(&world);
    assert_eq!([after[0] - before[0], after[1] - before[1]], [0, 4]);
}

#[test]
fn three_of_four_replicas_execute_requests_without_the_fourth() {
    let mut world = World::new(config());
    world.disconnected.insert(NodeId(3));
    world.write_in_turn(0, [1; 20]);
    assert!(world.have_executed(0..3, 20), "{}", world.summary());
    assert_eq!(world.core(0).view(), Term(0));
}

#[test]
fn all_replicas_execute_ordered_reads() {
    let mut world = World::new(config());
    let write = world.write(2);
    let read = Request::Read(batch(2, 5, b"?"));
    let proof = world.prover(2).prove(&read);
    world.ask(0, write);
    world.ask(0, (read.clone(), proof));
    world.settle();
    for (place, member) in world.members.iter().enumerate() {
        let queries = member.commits.iter().filter(|commit| matches!(commit, Commit::Query { .. }));
        assert_eq!((world.executed(place).len(), queries.count()), (1, 1));
    }
}

#[test]
fn a_request_to_a_silent_primary_is_executed_in_the_next_view() {
    for config in [config(), signed()] {
        let mut world = World::new(config);
        world.disconnected = [NodeId(0)].into_iter().collect();
        let request = world.write(1);
        world.ask_all(request.clone());
        world.run_until(5 * SECOND, |world| world.have_executed(1..4, 1));
        assert_eq!(world.core(1).view(), Term(1));
        let (Request::Write(batch) | Request::Read(batch)) = request.0;
        assert_eq!(world.executed(2), [batch]);
    }
}

#[test]
fn two_consecutive_silent_primaries_are_replaced() {
    let mut world = World::new(config());
    let view_changes_only = |message: &Message| {
        matches!(message, Message::ViewChange(_) | Message::Status { .. } | Message::Vouch { .. })
    };
    // The second primary takes part in the view change, and sends no proposals afterwards.
    world.disconnected.insert(NodeId(0));
    lose(&mut world, move |from, _, message| {
        from == NodeId(1) && !view_changes_only(message) && !is_vote(message)
    });
    world.write_to_all(1);
    world.run_until(20 * SECOND, |world| world.core(2).view() >= Term(2) && world.core(2).is_active());
    world.run_until(20 * SECOND, |world| world.executed(2).len() == 1 && world.executed(3).len() == 1);
}

fn is_vote(message: &Message) -> bool {
    matches!(message, Message::Prepare { .. } | Message::Commit { .. } | Message::Checkpoint { .. })
}
