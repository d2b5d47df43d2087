//! Checks the history of an eventually consistent store, and measures how stale its reads were.
//!
//! The caller waits until the replicas are equal, and then reads every key once more. The history is correct if every read
//!
//! 1. finds only values that were sent to its key before its answer,
//! 2. finds no value twice,
//! 3. finds at most one value if the last writer wins, and otherwise no value beside the write that replaced it;
//!
//! and if the last read of each key
//!
//! 4. *reflects* every acknowledged write of that key: it found the write, or one that may follow it, and
//! 5. finds no value that an acknowledged write or another of its values has replaced, directly or through other writes.
//!
//! Rules 4 and 5 do not hold for earlier reads. Their replica may lack a write, and so keep what only that write has replaced.
//!
//! [`Conflicts`] says which writes may follow another. A read is stale if it does not reflect a write that was acknowledged before
//! the read was sent. Values must be unique.

mod last_writer;
mod ranges;
mod siblings;

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use rayon::prelude::*;

use self::last_writer::LastWriter;
use self::siblings::{Replacements, Siblings};
use crate::{ABSENT, NEVER_NS};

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
        /// Pairs of a value, and the value of a write whose client knew it: [`ABSENT`] for a deletion.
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
    possible: Vec<(u64, u64)>,
    /// The ids of the deletions that have one.
    deletions: HashSet<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    key: u64,
    sent_ns: u64,
    answered_ns: u64,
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
    /// Values of reads that no write accounts for: rules 1 and 2.
    pub unwritten: Cases,
    /// Writes without their effect, which is to stay until they are replaced, and to replace others: rules 3 to 5.
    pub lost: Cases,
    /// Keys with a write that was acknowledged after their last read, or with too many concurrent writes to judge
    /// their reads. Nothing is known about them.
    pub unread_keys: u64,
    /// How stale the reads were.
    pub staleness: Staleness,
}

/// A way to break a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// Rule 1: no client wrote the value to this key.
    Unwritten,
    /// Rule 1: the read was answered before the write of the value was sent.
    Future,
    /// Rule 2: a further copy of a value.
    Repeated,
    /// Rule 3: a further value, although the last writer wins.
    SeveralWinners,
    /// Rule 3: the same read finds a write that replaced the value.
    BesideReplacement,
    /// Rule 4: the last read does not reflect the write.
    Lost,
    /// Rule 5: the last read finds a replaced value. One that breaks rule 3 is counted there.
    Returned,
}

/// The result of a check, with the kinds apart that [`Findings`] counts together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The anomalies that occurred.
    pub anomalies: BTreeMap<Anomaly, Cases>,
    /// Keys with a write that was acknowledged after their last read.
    pub unread_keys: u64,
    /// Keys whose reads are left out of the staleness, because judging them would take too much memory.
    pub unjudged_keys: u64,
    /// How stale all reads were.
    pub staleness: Staleness,
    /// The same for the reads that were sent in a window. The last reads would lower every share of stale ones.
    pub in_window: Staleness,
}

impl Details {
    /// Adds the result for other keys.
    pub fn merge(&mut self, other: &Self) {
        for (anomaly, cases) in &other.anomalies {
            self.anomalies.entry(*anomaly).or_default().merge(*cases);
        }
        self.unread_keys += other.unread_keys;
        self.unjudged_keys += other.unjudged_keys;
        self.staleness.merge(&other.staleness);
        self.in_window.merge(&other.in_window);
    }

    fn add(&mut self, anomaly: Anomaly, key: u64, value: u64) {
        self.anomalies.entry(anomaly).or_default().merge(Cases { count: 1, first: Some((key, value)) });
    }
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

    fn merge(&mut self, other: &Self) {
        self.reads += other.reads;
        self.values += other.values;
        self.stale += other.stale;
        self.missed += other.missed;
        for ((reads, stale), (other_reads, other_stale)) in self.by_age.iter_mut().zip(other.by_age) {
            *reads += other_reads;
            *stale += other_stale;
        }
    }
}

impl History {
    /// Adds a write. One that certainly had no effect is left out.
    pub fn write(&mut self, write: Write) {
        self.writes.push(write);
    }

