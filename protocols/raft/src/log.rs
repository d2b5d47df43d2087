//! The part of the log that is in memory: the entries after a base.

use std::collections::VecDeque;

use qlab_kernel::{Batch, Index, Lsn, Term, mutant};
use qlab_parts::copies::LogMemory;

use crate::message::{Entry, Place};

/// Entries `base + 1 ..= last`, and how many of them are durable on this replica.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Index and term of the entry before the first one in memory.
    base: Place,
    entries: VecDeque<Stored>,
    /// For the entries that come from a leader.
    pub(crate) memory: LogMemory,
    bytes: usize,
    /// Bytes of all entries that were ever put.
    put_bytes: u64,
    /// Bytes of the entries after `durable`. Kept as a counter, because every write reads it and a slow disk leaves many such entries.
    undurable_bytes: usize,
    /// Index of the last entry that is durable on this replica.
    durable: Index,
}

#[derive(Debug)]
struct Stored {
    entry: Entry,
    lsn: Lsn,
}

impl Log {
    /// An empty log whose first entry will be at `index`. The term of the entry before it is not known yet.
    pub(crate) fn starting_at(index: Index) -> Self {
        Self::after(Place { index: index.previous(), term: Term::ZERO })
    }

    /// Index and term of the entry before the first one in memory.
    pub(crate) const fn base(&self) -> Place {
        self.base
    }

    /// Index and term of the last entry.
    pub(crate) fn last(&self) -> Place {
        let term = self.entries.back().map_or(self.base.term, |stored| stored.entry.term);
        Place { index: self.last_index(), term }
    }

    pub(crate) fn last_index(&self) -> Index {
        Index(self.base.index.0 + self.entries.len() as u64)
    }

    /// Index of the last entry that is durable on this replica.
    pub(crate) const fn durable(&self) -> Index {
        self.durable
    }

    /// Bytes of the entries that are not durable on this replica.
    pub(crate) const fn undurable_bytes(&self) -> usize {
        self.undurable_bytes
    }

