//! Replicas that catch up.

use std::cell::RefCell;
use std::rc::Rc;

use qlab_driver::cluster::reliable;
use qlab_kernel::{Index, NodeId, Term};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, config, lose};

/// Replica 3 misses so many entries.
fn lagging(config: Config, entries: usize) -> World {
    let mut world = World::new(config);
    lose(&mut world, |_, to, _| to.0 == 3);
    world.write_in_turn(0, vec![0; entries]);
    world
}

#[test]
fn a_replica_asks_for_the_next_report_at_once_although_reports_are_shorter_than_half_a_window() {
    let config = Config { log_window: 2048, ..config() };
    let interval = config.status_interval;
    let mut world = lagging(config, 2600);
    world.network = reliable();
    world.run_until(SECOND, |world| world.core(3).executed() > Index(0));
    world.run_until(interval * 3 / 2, |world| world.core(3).executed() >= Index(2600 - 1024));
}

#[test]
fn a_vote_that_arrives_while_a_replica_is_behind_does_not_make_it_leave_its_view() {
    let mut world = lagging(Config { checkpoint_entries: 2, log_window: 4, ..config() }, 9);
    // Replica 2 misses the commits of entry 10 and votes. Only replica 3 hears that, and learns that it is behind.
    let votes = Rc::new(RefCell::new(0));
    let heard = Rc::clone(&votes);
    lose(&mut world, move |from, to, message| match message {
        Message::ViewChange(_) if to.0 == 3 => {
            *heard.borrow_mut() += 1;
            false
        }
        Message::Checkpoint { .. } | Message::ViewChange(_) => true,
        Message::Stable(_) => false,
        Message::Commit { .. } | Message::Executed { .. } if to.0 == 2 => true,
        _ => to.0 == 3 && from.0 != 3,
    });
    world.write_to(0, 0);
    world.run_until(5 * SECOND, |_| *votes.borrow() > 0);
    world.pass(2 * SECOND);
    assert_eq!([0, 3].map(|place| world.core(place).executed().0), [10, 0]);

    // It reaches the stable checkpoint, and needs a moment for the entries after it.
    lose(&mut world, |_, _, message| match message {
        Message::Executed { first, .. } => *first > Index(8),
        Message::Body { seq, .. } => *seq > Index(8),
        other => matches!(other, Message::Checkpoint { .. } | Message::PrePrepare(_)),
    });
    world.run_until(5 * SECOND, |world| world.core(3).executed() >= Index(8));
    world.pass(config().status_interval);
    assert_eq!(world.core(3).view(), Term(0), "{}", world.summary());
}

#[test]
fn replicas_that_have_executed_an_entry_need_not_certify_it_again_for_the_others() {
    let mut world = World::of_seven(config());
    let is_ahead = |node: NodeId| node.0 >= 5;
    lose(&mut world, move |_, to, message| match message {
        Message::Commit { view, .. } => *view == Term(0) && !is_ahead(to),
        Message::Prepare { view, .. } => *view > Term(0) && is_ahead(to),
        _ => false,
    });
    world.write_in_turn(0, [0]);
    assert_eq!([4, 5, 6].map(|place| world.commands(place)), [0, 1, 1]);
    // Two reports are too few, and so are the three commits of view 1.
    world.disconnected = [0, 2].map(NodeId).into_iter().collect();
    world.run_until(5 * SECOND, |world| world.have_executed([1, 3, 4].into_iter(), 1));
    assert_eq!(world.core(1).view(), Term(1));
}

#[test]
fn a_report_and_a_commit_of_one_replica_count_once() {
    let mut world = World::new(config());
    lose(&mut world, |from, _, message| matches!(message, Message::Commit { .. }) && from.0 != 3);
    world.write_in_turn(0, [0]);
    let digests = vec![world.core(1).accepted_at(Index(1)).unwrap()];
    world.receive(1, 3, Message::Executed { first: Index(1), digests });
    assert_eq!(world.core(1).executed(), Index(0));
}
