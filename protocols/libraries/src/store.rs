//! The log, the library's own durable state and the newest snapshot, in memory and in the journal.
//!
//! Every change takes effect in memory at once, and makes a record. The records become durable in order, so a crash leaves a state that
//! the store once had. The changes of a transaction count only once its last record is durable.

mod record;
mod recovery;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use qlab_kernel::{Batch, Commit, Effects, Event, Image, Index, Lsn, Protocol, Term, wire};
use qlab_parts::copies::LogMemory;
use qlab_parts::{Images, Snapshot};

pub use self::record::{Change, Record};
use crate::Config;

/// Entries leave the memory in so many steps for the length that is retained.
const COMPACTION_STEPS: usize = 16;

/// The adapter and the library both hold the store.
pub type SharedStore<S> = Rc<RefCell<Store<S>>>;

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The term of its leader; zero if the library has none for entries.
    pub term: Term,
    /// Empty for a no-op.
    pub batch: Batch,
}

wire!(struct Entry { term, batch });

/// The entries in memory.
#[derive(Debug, Default)]
struct Log {
    /// The entry before the first.
    base: (Index, Term),
    entries: VecDeque<(Lsn, Entry)>,
    bytes: usize,
}

impl Log {
    fn last(&self) -> Index {
        Index(self.base.0.0 + self.entries.len() as u64)
    }

    fn get(&self, index: Index) -> Option<&(Lsn, Entry)> {
        self.entries.get(index.0.checked_sub(self.base.0.0 + 1)? as usize)
    }

    fn term(&self, index: Index) -> Option<Term> {
        if index == self.base.0 { Some(self.base.1) } else { self.get(index).map(|(_, entry)| entry.term) }
    }

    fn push(&mut self, lsn: Lsn, entry: Entry) {
        self.bytes += weight(&entry);
        self.entries.push_back((lsn, entry));
    }

    fn truncate(&mut self, last: Index) {
        while self.last() > last
            && let Some((_, entry)) = self.entries.pop_back()
        {
            self.bytes -= weight(&entry);
        }
    }

    fn forget(&mut self, index: Index) {
        while self.base.0 < index
            && let Some((_, entry)) = self.entries.pop_front()
        {
            self.bytes -= weight(&entry);
            self.base = (self.base.0.next(), entry.term);
        }
    }
}

/// The memory of an entry.
fn weight(entry: &Entry) -> usize {
    size_of::<(Lsn, Entry)>() + entry.batch.len()
}

/// What a replica keeps. `S` is the library's own state.
#[derive(Debug)]
pub struct Store<S> {
    log: Log,
    memory: LogMemory,
    state: S,
    state_lsn: Lsn,
    snapshot: Option<Snapshot>,
    images: Images,
    /// The last entry that the state machine was given.
    applied: Index,
    /// The records that the journal has not got yet, and the number of the last one.
    records: Vec<Record<S>>,
    last_record: Lsn,
    written: Lsn,
    durable: Lsn,
    is_staging: bool,
    /// The first record that is needed beside the snapshot of this transaction.
    installed_from: Option<Lsn>,
    config: Config,
}

impl<S: Copy + PartialEq> Store<S> {
    /// The entry before the first one in memory.
    pub const fn base(&self) -> Index {
        self.log.base.0
    }

    /// The last entry.
    pub fn last(&self) -> Index {
        self.log.last()
    }

    /// The term of the base, or of an entry in memory.
    pub fn term(&self, index: Index) -> Option<Term> {
        self.log.term(index)
    }

    /// The entries in memory after `after`, up to `last`.
    pub fn entries(&self, after: Index, last: Index) -> impl Iterator<Item = (Index, &Entry)> {
        let place = |index: Index| (index.clamp(self.base(), self.last()).0 - self.base().0) as usize;
        let entries = self.log.entries.range(place(after)..place(last.max(after)));
        (after.max(self.base()).0 + 1..).map(Index).zip(entries.map(|(_, entry)| entry))
    }

