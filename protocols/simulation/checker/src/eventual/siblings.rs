//! One key of a store that keeps concurrent values side by side.
//!
//! A read reflects the values that it found, what those replaced, and so on. A deletion leaves nothing to find,
//! and a read has no end in the history. So what any deletion replaced is never missed. Instead, a read misses
//! the deletions if all were acknowledged before it, and it still finds such a value.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use rayon::prelude::*;

use super::ranges::Ranges;
use super::{Key, Write};
use crate::{ABSENT, NEVER_NS};

/// The ranges that the sets of one key may have, beside [`RANGES_PER_WRITE`]. They take 128 MiB.
const RANGES_MAX: usize = 1 << 23;
const RANGES_PER_WRITE: usize = 8;

/// The replacements of all keys, ready for searches.
pub(super) struct Replacements {
    certain: Backward,
    possible: Backward,
    deleted: HashSet<u64>,
}

/// Sorted pairs of a value, and one that it replaced.
struct Backward(Vec<(u64, u64)>);

impl Replacements {
    pub(super) fn new(certain: &[(u64, u64)], possible: &[(u64, u64)]) -> Self {
        let deleted = certain.iter().filter(|(_, later)| *later == ABSENT).map(|(earlier, _)| *earlier);
        Self { certain: Backward::of(certain), possible: Backward::of(possible), deleted: deleted.collect() }
    }
}

impl Backward {
    fn of(pairs: &[(u64, u64)]) -> Self {
        let puts = pairs.iter().filter(|(_, later)| *later != ABSENT);
        let mut backward = Vec::from_iter(puts.map(|(earlier, later)| (*later, *earlier)));
        backward.par_sort_unstable();
        backward.dedup();
        Self(backward)
    }

    fn replaced_by(&self, value: u64) -> impl Iterator<Item = u64> {
        let from = &self.0[self.0.partition_point(|(later, _)| *later < value)..];
        from.iter().take_while(move |(later, _)| *later == value).map(|(_, earlier)| *earlier)
    }
}

/// Writes are named by their numbers in the key.
pub(super) struct Siblings<'a> {
    key: &'a Key<'a>,
    replacements: &'a Replacements,
    /// The writes that each one replaced: its part of `edges` ends at its entry of `ends`.
    edges: Vec<usize>,
    ends: Vec<usize>,
    /// The deletions, and the writes that they replaced.
    removed: Vec<usize>,
    /// When the last deletion was acknowledged.
    deleted_ns: u64,
    parts: Vec<Range<usize>>,
}

/// For each write, those that it follows and itself; and the same for all of `removed`.
pub(super) struct Followed {
    by_write: Vec<Ranges>,
    removed: Ranges,
}

impl<'a> Siblings<'a> {
    pub(super) fn new(key: &'a Key<'a>, replacements: &'a Replacements) -> Self {
        let (mut edges, mut ends, mut removed) = (Vec::new(), Vec::new(), Vec::new());
        let last_deletion = key.writes.iter().rfind(|write| write.value == ABSENT);
        for (number, write) in key.writes.iter().enumerate() {
            for pairs in [&replacements.certain, &replacements.possible] {
                edges.extend(pairs.replaced_by(write.value).filter_map(|value| key.number_of(value)));
            }
            ends.push(edges.len());
            if write.value == ABSENT || last_deletion.is_some() && replacements.deleted.contains(&write.value)
            {
                removed.push(number);
            }
        }
        let deleted_ns = last_deletion.map_or(NEVER_NS, |write| write.acknowledged_ns);
        Self { key, replacements, edges, ends, removed, deleted_ns, parts: Vec::new() }
    }

    fn replaced_by(&self, write: usize) -> &[usize] {
        &self.edges[write.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[write]]
    }

