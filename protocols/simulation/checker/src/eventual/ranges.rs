//! Sets of writes, by their numbers. Clients mostly know all writes up to some time, so a set has few ranges.

use std::ops::Range;

/// Ascending ranges that do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ranges(Vec<Range<usize>>);

impl Ranges {
    /// The union of the parts, which are sorted in passing.
    pub(super) fn union(parts: &mut Vec<Range<usize>>) -> Self {
        let from_zero = parts.iter().filter(|part| part.start == 0).map(|part| part.end).max().unwrap_or(0);
        parts.retain(|part| part.end >= from_zero);
        parts.sort_unstable_by_key(|part| part.start);
        let mut ranges = Vec::<Range<usize>>::new();
        for part in parts.drain(..) {
            match ranges.last_mut() {
                Some(last) if part.start <= last.end => last.end = last.end.max(part.end),
                _ => ranges.push(part),
            }
        }
        Self(ranges)
    }

    pub(super) fn parts(&self) -> &[Range<usize>] {
        &self.0
    }

    /// How many numbers below `end` are in the set.
    pub(super) fn count_below(&self, end: usize) -> usize {
        self.0.iter().map(|range| range.end.min(end).saturating_sub(range.start)).sum()
    }
}
