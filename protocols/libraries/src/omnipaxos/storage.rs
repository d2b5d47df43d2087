//! The library's view of the store.
//!
//! The library makes snapshots from entries, not from a state machine. So its snapshot is a [`Prefix`] here: an image of the state
//! machine, and the entries after that.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{self, StopSign, StorageOp, StorageResult};
use qlab_kernel::{Batch, Index, Term, wire};
use qlab_parts::Snapshot;

use crate::store::{Entry, SharedStore, Store};

/// An entry of the log. The library tells a snapshot no positions, so each entry has its own.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) index: Index,
    pub(super) batch: Batch,
}

impl Item {
    pub(super) fn into_entry(self) -> Entry {
        Entry { term: Term::ZERO, batch: self.batch }
    }
}

impl storage::Entry for Item {
    type Snapshot = Prefix;
}

/// A decided part of the log.
#[derive(Clone, Debug)]
pub(super) struct Prefix {
    pub(super) image: Option<Snapshot>,
    pub(super) items: Vec<Item>,
}

impl storage::Snapshot<Item> for Prefix {
    fn create(items: &[Item]) -> Self {
        Self { image: None, items: items.to_vec() }
    }

    fn merge(&mut self, delta: Self) {
        let covered = self.image.as_ref().map_or(Index::ZERO, |image| image.index);
        self.items.extend(delta.items.into_iter().filter(|item| item.index > covered));
    }

    fn use_snapshots() -> bool {
        true
    }
}

/// The first replica wins among equal ballots. It is the planned leader, and another would take over from it a round after the start.
pub(super) fn priority(pid: u64) -> u32 {
    u32::from(pid == 1)
}

/// A ballot. Its priority follows from its replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    config_id: u32,
    n: u32,
    pid: u64,
}

wire!(struct Round { config_id, n, pid });

impl From<Ballot> for Round {
    fn from(Ballot { config_id, n, pid, .. }: Ballot) -> Self {
        Self { config_id, n, pid }
    }
}

impl From<Round> for Ballot {
    fn from(Round { config_id, n, pid }: Round) -> Self {
        Self { config_id, n, priority: priority(pid), pid }
    }
}

/// The durable state. The decided index is not stored: a leader tells it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rounds {
    promised: Option<Round>,
    accepted: Option<Round>,
}

wire!(struct Rounds { promised, accepted });

pub(super) struct Storage {
    store: SharedStore<Rounds>,
    decided: Index,
    /// The store's own snapshot may be older or newer.
    compacted: Index,
}

impl Storage {
    pub(super) fn new(store: SharedStore<Rounds>) -> Self {
        let index = store.borrow().snapshot_index();
        Self { store, decided: index, compacted: index }
    }

    /// `decided` is the index from before the transaction. The entries up to it stay as they are: a snapshot that the library has
    /// merged can lack them, as `tests/omnipaxos.rs` shows.
    fn write(&mut self, store: &mut Store<Rounds>, operation: StorageOp<Item>, decided: Index) {
        let put = |store: &mut Store<Rounds>, items: Vec<Item>| {
            let kept = decided.max(store.snapshot_index());
            items
                .into_iter()
                .filter(|item| item.index > kept)
                .for_each(|item| store.put(item.index, item.into_entry()));
        };
        match operation {
            StorageOp::AppendEntry(item) => put(store, vec![item]),
            StorageOp::AppendEntries(items) => put(store, items),
            StorageOp::AppendOnPrefix(length, items) => {
                store.truncate(Index(length as u64));
                put(store, items);
            }
            StorageOp::SetSnapshot(prefix) => {
                let Prefix { image, items } = prefix.expect("no snapshot is removed");
                image
                    .filter(|image| image.index > decided)
                    .into_iter()
                    .for_each(|image| store.install(image));
                put(store, items);
            }
            StorageOp::SetPromise(ballot) => {
                store.set_state(Rounds { promised: Some(ballot.into()), ..store.state() })
            }
            StorageOp::SetAcceptedRound(ballot) => {
                store.set_state(Rounds { accepted: Some(ballot.into()), ..store.state() })
            }
            StorageOp::SetDecidedIndex(index) => self.decided = Index(index as u64),
            StorageOp::SetCompactedIdx(index) => self.compacted = Index(index as u64),
            StorageOp::Trim(_) => {}
            StorageOp::SetStopsign(sign) => assert!(sign.is_none(), "the members do not change"),
        }
    }

    fn write_one(&mut self, operation: StorageOp<Item>) -> StorageResult<()> {
        self.write(&mut self.store.clone().borrow_mut(), operation, self.decided);
        Ok(())
    }

    fn items(&self, after: Index, last: Index) -> Vec<Item> {
        let store = self.store.borrow();
        store.entries(after, last).map(|(index, entry)| Item { index, batch: entry.batch.clone() }).collect()
    }
}

impl storage::Storage<Item> for Storage {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Item>>) -> StorageResult<()> {
        // A compaction writes no record.
        if matches!(operations.first(), Some(StorageOp::Trim(_))) {
            return operations.into_iter().try_for_each(|operation| self.write_one(operation));
        }
        let decided = self.decided;
        self.store.clone().borrow_mut().atomically(|store| {
            operations.into_iter().for_each(|operation| self.write(store, operation, decided));
        });
        Ok(())
    }

    fn append_entry(&mut self, item: Item) -> StorageResult<()> {
        self.write_one(StorageOp::AppendEntry(item))
    }

    fn append_entries(&mut self, items: Vec<Item>) -> StorageResult<()> {
        self.write_one(StorageOp::AppendEntries(items))
    }

    fn append_on_prefix(&mut self, length: usize, items: Vec<Item>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendOnPrefix(length, items)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_one(StorageOp::SetPromise(ballot))
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_one(StorageOp::SetDecidedIndex(index))
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_one(StorageOp::SetAcceptedRound(ballot))
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        self.write_one(StorageOp::SetStopsign(sign))
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write_one(StorageOp::Trim(index))
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_one(StorageOp::SetCompactedIdx(index))
    }

    fn set_snapshot(&mut self, prefix: Option<Prefix>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetSnapshot(prefix)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided.0 as usize)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.compacted.0 as usize)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.store.borrow().state().promised.map(Ballot::from))
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.store.borrow().state().accepted.map(Ballot::from))
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok((self.store.borrow().last().0 - self.compacted.0) as usize)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Item>> {
        let (after, last) = (Index(from as u64), Index(to as u64));
        let is_whole = self.store.borrow().base() <= after && last <= self.store.borrow().last();
        Ok(if is_whole { self.items(after, last) } else { Vec::new() })
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Item>> {
        self.get_entries(from, self.store.borrow().last().0 as usize)
    }

    fn get_snapshot(&self) -> StorageResult<Option<Prefix>> {
        let store = self.store.borrow();
        let prefix = || Prefix {
            image: store.snapshot().cloned(),
            items: self.items(store.snapshot_index(), self.compacted),
        };
        Ok((self.compacted > Index::ZERO).then(prefix))
    }
}
