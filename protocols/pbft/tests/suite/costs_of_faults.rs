//! What a fault costs with the default options and many waiting requests.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use qlab_kernel::{Index, NodeId, Term, Wire};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, clients, config, lose};

/// Sums a measure over all messages from now on. The links of `cut` lose everything.
fn tally(world: &mut World, cut: Option<u16>, measure: fn(&Message) -> usize) -> Rc<Cell<usize>> {
    let sum = Rc::new(Cell::new(0));
    let counted = Rc::clone(&sum);
    world.network = Box::new(move |from, to, message| {
        counted.set(counted.get() + measure(&message));
        (cut != Some(from.0) && cut != Some(to.0)).then_some(message)
    });
    sum
}

/// One relay of each request by each backup, with its vouches, makes 21 messages. A single request is enough to depose the primary.
#[test]
fn backups_do_not_flood_each_other_while_the_primary_is_cut_off() {
    let mut world = World::new(config());
    let is_demand = |message: &Message| matches!(message, Message::Relay(_) | Message::Vouch { .. }).into();
    let messages = tally(&mut world, Some(0), is_demand);
    (0..1_000).for_each(|_| world.write_to_all(0));
    world.settle();
    world.pass(Duration::from_millis(490));
    assert!(messages.get() <= 25_000, "{} relays and vouches for 1,000 requests in 490 ms", messages.get());
}

/// A primary that stops reading finds several retries of each request in its streams afterwards.
#[test]
fn retries_that_waited_in_a_stream_are_not_each_ordered_again() {
    let mut world = World::new(config());
    let requests = Vec::from_iter((0..100).map(|_| world.write(0)));
    for _ in 0..6 {
        requests.iter().for_each(|request| world.ask(0, request.clone()));
        world.settle();
        world.pass(Duration::from_millis(5));
    }
    assert!(world.commands(1) <= 200, "100 requests were ordered {} times in 30 ms", world.commands(1));
}

/// No replica may prepare in the old view, and its primary has resigned. There is nothing to wait for.
#[test]
fn a_cluster_that_restarts_whole_does_not_wait_for_a_view_timeout() {
    let mut world = World::new(config());
    world.members.iter_mut().for_each(|member| member.restart());
    let began = world.members[0].now;
    world.write_to_all(0);
    world.settle();
    world.run_until(5 * SECOND, |world| world.have_executed(0..4, 1));
    let waited = world.members[0].now.since(began);
    assert!(waited <= 2 * world.config.status_interval, "the first write took {waited:?}");
}

#[test]
fn a_new_view_prepares_only_the_entries_that_a_replica_lacks() {
    let mut world = World::new(config());
    world.write_in_turn(0, clients(500));
    world.pass(SECOND);
    let prepares = tally(&mut world, Some(0), |message| matches!(message, Message::Prepare { .. }).into());
    world.write_to_all(0);
    world.run_until(5 * SECOND, |world| world.have_executed(1..4, 501));
    assert!(prepares.get() < 20, "{} prepares", prepares.get());
}

#[test]
fn statuses_that_waited_for_the_end_of_a_partition_get_the_votes_once() {
    let mut world = World::new(config());
    world.disconnected.insert(NodeId(3));
    world.write_in_turn(0, clients(20));
    world.pass(SECOND);
    world.members[2].sends.clear();
    let status = Message::Status { view: Term(0), active: true, stable: Index(0), executed: Index(0) };
    (0..40).for_each(|_| world.receive(2, 3, status.clone()));
    let sends = world.members[2].sends.iter();
    assert_eq!(sends.filter(|sent| matches!(sent.message, Message::Prepare { .. })).count(), 20);
}

/// How many of 10,000 statuses of `from` get an answer from replica 2, which is in view 1.
fn answered_statuses(world: &mut World, from: u16) -> usize {
    world.members[2].sends.clear();
    let status = Message::Status { view: Term(0), active: true, stable: Index(0), executed: Index(0) };
    (0..10_000).for_each(|_| world.receive(2, from, status.clone()));
    let sends = world.members[2].sends.iter();
    sends.filter(|sent| sent.to == NodeId(from) && matches!(sent.message, Message::NewView(_))).count()
}

/// The primary of view 0 fails after 500 entries, which the plan of view 1 has again.
fn after_a_view_change_with_a_long_plan() -> World {
    let mut world = World::new(config());
    world.write_in_turn(0, clients(500));
    world.pass(SECOND);
    world.disconnected.insert(NodeId(0));
    world.write_to_all(0);
    world.run_until(5 * SECOND, |world| world.have_executed(1..4, 501));
    world.pass(SECOND);
    world
}