    /// The first of these entries, and as many more as fit into so many bytes with it.
    pub fn entries_within(
        &self,
        after: Index,
        last: Index,
        bytes_max: usize,
    ) -> impl Iterator<Item = (Index, &Entry)> {
        let mut bytes = 0;
        self.entries(after, last).take_while(move |(_, entry)| {
            let is_first = bytes == 0;
            bytes += weight(entry);
            is_first || bytes <= bytes_max
        })
    }

    /// The library's own state.
    pub const fn state(&self) -> S {
        self.state
    }

    /// The newest snapshot. The entries after it are in memory.
    pub const fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// The last entry in that snapshot; zero without one.
    pub fn snapshot_index(&self) -> Index {
        self.snapshot().map_or(Index::ZERO, |snapshot| snapshot.index)
    }

    /// The record of the last change.
    pub const fn written(&self) -> Lsn {
        self.written
    }

    /// Whether the changes up to this record survive a crash.
    pub const fn is_durable(&self, lsn: Lsn) -> bool {
        lsn.0 <= self.durable.0
    }

    /// The same for the state, and for the entries up to this one.
    pub fn is_durable_up_to(&self, index: Index) -> bool {
        self.is_durable(self.log.get(index).map_or(Lsn::ZERO, |(lsn, _)| *lsn).max(self.state_lsn))
    }

    /// Replaces the library's own state.
    pub fn set_state(&mut self, state: S) {
        if std::mem::replace(&mut self.state, state) != state && !self.is_staging {
            self.state_lsn = self.write(Record::State(state));
        }
    }

    /// Makes this the last entry. The log must reach the one before it.
    pub fn put(&mut self, index: Index, entry: Entry) {
        assert!(
            self.applied < index && index <= self.last().next(),
            "entry {index} does not continue the log"
        );
        let entry = Entry { term: entry.term, batch: self.memory.keep(entry.batch) };
        let lsn = self.change(Change::Put { index, entry: entry.clone() });
        self.log.truncate(Index(index.0 - 1));
        self.log.push(lsn, entry);
    }

    /// Removes the entries after this one.
    pub fn truncate(&mut self, last: Index) {
        assert!(self.applied <= last, "entry {} is applied", self.applied);
        if last < self.last() {
            self.change(Change::Truncate { last });
            self.log.truncate(last);
        }
    }

    /// Frees the entries up to this one, as far as the snapshot covers them.
    pub fn forget(&mut self, index: Index) {
        self.log.forget(index.min(self.snapshot_index()));
    }

    /// Makes the changes of `change` durable together, or not at all.
    pub fn atomically(&mut self, change: impl FnOnce(&mut Self)) {
        self.write(Record::Begin);
        self.is_staging = true;
        change(self);
        self.is_staging = false;
        self.state_lsn = self.write(Record::End(self.state));
        if let (Some(needed_from), Some(snapshot)) = (self.installed_from.take(), &self.snapshot) {
            self.images.installed(snapshot, needed_from, self.state_lsn);
        }
    }

    /// Takes a peer's snapshot of more than is applied, within [`atomically`](Self::atomically). The entries after it stay if the log has its
    /// last one.
    pub fn install(&mut self, snapshot: Snapshot) {
        assert!(
            self.is_staging && self.applied < snapshot.index,
            "snapshot {} cannot be installed",
            snapshot.index
        );
        let first = self.last_record.next();
        let replaces_log = self.term(snapshot.index) != Some(snapshot.term);
        for chunk in snapshot.chunks_from(0, self.config.snapshot_chunk_bytes) {
            self.change(Change::Chunk { chunk, replaces_log });
        }
        if replaces_log {
            self.log = Log { base: (snapshot.index, snapshot.term), ..Log::default() };
        }
        self.log.forget(snapshot.index);
        self.installed_from = Some(self.log.get(snapshot.index.next()).map_or(first, |(lsn, _)| *lsn));
        self.replace_snapshot(snapshot);
    }

