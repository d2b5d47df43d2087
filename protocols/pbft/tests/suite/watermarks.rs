//! A replica discards its log although it never has the newest stable checkpoint.

use qlab_kernel::{Index, Input, Term};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, config, lose};

/// Four entries, of whose messages replica 3 misses some, and the proofs of the checkpoints at 2 and 4. It receives the proofs last.
fn with_two_proofs(is_lost: fn(&Message) -> bool) -> World {
    let mut world = World::new(Config { checkpoint_entries: 2, ..config() });
    lose(&mut world, move |_, to, message| to.0 == 3 && is_lost(message));
    let proofs = [(); 2].map(|()| {
        world.write_in_turn(0, [0; 2]);
        world.receive(
            0,
            3,
            Message::Status { view: Term(0), active: true, stable: Index(0), executed: Index(0) },
        );
        world.members[0]
            .sends
            .drain(..)
            .map(|sent| sent.message)
            .find(|it| matches!(it, Message::Stable(_)))
            .unwrap()
    });
    proofs.into_iter().for_each(|proof| world.receive(3, 0, proof));
    world
}

#[test]
fn a_replica_that_stays_behind_adopts_the_checkpoint_that_it_has_reached() {
    let mut world = with_two_proofs(|_| true);
    lose(&mut world, |_, _, message| {
        matches!(message, Message::Body { seq: Index(4), .. } | Message::State { .. })
    });
    world.pass(SECOND);
    assert_eq!((world.core(3).executed(), world.core(3).stable()), (Index(3), Index(2)));
}

#[test]
fn a_replica_with_a_slow_disk_adopts_the_checkpoint_whose_proof_is_durable() {
    let mut world = with_two_proofs(|message| matches!(message, Message::Checkpoint { .. }));
    let first_proof = world.members[3].journal.last().unwrap().0.next();
    world.members[3].give(Input::Durable(first_proof));
    assert_eq!(world.core(3).stable(), Index(2));
}