/// A status that does not repeat the last one gets no answer, but makes its receiver look at the whole plan.
#[test]
fn statuses_without_an_answer_use_up_the_budget_of_their_sender_alone() {
    let mut world = after_a_view_change_with_a_long_plan();
    for number in 0..1_200 {
        let executed = Index(number % 2);
        world.receive(2, 0, Message::Status { view: Term(1), active: true, stable: Index(0), executed });
    }
    assert_eq!(answered_statuses(&mut world, 0), 0);
    // Each costs the plan in its walk, and as many reported entries: about 34 KiB of 16 MiB.
    assert!((460..520).contains(&answered_statuses(&mut world, 3)));
}

#[test]
fn a_peer_has_only_a_few_new_views_checked_in_an_interval() {
    let mut world = World::new(config());
    let new_view = world.new_view(1, 1, &[0, 1, 2].map(|voter| world.vote(voter, 1, Vec::new())));
    (0..1_000).for_each(|_| world.receive(3, 2, new_view.clone()));
    world.receive(3, 1, new_view);
    assert_eq!(world.core(3).work().verified(), 8 + 1);
}

#[test]
fn requests_for_a_snapshot_that_is_gone_get_a_limited_number_of_proofs() {
    let mut world = World::new(Config { checkpoint_entries: 1, ..config() });
    world.write_in_turn(0, clients(4));
    world.pass(SECOND);
    world.members[0].sends.clear();
    let fetch = Message::FetchState { seq: Index(1), have_bytes: 0, hashes: false };
    (0..10_000).for_each(|_| world.receive(0, 3, fetch.clone()));
    let proofs = world.members[0].sends.len();
    assert!((8_000..=8_192).contains(&proofs), "{proofs}");
}

/// Replica 3 accepts a last proposal, is cut off for a second, and has just returned.
fn after_a_lone_vote() -> World {
    let mut world = World::new(config());
    world.write_in_turn(0, clients(1_000));
    world.write_to(0, 0);
    world.deliver();
    world.disconnected.insert(NodeId(3));
    world.settle();
    world.pass(SECOND);
    world.disconnected.remove(NodeId(3));
    world
}

#[test]
fn a_lone_vote_is_verified_once_and_counts_in_the_next_view_change() {
    let mut world = after_a_lone_vote();
    let before = world.core(1).work().verified();
    world.pass(5 * SECOND);
    assert_eq!((world.core(3).view(), world.core(1).work().verified()), (Term(1), before + 1));
    world.disconnected.insert(NodeId(0));
    world.write_to_all(0);
    world.run_until(SECOND, |world| world.have_executed(1..4, 1_002));
}

#[test]
fn a_deposed_primary_does_not_demand_its_whole_queue() {
    let mut world = World::new(config());
    let relays = tally(&mut world, None, |message| matches!(message, Message::Relay(_)).into());
    world.disconnected.insert(NodeId(0));
    (0..1_000).for_each(|_| world.write_to(0, 0));
    world.write_to_all(1);
    world.run_until(5 * SECOND, |world| world.have_executed(1..4, 1));
    world.disconnected.remove(NodeId(0));
    world.pass(5 * SECOND);
    assert_eq!(world.core(0).view(), Term(1));
    assert!((64..70).contains(&world.commands(1)), "{} commands", world.commands(1));
    assert!(relays.get() < 1_000, "{} relays", relays.get());
}

#[test]
fn a_backup_that_left_its_view_alone_does_not_send_its_whole_vote_for_ever() {
    let mut world = after_a_lone_vote();
    world.pass(30 * SECOND);
    assert_eq!((world.core(0).view(), world.core(3).executed()), (Term(0), world.core(0).executed()));
    let bytes = tally(&mut world, None, |message| message.to_bytes().len());
    world.pass(SECOND);
    assert!(
        bytes.get() < 1 << 20,
        "an idle cluster sends {} bytes per second, 30 s after the fault",
        bytes.get()
    );
}

/// Each entry would be in the votes of the next view change, and be prepared again.
#[test]
fn a_stalled_primary_does_not_fill_its_window_with_tiny_entries() {
    let mut world = World::new(Config { window_entries: 64, ..config() });
    lose(&mut world, |_, _, message| matches!(message, Message::Commit { .. }));
    for _ in 0..40 {
        world.write_to(0, 0);
        world.settle();
        world.pass(Duration::from_millis(10));
    }
    let proposed = (1..=40).filter(|seq| world.core(0).accepted_at(Index(*seq)).is_some()).count();
    assert!((13..=16).contains(&proposed), "{proposed} entries, where 13 fit before the stall is known");

    lose(&mut world, |_, _, _| false);
    world.run_until(SECOND, |world| world.commands(1) == 40);
}
