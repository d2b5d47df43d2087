//! The figures of a gossip cluster: how updates spread, and how well the nodes detect failures.

use serde::{Deserialize, Serialize};

/// The figures of one cluster, of processes or simulated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Gossip {
    /// Time between a node's rounds, in milliseconds.
    pub round_ms: u64,
    /// Time from when an update was due until half of the nodes knew it, in nanoseconds; `None` if no update reached all nodes.
    pub half_ns: Option<Quartet>,
    /// The same for 99 % of the nodes.
    pub most_ns: Option<Quartet>,
    /// The same for all nodes.
    pub all_ns: Option<Quartet>,
    /// Number of rounds to all nodes that the literature expects without losses, if all nodes start their rounds together.
    pub expected_rounds: f64,
    /// Bytes of messages that a node sent per update, including digests and membership.
    pub bytes_per_node: f64,
    /// Number of probes among the members.
    pub probes: u64,
    /// Number of probes without an answer; `None` if nodes were killed.
    pub unanswered: Option<u64>,
    /// Share of unanswered probes that SWIM's analysis expects; `None` for processes.
    pub unanswered_expected: Option<f64>,
    /// Number of times that a node declared a live node dead.
    pub false_deaths: u64,
    /// Time from the death of a node until a live node declared it dead, in nanoseconds, over all pairs of such nodes.
    pub detection_ns: Option<Quartet>,
}

/// A distribution in four numbers.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Quartet {
    /// The 5th percentile.
    pub p05: f64,
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The largest value.
    pub max: f64,
}

impl Gossip {
    /// `all_ns` in rounds.
    pub fn rounds_to_all(&self) -> Option<Quartet> {
        self.all_ns.map(|time| self.in_rounds(time))
    }

    /// Times in nanoseconds as numbers of rounds.
    pub(crate) fn in_rounds(&self, Quartet { p05, p50, p95, max }: Quartet) -> Quartet {
        let rounds = |ns: f64| ns / (self.round_ms as f64 * 1e6);
        Quartet { p05: rounds(p05), p50: rounds(p50), p95: rounds(p95), max: rounds(max) }
    }

    /// The contradiction in these figures, if there is one.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        let times = [self.half_ns, self.most_ns, self.all_ns].map(|time| time.map(Quartet::values));
        let rises = |values: &[f64; 4]| values.is_sorted();
        let checks = [
            (times.iter().flatten().all(rises), "quantiles of the times to spread do not rise"),
            (
                (0..4).all(|at| times.iter().flatten().map(|time| time[at]).is_sorted()),
                "more nodes took less time",
            ),
            (self.unanswered <= Some(self.probes), "more unanswered probes than probes"),
        ];
        checks.into_iter().find(|(holds, _)| !holds).map(|(_, what)| what)
    }
}

impl Quartet {
    /// The distribution of values in any order, by the nearest rank; `None` if there are no values.
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let last = values.len().checked_sub(1)?;
        let at = |share: f64| values[((share * values.len() as f64).ceil() as usize).clamp(1, last + 1) - 1];
        Some(Self { p05: at(0.05), p50: at(0.5), p95: at(0.95), max: values[last] })
    }

    fn values(self) -> [f64; 4] {
        [self.p05, self.p50, self.p95, self.max]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_computed_by_the_nearest_rank() {
        let quartet = Quartet::of((1..=20).rev().map(f64::from).collect()).unwrap();
        assert_eq!(quartet, Quartet { p05: 1.0, p50: 10.0, p95: 19.0, max: 20.0 });
        assert_eq!(Quartet::of(vec![3.0]).map(|quartet| quartet.p05), Some(3.0));
        assert_eq!(Quartet::of(vec![]), None);
    }

    #[test]
    fn contradictory_figures_are_reported() {
        let times = |p50: f64| Quartet::of(vec![p50 / 2.0, p50, p50 * 2.0]);
        let gossip = Gossip { half_ns: times(1e6), all_ns: times(2e6), ..Gossip::default() };
        assert_eq!(gossip.problem(), None);
        let early = Gossip { half_ns: gossip.all_ns, all_ns: gossip.half_ns, ..gossip };
        assert_eq!(early.problem(), Some("more nodes took less time"));
        assert_eq!(
            Gossip { unanswered: Some(1), ..gossip }.problem(),
            Some("more unanswered probes than probes")
        );
    }
}
