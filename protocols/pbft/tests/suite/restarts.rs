//! What the journal must contain so that a replica can execute its entries again after a restart.

use std::cell::RefCell;
use std::rc::Rc;

use qlab_driver::cluster::reliable;
use qlab_kernel::{Index, NodeId, Term};
use qlab_pbft::{Config, Message, Record};

use crate::world::{SECOND, World, config, lose};

/// A record that repeated all entries after the snapshot could exceed the limit of its list, and could not be read again.
#[test]
fn entries_that_are_executed_again_are_not_recorded_again() {
    let mut world = World::new(Config { checkpoint_entries: 2, log_window: 8, ..config() });
    world.write_in_turn(0, [0; 6]);
    world.members[3].restart();
    world.write_in_turn(0, [0; 2]);
    world.run_until(SECOND, |world| world.core(3).executed() == Index(8));
    let lengths = world.members[3].journal.iter().filter_map(|(_, record)| match record {
        Record::Executed { digests, .. } => Some(digests.len()),
        _ => None,
    });
    assert_eq!(lengths.collect::<Vec<_>>(), [2, 2, 2, 2]);
}

#[test]
fn an_executed_entry_survives_a_restart_after_late_proposals_of_earlier_views() {
    let mut world = World::new(Config { checkpoint_entries: 2, log_window: 8, ..config() });
    // All messages to replica 3 are delayed. The views before view 6 propose four digests for entry 1, and prepare none.
    let delayed = Rc::new(RefCell::new(Vec::new()));
    let to_replica_3 = Rc::clone(&delayed);
    world.network = Box::new(move |from, to, message| match message {
        Message::Prepare { view, .. } if view < Term(6) => None,
        _ if to.0 == 3 => {
            to_replica_3.borrow_mut().push((from.0, message));
            None
        }
        _ => Some(message),
    });
    for view in [0, 1, 2, 4, 5] {
        world.run_until(60 * SECOND, |world| world.core(0).view() == Term(view) && world.core(0).is_active());
        // The next primary proposes all waiting requests as entry 1.
        let request = world.write(0);
        (0..3).for_each(|place| world.ask(place, request.clone()));
        world.settle();
    }
    world.run_until(60 * SECOND, |world| world.have_executed(0..3, 1));

    // Replica 3 first learns that entry 1 is committed, and then goes through the earlier views.
    world.network = Box::new(|_, to, message| {
        (to.0 != 3 || matches!(message, Message::Executed { .. } | Message::Body { .. })).then_some(message)
    });
    world.run_until(5 * SECOND, |world| world.core(3).executed() == Index(1));
    for (from, message) in delayed.take() {
        if !matches!(&message, Message::PrePrepare(pre_prepare) if pre_prepare.view == Term(6)) {
            world.receive(3, from, message);
        }
    }
    world.network = reliable();
    world.write_in_turn(2, [0]);
    world.run_until(5 * SECOND, |world| world.core(3).stable() == Index(2));

    world.members[3].restart();
    assert_eq!(world.executed(3), world.executed(0));
}

/// One report of an executed entry is not enough, and no client waits: only the vote shows replica 3 that it lacks an entry.
#[test]
fn an_entry_that_one_replica_executed_reaches_the_others_without_a_further_request() {
    let mut world = World::new(config());
    // Replica 3 hears nothing of entry 1, and only replica 2 learns that it is committed.
    lose(&mut world, |_, to, message| to.0 == 3 || to.0 != 2 && matches!(message, Message::Commit { .. }));
    world.write_in_turn(0, [0]);
    assert_eq!([0, 2, 3].map(|place| world.core(place).executed().0), [0, 1, 0]);

    // Replica 1 fails for good. The restarted primary votes for the next view, alone.
    lose(&mut world, |from, to, _| from.0 == 1 || to.0 == 1);
    world.members[0].restart();
    world.run_until(60 * SECOND, |world| world.have_executed([0, 2, 3].into_iter(), 1));
}

/// The journal has the end of the plan, but not its proposals, and the replica's certificate is of the earlier view.
#[test]
fn a_restarted_replica_waits_for_the_entries_of_its_plan() {
    let mut world = World::new(config());
    // Only replica 1 learns that entry 1 is committed, and replica 3 hears nothing of it.
    let is_commit = |message: &Message| matches!(message, Message::Commit { .. });
    lose(&mut world, move |_, to, message| to.0 == 3 || to.0 != 1 && is_commit(message));
    world.write_in_turn(0, [0]);
    // View 1 begins, but prepares nothing, and its primary gets no request.
    lose(&mut world, move |_, _, message| {
        is_commit(message) || matches!(message, Message::Prepare { .. } | Message::Relay(_))
    });
    let has_begun =
        |world: &World, place| world.core(place).view() == Term(1) && world.core(place).is_active();
    world.run_until(5 * SECOND, |world| (0..4).all(|place| has_begun(world, place)));
    assert_eq!([0, 1, 3].map(|place| world.core(place).executed().0), [0, 1, 0]);

    lose(&mut world, |from, to, _| from.0 == 2 || to.0 == 2);
    world.members[0].restart();
    world.run_until(60 * SECOND, |world| world.have_executed([0, 1, 3].into_iter(), 1));
}

#[test]
fn a_view_that_only_a_restarted_replica_has_entered_ends_without_a_request() {
    let mut world = World::new(Config { checkpoint_entries: 1, ..config() });
    lose(&mut world, |from, to, message| match message {
        Message::Commit { .. } | Message::NewView(_) | Message::Executed { .. } => to.0 != 3,
        Message::ViewChange(_) => from.0 % 2 == 1 && to.0 % 2 == 0,
        Message::Status { .. } => true,
        _ => false,
    });
    world.write_in_turn(0, [0]);
    world.run_until(SECOND, |world| world.core(3).view() == Term(1) && world.core(3).is_active());
    world.disconnected.insert(NodeId(1));
    world.members[3].restart();
    world.network = reliable();
    assert_eq!([0, 2, 3].map(|place| world.core(place).executed().0), [0, 0, 1]);
    world.run_until(10 * SECOND, |world| world.have_executed([0, 2].into_iter(), 1));
}

#[test]
fn a_restart_executes_the_entries_of_earlier_status_intervals_without_any_peer() {
    let mut world = World::new(config());
    world.write_in_turn(0, [0; 5]);
    world.pass(config().status_interval);
    // The sync of this entry covers the record of the others.
    world.write_in_turn(0, [0]);
    world.members.iter_mut().for_each(|member| member.restart());
    assert_eq!(world.core(3).executed(), Index(5));
    lose(&mut world, |_, _, message| {
        assert!(!matches!(message, Message::Checkpoint { .. }), "entry 5 is no checkpoint");
        false
    });
    world.run_until(SECOND, |world| (0..4).all(|place| world.core(place).executed() == Index(6)));
}