    /// The acknowledged writes that a last read does not reflect.
    pub(super) fn lost(&self, found: &[u64]) -> impl Iterator<Item = &'a Write> + use<'a> {
        let mut is_followed = vec![false; self.key.writes.len()];
        let mut next = self.removed.clone();
        next.extend(found.iter().filter_map(|value| self.key.number_of(*value)));
        while let Some(write) = next.pop() {
            if !std::mem::replace(&mut is_followed[write], true) {
                next.extend(self.replaced_by(write));
            }
        }
        self.key.acknowledged().iter().zip(is_followed).filter(|(_, is_followed)| !is_followed).map(|it| it.0)
    }

    /// The values of a last read that an acknowledged write has certainly replaced.
    pub(super) fn returned(&self, found: &[u64]) -> Vec<u64> {
        let mut replaced = BTreeSet::new();
        let is_found = BTreeSet::from_iter(found);
        for write in self.key.acknowledged() {
            replaced.extend(
                self.replacements.certain.replaced_by(write.value).filter(|it| is_found.contains(it)),
            );
        }
        let has_returned = |value: &u64| {
            replaced.contains(value)
                || self.deleted_ns != NEVER_NS && self.replacements.deleted.contains(value)
        };
        found.iter().copied().filter(has_returned).collect()
    }

    /// `None` if the sets would take too much memory.
    pub(super) fn followed(&mut self) -> Option<Followed> {
        let (order, has_cycle) = self.earlier_first();
        let mut by_write = vec![Ranges::default(); order.len()];
        let (mut parts, mut ranges) = (Vec::new(), 0);
        loop {
            let mut has_grown = false;
            for &write in &order {
                parts.push(write..write + 1);
                for earlier in self.replaced_by(write) {
                    parts.extend_from_slice(by_write[*earlier].parts());
                }
                let set = Ranges::union(&mut parts);
                ranges = ranges + set.parts().len() - by_write[write].parts().len();
                if ranges > RANGES_MAX + RANGES_PER_WRITE * order.len() {
                    return None;
                }
                has_grown |= set != by_write[write];
                by_write[write] = set;
            }
            if !has_cycle || !has_grown {
                break;
            }
        }
        for write in &self.removed {
            parts.extend_from_slice(by_write[*write].parts());
        }
        Some(Followed { by_write, removed: Ranges::union(&mut parts) })
    }

    /// The writes, each after those that it replaced; and whether there is no such order. Two writes that are sent
    /// again may each know the other.
    fn earlier_first(&self) -> (Vec<usize>, bool) {
        let writes = self.key.writes.len();
        let (mut is_begun, mut is_listed) = (vec![false; writes], vec![false; writes]);
        let (mut order, mut has_cycle, mut path) = (Vec::with_capacity(writes), false, Vec::new());
        for first in 0..writes {
            if !std::mem::replace(&mut is_begun[first], true) {
                path.push((first, self.replaced_by(first).iter()));
            }
            while let Some((write, replaced)) = path.last_mut() {
                match replaced.next() {
                    Some(&earlier) if is_begun[earlier] => has_cycle |= !is_listed[earlier],
                    Some(&earlier) => {
                        is_begun[earlier] = true;
                        path.push((earlier, self.replaced_by(earlier).iter()));
                    }
                    None => {
                        is_listed[*write] = true;
                        order.push(*write);
                        path.pop();
                    }
                }
            }
        }
        (order, has_cycle)
    }

    /// How many of the first `before` acknowledged writes a read does not reflect.
    pub(super) fn missed(
        &mut self,
        followed: &Followed,
        before: usize,
        sent_ns: u64,
        found: &[u64],
    ) -> usize {
        self.parts.extend_from_slice(followed.removed.parts());
        for write in found.iter().filter_map(|value| self.key.number_of(*value)) {
            self.parts.extend_from_slice(followed.by_write[write].parts());
        }
        let misses_deletion =
            self.deleted_ns < sent_ns && found.iter().any(|value| self.replacements.deleted.contains(value));
        before - Ranges::union(&mut self.parts).count_below(before) + usize::from(misses_deletion)
    }
}
