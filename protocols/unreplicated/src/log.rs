//! Entries that are not executed yet: waiting to be packed, or written but not durable.

use std::collections::VecDeque;

use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::{Batch, Commit, Effects, Index, Lsn, Ticket};
use qlab_parts::Intake;

use crate::{Config, Record, Unreplicated};

/// The log from the first entry that is not durable yet. A durable entry is executed at once and removed.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Requests that arrived since the last flush, and their number.
    waiting: Intake,
    requests: usize,
    /// Entries that are written and not durable yet, oldest first.
    persisted: VecDeque<Entry>,
    /// Bytes of these entries.
    persisted_bytes: usize,
    /// The last entry executed.
    executed: Index,
}

#[derive(Debug)]
struct Entry {
    index: Index,
    lsn: Lsn,
    batch: Batch,
}

impl Log {
    /// A log whose entries up to `executed` are durable and executed.
    pub(crate) fn after(executed: Index) -> Self {
        Self { executed, ..Self::default() }
    }

    /// The last entry executed.
    pub(crate) const fn executed(&self) -> Index {
        self.executed
    }

    /// The journal record of the first written entry that is not executed, if there is one.
    pub(crate) fn first_unexecuted(&self) -> Option<Lsn> {
        self.persisted.front().map(|entry| entry.lsn)
    }

    /// Number of waiting requests, and of entries that are not durable.
    pub(crate) fn backlog(&self) -> usize {
        self.requests + self.persisted.len()
    }

    /// Whether the window has room for another request.
    pub(crate) fn has_room(&self, batch: &Batch, config: &Config) -> bool {
        self.backlog() < config.window_entries_max && self.bytes() + batch.len() <= config.window_bytes_max
    }

    /// Adds a request, which waits until the next flush.
    pub(crate) fn enqueue(&mut self, ticket: Ticket, batch: Batch) {
        self.requests += 1;
        self.waiting.push(ticket, batch);
    }

    /// Packs the waiting requests into as few entries as the size limit allows, and writes them to the journal.
    pub(crate) fn persist_waiting(&mut self, effects: &mut Effects<Unreplicated>) {
        self.requests = 0;
        while let Some(batch) = self.waiting.pack(BATCH_BYTES_MAX) {
            self.persist(batch, effects);
        }
    }

    /// Executes every entry whose record is durable. Returns their bytes.
    pub(crate) fn execute_durable(&mut self, durable: Lsn, effects: &mut Effects<Unreplicated>) -> usize {
        let mut executed_bytes = 0;
        while let Some(Entry { index, batch, .. }) = self.persisted.pop_front_if(|entry| entry.lsn <= durable)
        {
            self.persisted_bytes -= batch.len();
            executed_bytes += batch.len();
            self.executed = index;
            effects.commit(Commit::Apply { index, batch });
        }
        executed_bytes
    }

    /// Panics if the counters disagree with the entries, or if the window exceeds its limits.
    pub(crate) fn check(&self, config: &Config) {
        let bytes: usize = self.persisted.iter().map(|entry| entry.batch.len()).sum();
        assert_eq!(bytes, self.persisted_bytes, "persisted_bytes must match the persisted entries");
        assert!(self.bytes() <= config.window_bytes_max, "the window exceeds window_bytes_max");
        assert!(self.backlog() <= config.window_entries_max, "the window exceeds window_entries_max");
        assert_eq!(
            self.requests == 0,
            self.waiting.is_empty(),
            "the request counter must match the waiting requests"
        );
        let mut last = (self.executed, Lsn::ZERO);
        for &Entry { index, lsn, .. } in &self.persisted {
            assert_eq!(index, last.0.next(), "entries follow each other without a gap");
            assert!(lsn > last.1, "records are in the order of their entries");
            last = (index, lsn);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.waiting.bytes() + self.persisted_bytes
    }

    fn persist(&mut self, batch: Batch, effects: &mut Effects<Unreplicated>) {
        let index = self.persisted.back().map_or(self.executed, |entry| entry.index).next();
        let lsn = effects.persist(Record::Append { index, batch: batch.clone() });
        self.persisted_bytes += batch.len();
        self.persisted.push_back(Entry { index, lsn, batch });
    }
}
