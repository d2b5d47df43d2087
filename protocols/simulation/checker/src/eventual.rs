//! Checks the history of an eventually consistent store, and measures how stale its reads were.
//!
//! The caller waits until the replicas are equal, and then reads every key once more. The history is correct if
//!
//! 1. every value that a read found was written to that key, and
//! 2. the last read of each key *reflects* every acknowledged write of that key: it found the write, or one that may follow it.
//!
//! [`Conflicts`] says which writes may follow another. A read is stale if it does not reflect a write that was acknowledged before
//! the read was sent. Values must be unique.

use std::{collections::HashSet, ops::Range};

use rayon::prelude::*;

use crate::{ABSENT, NEVER_NS};

/// Number of the latest writes before a read that are searched for in its result. Older ones were replaced long before.
const WRITES_MAX: usize = 16;
/// Maximum number of writes that are visited when the writes that replaced one are searched.
const STEPS_MAX: usize = 64;
/// Upper ends of the classes of [`Staleness::by_age`], in nanoseconds.
pub const AGES_NS: [u64; 6] = [1_000_000, 2_000_000, 5_000_000, 10_000_000, 50_000_000, u64::MAX];

/// A put or a deletion that may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Write {
    /// The key.
    pub key: u64,
    /// The value; [`ABSENT`] for a deletion.
    pub value: u64,
    /// When it was first sent, in nanoseconds.
    pub sent_ns: u64,
    /// When it was acknowledged; [`NEVER_NS`] if its outcome is unknown.
    pub acknowledged_ns: u64,
    /// When a read had returned it; [`NEVER_NS`] if that is not known. It had taken effect by then, even if its outcome is unknown.
    pub seen_ns: u64,
}

/// Which writes may follow another write of their key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflicts {
    /// The store keeps the write with the latest timestamp. Any write may follow another, unless it was acknowledged or read before
    /// the other was sent, by more than the replicas' clocks differ.
    LastWriterWins {
        /// Largest difference between the clocks of two replicas, in nanoseconds.
        skew_ns: u64,
    },
    /// The store keeps concurrent values side by side. A write follows the values that its client knew, and what those follow. A
    /// write that no read finds, and that no such write follows, may never have taken effect: it excuses nothing.
    Siblings {
        /// Pairs of a value, and the value of a write whose client knew it.
        replacements: Vec<(u64, u64)>,
    },
}

/// The writes and reads of a run, in any order.
#[derive(Clone, Debug, Default)]
pub struct History {
    writes: Vec<Write>,
    reads: Vec<Read>,
    /// The values of all reads.
    found: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    key: u64,
    sent_ns: u64,
    /// The place of its values in [`History::found`], and their number.
    first: usize,
    count: usize,
}

impl Read {
    fn values<'a>(&self, found: &'a [u64]) -> &'a [u64] {
        &found[self.first..self.first + self.count]
    }
}

/// How far a read was behind the writes that were acknowledged before it.
#[derive(Clone, Copy)]
struct Lag {
    /// The time since the last of these writes.
    age_ns: u64,
    /// Those that it does not reflect.
    missed: u64,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Values that were read from a key to which no client wrote them.
    pub unwritten: Cases,
    /// Acknowledged writes that the last read of their key does not reflect.
    pub lost: Cases,
    /// Keys with a write that was acknowledged after their last read. Nothing is known about their writes.
    pub unread_keys: u64,
    /// How stale the reads were.
    pub staleness: Staleness,
}

/// How often something happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cases {
    /// The number of cases.
    pub count: u64,
    /// Key and value of the case with the lowest key.
    pub first: Option<(u64, u64)>,
}

/// Staleness of the reads of keys that had been written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Staleness {
    /// The number of these reads.
    pub reads: u64,
    /// Values that they found.
    pub values: u64,
    /// Reads that missed a write.
    pub stale: u64,
    /// Writes that they missed, in all.
    pub missed: u64,
    /// Number of reads, and of stale ones, by the time from the acknowledgement of the key's last write until the read.
    pub by_age: [(u64, u64); AGES_NS.len()],
}

impl Staleness {
    fn add(&mut self, read: &Read, Lag { age_ns, missed }: Lag) {
        let class = AGES_NS.partition_point(|end_ns| *end_ns <= age_ns).min(AGES_NS.len() - 1);
        let (reads, stale) = &mut self.by_age[class];
        *reads += 1;
        *stale += u64::from(missed > 0);
        self.reads += 1;
        self.stale += u64::from(missed > 0);
        self.values += read.count as u64;
        self.missed += missed;
    }
}

