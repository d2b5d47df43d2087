//! One key of a store that keeps concurrent values side by side.
//!
//! A read reflects the values that it found, what those replaced, and so on. A deletion leaves nothing to find.
//! So a read reflects each deletion that was sent before its answer. It is still stale if it finds a value that
//! was replaced before it was sent.
//!
//! The deletions of a key that have no id count as one, from the first sending to the last acknowledgement.

use std::collections::HashSet;
use std::ops::Range;

use rayon::prelude::*;

use super::ranges::Ranges;
use super::{Key, Read, Write};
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
    /// The writes that each one replaced: its part of `edges` ends at its entry of `ends`.
    edges: Vec<usize>,
    ends: Vec<usize>,
    /// The certain replacements come first in that part, ascending, and end here.
    certain_ends: Vec<usize>,
    /// When each was first known to be replaced.
    replaced_ns: Vec<u64>,
    /// When the first write was sent that certainly replaces each.
    named_ns: Vec<u64>,
    parts: Vec<Range<usize>>,
}

pub(super) struct Followed {
    /// For each write, those that it follows and itself.
    by_write: Vec<Ranges>,
    /// The same for each deletion, together with all that were sent before it.
    removed: Vec<Ranges>,
}

impl<'a> Siblings<'a> {
    pub(super) fn new(key: &'a Key<'a>, replacements: &'a Replacements) -> Self {
        let has_no_id = |number: &usize| key.writes[*number].value == ABSENT;
        let first_without_id = key.deletions.iter().copied().find(has_no_id);
        let (mut edges, mut ends, mut certain_ends) = (Vec::new(), Vec::new(), Vec::new());
        let mut replaced_ns = vec![NEVER_NS; key.writes.len()];
        let mut named_ns = replaced_ns.clone();
        for (number, write) in key.writes.iter().enumerate() {
            let (first_edge, mut certain_ns) = (edges.len(), write.acknowledged_ns);
            edges.extend(replacements.certain.replaced_by(write.value).filter_map(|it| key.number_of(it)));
            if first_without_id == Some(number) {
                let is_deleted = |other: &usize| replacements.deleted.contains(&key.writes[*other].value);
                edges.extend((0..key.writes.len()).filter(is_deleted));
                certain_ns =
                    key.writes[(0..key.writes.len()).rfind(has_no_id).unwrap_or(number)].acknowledged_ns;
            }
            for earlier in &edges[first_edge..] {
                replaced_ns[*earlier] = certain_ns.min(replaced_ns[*earlier]);
                named_ns[*earlier] = write.sent_ns.min(named_ns[*earlier]);
            }
            edges[first_edge..].sort_unstable();
            certain_ends.push(edges.len());
            edges.extend(replacements.possible.replaced_by(write.value).filter_map(|it| key.number_of(it)));
            ends.push(edges.len());
        }
        Self { key, edges, ends, certain_ends, replaced_ns, named_ns, parts: Vec::new() }
    }

    fn replaced_by(&self, write: usize) -> &[usize] {
        &self.edges[self.first_edge(write)..self.ends[write]]
    }

    fn certainly_replaced_by(&self, write: usize) -> &[usize] {
        &self.edges[self.first_edge(write)..self.certain_ends[write]]
    }

    fn first_edge(&self, write: usize) -> usize {
        write.checked_sub(1).map_or(0, |before| self.ends[before])
    }

