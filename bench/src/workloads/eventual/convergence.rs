//! Waits after the load until the replicas of an eventually consistent store are equal.
//!
//! Replicas are equal when they report equal hashes, and keep no write for another replica. If they differ and have stopped changing, the
//! row is `VIOLATED`. If they still change when the wait ends, it is `unknown`.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_host::control::{ContentStatus, Status};
use qlab_loadgen::clock::monotonic_ns;
use qlab_system::Eventual;

use crate::workloads::verdict::in_group;
use crate::workloads::{Replicas, Settling};

/// Shortest time for which replicas may differ without any change.
const STANDSTILL_MIN: Duration = Duration::from_secs(30);
/// The same in intervals of repair, if these are long.
const STANDSTILL_INTERVALS: u32 = 4;
/// Replicas that keep changing may take this many times as long.
const CHANGING_FACTOR: u32 = 4;
/// Shortest interval between two comparisons. It grows to a twentieth of the time that has passed.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);

/// How the wait has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The replicas were equal so long after the load.
    Equal {
        /// The time, in nanoseconds.
        after_ns: u64,
    },
    /// They differ in this way, and have stopped changing.
    Stuck(String),
    /// They were not seen to be equal, for this reason.
    Unknown(String),
}

/// The wait of a check, and its result so far.
pub(super) struct Settlement {
    eventual: Eventual,
    wait: Option<Wait>,
    pub(super) comparison: Comparison,
}

impl Settlement {
    pub(super) fn new(eventual: Eventual) -> Self {
        let comparison = Comparison::Unknown("the replicas were not seen to be equal".to_owned());
        Self { eventual, wait: None, comparison }
    }

    pub(super) fn settle(
        &mut self,
        replicas: &mut dyn Replicas,
        drained_ns: u64,
    ) -> anyhow::Result<Settling> {
        let wait = self.wait.get_or_insert_with(|| Wait::begin(&self.eventual, drained_ns));
        let groups = replicas.statuses()?;
        self.comparison = match wait.compare(&groups, monotonic_ns()) {
            Ok(Comparison::Equal { .. }) => {
                let equal_ns = equal_since_ns(&groups, |node| replicas.ahead_ns(node));
                Comparison::Equal { after_ns: equal_ns.saturating_sub(drained_ns) }
            }
            Ok(comparison) => comparison,
            Err(next) => return Ok(Settling::AskAfter(next)),
        };
        Ok(if let Comparison::Equal { after_ns } = self.comparison {
            Settling::Converged { after_ns }
        } else {
            Settling::GivenUp
        })
    }
}

/// The wait.
#[derive(Debug)]
struct Wait {
    standstill_max: Duration,
    began_ns: u64,
    /// The contents at the last comparison, and since when they are unchanged.
    last: (Vec<Option<ContentStatus>>, u64),
}

/// Longest time that the wait for a store may take.
pub(super) fn time_max(eventual: &Eventual) -> Duration {
    standstill_max(eventual) * CHANGING_FACTOR
}

fn standstill_max(eventual: &Eventual) -> Duration {
    STANDSTILL_MIN.max(eventual.repair_interval * STANDSTILL_INTERVALS)
}

impl Wait {
    /// The last operation of the load has ended at `now_ns`.
    fn begin(eventual: &Eventual, now_ns: u64) -> Self {
        Self { standstill_max: standstill_max(eventual), began_ns: now_ns, last: (Vec::new(), now_ns) }
    }

    /// Compares the running replicas. The error is the time after which to compare them again.
    fn compare(&mut self, groups: &[Vec<Status>], now_ns: u64) -> Result<Comparison, Duration> {
        let after_ns = now_ns.saturating_sub(self.began_ns);
        let Some(difference) = difference(groups) else { return Ok(Comparison::Equal { after_ns }) };
        let contents: Vec<_> = groups.iter().flatten().map(|status| status.content.clone()).collect();
        if contents != self.last.0 {
            self.last = (contents, now_ns);
        }
        let (waited, unchanged) =
            (Duration::from_nanos(after_ns), Duration::from_nanos(now_ns - self.last.1));
        if unchanged >= self.standstill_max {
            Ok(Comparison::Stuck(format!(
                "{difference}, and no replica has changed for {:?}",
                self.standstill_max
            )))
        } else if waited >= self.standstill_max * CHANGING_FACTOR {
            Ok(Comparison::Unknown(format!("{difference} {} s after the load", waited.as_secs())))
        } else {
            Err(POLL_INTERVAL_MIN.max(waited / 20))
        }
    }
}