impl History {
    /// Adds a write. One that certainly had no effect is left out.
    pub fn write(&mut self, write: Write) {
        self.writes.push(write);
    }

    /// Adds a read that was answered: no value if the key was absent, several if the store keeps siblings.
    pub fn read(&mut self, key: u64, sent_ns: u64, values: impl IntoIterator<Item = u64>) {
        let first = self.found.len();
        self.found.extend(values);
        self.reads.push(Read { key, sent_ns, first, count: self.found.len() - first });
    }

    /// Checks the history, key by key.
    #[must_use]
    pub fn check(self, conflicts: &Conflicts) -> Findings {
        self.check_with_window(conflicts, &(0..0)).0
    }

    /// The same, and the staleness of the reads that were sent in a window. The last reads would lower every share of stale ones.
    #[doc(hidden)]
    #[must_use]
    pub fn check_with_window(
        mut self,
        conflicts: &Conflicts,
        window_ns: &Range<u64>,
    ) -> (Findings, Staleness) {
        self.writes.par_sort_unstable_by_key(|write| (write.key, write.acknowledged_ns));
        self.reads.par_sort_unstable_by_key(|read| (read.key, read.sent_ns));
        let order = Order::of(conflicts);
        let (mut writes, mut reads) = (&self.writes[..], &self.reads[..]);
        let (mut findings, mut in_window) = (Findings::default(), Staleness::default());
        while let Some(key) =
            writes.first().map(|it| it.key).into_iter().chain(reads.first().map(|it| it.key)).min()
        {
            let (of_writes, of_reads);
            (of_writes, writes) = writes.split_at(writes.iter().take_while(|write| write.key == key).count());
            (of_reads, reads) = reads.split_at(reads.iter().take_while(|read| read.key == key).count());
            let mut key = Key::new(of_writes, &order);
            key.check(of_reads, &self.found, &mut findings);
            for read in of_reads {
                let Some(lag) = key.lag(read.sent_ns, read.values(&self.found)) else { continue };
                findings.staleness.add(read, lag);
                if window_ns.contains(&read.sent_ns) {
                    in_window.add(read, lag);
                }
            }
        }
        (findings, in_window)
    }
}

/// [`Conflicts`], ready for searches.
enum Order {
    Time {
        skew_ns: u64,
    },
    /// The replacements sorted by the earlier value, and their reverse sorted by the later one.
    Replacements {
        forward: Vec<(u64, u64)>,
        backward: Vec<(u64, u64)>,
    },
}

impl Order {
    fn of(conflicts: &Conflicts) -> Self {
        match conflicts {
            Conflicts::LastWriterWins { skew_ns } => Self::Time { skew_ns: *skew_ns },
            Conflicts::Siblings { replacements } => {
                let mut forward = replacements.clone();
                let mut backward: Vec<_> =
                    forward.iter().map(|(earlier, later)| (*later, *earlier)).collect();
                forward.par_sort_unstable();
                backward.par_sort_unstable();
                Self::Replacements { forward, backward }
            }
        }
    }
}

/// The writes of one key.
struct Key<'a> {
    order: &'a Order,
    /// The acknowledged writes, in the order of their acknowledgements.
    acknowledged: &'a [Write],
    /// Each value with the time by which it had taken effect, sorted. The last pairs are the deletions.
    values: Vec<(u64, u64)>,
    /// With siblings, for each acknowledged write: the sorted replacements, from those of this write on.
    replaced_by: Vec<&'a [(u64, u64)]>,
    /// The values that the present read is known to reflect, and those that a search has reached.
    reflected: Vec<u64>,
    reached: Vec<u64>,
}

impl<'a> Key<'a> {
    fn new(writes: &'a [Write], order: &'a Order) -> Self {
        let mut values: Vec<_> =
            writes.iter().map(|write| (write.value, write.acknowledged_ns.min(write.seen_ns))).collect();
        values.sort_unstable();
        let acknowledged = &writes[..writes.partition_point(|write| write.acknowledged_ns != NEVER_NS)];
        let replaced_by = match order {
            Order::Time { .. } => Vec::new(),
            Order::Replacements { forward, .. } => {
                acknowledged.iter().map(|write| from(forward, write.value)).collect()
            }
        };
        Self { order, acknowledged, values, replaced_by, reflected: Vec::new(), reached: Vec::new() }
    }

