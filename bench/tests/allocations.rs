//! After warm-up, a step makes no allocation, and packing an entry makes at most one. This test has a process of its own, because
//! the allocations of the whole process are counted.

#[path = "../../protocols/simulation/checker/tests/unsafe_counting_allocator/mod.rs"]
mod unsafe_counting_allocator;

use bytes::Bytes;
use qlab_engine::Pump;
use qlab_kernel::{Batch, Input, Request, Sequence, SessionId, Ticket};
use qlab_raft::{Config, Raft};
use unsafe_counting_allocator::{Counting, allocations};

#[global_allocator]
static COUNTING: Counting = Counting;

const BATCHES: usize = 1000;

fn requests(count: u64) -> Vec<Batch> {
    (1..=count).map(|sequence| Batch::of(SessionId(1), Sequence(sequence), &[&[7; 64]])).collect()
}

/// Allocations of [`BATCHES`] bursts through three replicas, which make no snapshot in this time.
fn allocations_of(burst: u64) -> usize {
    let requests = requests(burst);
    let entry_bytes = requests.iter().map(Batch::len).sum::<usize>();
    // A snapshot after every 4,000 entries: the logs reach their final size after a few snapshots.
    let config =
        Config { snapshot_log_bytes: 4000 * entry_bytes, retained_log_bytes: 0, ..Config::default() };
    let mut pump = Pump::<Raft>::new(3, &config);
    let mut round = || {
        for batch in &requests {
            let request = Request::Write(batch.clone());
            pump.give(pump.leader(), Input::Request { ticket: Ticket(1), request, proof: Bytes::new() });
        }
        pump.settle();
    };
    (0..12_100).for_each(|_| round());
    let before = allocations();
    (0..BATCHES).for_each(|_| round());
    allocations() - before
}

#[test]
fn steps_allocate_nothing_and_batches_at_most_once_after_warm_up() {
    assert_eq!(allocations_of(1), 0, "these entries fit the second block of each log");
    let packed = allocations_of(64);
    assert!(packed <= BATCHES, "{packed} allocations for {BATCHES} batches");
}
