//! The time until a write is visible: until a read at any running replica would return it, or a later write.
//!
//! That is so once every read quorum among the running homes of its key contains a copy. A replica that is killed or paused does not
//! run. One that is cut off does.
//!
//! A replica also reflects a write once a client overwrites the key there, which takes no replication. So such an *overtaken* write counts
//! with the time of the next write to an audit key, if that is longer. An audit key is written only once.

use std::ops::Range;

use hdrhistogram::Histogram;
use qlab_loadgen::audit::is_audit_key;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::recorder::LATENCY_NS_MAX;
use qlab_report::{Convergence, Durability};
use qlab_system::Eventual;

use super::timeline::{Write, overtaken};
use crate::measure::nemesis::Strike;
use crate::measure::probes::Evidence;
use crate::plan::Kind;

/// Factor by which the median may grow from the first to the last third of the writes.
const GROWTH_MAX: f64 = 2.0;
/// A growth by less is no reason for doubt, whatever the factor; nor is one by less than twice the time for which a write may wait.
const GROWTH_NS_MIN: u64 = 100_000_000;

/// The figures of the tracked writes.
#[derive(Debug)]
pub struct Visibility {
    /// From the intended start until a write was visible, in nanoseconds.
    pub visible_ns: Histogram<u64>,
    /// Whether that time grew before the first fault, as it does while replicas fall behind.
    pub grows: bool,
    /// The figures that follow from the tracked writes.
    pub convergence: Convergence,
}

/// Replicas that did not run for a time.
#[derive(Clone, Debug)]
struct Absence {
    nodes: Vec<usize>,
    time_ns: Range<u64>,
    /// Whether they were killed, and may not have reported their last versions.
    is_kill: bool,
}

/// What decides when a write is visible.
struct Rule {
    copies: usize,
    read_quorum: usize,
    absences: Vec<Absence>,
}

impl Visibility {
    /// `writes` are in the order of their intended starts.
    pub(super) fn of(writes: &[Write], evidence: &Evidence<'_>, eventual: &Eventual) -> Self {
        let (point, strikes) = (evidence.trial.point, evidence.strikes);
        let absences = strikes.iter().filter_map(Absence::of).collect();
        let rule = Rule { copies: eventual.copies, read_quorum: eventual.read_quorum, absences };
        // A write that never became visible counts with the time that it has waited.
        let end_ns = monotonic_ns();
        let visible_ns =
            |write: &Write| rule.visible_at_ns(write).unwrap_or(end_ns).saturating_sub(write.intended_ns);
        let mut times_ns: Vec<u64> = writes.iter().map(visible_ns).collect();
        correct_overtaken(writes, &mut times_ns);
        let mut histogram =
            Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3).expect("constant bounds are valid");
        times_ns.iter().for_each(|time_ns| histogram.saturating_record(*time_ns));

        let first_fault_ns = strikes.iter().filter_map(|strike| strike.at_ns).min().unwrap_or(u64::MAX);
        let undisturbed =
            writes.iter().zip(&times_ns).take_while(|(write, ns)| write.intended_ns + **ns < first_fault_ns);
        let slack_ns = GROWTH_NS_MIN.max(2 * eventual.spread_interval.as_nanos() as u64);

        let copies = writes.iter().map(copies_at_acknowledgement).sum::<usize>();
        let copies = if point.durability == Durability::Fdatasync { copies } else { 0 };
        let is_separating = |strike: &&Strike| {
            let kind = strike.fault.kind;
            kind.kills() || kind.is_cut() || matches!(kind, Kind::Partition(_) | Kind::Split | Kind::Pause(_))
        };
        let separating = || strikes.iter().filter(is_separating);
        // Replicas converge only once no other fault separates them.
        let lasts_at = |strike: &Strike, ns: u64| {
            strike.at_ns.is_some_and(|at_ns| at_ns < ns) && strike.until_ns > Some(ns)
        };
        let ends_ns = separating()
            .filter_map(|strike| strike.until_ns)
            .filter(|ns| !separating().any(|other| lasts_at(other, *ns)));
        let convergence = Convergence {
            copies_at_acknowledgement: (!writes.is_empty()).then(|| copies as f64 / writes.len() as f64),
            after_fault_ns: ends_ns.filter_map(|until_ns| rule.converged_after_ns(writes, until_ns)).max(),
            ..Convergence::default()
        };
        Self { visible_ns: histogram, grows: grows(&times_ns[..undisturbed.count()], slack_ns), convergence }
    }
}

