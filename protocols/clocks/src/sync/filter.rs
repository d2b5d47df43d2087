//! The minimum-delay filter: the best of a source's last eight answers (RFC 5905 §10).
//!
//! A fast answer bounds the time tightly. An answer that waited in a queue does not, and an average would spread its error to the
//! others. The filter considers the delay *and* the age, because the bound of an old answer widens each second.

use qlab_kernel::knob::Knob;
use qlab_kernel::{Time, mutant};

use super::exchange::Sample;
use super::interval::Interval;
use super::rate::Rate;

/// Number of answers kept for each source (NSTAGE in RFC 5905).
pub const STAGES: usize = 8;
const STAGES_KNOB: Knob = Knob { usual: STAGES, tiny: 2 };

/// The last answers of one source.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Oldest first.
    stages: Vec<Sample>,
}

impl Filter {
    /// Answers that it holds, and their limit.
    #[cfg(feature = "simulation")]
    pub(crate) fn samples(&self) -> (usize, usize) {
        (self.stages.len(), STAGES_KNOB.get())
    }

    /// Adds the newest answer. If it contradicts the earlier ones, the source or the oscillator has jumped, and the earlier
    /// answers are discarded.
    pub fn push(&mut self, sample: Sample, rate: Rate) {
        let expected = self.best(sample.at, rate);
        if expected.is_some_and(|interval| !interval.overlaps(sample.interval)) {
            self.clear();
        }
        if self.stages.len() == STAGES_KNOB.get() {
            self.stages.remove(0);
        }
        self.stages.push(sample);
    }

    /// The tightest interval at `now` that an answer of the source implies; `None` without answers.
    #[must_use]
    pub fn best(&self, now: Time, rate: Rate) -> Option<Interval> {
        let claims = self.stages.iter().map(|stage| stage.interval_at(now, rate));
        mutant!(AVERAGE, { return crate::mutants::average(claims) });
        claims.min_by_key(|claim| claim.width_ns())
    }

    /// Whether every stage is filled.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.stages.len() == STAGES_KNOB.get()
    }

    /// Discards all answers.
    pub fn clear(&mut self) {
        self.stages.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const RATE: Rate = Rate { drift_ppb: 0, error_ppb: 15_000 };

    fn sample(second: u64, half_ns: u64) -> Sample {
        Sample { at: Time(second * SECOND), interval: Interval::around(second * SECOND, half_ns) }
    }

    #[test]
    fn a_fast_answer_is_preferred_until_its_bound_has_grown_too_wide() {
        let mut filter = Filter::default();
        filter.push(sample(0, 50_000), RATE);
        filter.push(sample(10, 300_000), RATE);
        let half_at = |second| filter.best(Time(second * SECOND), RATE).unwrap().half_ns();
        assert!((200_001..200_010).contains(&half_at(10)), "50 µs, plus ten seconds of drift at 15 ppm");
        let mut filter = filter.clone();
        filter.push(sample(20, 300_000), RATE);
        assert_eq!(filter.best(Time(20 * SECOND), RATE).unwrap().half_ns(), 300_001);
    }

    #[test]
    fn the_filter_keeps_the_last_eight_answers() {
        let mut filter = Filter::default();
        assert_eq!(filter.best(Time(0), RATE), None);
        for second in 0..STAGES as u64 {
            assert!(!filter.is_full());
            filter.push(sample(second, 1000 + second), RATE);
        }
        filter.push(sample(8, 90_000), RATE);
        assert!(filter.is_full());
        assert_eq!(filter.stages[0], sample(1, 1001));
    }

    #[test]
    fn an_answer_that_contradicts_earlier_answers_discards_them() {
        let mut filter = Filter::default();
        filter.push(sample(0, 50_000), RATE);
        let jumped = Sample { at: Time(SECOND), interval: Interval::around(5 * SECOND, 50_000) };
        filter.push(jumped, RATE);
        assert_eq!(filter.stages, [jumped]);
    }
}
