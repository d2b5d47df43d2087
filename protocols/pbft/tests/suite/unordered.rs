//! Reads that are answered without ordering them (OSDI '99 §5.1).

use bytes::Bytes;
use qlab_driver::cluster::reliable;
use qlab_kernel::{Commit, Index, Request, Term};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, batch, config, lose};

/// Sends a read without a proof to all replicas. Returns for each whether it answers at once; the others refuse.
fn answers_at_once(world: &mut World) -> Vec<bool> {
    let refused: Vec<usize> = world.members.iter().map(|member| member.refusals.len()).collect();
    world.ask_all((Request::Read(batch(0, 99, b"key")), Bytes::new()));
    world.settle();
    let has_answered = |commit: &Commit| matches!(commit, Commit::Query { unordered_in: Some(Term(0)), .. });
    let members = world.members.iter_mut().zip(refused);
    members
        .map(|(member, refused)| {
            let has_answered = std::mem::take(&mut member.commits).iter().any(has_answered);
            assert_ne!(has_answered, member.refusals.len() > refused);
            has_answered
        })
        .collect()
}

#[test]
fn a_replica_with_a_certificate_for_an_entry_answers_only_after_executing_it() {
    let mut world = World::new(Config { unordered_reads: true, ..config() });
    assert_eq!(answers_at_once(&mut world), [true; 4]);
    lose(&mut world, |_, to, message| matches!(message, Message::Commit { .. }) && to.0 != 3);
    world.write_in_turn(0, [0]);
    let executed = [0, 1, 2, 3].map(|place| world.core(place).executed().0);
    assert_eq!(executed, [0, 0, 0, 1], "only replica 3 knows that the entry is committed");
    assert_eq!(answers_at_once(&mut world), [false, false, false, true]);
    world.network = reliable();
    world.run_until(SECOND, |world| (0..4).all(|place| world.core(place).executed() == Index(1)));
    assert_eq!(answers_at_once(&mut world), [true; 4]);
}

#[test]
fn without_the_option_a_read_needs_a_proof() {
    let mut world = World::new(config());
    world.ask_all((Request::Read(batch(0, 99, b"key")), Bytes::new()));
    world.settle();
    assert!(world.members.iter().all(|member| member.commits.is_empty() && member.refusals.is_empty()));
}