    /// Adds a read that was answered: no value if the key was absent, several if the store keeps siblings.
    ///
    /// `time_ns` lasts from its sending to its answer. No write that was sent later explains what it finds or lacks.
    pub fn read(&mut self, key: u64, time_ns: Range<u64>, values: impl IntoIterator<Item = u64>) {
        let (first, Range { start: sent_ns, end: answered_ns }) = (self.found.len(), time_ns);
        self.found.extend(values);
        self.reads.push(Read { key, sent_ns, answered_ns, first, count: self.found.len() - first });
    }

    /// Adds a deletion that has a unique id in place of a value. Replacements name it by that id.
    pub fn delete(&mut self, deletion: Write) {
        self.deletions.insert(deletion.value);
        self.writes.push(deletion);
    }

    /// Adds a replacement that the store may or may not have made, such as one that only a retry has asked for.
    pub fn may_replace(&mut self, earlier: u64, later: u64) {
        self.possible.push((earlier, later));
    }

    /// Checks the history, key by key.
    #[must_use]
    pub fn check(self, conflicts: &Conflicts) -> Findings {
        let Details { anomalies, unread_keys, unjudged_keys, staleness, .. } =
            self.check_with_window(conflicts, &(0..0));
        let mut findings =
            Findings { unread_keys: unread_keys + unjudged_keys, staleness, ..Findings::default() };
        for (anomaly, cases) in anomalies {
            match anomaly {
                Anomaly::Unwritten | Anomaly::Future | Anomaly::Repeated => findings.unwritten.merge(cases),
                Anomaly::SeveralWinners | Anomaly::BesideReplacement | Anomaly::Lost | Anomaly::Returned => {
                    findings.lost.merge(cases);
                }
            }
        }
        findings
    }

    /// The same in more detail.
    #[must_use]
    pub fn check_with_window(mut self, conflicts: &Conflicts, window_ns: &Range<u64>) -> Details {
        self.writes.par_sort_unstable_by_key(|write| (write.key, write.acknowledged_ns));
        self.reads.par_sort_unstable_by_key(|read| (read.key, read.sent_ns));
        let order = match conflicts {
            Conflicts::LastWriterWins { skew_ns } => Order::Time { skew_ns: *skew_ns },
            Conflicts::Siblings { replacements } => {
                Order::Replacements(Replacements::new(replacements, &self.possible))
            }
        };
        let (mut writes, mut reads, mut details) = (&self.writes[..], &self.reads[..], Details::default());
        while let Some(key) =
            writes.first().map(|it| it.key).into_iter().chain(reads.first().map(|it| it.key)).min()
        {
            let (of_writes, of_reads);
            (of_writes, writes) = writes.split_at(writes.iter().take_while(|write| write.key == key).count());
            (of_reads, reads) = reads.split_at(reads.iter().take_while(|read| read.key == key).count());
            Key::new(of_writes, of_reads, &self).check(&order, window_ns, &mut details);
        }
        details
    }
}

/// [`Conflicts`], ready for searches.
enum Order {
    Time { skew_ns: u64 },
    Replacements(Replacements),
}

/// The operations of one key.
struct Key<'a> {
    /// In the order of their acknowledgements, which gives them their numbers. Those without one come last.
    writes: &'a [Write],
    acknowledged: usize,
    /// Each value with the number of its write, sorted.
    numbers: Vec<(u64, usize)>,
    /// The numbers of the deletions, in the order in which they were sent.
    deletions: Vec<usize>,
    /// In the order in which they were sent.
    reads: &'a [Read],
    found: &'a [u64],
}

impl<'a> Key<'a> {
    fn new(writes: &'a [Write], reads: &'a [Read], history: &'a History) -> Self {
        let mut numbers = Vec::from_iter(writes.iter().enumerate().map(|(number, it)| (it.value, number)));
        numbers.sort_unstable();
        let deletes = |write: &Write| write.value == ABSENT || history.deletions.contains(&write.value);
        let mut deletions = Vec::from_iter((0..writes.len()).filter(|number| deletes(&writes[*number])));
        deletions.sort_unstable_by_key(|number| writes[*number].sent_ns);
        let acknowledged = writes.partition_point(|write| write.acknowledged_ns != NEVER_NS);
        Self { writes, acknowledged, numbers, deletions, reads, found: &history.found }
    }

    /// How many deletions were sent before a read was answered.
    fn deletions_before(&self, read: &Read) -> usize {
        self.deletions.partition_point(|number| self.writes[*number].sent_ns <= read.answered_ns)
    }

