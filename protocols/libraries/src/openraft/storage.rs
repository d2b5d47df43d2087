//! The library's view of the store: its log, and a state machine that only notes how far the adapter may apply.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::rc::Rc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{LogState, RaftLogReader, RaftSnapshotBuilder};
use qlab_kernel::{Image, Index, Lsn, NodeSet};
use tokio::sync::oneshot;

use super::types::{
    Types, Vote, entry_of, first_entry, library_entry, library_snapshot, log_id, snapshot_of,
};
use crate::store::SharedStore;

/// What waits for a record.
type Waiter = Box<dyn FnOnce()>;

#[derive(Clone)]
pub(super) struct Storage {
    pub(super) store: SharedStore<Option<Vote>>,
    pub(super) members: NodeSet,
    message_bytes: usize,
    waiters: Rc<RefCell<VecDeque<(Lsn, Waiter)>>>,
    committed: Rc<Cell<Index>>,
}

impl Storage {
    pub(super) fn new(store: SharedStore<Option<Vote>>, members: NodeSet, message_bytes: usize) -> Self {
        let committed = Rc::new(Cell::new(store.borrow().snapshot_index()));
        Self { store, members, message_bytes, waiters: Rc::default(), committed }
    }

    /// The last entry that the library has applied.
    pub(super) fn committed(&self) -> Index {
        self.committed.get()
    }

    /// Tells the library of the writes that are durable.
    pub(super) fn report_durable(&self) {
        let mut waiters = self.waiters.borrow_mut();
        while let Some((_, waiter)) = waiters.pop_front_if(|(lsn, _)| self.store.borrow().is_durable(*lsn)) {
            waiter();
        }
    }

    fn when_durable(&self, waiter: impl FnOnce() + 'static) {
        self.waiters.borrow_mut().push_back((self.store.borrow().written(), Box::new(waiter)));
        self.report_durable();
    }

    async fn sync(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.when_durable(|| _ = sender.send(()));
        receiver.await.map_err(io::Error::other)
    }

    fn log_id(&self, index: Index) -> LogIdOf<Types> {
        log_id((self.store.borrow().term(index).expect("the entry is in memory"), index))
    }

    /// The entries from `start` to before `end`, as far as they fit.
    fn entries(&self, start: u64, end: u64, bytes_max: usize) -> Vec<EntryOf<Types>> {
        let store = self.store.borrow();
        let first = (start == 0 && end > 0 && store.base() == Index::ZERO).then(|| first_entry(self.members));
        let others =
            store.entries_within(Index(start.saturating_sub(1)), Index(end.saturating_sub(1)), bytes_max);
        first.into_iter().chain(others.map(|(index, entry)| library_entry(index, entry.clone()))).collect()
    }

    fn snapshot(&self) -> Option<SnapshotOf<Types, Image>> {
        Some(library_snapshot(self.members, self.store.borrow().snapshot()?.clone()))
    }
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.entries(start, end, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.entries(start, end, self.message_bytes))
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.store.borrow().state().map(Vote::to_library))
    }
}

impl RaftLogStorage<Types> for Storage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let store = self.store.borrow();
        let last_purged_log_id = (store.base() > Index::ZERO).then(|| self.log_id(store.base()));
        Ok(LogState { last_purged_log_id, last_log_id: Some(self.log_id(store.last())) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.store.borrow_mut().set_state(Some(Vote::of(vote)));
        self.sync().await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        for entry in entries {
            self.store.borrow_mut().put(Index(entry.log_id.index), entry_of(entry));
        }
        self.when_durable(|| callback.io_completed(Ok(())));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.store.borrow_mut().truncate(last.map_or(Index::ZERO, |last| Index(last.index)));
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.store.borrow_mut().forget(Index(last.index));
        Ok(())
    }
}

impl RaftStateMachine<Types> for Storage {
    type SnapshotData = Image;
    type SnapshotBuilder = Self;

    /// The library asks when it starts.
    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.snapshot().map(|snapshot| snapshot.meta).unwrap_or_default();
        Ok((meta.last_log_id, meta.last_membership))
    }

    /// No entry has a responder: the state machine answers by session.
    async fn apply<S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin>(
        &mut self,
        mut entries: S,
    ) -> io::Result<()> {
        while let Some((entry, _)) = entries.try_next().await? {
            self.committed.set(Index(entry.log_id.index));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, image: Image) -> io::Result<()> {
        let snapshot = snapshot_of(meta, image);
        self.committed.set(snapshot.index);
        self.store.borrow_mut().atomically(|store| store.install(snapshot));
        self.sync().await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Image>>> {
        Ok(self.snapshot())
    }
}

impl RaftSnapshotBuilder<Types> for Storage {
    type SnapshotData = Image;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Image>> {
        Ok(self.snapshot().expect("the library is told to build only a snapshot that is captured"))
    }
}