    fn check(&self, reads: &[Read], found: &[u64], findings: &mut Findings) {
        for read in reads {
            let unwritten = read.values(found).iter().filter(|value| self.effective_ns(**value).is_none());
            unwritten.for_each(|value| findings.unwritten.add(read.key, *value));
        }
        let Some(last_write) = self.acknowledged.last() else { return };
        match reads.last().filter(|read| read.sent_ns >= last_write.acknowledged_ns) {
            None => findings.unread_keys += 1,
            Some(read) => {
                self.lost(read.values(found)).for_each(|write| findings.lost.add(write.key, write.value))
            }
        }
    }

    /// By when the write of a value had taken effect, or the last deletion; `None` if there is no such write.
    fn effective_ns(&self, value: u64) -> Option<u64> {
        let last = self.values.partition_point(|(other, _)| *other <= value).checked_sub(1)?;
        Some(self.values[last]).filter(|(other, _)| *other == value).map(|(_, effective_ns)| effective_ns)
    }

    /// The acknowledged writes that a last read does not reflect.
    fn lost(&self, found: &[u64]) -> impl Iterator<Item = &Write> {
        let mut followed: HashSet<u64> = HashSet::new();
        if let Order::Replacements { backward, .. } = self.order {
            let mut next = found.to_vec();
            while let Some(value) = next.pop() {
                if followed.insert(value) {
                    next.extend(partners(from(backward, value), value));
                }
            }
        }
        let latest_ns = self.latest_ns(found);
        self.acknowledged.iter().filter(move |write| match self.order {
            Order::Time { skew_ns } => !may_follow(latest_ns, write, *skew_ns),
            Order::Replacements { .. } => !followed.contains(&write.value),
        })
    }

    /// By when all writes that a read found had taken effect.
    fn latest_ns(&self, found: &[u64]) -> Option<u64> {
        let winners = if found.is_empty() { &[ABSENT] } else { found };
        winners.iter().filter_map(|value| self.effective_ns(*value)).max()
    }

    /// `None` before the first acknowledged write.
    fn lag(&mut self, sent_ns: u64, found: &[u64]) -> Option<Lag> {
        let before = self.acknowledged.partition_point(|it| it.acknowledged_ns < sent_ns);
        let age_ns = sent_ns - self.acknowledged[..before].last()?.acknowledged_ns;
        // The newest first: most searches then end after one step, at a write that is known to be reflected.
        let latest = (0..before).rev().take(WRITES_MAX);
        let missed = match self.order {
            Order::Time { skew_ns } => {
                let latest_ns = self.latest_ns(found);
                latest.filter(|at| !may_follow(latest_ns, &self.acknowledged[*at], *skew_ns)).count()
            }
            Order::Replacements { forward, .. } => {
                found.clone_into(&mut self.reflected);
                latest.filter(|at| !self.is_reflected(*at, forward)).count()
            }
        };
        Some(Lag { age_ns, missed: missed as u64 })
    }

    /// Whether the acknowledged write `at`, or one that follows it, is in `reflected`. If so, the write is added there.
    fn is_reflected(&mut self, at: usize, forward: &[(u64, u64)]) -> bool {
        let Self { reflected, reached, .. } = self;
        let value = self.acknowledged[at].value;
        if reflected.contains(&value) {
            return true;
        }
        reached.clear();
        let (mut next, mut visited) = (partners(self.replaced_by[at], value), 0);
        loop {
            for later in next {
                reached.push(later);
                // A write with so many successors is old, and counts as replaced.
                if reached.len() == STEPS_MAX || reflected.contains(&later) {
                    reflected.push(value);
                    return true;
                }
            }
            let Some(&later) = reached.get(visited) else { return false };
            (next, visited) = (partners(from(forward, later), later), visited + 1);
        }
    }
}

impl Cases {
    fn add(&mut self, key: u64, value: u64) {
        self.count += 1;
        self.first.get_or_insert((key, value));
    }
}

/// Whether a write that had taken effect by `effective_ns` may have a later timestamp than `write`.
fn may_follow(effective_ns: Option<u64>, write: &Write, skew_ns: u64) -> bool {
    effective_ns.is_some_and(|effective_ns| effective_ns.saturating_add(skew_ns) >= write.sent_ns)
}

/// The sorted pairs without those whose first value is below `value`.
fn from(pairs: &[(u64, u64)], value: u64) -> &[(u64, u64)] {
    &pairs[pairs.partition_point(|(other, _)| *other < value)..]
}

/// The second values of the leading pairs whose first one is `value`.
fn partners(pairs: &[(u64, u64)], value: u64) -> impl Iterator<Item = u64> {
    pairs.iter().take_while(move |(other, _)| *other == value).map(|(_, partner)| *partner)
}