    fn found_by(&self, read: &Read) -> impl Iterator<Item = usize> + use<'a> {
        let key = self.key;
        read.values(key.found).iter().filter_map(|value| key.number_of(*value))
    }

    /// The acknowledged writes that a last read does not reflect.
    pub(super) fn lost(&self, read: &Read) -> impl Iterator<Item = &'a Write> + use<'a> {
        let mut is_followed = vec![false; self.key.writes.len()];
        let mut next = self.key.deletions[..self.key.deletions_before(read)].to_vec();
        next.extend(self.found_by(read));
        while let Some(write) = next.pop() {
            if !std::mem::replace(&mut is_followed[write], true) {
                next.extend(self.replaced_by(write));
            }
        }
        self.key.acknowledged().iter().zip(is_followed).filter(|(_, is_followed)| !is_followed).map(|it| it.0)
    }

    /// The writes among `found` that another one of them certainly replaced. Both lists are ascending.
    ///
    /// A write replaces what an earlier write of its client replaced, with few exceptions. So a correct read rarely has a value whose
    /// first replacement was sent before the last of its writes, and only such a value is searched for.
    pub(super) fn beside_replacement(&self, found: &[usize]) -> Vec<usize> {
        let last_sent_ns = found.iter().map(|write| self.key.writes[*write].sent_ns).max().unwrap_or(0);
        let is_replaced = |earlier: &usize| {
            self.named_ns[*earlier] <= last_sent_ns
                && found.iter().any(|later| self.certainly_replaced_by(*later).binary_search(earlier).is_ok())
        };
        found.iter().copied().filter(is_replaced).collect()
    }

    /// The writes of a last read that an acknowledged write or another one of `found` has certainly replaced, directly or through
    /// other writes. A client knew each of those, so they have taken effect even if their outcomes are unknown.
    pub(super) fn returned(&self, found: &[usize]) -> impl Iterator<Item = usize> {
        let writes = self.key.writes;
        let acknowledged = (0..self.key.acknowledged).filter(|write| writes[*write].value != ABSENT);
        let mut next = Vec::from_iter(acknowledged.chain(found.iter().copied()).map(|write| (write, write)));
        // For each write, up to two of those that lead to it. In a cycle, one of them may be the write itself.
        let mut origins = vec![[None; 2]; writes.len()];
        while let Some((write, origin)) = next.pop() {
            for &earlier in self.certainly_replaced_by(write) {
                if !origins[earlier].contains(&Some(origin))
                    && let Some(free) = origins[earlier].iter_mut().find(|place| place.is_none())
                {
                    *free = Some(origin);
                    next.push((earlier, origin));
                }
            }
        }
        found.iter().copied().filter(move |write| {
            self.replaced_ns[*write] != NEVER_NS
                || origins[*write].iter().flatten().any(|origin| origin != write)
        })
    }

    /// `None` if the sets would take too much memory.
    pub(super) fn followed(&mut self) -> Option<Followed> {
        let (order, has_cycle) = self.earlier_first();
        let mut by_write = vec![Ranges::default(); order.len()];
        let (mut parts, mut ranges) = (Vec::new(), 0);
        let ranges_max = RANGES_MAX + RANGES_PER_WRITE * order.len();
        loop {
            let mut has_grown = false;
            for &write in &order {
                parts.push(write..write + 1);
                for earlier in self.replaced_by(write) {
                    parts.extend_from_slice(by_write[*earlier].parts());
                }
                let set = Ranges::union(&mut parts);
                ranges = ranges + set.parts().len() - by_write[write].parts().len();
                if ranges > ranges_max {
                    return None;
                }
                has_grown |= set != by_write[write];
                by_write[write] = set;
            }
            if !has_cycle || !has_grown {
                break;
            }
        }
        let mut removed: Vec<Ranges> = Vec::new();
        for deletion in &self.key.deletions {
            parts.extend_from_slice(removed.last().map_or(&[], Ranges::parts));
            parts.extend_from_slice(by_write[*deletion].parts());
            let set = Ranges::union(&mut parts);
            ranges += set.parts().len();
            if ranges > ranges_max {
                return None;
            }
            removed.push(set);
        }
        Some(Followed { by_write, removed })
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
    pub(super) fn missed(&mut self, followed: &Followed, before: usize, read: &Read) -> usize {
        let removed = followed.removed[..self.key.deletions_before(read)].last();
        self.parts.extend_from_slice(removed.map_or(&[], Ranges::parts));
        for write in self.found_by(read) {
            self.parts.extend_from_slice(followed.by_write[write].parts());
        }
        let is_outdated =
            removed.is_some() && self.found_by(read).any(|write| self.replaced_ns[write] < read.sent_ns);
        (before - Ranges::union(&mut self.parts).count_below(before)).max(is_outdated.into())
    }
}