    /// The term of the entry at `index`; `None` if it is not in memory.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index { Some(self.base.term) } else { self.get(index).map(|entry| entry.term) }
    }

    /// Whether the log contains an entry with this index and term. Entries before the base are committed and therefore the same
    /// on every replica.
    pub(crate) fn holds(&self, place: Place) -> bool {
        let same_term = self.term_at(place.index) == Some(place.term);
        mutant!("raft: entries are compared by index alone", same_term = place.index <= self.last_index());
        place.index < self.base.index || same_term
    }

    /// The entry at `index`; `None` if it is not in memory.
    pub(crate) fn get(&self, index: Index) -> Option<&Entry> {
        self.stored(index).map(|stored| &stored.entry)
    }

    /// The batch of the entry at `index`, which must be in memory.
    pub(crate) fn batch(&self, index: Index) -> Batch {
        self.get(index).expect("the entry must be in memory").batch.clone()
    }

    /// Puts an entry at `index` and removes any entries at or after it. Returns whether any were removed.
    pub(crate) fn put(&mut self, index: Index, entry: Entry, lsn: Lsn) -> bool {
        let offset = self.offset(index).expect("an entry must be after the log's base");
        assert!(offset <= self.entries.len(), "an entry must leave no gap in the log");
        let truncated = offset < self.entries.len();
        for (place, dropped) in (index.0..).zip(self.entries.drain(offset..)) {
            let bytes = dropped.entry.batch.len();
            self.bytes -= bytes;
            self.undurable_bytes -= if Index(place) > self.durable { bytes } else { 0 };
        }
        self.durable = self.durable.min(index.previous());
        self.bytes += entry.batch.len();
        self.put_bytes += entry.batch.len() as u64;
        self.undurable_bytes += entry.batch.len();
        self.entries.push_back(Stored { entry, lsn });
        truncated
    }

    /// Advances `durable`: every journal record up to `lsn` is durable.
    pub(crate) fn mark_durable(&mut self, lsn: Lsn) {
        while let Some(stored) = self.stored(self.durable.next()).filter(|stored| stored.lsn <= lsn) {
            self.undurable_bytes -= stored.entry.batch.len();
            self.durable = self.durable.next();
        }
    }

    /// The last entry at or before `from` whose term is not above `term`. The search ends at the first index that is not in
    /// memory, which is returned with `term`.
    pub(crate) fn last_up_to_term(&self, from: Index, term: Term) -> Place {
        let mut index = from.min(self.last_index());
        while self.term_at(index).is_some_and(|entry_term| entry_term > term) {
            index = index.previous();
        }
        Place { index, term: self.term_at(index).unwrap_or(term) }
    }

    /// An empty log that continues after `place`.
    pub(crate) fn after(place: Place) -> Self {
        Self { base: place, durable: place.index, ..Self::default() }
    }

    /// Removes the entries up to `place`, which a snapshot covers. A log that begins later is left as it is.
    /// If the snapshot `replaces_log`, all entries are removed, and the log begins after `place`.
    pub(crate) fn forget_up_to(&mut self, place: Place, replaces_log: bool) {
        if replaces_log || place.index > self.last_index() {
            *self = Self::after(place);
        } else if place.index == self.base.index {
            self.base.term = place.term;
        }
        while self.base.index < place.index {
            self.drop_first();
        }
    }

    /// Removes entries up to `index`, oldest first, until the rest fits into `retained_bytes`.
    pub(crate) fn compact(&mut self, index: Index, retained_bytes: usize) {
        while self.base.index < index && self.bytes > retained_bytes {
            self.drop_first();
        }
    }

    /// Bytes of all entries in memory.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of all entries that were ever put, also of those that are gone.
    pub(crate) const fn put_bytes(&self) -> u64 {
        self.put_bytes
    }

    /// The journal record of the first entry after `index`, if there is one.
    pub(crate) fn lsn_after(&self, index: Index) -> Option<Lsn> {
        self.stored(index.next()).map(|stored| stored.lsn)
    }

    fn drop_first(&mut self) {
        let Stored { entry, .. } = self.entries.pop_front().expect("there is an entry to drop");
        let bytes = entry.batch.len();
        self.base = Place { index: self.base.index.next(), term: entry.term };
        self.bytes -= bytes;
        if self.base.index > self.durable {
            self.undurable_bytes -= bytes;
            self.durable = self.base.index;
        }
    }

    fn offset(&self, index: Index) -> Option<usize> {
        let offset = index.0.checked_sub(self.base.index.0 + 1)?;
        usize::try_from(offset).ok()
    }

    fn stored(&self, index: Index) -> Option<&Stored> {
        self.entries.get(self.offset(index)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::{Batch, Sequence, SessionId};

    fn entry(bytes: usize) -> Entry {
        Entry { term: Term(1), batch: Batch::of(SessionId(1), Sequence(1), &[&vec![0; bytes]]) }
    }

    /// The bytes after `durable`, summed over the entries.
    fn expected_undurable_bytes(log: &Log) -> usize {
        (log.durable.0 + 1..=log.last_index().0).map(|index| log.batch(Index(index)).len()).sum()
    }

    #[test]
    fn undurable_bytes_matches_the_entries_that_are_not_durable() {
        let mut log = Log::default();
        let expect = |log: &Log| assert_eq!(log.undurable_bytes(), expected_undurable_bytes(log));
        for index in 1..=9 {
            log.put(Index(index), entry(10 * index as usize), Lsn(index));
            expect(&log);
        }
        log.mark_durable(Lsn(4));
        expect(&log);
        // Replace entries after the last durable one, then before it.
        assert!(log.put(Index(7), entry(500), Lsn(10)));
        expect(&log);
        assert!(log.put(Index(3), entry(50), Lsn(11)));
        expect(&log);
        log.put(Index(4), entry(60), Lsn(12));
        log.mark_durable(Lsn(11));
        expect(&log);
        log.compact(Index(4), 0);
        expect(&log);
        assert_eq!((log.undurable_bytes(), log.durable()), (0, Index(4)));
    }
}