/// Since when equal replicas have been so, by the controller's clock: the last of them has made its last record then. The time
/// of the question would include the controller's distance. `ahead_ns` says how far the clock of a replica is ahead.
fn equal_since_ns(groups: &[Vec<Status>], ahead_ns: impl Fn(usize) -> u64) -> u64 {
    let since_ns = |status: &Status| status.unchanged_since_ns().wrapping_sub(ahead_ns(status.node.into()));
    groups.iter().flatten().map(since_ns).max().unwrap_or(0)
}

/// Why the replicas of a group are not equal; `None` if those of each are.
pub(crate) fn difference(groups: &[Vec<Status>]) -> Option<String> {
    (0..).zip(groups).find_map(|(group, own)| Some(in_group(group, groups.len(), difference_within(own)?)))
}

fn difference_within(statuses: &[Status]) -> Option<String> {
    let mut first = BTreeMap::new();
    for Status { node, content, .. } in statuses {
        let Some(ContentStatus { ranges, in_transit }) = content else {
            return Some(format!("replica {node} reports no content"));
        };
        if *in_transit > 0 {
            return Some(format!("replica {node} has not passed {in_transit} writes on"));
        }
        for (range, hash) in ranges {
            let (other, other_hash) = *first.entry(range).or_insert((node, hash));
            if other_hash != hash {
                return Some(format!("replicas {other} and {node} hold different values"));
            }
        }
    }
    first.is_empty().then(|| "no replica reports a range of keys".to_owned())
}

/// How far the wall clock of this host machine is ahead of its monotonic clock, in nanoseconds. It changes when the clock is set.
pub(super) fn wall_offset_ns() -> i64 {
    qlab_os::clock::wall_ns().cast_signed() - monotonic_ns().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Of one group.
    fn statuses(replicas: &[&[(u16, u64)]]) -> Vec<Vec<Status>> {
        let status = |(node, ranges): (u16, &&[(u16, u64)])| Status {
            node,
            content: Some(ContentStatus { ranges: ranges.to_vec(), in_transit: 0 }),
            ..Status::default()
        };
        vec![(0..).zip(replicas).map(status).collect()]
    }

    fn wait() -> Wait {
        Wait { standstill_max: Duration::from_secs(30), began_ns: 0, last: (Vec::new(), 0) }
    }

    #[test]
    fn replicas_are_compared_in_the_ranges_that_they_share() {
        let equal = statuses(&[&[(0, 7), (1, 8)], &[(1, 8), (2, 9)], &[(2, 9), (0, 7)]]);
        assert_eq!(wait().compare(&equal, 5), Ok(Comparison::Equal { after_ns: 5 }));
        let different = statuses(&[&[(0, 7), (1, 8)], &[(1, 8), (2, 9)], &[(2, 1), (0, 7)]]);
        assert_eq!(difference(&different).unwrap(), "replicas 1 and 2 hold different values");
    }

    #[test]
    fn groups_differ_from_each_other_but_each_must_converge() {
        let groups =
            |last| [statuses(&[&[(0, 7)], &[(0, 7)]]), statuses(&[&[(0, 8)], &[(0, last)]])].concat();
        assert_eq!(difference(&groups(8)), None);
        assert_eq!(difference(&groups(7)).unwrap(), "in group 1, replicas 0 and 1 hold different values");
    }

    #[test]
    fn replicas_that_report_nothing_or_keep_hints_are_not_equal() {
        assert!(difference(&[vec![Status::default(), Status::default()]]).is_some());
        assert!(difference(&statuses(&[&[], &[]])).is_some());
        let mut hinted = statuses(&[&[(0, 7)], &[(0, 7)]]);
        hinted[0][1].content.as_mut().unwrap().in_transit = 3;
        assert_eq!(difference(&hinted).unwrap(), "replica 1 has not passed 3 writes on");
    }

    #[test]
    fn replicas_that_differ_are_stuck_only_if_they_have_stopped_changing() {
        let differing = |hash| statuses(&[&[(0, 0)], &[(0, hash)]]);
        let (mut standing, mut changing) = (wait(), wait());
        assert!(
            standing.compare(&differing(1), 0).is_err()
                && standing.compare(&differing(1), 29 * SECOND).is_err()
        );
        assert!(matches!(standing.compare(&differing(1), 30 * SECOND), Ok(Comparison::Stuck(_))));
        assert!((1..120).all(|second| changing.compare(&differing(second), second * SECOND).is_err()));
        assert!(matches!(changing.compare(&differing(120), 120 * SECOND), Ok(Comparison::Unknown(_))));
    }
}