impl Absence {
    fn of(strike: &Strike) -> Option<Self> {
        let is_kill = strike.fault.kind.kills();
        let nodes =
            (is_kill || matches!(strike.fault.kind, Kind::Pause(_))).then(|| strike.victims.clone())?;
        Some(Self { nodes, time_ns: strike.at_ns?..strike.until_ns.unwrap_or(u64::MAX), is_kill })
    }
}

impl Rule {
    /// When a write became visible; `None` if it never did.
    fn visible_at_ns(&self, write: &Write) -> Option<u64> {
        let homes = self.homes(write);
        let while_absent = self.absences.iter().filter_map(|absence| {
            let running = homes.iter().filter(|(node, _)| !absence.nodes.contains(node));
            let at_ns = self.quorums_meet_at_ns(running.map(|(_, at_ns)| *at_ns))?;
            Some(at_ns.max(absence.time_ns.start)).filter(|at_ns| *at_ns < absence.time_ns.end)
        });
        while_absent.chain(self.quorums_meet_at_ns(homes.iter().map(|(_, at_ns)| *at_ns))).min()
    }

    /// The time from the end of a fault until every home held all writes that were acknowledged before.
    fn converged_after_ns(&self, writes: &[Write], until_ns: u64) -> Option<u64> {
        let before = writes.iter().filter(|write| write.acknowledged_ns < until_ns);
        let times_ns = before.flat_map(|write| self.homes(write)).filter_map(|(_, at_ns)| at_ns);
        times_ns.max().map(|last_ns| last_ns.saturating_sub(until_ns))
    }

    /// The homes of a write's key, each with the time from which it had a copy. Only homes report. One that is missing was killed
    /// before its report left, or never got the write.
    fn homes(&self, write: &Write) -> Vec<(usize, Option<u64>)> {
        let copies = write.copies.iter().enumerate();
        let mut homes: Vec<_> =
            copies.filter_map(|(node, copy)| Some((node, Some((*copy)?.at.middle_ns())))).collect();
        for absence in self.absences.iter().filter(|absence| absence.is_kill) {
            // A replica that came back and converged without reporting the write had it when it was killed.
            let at_ns = (absence.time_ns.end < u64::MAX).then_some(absence.time_ns.start);
            for node in
                absence.nodes.iter().copied().filter(|_| at_ns.is_none_or(|at_ns| write.intended_ns < at_ns))
            {
                if homes.len() < self.copies && homes.iter().all(|(other, _)| *other != node) {
                    homes.push((node, at_ns));
                }
            }
        }
        homes.resize(homes.len().max(self.copies), (usize::MAX, None));
        homes
    }

    /// When so many of these homes had a copy that every read quorum of them contains one.
    fn quorums_meet_at_ns(&self, homes: impl Iterator<Item = Option<u64>>) -> Option<u64> {
        let mut times_ns: Vec<u64> = homes.map(|at_ns| at_ns.unwrap_or(u64::MAX)).collect();
        times_ns.sort_unstable();
        times_ns
            .get(times_ns.len().saturating_sub(self.read_quorum))
            .copied()
            .filter(|at_ns| *at_ns < u64::MAX)
    }
}

/// Raises the time of each overtaken write to that of the next write to an audit key, or of the last one.
fn correct_overtaken(writes: &[Write], times_ns: &mut [u64]) {
    let Some(last) = writes.iter().rposition(|write| is_audit_key(write.key)) else { return };
    let mut audited_ns = times_ns[last];
    for ((write, is_overtaken), time_ns) in writes.iter().zip(overtaken(writes)).zip(times_ns).rev() {
        if is_audit_key(write.key) {
            audited_ns = *time_ns;
        } else if is_overtaken {
            *time_ns = audited_ns.max(*time_ns);
        }
    }
}

