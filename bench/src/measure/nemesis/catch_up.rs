//! When replicas that were killed have executed the log of the others.
//!
//! The log grows meanwhile, so they chase it in rounds, as a learner does in Ongaro's thesis (section 4.2.1). A round ends when they have
//! reached what the others had at its start. They have caught up with the first round that is as short as the usual lag of a follower.

use std::time::Duration;

use qlab_host::control::Status;
use qlab_loadgen::clock::nanoseconds;

/// Interval between two questions. Each interrupts all replicas.
pub(super) const INTERVAL: Duration = Duration::from_millis(10);

/// The chase of the victims of one kill.
pub(super) struct CatchUp {
    victims: Vec<usize>,
    round_max_ns: u64,
    /// When the round began, and the index that the others had executed then in each group.
    round: Option<(u64, Vec<u64>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Behind,
    CaughtUp,
    /// No other replica has a log, or a victim is gone again.
    Unknown,
}

impl CatchUp {
    /// `round_trips` is the time of a question, and that between sites.
    pub(super) fn new(victims: Vec<usize>, round_trips: Duration) -> Self {
        Self { victims, round_max_ns: nanoseconds(2 * INTERVAL + round_trips), round: None }
    }

    /// Takes the answers of the replicas that serve, by group.
    pub(super) fn note(&mut self, groups: &[Vec<Status>], now_ns: u64) -> Progress {
        let (mut own, mut others) = (Vec::new(), Vec::new());
        for serving in groups {
            let (victims, rest): (Vec<_>, Vec<_>) =
                serving.iter().partition(|it| self.victims.contains(&it.node.into()));
            if victims.len() < self.victims.len() {
                return Progress::Unknown;
            }
            own.push(victims.iter().map(|it| it.applied_index).min().unwrap_or(0));
            others.push(rest.iter().map(|it| it.applied_index).max().unwrap_or(0));
        }
        if others.iter().all(|index| *index == 0) {
            return Progress::Unknown;
        }
        match &self.round {
            Some((_, wanted)) if own.iter().zip(wanted).any(|(own, wanted)| own < wanted) => {}
            Some((since_ns, _)) if now_ns - since_ns <= self.round_max_ns => return Progress::CaughtUp,
            _ => self.round = Some((now_ns, others)),
        }
        Progress::Behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first question at which replica 1 has caught up with a log that has 1,000 entries, and gains 10 between two questions.
    fn caught_up(round_trip_ms: u64, own: impl Fn(u64) -> u64) -> Option<u64> {
        let mut chase = CatchUp::new(vec![1], Duration::from_millis(round_trip_ms));
        (0..500).find(|question| {
            let indices = [(0, 1_000 + 10 * question), (1, own(*question))];
            let serving =
                indices.map(|(node, applied_index)| Status { node, applied_index, ..Status::default() });
            chase.note(&[serving.into()], question * nanoseconds(INTERVAL)) == Progress::CaughtUp
        })
    }

    #[test]
    fn a_replica_has_caught_up_when_it_follows_the_growing_log_as_closely_as_its_distance_allows() {
        let twice_as_fast = |question: u64| (20 * question).min(1_000 + 10 * question);
        assert!(caught_up(0, twice_as_fast).is_some_and(|question| question.abs_diff(100) <= 2));
        let lagging = |question| 920 + 10 * question;
        assert_eq!([caught_up(0, lagging), caught_up(80, lagging)], [None, Some(8)]);
    }
}
