//! Computes figures and a verdict from the readings of clocks.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use qlab_clocks::sync::{Config, Interval};
use qlab_host::control::Status;
use qlab_kernel::readings::ClockReading;
use qlab_report::{Clock, Quantiles, Verdict};

use crate::measure::conditions::Conditions;
use crate::plan::ClockSetup;
use crate::trial::Trial;

/// Highest rate at which a clock may be slewed, in parts per million.
const SLEW_PPM: u64 = 500;
/// Rounding of a reading, at both ends of a span.
const ROUNDING_NS: u64 = 4;

/// One reading of one clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    /// The time by the clock of its host machine.
    at_ns: u64,
    /// The interval that contains the true time; a single point if the references run on the same host machine.
    truth: Interval,
    /// What the clock showed.
    reading_ns: u64,
    /// The interval in which it claimed the true time to lie, if it claimed one.
    claim: Option<Interval>,
}

/// The number of wrong claims, and the errors of the clocks.
#[derive(Debug)]
struct Tally {
    bounds_ns: Histogram<u64>,
    errors_ns: Histogram<u64>,
    outside: u64,
    steps: u64,
    /// For each clock, the smallest error that it has claimed; `None` without a claim.
    best_bounds_ns: Vec<Option<u64>>,
}

impl Default for Tally {
    fn default() -> Self {
        let histogram = || Histogram::new(3).expect("3 digits are allowed");
        Self {
            bounds_ns: histogram(),
            errors_ns: histogram(),
            outside: 0,
            steps: 0,
            best_bounds_ns: Vec::new(),
        }
    }
}

/// The figures of one cluster, and its verdict.
pub(super) fn of(
    trial: &Trial<'_>,
    setup: &ClockSetup,
    statuses: &[Status],
    conditions: &Conditions,
) -> (Clock, Verdict) {
    let mut by_clock: BTreeMap<u16, Vec<Sample>> = BTreeMap::new();
    for status in statuses {
        let truth = conditions.at_first(trial.place(status.node.into()), status.at_ns);
        by_clock.entry(status.node).or_default().push(Sample::of(status, truth));
    }
    let mut tally = Tally::default();
    by_clock.values().for_each(|samples| tally.add(samples));
    let clock = Clock {
        bound_ns: Quantiles::of(&tally.bounds_ns),
        error_ns: Quantiles::of(&tally.errors_ns),
        outside: tally.outside,
        steps: tally.steps,
        out_voted_max: statuses.iter().map(|status| reading(status).falsetickers).max().unwrap_or(0),
    };
    let is_disputed = !setup.has_true_majority() && statuses.iter().any(|status| reading(status).is_disputed);
    (clock, tally.verdict(is_disputed, setup.informative_bound_ns(trial.point.replicas)))
}

impl Sample {
    fn of(status: &Status, truth: Interval) -> Self {
        let ClockReading { reading_ns, claim_ns, .. } = reading(status);
        Self {
            at_ns: status.at_ns,
            truth,
            reading_ns,
            claim: claim_ns.map(|(earliest_ns, latest_ns)| Interval { earliest_ns, latest_ns }),
        }
    }
}

impl Tally {
    /// The readings of one clock, in the order of time.
    fn add(&mut self, samples: &[Sample]) {
        for Sample { truth, reading_ns, claim, .. } in samples {
            let Some(claim) = claim else { continue };
            let (bound_ns, error_ns) = (claim.error_ns(*reading_ns), reading_ns.abs_diff(truth.middle_ns()));
            self.bounds_ns.record(bound_ns).expect("the histogram grows");
            self.errors_ns.record(error_ns).expect("the histogram grows");
            let is_exceeded = error_ns > bound_ns + truth.half_ns();
            self.outside += u64::from(!claim.overlaps(*truth) || is_exceeded);
        }
        let bounds_ns = samples.iter().filter_map(|sample| Some(sample.claim?.error_ns(sample.reading_ns)));
        self.best_bounds_ns.push(bounds_ns.min());
        // Before its first claim a clock may be set, once.
        let first = samples.iter().position(|sample| sample.claim.is_some()).unwrap_or(samples.len());
        // The error of its oscillator, the error of its estimate of that, and the slew.
        let deviation_ppm_max = 2 * u64::from(Config::default().frequency_error_ppm_max) + SLEW_PPM;
        for pair in samples[first..].windows(2) {
            let elapsed_ns = pair[1].at_ns - pair[0].at_ns;
            let passed_ns = pair[1].reading_ns.wrapping_sub(pair[0].reading_ns).cast_signed();
            let deviation_ns = passed_ns.abs_diff(elapsed_ns.cast_signed());
            let bound_ns = u128::from(elapsed_ns) * u128::from(deviation_ppm_max) / 1_000_000;
            let is_step = u128::from(deviation_ns) > bound_ns + u128::from(ROUNDING_NS);
            self.steps += u64::from(is_step || passed_ns < 0);
        }
    }