    fn replace_snapshot(&mut self, snapshot: Snapshot) {
        if let Some(older) = self.snapshot.replace(snapshot) {
            self.images.free_later(older.image);
        }
    }

    fn change(&mut self, change: Change) -> Lsn {
        self.write(if self.is_staging { Record::Staged(change) } else { Record::Change(change) })
    }

    fn write(&mut self, record: Record<S>) -> Lsn {
        self.records.push(record);
        self.last_record = self.last_record.next();
        self.written = self.last_record;
        self.written
    }

    /// Gives the journal the changes since the last call.
    pub(crate) fn persist<P: Protocol<Record = Record<S>>>(&mut self, effects: &mut Effects<P>) {
        self.records.drain(..).for_each(|record| _ = effects.persist(record));
    }

    pub(crate) fn synced<P: Protocol>(&mut self, durable: Lsn, effects: &mut Effects<P>) {
        self.durable = durable;
        self.images.release(durable, effects);
    }

    pub(crate) const fn applied(&self) -> Index {
        self.applied
    }

    /// Gives the state machine a peer's snapshot, if there is a new one, and the entries up to `committed`.
    pub(crate) fn apply<P: Protocol>(&mut self, committed: Index, effects: &mut Effects<P>) {
        if let Some(Snapshot { index, image, .. }) =
            self.snapshot.as_ref().filter(|it| it.index > self.applied)
        {
            self.applied = *index;
            effects.commit(Commit::Restore { index: *index, image: image.clone() });
            effects.event(Event::Installed(*index));
        }
        while self.applied < committed {
            self.applied = self.applied.next();
            let (_, entry) = self.log.get(self.applied).expect("committed entries are in the log");
            // Reads can fill a log with empty entries.
            self.images.log_grew(if entry.batch.is_empty() { weight(entry) } else { entry.batch.len() });
            effects.commit(Commit::Apply { index: self.applied, batch: entry.batch.clone() });
        }
    }

    /// Takes the snapshot that [`write_snapshot`](Self::write_snapshot) has asked for.
    pub(crate) fn captured(&mut self, index: Index, image: Image) {
        let term = self.term(index).expect("the log keeps the term of the last applied entry");
        let snapshot = Snapshot { index, term, image };
        self.images.captured(&snapshot);
        self.replace_snapshot(snapshot);
    }

    /// Asks for a snapshot if one is due, and writes the chunks that are. No change may wait for [`persist`](Self::persist).
    pub(crate) fn write_snapshot<P: Protocol<Record = Record<S>>>(&mut self, effects: &mut Effects<P>) {
        let needed_from =
            || self.log.get(self.applied.next()).map_or(self.last_record.next(), |(lsn, _)| *lsn);
        if self.applied > self.snapshot_index()
            && self.images.ask(self.applied, self.config.snapshot_log_bytes as u64, false, needed_from)
        {
            effects.commit(Commit::Capture);
        }
        let record = |chunk| Record::Change(Change::Chunk { chunk, replaces_log: false });
        if self.images.write(self.config.snapshot_chunk_bytes, record, effects) {
            // Its earlier record is about to be released.
            self.images.wrote_last(effects.persist(Record::State(self.state)));
        }
        self.last_record = effects.last();
    }

    /// The entry up to which the log should be compacted next, if that is due.
    pub(crate) fn removable(&self) -> Option<Index> {
        let step_bytes = self.config.retained_log_bytes / COMPACTION_STEPS;
        if self.log.bytes <= self.config.retained_log_bytes + step_bytes {
            return None;
        }
        self.entries_within(self.base(), self.snapshot_index(), step_bytes).last().map(|(index, _)| index)
    }
}

#[cfg(test)]
mod tests;
