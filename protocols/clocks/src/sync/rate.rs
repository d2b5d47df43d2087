//! The rate of the oscillator, and its uncertainty.
//!
//! For each reading of the oscillator, an interval is known that contains the true time. Two such intervals limit the
//! oscillator's mean rate between the readings. A limit for the *current* rate needs an assumption: the rate stays within
//! [`FREQUENCY_TOLERANCE_PPB`] of its mean over any period between two of the last [`NOTES_MAX`] answered polls. This is the only
//! assumption about oscillators.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Time, mutant};

use super::interval::{Interval, difference_ns};

/// Φ: maximum change of an oscillator's rate, 15 parts per million (PHI in RFC 5905 appendix A.1.1).
pub const FREQUENCY_TOLERANCE_PPB: u64 = 15_000;

/// Number of intervals kept, one for each poll. A longer baseline gives a better rate.
pub const NOTES_MAX: usize = 32;
const NOTES_KNOB: Knob = Knob { usual: NOTES_MAX, tiny: 2 };

const BILLION: i128 = 1_000_000_000;

/// The speed of the true time relative to the oscillator: each second, the true time gains `drift_ppb` ± `error_ppb` nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// Parts per billion by which the oscillator is slow.
    pub drift_ppb: i64,
    /// Uncertainty of `drift_ppb`, including changes of the oscillator's rate.
    pub error_ppb: u64,
}

impl Rate {
    /// The interval that contains the true time after the oscillator has advanced by `elapsed`. It is later and wider than
    /// `interval`.
    #[must_use]
    pub fn advance(self, interval: Interval, elapsed: Duration) -> Interval {
        let elapsed_ns = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
        let error_ppb = self.error_ppb as i64;
        let moved_ns = |ppb| elapsed_ns.wrapping_add(scaled(elapsed_ns, ppb) as u64);
        Interval {
            earliest_ns: interval
                .earliest_ns
                .wrapping_add(moved_ns(self.drift_ppb - error_ppb))
                .wrapping_sub(1),
            latest_ns: interval.latest_ns.wrapping_add(moved_ns(self.drift_ppb + error_ppb)).wrapping_add(1),
        }
    }
}

/// `ppb` parts per billion of `ns`, rounded towards zero.
pub(crate) const fn scaled(ns: u64, ppb: i64) -> i64 {
    (ns as i128 * ppb as i128 / BILLION) as i64
}

/// Estimates the rate from intervals that contain the true time.
#[derive(Clone, Debug)]
pub struct RateEstimator {
    /// Maximum deviation of any oscillator, whatever was measured.
    frequency_error_ppb: u64,
    /// One note is kept for each period of this length.
    spacing: Duration,
    notes: VecDeque<Note>,
    rate: Rate,
}

#[derive(Clone, Copy, Debug)]
struct Note {
    /// Start of the note's period.
    since: Time,
    at: Time,
    interval: Interval,
}

impl RateEstimator {
    /// Notes that it holds, and their limit.
    #[cfg(feature = "simulation")]
    pub(crate) fn samples(&self) -> (usize, usize) {
        (self.notes.len(), NOTES_KNOB.get())
    }

    /// An estimator without measurements: the oscillator deviates by at most `frequency_error_ppb`. It keeps one interval for
    /// each `spacing`.
    #[must_use]
    pub fn new(frequency_error_ppb: u64, spacing: Duration) -> Self {
        let rate = Rate { drift_ppb: 0, error_ppb: frequency_error_ppb };
        Self { frequency_error_ppb, spacing, notes: VecDeque::with_capacity(NOTES_MAX), rate }
    }

    /// The current estimate.
    #[must_use]
    pub const fn rate(&self) -> Rate {
        self.rate
    }

    /// Records that the true time was within `interval` when the oscillator showed `at`, which never goes back.
    pub fn note(&mut self, at: Time, interval: Interval) {
        match self.notes.back_mut() {
            Some(last) if at.since(last.since) < self.spacing => {
                if interval.width_ns() > self.rate.advance(last.interval, at.since(last.at)).width_ns() {
                    return;
                }
                (last.at, last.interval) = (at, interval);
            }
            _ => {
                if self.notes.len() == NOTES_KNOB.get() {
                    self.notes.pop_front();
                }
                self.notes.push_back(Note { since: at, at, interval });
            }
        }
        self.rate = self.tightest();
    }

