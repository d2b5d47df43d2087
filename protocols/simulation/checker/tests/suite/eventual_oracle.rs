//! The check of eventually consistent histories agrees with its definition, on random histories of one busy key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use qlab_checker::eventual::{Anomaly, Conflicts, History, Write};
use qlab_checker::{ABSENT, NEVER_NS};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

const SKEW_NS: u64 = 3;

struct Drawn {
    writes: Vec<Write>,
    /// The ids of the deletions, or `ABSENT` if they have none.
    deletions: BTreeSet<u64>,
    /// When each ran, and its values. The last one follows all writes.
    reads: Vec<(Range<u64>, Vec<u64>)>,
    replacements: Vec<(u64, u64)>,
    /// Replacements that the store need not have made.
    possible: Vec<(u64, u64)>,
}

/// Writes mostly replace their neighbours, and reads mostly find recent ones.
fn draw(seed: u64) -> Drawn {
    let chance = &mut Pcg64::seed_from_u64(seed);
    let (count, deletes) = (chance.random_range(1..150_u64), chance.random_ratio(1, 2));
    let (has_ids, unknown_one_in) = (chance.random_ratio(2, 3), if seed.is_multiple_of(2) { 20 } else { 2 });
    let (mut writes, mut replacements, mut deletions) = (Vec::new(), Vec::new(), BTreeSet::new());
    for number in 0..count {
        let sent_ns = 10 * number + chance.random_range(0..10);
        let acknowledged_ns = if chance.random_ratio(1, unknown_one_in) {
            NEVER_NS
        } else {
            sent_ns + chance.random_range(1..40)
        };
        let is_deletion = deletes && chance.random_ratio(1, 12);
        let value = if is_deletion && !has_ids { ABSENT } else { number };
        deletions.extend(is_deletion.then_some(value));
        writes.push(Write { key: 0, value, sent_ns, acknowledged_ns, seen_ns: NEVER_NS });
        for other in number.saturating_sub(3)..count.min(number + 2) {
            if other != number && chance.random_bool(if other < number { 0.7 } else { 0.05 }) {
                replacements.push((other, value));
            }
        }
    }
    let is_written = |value: &u64| writes.iter().any(|write| write.value == *value);
    replacements.retain(|(earlier, _)| is_written(earlier));
    let possible =
        replacements.extract_if(.., |(_, later)| *later != ABSENT && chance.random_ratio(1, 8)).collect();
    let mut reads = Vec::new();
    for at in (0..count).step_by(3).chain([count + 5]) {
        let reach = if chance.random_ratio(1, 5) { 150 } else { 7 };
        let found =
            (0..chance.random_range(0..4)).map(|_| (at + 1).saturating_sub(chance.random_range(0..reach)));
        let found = Vec::from_iter(found.filter(|value| !deletions.contains(value)));
        reads.push((10 * at..10 * at + chance.random_range(1..40), found));
    }
    Drawn { writes, deletions, reads, replacements, possible }
}

impl Drawn {
    fn deletions_until(&self, time_ns: u64) -> Vec<Write> {
        let is_sent = |write: &Write| self.deletions.contains(&write.value) && write.sent_ns <= time_ns;
        self.writes.iter().copied().filter(is_sent).collect()
    }

    /// The writes that were acknowledged before a read, and that it does not reflect.
    fn missed(&self, has_siblings: bool, time_ns: &Range<u64>, found: &[u64]) -> u64 {
        let before = self.writes.iter().filter(|write| write.acknowledged_ns < time_ns.start);
        let deletions = self.deletions_until(time_ns.end);
        if !has_siblings {
            let is_found =
                |it: &&Write| found.contains(&it.value) || found.is_empty() && deletions.contains(it);
            let may_follow =
                |it: &Write, write: &Write| it.acknowledged_ns.saturating_add(SKEW_NS) >= write.sent_ns;
            let is_missed =
                |write: &&Write| !self.writes.iter().filter(is_found).any(|it| may_follow(it, write));
            return before.filter(is_missed).count() as u64;
        }
        let mut next = Vec::from_iter(found.iter().copied().chain(deletions.iter().map(|it| it.value)));
        let mut reflected = BTreeSet::new();
        while let Some(value) = next.pop() {
            if reflected.insert(value) {
                let pairs = self.replacements.iter().chain(&self.possible);
                next.extend(pairs.filter(|pair| pair.1 == value).map(|pair| pair.0));
            }
        }
        before.filter(|write| !reflected.contains(&write.value)).count() as u64
    }

