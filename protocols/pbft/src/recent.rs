//! The last executed entries, kept for replicas that are behind.

use std::collections::VecDeque;

use qlab_bft::request::Requests;
use qlab_kernel::Index;

/// Bytes counted for an entry in addition to its requests.
const ENTRY_BYTES: usize = 128;

/// The last executed entries, without a gap.
#[derive(Debug, Default)]
pub(crate) struct Recent {
    last: Index,
    entries: VecDeque<Requests>,
    bytes: usize,
}

impl Recent {
    /// Starts after a snapshot that ends with `last`: the entries up to there are unknown.
    pub(crate) fn after_image(last: Index) -> Self {
        Self { last, ..Self::default() }
    }

    /// Adds the next executed entry.
    pub(crate) fn push(&mut self, requests: Requests) {
        self.last = self.last.next();
        self.bytes += cost(&requests);
        self.entries.push_back(requests);
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) const fn last(&self) -> Index {
        self.last
    }

    /// The entries after `seq`; none if the first of them has been discarded.
    pub(crate) fn after(&self, seq: Index) -> impl Iterator<Item = (Index, &Requests)> {
        let first = self.place(seq.next()).unwrap_or(self.entries.len());
        self.entries.range(first..).zip(seq.0 + 1..).map(|(requests, seq)| (Index(seq), requests))
    }

    pub(crate) fn get(&self, seq: Index) -> Option<&Requests> {
        self.entries.get(self.place(seq)?)
    }

    /// The last entry before those that are kept.
    fn base(&self) -> Index {
        Index(self.last.0 - self.entries.len() as u64)
    }

    fn place(&self, seq: Index) -> Option<usize> {
        seq.0
            .checked_sub(self.base().0 + 1)
            .map(|place| place as usize)
            .filter(|place| *place < self.entries.len())
    }

    /// Discards the oldest entries, but none after `until`, while more than `bytes_max` bytes are kept.
    pub(crate) fn cut(&mut self, until: Index, bytes_max: usize) {
        while self.bytes > bytes_max && self.base() < until {
            let Some(oldest) = self.entries.pop_front() else { return };
            self.bytes -= cost(&oldest);
        }
    }
}

fn cost(requests: &Requests) -> usize {
    ENTRY_BYTES + requests.bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_entries_are_discarded_first_and_a_gap_yields_no_entries() {
        let mut recent = Recent::after_image(Index(4));
        (0..5).for_each(|_| recent.push(Requests::null()));
        let after = |recent: &Recent, seq| recent.after(Index(seq)).map(|(seq, _)| seq.0).collect::<Vec<_>>();
        assert_eq!(
            (recent.last(), after(&recent, 4), after(&recent, 7)),
            (Index(9), vec![5, 6, 7, 8, 9], vec![8, 9])
        );
        assert_eq!((after(&recent, 3), after(&recent, 9), after(&recent, 12)), (vec![], vec![], vec![]));
        recent.cut(Index(9), 3 * ENTRY_BYTES);
        assert_eq!((recent.get(Index(6)).is_some(), after(&recent, 6)), (false, vec![7, 8, 9]));
        recent.cut(Index(7), 0);
        assert_eq!((recent.bytes(), after(&recent, 7)), (2 * ENTRY_BYTES, vec![8, 9]));
        recent.cut(Index(9), 0);
        assert_eq!((recent.bytes(), recent.last()), (0, Index(9)));
    }
}