    /// Discards all measurements, because the oscillator or the sources have jumped.
    pub fn clear(&mut self) {
        *self = Self::new(self.frequency_error_ppb, self.spacing);
    }

    /// The tightest estimate of all pairs of notes, or the limit for any oscillator if that is tighter.
    fn tightest(&self) -> Rate {
        let newer = self.notes.iter().enumerate();
        let pairs = newer.flat_map(|(i, late)| self.notes.range(..i).map(move |early| between(early, late)));
        let unknown = Rate { drift_ppb: 0, error_ppb: self.frequency_error_ppb };
        let mut rate = pairs
            .chain([unknown])
            .min_by_key(|rate| rate.error_ppb)
            .expect("there is always the configured limit");
        // The true rate is within the limit, so the clamp brings the estimate closer to it.
        let limit_ppb = self.frequency_error_ppb as i64;
        rate.drift_ppb = rate.drift_ppb.clamp(-limit_ppb, limit_ppb);
        rate
    }
}

fn between(early: &Note, late: &Note) -> Rate {
    let elapsed_ns = i128::from(late.at.0 - early.at.0);
    let gained_ns =
        i128::from(difference_ns(late.interval.middle_ns(), early.interval.middle_ns())) - elapsed_ns;
    let error_ns = i128::from(late.interval.half_ns()) + i128::from(early.interval.half_ns());
    let wander_ppb = FREQUENCY_TOLERANCE_PPB;
    mutant!("rate: the error bound ignores changes of the frequency", wander_ppb = 0);
    // If the error is too large for its type, it counts as unlimited. Two roundings add one part per billion each.
    let error_ppb = u64::try_from(error_ns * BILLION / elapsed_ns + 2).unwrap_or(u64::MAX);
    Rate {
        drift_ppb: i64::try_from(gained_ns * BILLION / elapsed_ns).unwrap_or(0),
        error_ppb: error_ppb.saturating_add(wander_ppb),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const POLL: Duration = Duration::from_secs(16);
    const ANY_PPB: u64 = 500_000;

    #[test]
    fn without_measurements_the_rate_error_is_the_configured_maximum() {
        let estimator = RateEstimator::new(ANY_PPB, POLL);
        assert_eq!(estimator.rate(), Rate { drift_ppb: 0, error_ppb: ANY_PPB });
    }

    #[test]
    fn one_interval_is_kept_for_each_spacing() {
        let mut estimator = RateEstimator::new(ANY_PPB, POLL);
        for second in 0..100 {
            estimator.note(Time(second * 1_000_000_000), Interval::around(second * 1_000_000_000, 1000));
        }
        assert_eq!(estimator.notes.len(), 7);
    }

    proptest! {
        /// The bound holds for every position of the true time in its interval, and grows by at least Φ.
        #[test]
        fn the_true_rate_is_within_the_estimated_bound(
            drift_ppb in -400_000_i64..400_000,
            notes in prop::collection::vec((1_u64..40, 1_u64..2_000_000, 0.0..1.0), 1..50),
        ) {
            let mut estimator = RateEstimator::new(ANY_PPB, POLL);
            let true_ns = |at: u64| at.wrapping_add(scaled(at, drift_ppb) as u64);
            let mut at = 0;
            for (seconds, width, share) in notes {
                at += seconds * 1_000_000_000;
                let earliest_ns = true_ns(at).wrapping_sub((width as f64 * share) as u64);
                estimator.note(Time(at), Interval { earliest_ns, latest_ns: earliest_ns.wrapping_add(width) });
                let rate = estimator.rate();
                prop_assert!(rate.drift_ppb.abs_diff(drift_ppb) <= rate.error_ppb);
                prop_assert!((FREQUENCY_TOLERANCE_PPB..=ANY_PPB).contains(&rate.error_ppb));
                let later = rate.advance(Interval::around(true_ns(at), 0), POLL);
                prop_assert!(later.contains(true_ns(at + 16_000_000_000)));
                prop_assert!(later.half_ns() >= 16 * FREQUENCY_TOLERANCE_PPB);
            }
        }
    }
}