/// The replicas that durably held a write, or a later one, when its client got the acknowledgement.
fn copies_at_acknowledgement(write: &Write) -> usize {
    write.copies.iter().flatten().filter(|copy| copy.at.earliest_ns <= write.acknowledged_ns).count()
}

/// Whether the median of the last third of these times is far above that of the first.
fn grows(times_ns: &[u64], slack_ns: u64) -> bool {
    let third = times_ns.len() / 3;
    let median_ns = |times_ns: &[u64]| *times_ns.to_vec().select_nth_unstable(third / 2).1;
    third > 0 && {
        let (first_ns, last_ns) =
            (median_ns(&times_ns[..third]), median_ns(&times_ns[times_ns.len() - third..]));
        last_ns as f64 > GROWTH_MAX * first_ns as f64 && last_ns - first_ns > slack_ns
    }
}

#[cfg(test)]
mod tests {
    use super::super::timeline::tests::write;
    use super::*;

    fn rule(copies: usize, read_quorum: usize, absences: &[(usize, Range<u64>)]) -> Rule {
        let absence = |(node, time_ns): &(usize, Range<u64>)| Absence {
            nodes: vec![*node],
            time_ns: time_ns.clone(),
            is_kill: true,
        };
        Rule { copies, read_quorum, absences: absences.iter().map(absence).collect() }
    }

    #[test]
    fn a_write_is_visible_once_every_read_quorum_of_its_homes_has_a_copy() {
        let spread = write(1, &[5, 0, 90, 40, 0]);
        let visible = [1, 2, 3].map(|read_quorum| rule(3, read_quorum, &[]).visible_at_ns(&spread));
        assert_eq!(visible, [Some(90), Some(40), Some(5)]);
        assert_eq!(rule(5, 1, &[]).visible_at_ns(&spread), None, "two homes never got it");
        assert_eq!(copies_at_acknowledgement(&spread), 1);
    }

    #[test]
    fn a_replica_that_is_down_delays_no_write_of_the_others() {
        let killed = rule(3, 1, &[(2, 20..500)]);
        assert_eq!(killed.visible_at_ns(&write(1, &[5, 40, 600])), Some(40));
        assert_eq!(
            killed.visible_at_ns(&write(1, &[5, 8, 600])),
            Some(20),
            "it ran without the write until then"
        );
        assert_eq!(killed.visible_at_ns(&write(1, &[5, 550, 600])), Some(600), "it runs again");
        assert_eq!(rule(3, 1, &[(2, 20..u64::MAX)]).visible_at_ns(&write(1, &[5, 550, 0])), Some(550));
        assert_eq!(killed.converged_after_ns(&[write(1, &[5, 40, 600])], 500), Some(100));
    }

    #[test]
    fn a_write_that_only_a_killed_replica_had_is_visible_after_its_restart() {
        let killed = rule(3, 1, &[(2, 20..500)]);
        assert_eq!(killed.visible_at_ns(&write(1, &[700, 600, 5])), Some(700));
        assert_eq!(killed.visible_at_ns(&write(1, &[700, 600, 0])), Some(700), "its report was lost");
    }

    #[test]
    fn a_write_that_a_replica_has_overwritten_itself_counts_with_the_time_of_an_audit_key() {
        // Replica 1 accepts the second write at 20, and so reflects the first. Replica 0 gets the second by replication.
        let (mut first, second) = (write(1, &[5, 20]), write(2, &[90, 20]));
        first.copies[1].as_mut().unwrap().is_exact = false;
        let audited = Write { key: u32::MAX, ..write(3, &[30, 100]) };
        let mut times_ns = [20, 90, 100];
        correct_overtaken(&[first, second, audited], &mut times_ns);
        assert_eq!(times_ns, [100, 90, 100]);
    }

    #[test]
    fn times_grow_if_their_median_doubles_by_more_than_the_slack() {
        let rising: Vec<u64> = (1..=90).collect();
        assert_eq!(
            [grows(&rising, 50), grows(&rising, 70), grows(&[80; 90], 0), grows(&[1, 99], 0)],
            [true, false, false, false]
        );
    }
}
