use std::convert::Infallible;

use bytes::Bytes;
use qlab_kernel::{Input, NodeId, NodeSet, Seat, Time};

use super::*;

/// Only names the type of the records.
struct Journaled;

impl Protocol for Journaled {
    const NAME: &'static str = "journaled";
    type Config = ();
    type Message = Infallible;
    type Record = Record<u64>;

    fn recover(
        _: Seat,
        (): &(),
        _: Time,
        _: impl Iterator<Item = (Lsn, Record<u64>)>,
        _: &mut Effects<Self>,
    ) -> Self {
        Self
    }
    fn step(&mut self, _: Time, _: Input<Infallible>, _: &mut Effects<Self>) {}
    fn flush(&mut self, _: Time, _: &mut Effects<Self>) {}
    fn deadline(&self) -> Option<Time> {
        None
    }
    fn check(&self) {}
}

fn recover(records: &[Record<u64>]) -> Store<u64> {
    let seat = Seat { me: NodeId(0), members: NodeSet::first(3), seed: 0 };
    let config = Config { snapshot_chunk_bytes: 4, ..Config::default() };
    let mut effects = Effects::<Journaled>::new(Lsn(records.len() as u64));
    Store::recover(seat, &config, (1..).map(Lsn).zip(records.iter().cloned()), &mut effects)
}

fn put(store: &mut Store<u64>, index: u64, term: u64) {
    store.put(Index(index), Entry { term: Term(term), batch: Batch::default() });
}

/// The state, the end of the snapshot, and the terms of the entries.
fn content(store: &Store<u64>) -> (u64, u64, Vec<u64>) {
    let terms = store.entries(Index::ZERO, store.last()).map(|(_, entry)| entry.term.0);
    (store.state(), store.snapshot_index().0, terms.collect())
}

fn snapshot(index: u64, term: u64) -> Snapshot {
    Snapshot { index: Index(index), term: Term(term), image: Bytes::from_static(b"the state").into() }
}

#[test]
fn a_crash_within_a_transaction_leaves_none_of_it_even_after_later_ones() {
    let mut store = recover(&[]);
    (1..=3).for_each(|index| put(&mut store, index, 1));
    store.atomically(|store| {
        store.set_state(7);
        store.install(snapshot(2, 2));
        put(store, 3, 2);
    });
    assert_eq!(content(&recover(&store.records)), (7, 2, vec![2]));
    for kept in 3..store.records.len() {
        let mut restarted = recover(&store.records[..kept]);
        assert_eq!(content(&restarted), (0, 0, vec![1, 1, 1]));
        restarted.set_state(8);
        restarted.atomically(|store| put(store, 4, 3));
        let records = [&store.records[..kept], &restarted.records].concat();
        assert_eq!(content(&recover(&records)), (8, 0, vec![1, 1, 1, 3]));
    }
}

#[test]
fn a_snapshot_keeps_later_entries_only_if_the_log_has_its_last_one() {
    for (term, kept) in [(1, vec![1]), (2, vec![])] {
        let mut store = recover(&[]);
        (1..=3).for_each(|index| put(&mut store, index, 1));
        store.atomically(|store| store.install(snapshot(2, term)));
        assert_eq!(
            [content(&store), content(&recover(&store.records))],
            [(0, 2, kept.clone()), (0, 2, kept.clone())]
        );
        assert_eq!(content(&recover(&store.records[2..])), (0, 2, kept), "without the released records");
    }
}

#[test]
fn a_truncation_survives_a_restart() {
    let mut store = recover(&[]);
    (1..=3).for_each(|index| put(&mut store, index, 1));
    store.truncate(Index(1));
    assert_eq!(content(&recover(&store.records)), (0, 0, vec![1]));
}

#[test]
fn an_entry_is_durable_only_with_the_end_of_its_transaction() {
    let mut store = recover(&[]);
    store.atomically(|store| put(store, 1, 1));
    let is_durable = [2, 3].map(|lsn| {
        store.durable = Lsn(lsn);
        store.is_durable_up_to(Index(1))
    });
    assert_eq!(is_durable, [false, true]);
}