    /// Every clock must have claimed an error below `informative_ns`. It may claim nothing if its references have no true majority and
    /// it says so (`is_disputed`). Otherwise the verdict is unknown.
    fn verdict(&self, is_disputed: bool, informative_ns: u64) -> Verdict {
        let is_informative = |best_ns: &Option<u64>| best_ns.map_or(is_disputed, |ns| ns < informative_ns);
        match self.bounds_ns.is_empty() {
            _ if self.outside > 0 || self.steps > 0 => Verdict::Violated,
            true if is_disputed => Verdict::Refused,
            false if self.best_bounds_ns.iter().all(is_informative) => Verdict::Sound,
            _ => Verdict::Unknown,
        }
    }
}

fn reading(status: &Status) -> ClockReading {
    status.readings.clock.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn sample(at_ns: u64, ahead_ns: i64, half_ns: u64) -> Sample {
        let reading_ns = at_ns.wrapping_add_signed(ahead_ns);
        let (truth, claim) = (Interval::around(at_ns, 0), Some(Interval::around(reading_ns, half_ns)));
        Sample { at_ns, truth, reading_ns, claim }
    }

    fn tally(samples: &[Sample]) -> Tally {
        let mut tally = Tally::default();
        tally.add(samples);
        tally
    }

    #[test]
    fn claims_that_exclude_the_true_time_are_counted() {
        let tally = tally(&[sample(SECOND, 40, 50), sample(2 * SECOND, -40, 50), sample(3 * SECOND, 60, 50)]);
        assert_eq!((tally.outside, tally.steps), (1, 0));
        assert_eq!((tally.errors_ns.min(), tally.errors_ns.max(), tally.bounds_ns.len()), (40, 60, 3));
    }

    #[test]
    fn claims_are_wrong_only_if_the_true_time_certainly_lies_outside() {
        let uncertain =
            |half_ns| Sample { truth: Interval::around(SECOND, half_ns), ..sample(SECOND, 60, 50) };
        assert_eq!([9, 10].map(|half_ns| tally(&[uncertain(half_ns)]).outside), [1, 0]);
    }

    #[test]
    fn steps_of_a_clock_in_both_directions_are_counted() {
        let half_ns = 10 * SECOND;
        let slewed = [sample(SECOND, 0, half_ns), sample(2 * SECOND, 1_400_000, half_ns)];
        assert_eq!(tally(&slewed).steps, 0);
        for ahead_ns in [1_600_000, -1_600_000] {
            assert_eq!(tally(&[sample(SECOND, 0, half_ns), sample(2 * SECOND, ahead_ns, half_ns)]).steps, 1);
        }
        let unset = Sample { claim: None, ..sample(SECOND, -5_000_000, 0) };
        assert_eq!(
            tally(&[unset, sample(2 * SECOND, 0, half_ns)]).steps,
            0,
            "a clock may be set before its first claim"
        );
    }

    #[test]
    fn clocks_may_claim_nothing_only_if_their_references_disagree() {
        assert_eq!(Tally::default().verdict(false, SECOND), Verdict::Unknown);
        assert_eq!(Tally::default().verdict(true, SECOND), Verdict::Refused);
        assert_eq!(tally(&[sample(SECOND, 60, 50)]).verdict(false, SECOND), Verdict::Violated);
    }

    #[test]
    fn a_clock_that_claims_nothing_or_a_useless_interval_is_not_sound() {
        let beside_a_good_clock = |other: Sample| {
            let mut tally = tally(&[sample(10 * SECOND, 40, 50)]);
            tally.add(&[other]);
            tally.verdict(false, SECOND)
        };
        let (good, vague) = (sample(10 * SECOND, 40, 50), sample(10 * SECOND, 40, SECOND));
        let verdicts = [good, vague, Sample { claim: None, ..good }].map(beside_a_good_clock);
        assert_eq!(verdicts, [Verdict::Sound, Verdict::Unknown, Verdict::Unknown]);
    }
}
