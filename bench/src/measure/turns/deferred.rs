//! What a cluster does after its last answer, and the time that it is charged for that.
//!
//! A turn lasts until all threads of the replicas sleep, and until the replicas of an eventually consistent store are equal. The timers of
//! products and programs also run in pauses. Work that they start is charged to the next turn, and from then on the cluster is given more
//! time. Their heartbeats are free: see [`Deferred::beyond_idling`].

use std::time::Duration;

use qlab_probes::effort::Effort;

use crate::agent::turn::{Attended, COMPARE_INTERVAL, Convergence, Duty};
use crate::hosts::clock::Clocks;
use crate::trial::Trial;

/// Longest wait for equal replicas, beyond the time in which writes spread.
const CONVERGENCE_TIME_MAX: Duration = Duration::from_secs(2);
/// The highest share of the time that idling may take, and the shortest pause from which that share is estimated.
const IDLE_SHARE_MAX: f64 = 0.025;
const IDLE_NS_MIN: u64 = 100_000_000;
/// The work of idling varies by this factor, because caches are cold while other clusters run.
const IDLE_FACTOR: f64 = 2.0;
/// Late work of more than a turn divided by this doubles the wait after each turn, within these limits.
const LATE_SHARE: u64 = 3;
const LINGER_MIN: Duration = Duration::from_millis(50);
const LINGER_MAX: Duration = Duration::from_secs(1);

/// What is known of one cluster's pauses.
#[derive(Debug)]
pub(super) struct Deferred {
    /// The least share of a pause in which it has worked.
    idle_share: f64,
    /// The shortest wait after a turn.
    linger: Duration,
    /// The time in which a write reaches all replicas without a queue; `None` unless they may differ.
    spread: Option<Duration>,
}

/// What followed the last answer of a turn.
#[derive(Clone, Copy, Debug)]
pub(super) struct Aftermath {
    pub(super) effort: Effort,
    /// The time until the replicas were equal; `None` unless they may differ.
    pub(super) converged_after: Option<Duration>,
}

impl Deferred {
    pub(super) fn of(Trial { point, .. }: &Trial<'_>) -> Self {
        let round_trip = point.round_trip();
        let hops = point.replicas.next_power_of_two().ilog2();
        let spread = point.eventual().map(|eventual| hops * (eventual.spread_interval + round_trip));
        Self { idle_share: IDLE_SHARE_MAX, linger: Duration::ZERO, spread }
    }

    /// What the replicas do in their next turn.
    pub(super) fn duty(&self) -> Duty {
        let convergence_time_max = self.spread.map(|spread| spread + CONVERGENCE_TIME_MAX);
        Duty::Serve { convergence_time_max, linger: self.linger }
    }

    /// What followed a turn whose last operation has ended at `drained_ns`.
    pub(super) fn aftermath<C>(
        &self,
        attended: &Attended<C>,
        trial: &Trial<'_>,
        clocks: &Clocks,
        drained_ns: u64,
    ) -> Aftermath {
        let converged_after = attended.convergence.as_ref().map(|convergence| match convergence {
            Convergence::Equal(records) => {
                let here_ns = |(node, at_ns): (&u16, &u64)| {
                    at_ns.wrapping_sub(clocks.ahead_of(trial.place(usize::from(*node))))
                };
                Duration::from_nanos(
                    records.iter().map(here_ns).max().unwrap_or(0).saturating_sub(drained_ns),
                )
            }
            Convergence::NotAfter(time) => *time,
        });
        Aftermath { effort: self.beyond_idling(attended.aftermath), converged_after }
    }

    /// Takes the effort between two turns of this length, and returns the part that was deferred.
    pub(super) fn note_pause(&mut self, effort: Effort, turn_ns: u64) -> Effort {
        if effort.elapsed_ns >= IDLE_NS_MIN {
            self.idle_share = self.idle_share.min(effort.needed_ns as f64 / effort.elapsed_ns as f64);
        }
        let late = self.beyond_idling(effort);
        if late.needed_ns > turn_ns / LATE_SHARE {
            self.linger = (2 * self.linger).clamp(LINGER_MIN, LINGER_MAX);
        }
        late
    }

    /// Whether replicas that were equal so long after a turn of this length would fall ever further behind without the pauses.
    pub(super) fn falls_behind(&self, converged_after: Option<Duration>, turn: Duration) -> bool {
        converged_after > self.spread.map(|spread| spread + 2 * COMPARE_INTERVAL + turn / 2)
    }

    /// An idle cluster would have worked meanwhile, too.
    fn beyond_idling(&self, effort: Effort) -> Effort {
        let needed_ns = effort
            .needed_ns
            .saturating_sub((IDLE_FACTOR * self.idle_share * effort.elapsed_ns as f64) as u64);
        let cpu_ns = (effort.cpu_ns as f64 * needed_ns as f64 / effort.needed_ns.max(1) as f64) as u64;
        Effort { needed_ns, cpu_ns, ..effort }
    }
}

/// The time that is added to the window of an open loop, which has answered this `share` of the turn's operations: what their part of
/// the `whole` work needs beyond it. Work between the window's end and the last answer is deferred, too. Work that fits into the margin
/// and the window is not, however few arrivals the margin has had.
pub(super) fn beyond_window(whole: Effort, share: f64, margin_ns: u64, window_ns: u64) -> u64 {
    let part = |ns: u64| (ns as f64 * share) as u64;
    part(whole.needed_ns).saturating_sub(window_ns.max(part(margin_ns + window_ns)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn late_ms(deferred: &mut Deferred, worked_ms: u64) -> u64 {
        let effort = Effort { elapsed_ns: 1000 * MS, needed_ns: worked_ms * MS, ..Effort::default() };
        deferred.note_pause(effort, 200 * MS).needed_ns / MS
    }

    #[test]
    fn an_open_loop_is_charged_the_work_that_its_window_cannot_hold() {
        let charged_ms = |worked_ms, share| {
            beyond_window(Effort { needed_ns: worked_ms * MS, ..Effort::default() }, share, 10 * MS, 50 * MS)
                / MS
        };
        assert_eq!(charged_ms(60, 0.95), 0, "it had the time");
        assert_eq!(charged_ms(100, 0.5), 0, "it is overloaded, and its late answers do not count");
        assert_eq!(charged_ms(280, 0.75), 160);
    }

    #[test]
    fn heartbeats_are_free_but_late_work_is_charged_and_awaited_from_then_on() {
        let mut deferred = Deferred { idle_share: IDLE_SHARE_MAX, linger: Duration::ZERO, spread: None };
        assert_eq!([4, 7].map(|ms| late_ms(&mut deferred, ms)), [0, 0]);
        assert!(deferred.linger.is_zero());
        assert_eq!([108, 108].map(|ms| late_ms(&mut deferred, ms)), [100, 100]);
        assert_eq!(deferred.linger, 2 * LINGER_MIN);
    }

    #[test]
    fn work_in_every_pause_is_not_taken_for_idling() {
        let mut deferred = Deferred { idle_share: IDLE_SHARE_MAX, linger: Duration::ZERO, spread: None };
        assert_eq!([300, 300].map(|ms| late_ms(&mut deferred, ms)), [250, 250]);
    }

    #[test]
    fn a_store_falls_behind_if_it_needs_much_of_a_turn_to_catch_up() {
        let ms = Duration::from_millis;
        let deferred = Deferred { idle_share: 0.0, linger: Duration::ZERO, spread: Some(ms(100)) };
        assert_eq!([150, 250].map(|after| deferred.falls_behind(Some(ms(after)), ms(200))), [false, true]);
    }
}