    /// Whether a write that was acknowledged before this time has replaced the value.
    fn is_replaced(&self, value: u64, time_ns: u64) -> bool {
        let is_acknowledged = |later: u64| {
            self.writes.iter().filter(|it| it.value == later).all(|it| it.acknowledged_ns < time_ns)
        };
        self.replacements.iter().any(|(earlier, later)| *earlier == value && is_acknowledged(*later))
    }

    /// Whether certain replacements lead from a value to a later write.
    fn leads_to(&self, value: u64, later: u64) -> bool {
        let (mut next, mut reached) = (vec![value], BTreeSet::new());
        while let Some(earlier) = next.pop() {
            let successors = self.replacements.iter().filter(|pair| pair.0 == earlier).map(|pair| pair.1);
            next.extend(successors.filter(|successor| reached.insert(*successor)));
        }
        reached.contains(&later)
    }

    /// How often each rule is broken.
    fn anomalies(&self, has_siblings: bool) -> BTreeMap<Anomaly, u64> {
        let mut anomalies = BTreeMap::new();
        let mut add = |anomaly, count: usize| *anomalies.entry(anomaly).or_default() += count as u64;
        for (number, (time_ns, values)) in self.reads.iter().enumerate() {
            let found = Vec::from_iter(self.writes.iter().filter(|write| values.contains(&write.value)));
            let written =
                values.iter().filter(|value| found.iter().any(|write| write.value == **value)).count();
            add(Anomaly::Unwritten, values.len() - written);
            add(Anomaly::Repeated, written - found.len());
            add(Anomaly::Future, found.iter().filter(|write| write.sent_ns > time_ns.end).count());
            let is_last = number + 1 == self.reads.len();
            if is_last {
                add(Anomaly::Lost, self.missed(has_siblings, time_ns, values) as usize);
            }
            if !has_siblings {
                add(Anomaly::SeveralWinners, found.len().saturating_sub(1));
                continue;
            }
            for &&Write { value, .. } in &found {
                let is_final = |later: &&Write| {
                    ![value, ABSENT].contains(&later.value)
                        && (later.acknowledged_ns != NEVER_NS || found.contains(later))
                };
                if found.iter().any(|later| self.replacements.contains(&(value, later.value))) {
                    add(Anomaly::BesideReplacement, 1);
                } else if is_last {
                    let is_behind =
                        self.writes.iter().filter(is_final).any(|later| self.leads_to(value, later.value));
                    add(Anomaly::Returned, usize::from(is_behind || self.is_replaced(value, NEVER_NS)));
                }
            }
        }
        anomalies.retain(|_, count| *count > 0);
        anomalies
    }
}

#[test]
fn stale_reads_and_anomalies_are_those_of_the_definition() {
    let (mut all_stale, mut all_reads, mut all_anomalies) = (0, 0, BTreeSet::new());
    for (seed, has_siblings) in (0..400).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (drawn, mut history) = (draw(seed), History::default());
        for write in drawn.writes.iter().copied() {
            let has_id = write.value != ABSENT && drawn.deletions.contains(&write.value);
            if has_id { history.delete(write) } else { history.write(write) }
        }
        drawn.possible.iter().for_each(|(earlier, later)| history.may_replace(*earlier, *later));
        let (mut stale, mut missed) = (0, 0);
        for (time_ns, found) in &drawn.reads {
            history.read(0, time_ns.clone(), found.iter().copied());
            let is_outdated = has_siblings
                && drawn.writes.iter().any(|write| write.acknowledged_ns < time_ns.start)
                && !drawn.deletions_until(time_ns.end).is_empty()
                && found.iter().any(|value| drawn.is_replaced(*value, time_ns.start));
            let count = drawn.missed(has_siblings, time_ns, found).max(is_outdated.into());
            (stale, missed) = (stale + u64::from(count > 0), missed + count);
        }
        let expected = drawn.anomalies(has_siblings);
        let conflicts = match has_siblings {
            true => Conflicts::Siblings { replacements: drawn.replacements },
            false => Conflicts::LastWriterWins { skew_ns: SKEW_NS },
        };
        let details = history.check_with_window(&conflicts, &(0..0));
        let counts =
            BTreeMap::from_iter(details.anomalies.iter().map(|(anomaly, cases)| (*anomaly, cases.count)));
        let found = (details.staleness.stale, details.staleness.missed, counts);
        assert_eq!(found, (stale, missed, expected), "seed {seed}, siblings: {has_siblings}");
        (all_stale, all_reads) = (all_stale + stale, all_reads + details.staleness.reads);
        all_anomalies.extend(details.anomalies.into_keys());
    }
    assert!((all_reads / 10..all_reads * 19 / 20).contains(&all_stale), "{all_stale} of {all_reads}");
    assert_eq!(all_anomalies.len(), 7, "{all_anomalies:?}");
}
