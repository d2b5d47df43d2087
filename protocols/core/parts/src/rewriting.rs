//! When to rewrite a whole [`Table`](crate::Table) in the journal, so that older records can be released, and how fast.
//!
//! A rewrite is due when the journal has grown by the size of the table. It lasts until the next one is due, so that a replica under
//! constant load works at a constant speed.

mod items;

use std::borrow::Borrow;

use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::{Effects, Event, Index, Lsn, Protocol, Wire};

use crate::pace::Pace;

pub use items::{Items, ItemsBuilder};

/// Bytes at which a record of rewritten items is complete. The last item may exceed this size.
pub const RECORD_BYTES: usize = 256 << 10;

/// Space for the last item of a record, so that few records are copied while they grow.
const SPARE_BYTES: usize = 4 << 10;

/// The progress of rewriting a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewriting {
    /// Bytes of records since the last rewrite began.
    log_bytes: usize,
    /// Bytes of records at which the next rewrite is due.
    due_bytes: usize,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    /// The first record is `from`, and all places before `next` are written. The log must grow by `wait_bytes`, since the first
    /// record, before more are written.
    InProgress { from: Lsn, next: usize, wait_bytes: usize, pace: Pace },
    /// All is written, in the records from `from` to `last`.
    Written { from: Lsn, last: Lsn },
}

/// The next step of a rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// Write the state that is not in the table, and call [`Rewriting::begun`].
    Begin,
    /// Write some items, from the place `next` on, with [`Rewriting::write`].
    Write {
        /// The first place to write.
        next: usize,
    },
}

impl Rewriting {
    /// Notes that `bytes` of records were written, or found in the journal.
    pub fn grew(&mut self, bytes: usize) {
        self.log_bytes += bytes;
        if let Phase::InProgress { pace, .. } = &mut self.phase {
            pace.log_grew(bytes as u64);
        }
    }

    /// The next step, if one is due. A rewrite is due after `due_bytes` of changes; callers derive this from the size of the table.
    /// Releases the records that a durable rewrite replaces.
    pub fn task<P: Protocol>(
        &mut self,
        due_bytes: usize,
        durable: Lsn,
        effects: &mut Effects<P>,
    ) -> Option<Task> {
        match self.phase {
            Phase::Idle => {
                self.due_bytes = due_bytes;
                (self.log_bytes >= due_bytes).then_some(Task::Begin)
            }
            Phase::InProgress { next, wait_bytes, pace, .. } => {
                pace.allows(wait_bytes as u64).then_some(Task::Write { next })
            }
            Phase::Written { from, last } if last <= durable => {
                self.phase = Phase::Idle;
                effects.release_below(from);
                effects.event(Event::Compacted(Index::ZERO));
                None
            }
            Phase::Written { .. } => None,
        }
    }

    /// The rewrite has begun, and its first record is `from`.
    pub fn begun(&mut self, from: Lsn) {
        let pace = Pace::new(self.log_bytes.saturating_sub(self.due_bytes) as u64);
        self.log_bytes = 0;
        self.phase = Phase::InProgress { from, next: 0, wait_bytes: 0, pace };
    }

    /// Writes the next items in one record. `items` are all that are left, each with its place in the table and its key, and the
    /// table has `places` places. The rewrite is complete once all are written: items that are added later are written as changes.
    /// The record is complete at `record_bytes`.
    pub fn write<'a, P: Protocol, T: Wire>(
        &mut self,
        record_bytes: usize,
        mut items: impl Iterator<Item = (usize, &'a [u8], impl Borrow<T>)>,
        places: usize,
        record: impl FnOnce(Items<T>) -> P::Record,
        effects: &mut Effects<P>,
    ) {
        let Phase::InProgress { from, next, pace, .. } = self.phase else { return };
        let (mut next, mut written) = (next, ItemsBuilder::with_capacity(record_bytes + SPARE_BYTES));
        let mut is_full = false;
        while !is_full && let Some((place, key, item)) = items.next() {
            let fits = written.push_within(key, item.borrow(), BATCH_BYTES_MAX);
            next = if fits { place + 1 } else { place };
            is_full = !fits || written.bytes() >= record_bytes;
        }
        if written.bytes() > 0 {
            effects.persist(record(written.finish()));
        }
        self.phase = if is_full && next < places {
            Phase::InProgress { from, next, wait_bytes: self.due_bytes * next / places, pace }
        } else {
            Phase::Written { from, last: effects.last() }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::silent::Silent;
    use bytes::Bytes;
    use qlab_kernel::fields::Value;
    use qlab_kernel::wire;

    struct Blob {
        bytes: Bytes,
    }

    wire!(
        struct Blob {
            bytes: Value,
        }
    );

    #[test]
    fn old_records_are_released_only_after_all_items_are_rewritten() {
        let (mut rewriting, mut effects) = (Rewriting::default(), Effects::<Silent>::new(Lsn(5)));
        let items =
            [1, RECORD_BYTES / 2, RECORD_BYTES / 2, 1].map(|bytes| Blob { bytes: vec![7; bytes].into() });
        let items = || items.iter().enumerate().map(|(place, item)| (place, &b"key"[..], item));
        let count = |written: Items<Blob>| written.iter().count() as u64;
        rewriting.grew(9);
        assert_eq!(rewriting.task(10, Lsn(5), &mut effects), None);
        rewriting.grew(1);
        assert_eq!(rewriting.task(10, Lsn(5), &mut effects), Some(Task::Begin));
        rewriting.begun(effects.persist(0));
        assert_eq!(rewriting.task(10, Lsn(5), &mut effects), Some(Task::Write { next: 0 }));
        rewriting.write(RECORD_BYTES, items(), 4, count, &mut effects);
        rewriting.grew(6);
        assert_eq!(
            rewriting.task(10, Lsn(5), &mut effects),
            None,
            "three quarters of the items are written, but the log has not grown by three quarters yet"
        );
        rewriting.grew(1);
        assert_eq!(rewriting.task(10, Lsn(5), &mut effects), Some(Task::Write { next: 3 }));
        rewriting.write(RECORD_BYTES, items().skip(3), 4, count, &mut effects);
        let records: Vec<u64> = effects.records().map(|(_, written)| *written).collect();
        assert_eq!(records, [0, 3, 1]);
        assert_eq!(rewriting.task(usize::MAX, Lsn(7), &mut effects), None);
        assert_eq!(effects.needed_from(), Lsn::ZERO, "the last record is not durable yet");
        assert_eq!(rewriting.task(usize::MAX, Lsn(8), &mut effects), None);
        assert_eq!(effects.needed_from(), Lsn(6));
    }
}
