//! The library's view of the store.

use qlab_kernel::{Index, NodeSet, wire};
use qlab_parts::Snapshot;
use raft::eraftpb::{self, ConfState, HardState};
use raft::{GetEntriesContext, RaftState, StorageError};

use super::message::library_entry;
use crate::library::id_of;
use crate::store::SharedStore;

/// The durable part of [`HardState`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    pub(super) term: u64,
    pub(super) vote: u64,
}

wire!(struct Vote { term, vote });

pub(super) struct Storage {
    voters: ConfState,
    store: SharedStore<Vote>,
}

impl Storage {
    pub(super) fn new(members: NodeSet, store: SharedStore<Vote>) -> Self {
        Self { voters: ConfState::from((members.iter().map(id_of), [])), store }
    }

    /// A snapshot without its data.
    pub(super) fn describe(&self, snapshot: &Snapshot) -> eraftpb::Snapshot {
        let mut described = eraftpb::Snapshot::default();
        let metadata = described.mut_metadata();
        (metadata.index, metadata.term) = (snapshot.index.0, snapshot.term.0);
        metadata.set_conf_state(self.voters.clone());
        described
    }
}

impl raft::Storage for Storage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let store = self.store.borrow();
        let Vote { term, vote } = store.state();
        let state = HardState { term, vote, commit: store.snapshot_index().0, ..HardState::default() };
        Ok(RaftState::new(state, self.voters.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let store = self.store.borrow();
        if low <= store.base().0 {
            return Err(StorageError::Compacted.into());
        }
        let bytes_max = max_size.into().map_or(usize::MAX, |bytes| bytes as usize);
        let entries = store.entries_within(Index(low - 1), Index(high - 1), bytes_max);
        Ok(entries.map(|(index, entry)| library_entry(index.0, entry)).collect())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let store = self.store.borrow();
        let missing =
            if index < store.base().0 { StorageError::Compacted } else { StorageError::Unavailable };
        Ok(store.term(Index(index)).ok_or(missing)?.0)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.store.borrow().base().0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.store.borrow().last().0)
    }

    fn snapshot(&self, _: u64, _: u64) -> raft::Result<eraftpb::Snapshot> {
        let store = self.store.borrow();
        Ok(self.describe(store.snapshot().ok_or(StorageError::SnapshotTemporarilyUnavailable)?))
    }
}
