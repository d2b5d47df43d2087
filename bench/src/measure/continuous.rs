//! Whether a system sustains what it shows in turns.
//!
//! A buffer that drains in the pauses, while its threads sleep, makes a system look faster than it is. Built-in systems
//! cannot do that, because their clocks stand still. Any other gets the load once more after its turns, without a pause.

use std::time::Duration;

use qlab_report::format::numbers::{count, nanoseconds};
use qlab_report::format::turn::Turn;

/// The length of that window is the planned one, within these limits.
const LENGTH_MIN: Duration = Duration::from_secs(2);
const LENGTH_MAX: Duration = Duration::from_secs(10);
/// A window that disagrees is made again, because the machine may have been slow. The last one counts.
pub(super) const ATTEMPTS: usize = 2;
/// The factor by which turns may overstate the throughput of a closed loop.
const THROUGHPUT_FACTOR_MAX: f64 = 1.3;
/// The factor by which they may understate the median latency of an open loop whose queue grows.
const LATENCY_FACTOR_MAX: u64 = 2;

/// The time of the window's load. Work that the system defers has its part of the window, as in the turns. A
/// longer load could leave it so much that it does not come to rest.
pub(super) fn length(planned: Duration, turns: &[Turn]) -> Duration {
    let sum = |of: fn(&Turn) -> u64| turns.iter().map(of).sum::<u64>() as f64;
    let deferred_share = sum(|turn| turn.deferred_ns) / sum(|turn| turn.length_ns).max(1.0);
    planned.clamp(LENGTH_MIN, LENGTH_MAX).mul_f64(1.0 - deferred_share)
}

/// A figure in turns, and in a continuous window.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Disagreement {
    Throughput { in_turns_per_s: f64, continuous_per_s: f64 },
    Latency { in_turns_ns: u64, continuous_ns: u64 },
}

impl Disagreement {
    /// That of a closed loop.
    pub(super) fn of_throughput(turns: &[Turn], window: &Turn) -> Option<Self> {
        let per_s = |turns: &[Turn]| {
            let sum = |of: fn(&Turn) -> u64| turns.iter().map(of).sum::<u64>() as f64;
            1e9 * sum(|turn| turn.operations) / sum(|turn| turn.length_ns)
        };
        let (in_turns_per_s, continuous_per_s) = (per_s(turns), per_s(&[*window]));
        (in_turns_per_s > THROUGHPUT_FACTOR_MAX * continuous_per_s)
            .then_some(Self::Throughput { in_turns_per_s, continuous_per_s })
    }

    /// That of an open loop whose queue has grown in the window.
    pub(super) fn of_latency(turns: &[Turn], window: &Turn) -> Option<Self> {
        let mut medians_ns = Vec::from_iter(turns.iter().filter_map(|turn| turn.p50_ns));
        medians_ns.sort_unstable();
        let in_turns_ns = *medians_ns.get(medians_ns.len() / 2)?;
        let continuous_ns = window.p50_ns.unwrap_or(window.length_ns);
        (continuous_ns > LATENCY_FACTOR_MAX * in_turns_ns)
            .then_some(Self::Latency { in_turns_ns, continuous_ns })
    }

    pub(crate) fn remark(self) -> String {
        let figures = match self {
            Self::Throughput { in_turns_per_s, continuous_per_s } => {
                format!("it answers {}/s in turns, but {}/s", count(in_turns_per_s), count(continuous_per_s))
            }
            Self::Latency { in_turns_ns, continuous_ns } => {
                let [in_turns, continuous] = [in_turns_ns, continuous_ns].map(|ns| nanoseconds(ns as f64));
                format!("its p50 is {in_turns} in turns, but its queue grows, and its p50 is {continuous}")
            }
        };
        format!("{figures} in a continuous window: measure it with --turns off")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn(operations: u64, p50_ms: u64) -> Turn {
        Turn { operations, length_ns: 1_000_000_000, p50_ns: Some(p50_ms * 1_000_000), ..Turn::default() }
    }

    #[test]
    fn deferred_work_shortens_the_load() {
        let of = |deferred_ns| length(Duration::from_secs(4), &[Turn { deferred_ns, ..turn(1, 1) }]);
        assert_eq!([0, 750_000_000].map(of), [4, 1].map(Duration::from_secs));
    }

    #[test]
    fn only_turns_that_flatter_a_system_disagree() {
        let turns = [turn(1_000, 1), turn(1_400, 2), turn(1_200, 50)];
        let throughput = |operations| Disagreement::of_throughput(&turns, &turn(operations, 1)).is_some();
        assert_eq!([2_000, 1_000, 900, 0].map(throughput), [false, false, true, true]);
        let latency = |p50_ms| Disagreement::of_latency(&turns, &turn(1, p50_ms)).is_some();
        assert_eq!([1, 4, 5].map(latency), [false, false, true]);
    }
}