    fn acknowledged(&self) -> &'a [Write] {
        &self.writes[..self.acknowledged]
    }

    fn number_of(&self, value: u64) -> Option<usize> {
        let last = self.numbers.partition_point(|(other, _)| *other <= value).checked_sub(1)?;
        let (other, number) = self.numbers[last];
        (other == value).then_some(number)
    }

    fn check(&self, order: &Order, window_ns: &Range<u64>, details: &mut Details) {
        match order {
            Order::Time { skew_ns } => self.check_last_writer(*skew_ns, window_ns, details),
            Order::Replacements(replacements) => self.check_siblings(replacements, window_ns, details),
        }
        details.unread_keys += u64::from(self.acknowledged > 0 && self.last_read().is_none());
    }

    /// `None` if a write was acknowledged after it was sent.
    fn last_read(&self) -> Option<&'a Read> {
        let written_ns = self.acknowledged().last().map_or(0, |write| write.acknowledged_ns);
        self.reads.last().filter(|read| read.sent_ns >= written_ns)
    }

    fn check_last_writer(&self, skew_ns: u64, window_ns: &Range<u64>, details: &mut Details) {
        let mut found = Vec::new();
        for read in self.reads {
            self.check_values(read, &mut found, details);
            for write in found.iter().skip(1) {
                details.add(Anomaly::SeveralWinners, read.key, self.writes[*write].value);
            }
        }
        let mut last_writer = LastWriter::new(self, skew_ns);
        if let Some(read) = self.last_read() {
            last_writer.lost(read).for_each(|write| details.add(Anomaly::Lost, read.key, write.value));
        }
        self.add_lags(window_ns, details, |before, read| last_writer.missed(before, read));
    }

    fn check_siblings(&self, replacements: &Replacements, window_ns: &Range<u64>, details: &mut Details) {
        let mut siblings = Siblings::new(self, replacements);
        let (mut found, mut beside) = (Vec::new(), Vec::new());
        for read in self.reads {
            self.check_values(read, &mut found, details);
            beside = siblings.beside_replacement(&found);
            for write in &beside {
                details.add(Anomaly::BesideReplacement, read.key, self.writes[*write].value);
            }
        }
        if let Some(read) = self.last_read() {
            siblings.lost(read).for_each(|write| details.add(Anomaly::Lost, read.key, write.value));
            for write in siblings.returned(&found).filter(|write| beside.binary_search(write).is_err()) {
                details.add(Anomaly::Returned, read.key, self.writes[write].value);
            }
        }
        if self.acknowledged == 0 {
            return;
        }
        match siblings.followed() {
            Some(followed) => {
                self.add_lags(window_ns, details, |before, read| siblings.missed(&followed, before, read));
            }
            None => details.unjudged_keys += 1,
        }
    }

    /// Checks rules 1 and 2. Afterwards `found` has the numbers of the read's writes, ascending, and each once.
    fn check_values(&self, read: &Read, found: &mut Vec<usize>, details: &mut Details) {
        found.clear();
        for &value in read.values(self.found) {
            match self.number_of(value) {
                Some(write) => found.push(write),
                None => details.add(Anomaly::Unwritten, read.key, value),
            }
        }
        found.sort_unstable();
        for pair in found.windows(2).filter(|pair| pair[0] == pair[1]) {
            details.add(Anomaly::Repeated, read.key, self.writes[pair[0]].value);
        }
        found.dedup();
        for write in found.iter().map(|write| &self.writes[*write]) {
            if read.answered_ns < write.sent_ns {
                details.add(Anomaly::Future, read.key, write.value);
            }
        }
    }

    /// `missed` is given the number of writes that were acknowledged before a read, and that read.
    fn add_lags(
        &self,
        window_ns: &Range<u64>,
        details: &mut Details,
        mut missed: impl FnMut(usize, &Read) -> usize,
    ) {
        for read in self.reads {
            let before = self.acknowledged().partition_point(|write| write.acknowledged_ns < read.sent_ns);
            let Some(last) = self.writes[..before].last() else { continue };
            let missed = missed(before, read) as u64;
            let lag = Lag { age_ns: read.sent_ns - last.acknowledged_ns, missed };
            details.staleness.add(read, lag);
            if window_ns.contains(&read.sent_ns) {
                details.in_window.add(read, lag);
            }
        }
    }
}

impl Write {
    /// By when it had taken effect.
    fn effective_ns(&self) -> u64 {
        self.acknowledged_ns.min(self.seen_ns)
    }
}

impl Cases {
    fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.first = self.first.into_iter().chain(other.first).min();
    }
}
