//! Tentative execution (OSDI '99 §5.1).

use std::time::Duration;

use qlab_driver::cluster::reliable;
use qlab_kernel::{Commit, Index, NodeId, NodeSet, Term};
use qlab_pbft::{Config, Message};

use crate::world::{World, config, lose};

fn tentative() -> Config {
    Config { tentative_execution: true, ..config() }
}

/// What a replica did with entry 1: `t` executed tentatively, `c` confirmed, `a` executed as committed.
fn steps(world: &World, place: usize) -> String {
    let step = |commit: &Commit| match commit {
        Commit::Tentative { index: Index(1), .. } => Some('t'),
        Commit::Confirm => Some('c'),
        Commit::Apply { index: Index(1), .. } => Some('a'),
        _ => None,
    };
    world.members[place].commits.iter().filter_map(step).collect()
}

#[test]
fn an_entry_is_executed_before_any_commit_arrives_and_confirmed_afterwards() {
    let mut world = World::new(tentative());
    lose(&mut world, |_, _, message| matches!(message, Message::Commit { .. }));
    world.write_in_turn(0, [0]);
    assert!((0..4).all(|place| steps(&world, place) == "t" && world.core(place).executed() == Index(0)));
    world.network = reliable();
    world.run_until(Duration::from_secs(1), |world| (0..4).all(|place| steps(world, place) == "tc"));
}

#[test]
fn a_commit_waits_for_the_messages_of_the_next_entry_but_not_for_long() {
    let mut world = World::new(tentative());
    world.write_in_turn(0, [0]);
    assert_eq!(world.core(0).executed(), Index(0), "the commits have not been sent yet");
    world.write_in_turn(0, [1]);
    assert_eq!(world.core(0).executed(), Index(1), "they came with the messages of entry 2");
    world.pass(Duration::from_millis(2));
    assert!((0..4).all(|place| world.core(place).executed() == Index(2)));
}

#[test]
fn an_entry_executed_tentatively_is_undone_if_another_one_is_committed_in_its_place() {
    let mut world = World::new(tentative());
    // In view 0, only replica 1 receives prepares.
    lose(&mut world, |_, to, message| {
        matches!(message, Message::Prepare { view: Term(0), .. }) && to != NodeId(1)
    });
    world.write_in_turn(0, [0]);
    assert_eq!([0, 1, 2, 3].map(|place| steps(&world, place)), ["", "t", "", ""]);
    // The others change the view without the only replica that holds a certificate, and put two requests into entry 1.
    world.disconnected = [NodeId(1)].into_iter().collect();
    [0, 2, 3].into_iter().for_each(|place| world.write_to(place, 1));
    let all_executed =
        |world: &World, places: &[usize]| places.iter().all(|place| world.core(*place).executed() > Index(0));
    world.run_until(Duration::from_secs(10), |world| all_executed(world, &[0, 2, 3]));
    world.disconnected = NodeSet::EMPTY;
    world.run_until(Duration::from_secs(10), |world| {
        all_executed(world, &[1]) && (1..4).all(|place| world.members[place].state == world.members[0].state)
    });
    assert!(steps(&world, 1).starts_with("ta"), "{}", steps(&world, 1));
}
