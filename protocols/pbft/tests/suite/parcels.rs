//! Requests that share one proof count one by one.

use bytes::Bytes;
use qlab_kernel::{Batch, NodeId, Request};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, batch, config, lose};

fn parcel(world: &World, numbers: std::ops::Range<u64>) -> (Request, Bytes) {
    let bytes = Vec::from_iter(numbers.flat_map(|number| batch(0, number, b"x").bytes().to_vec()));
    let request = Request::Write(Batch::trusted(bytes.into()));
    let proof = world.prover(0).prove(&request);
    (request, proof)
}

#[test]
fn an_entry_takes_parcels_up_to_its_number_of_requests() {
    let mut world = World::new(Config { entry_requests: 10, window_entries: 1, ..config() });
    for numbers in [1..2, 2..6, 6..12, 12..15] {
        let parcel = parcel(&world, numbers);
        world.ask(0, parcel);
    }
    world.settle();
    assert_eq!(Vec::from_iter(world.executed(1).iter().map(Batch::commands)), [1, 10, 3]);
}

#[test]
fn the_open_demands_of_a_backup_fit_one_entry() {
    let mut world = World::new(Config { entry_requests: 16, ..config() });
    for first in [1, 10, 19] {
        let parcel = parcel(&world, first..first + 9);
        world.ask(1, parcel);
    }
    let sends = world.members[1].sends.iter().filter(|sent| sent.to == NodeId(0));
    assert_eq!(sends.filter(|sent| matches!(sent.message, Message::Relay(_))).count(), 1);
}

#[test]
fn backups_keep_a_large_parcel_through_a_view_change() {
    let mut world = World::new(config());
    lose(&mut world, |_, _, message| matches!(message, Message::PrePrepare(it) if it.view.0 == 0));
    let parcel = parcel(&world, 1..101);
    [2, 3].into_iter().for_each(|place| world.ask(place, parcel.clone()));
    world.run_until(5 * SECOND, |world| world.commands(1) == 100);
}
