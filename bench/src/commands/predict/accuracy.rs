//! The errors of predictions, as the rows of two studies.
//!
//! A figure is the median of its rounds. Its interval reaches from one round to another, and needs no assumption about their distribution.

use serde_json::{Value, json};

/// Two systems must be predicted in their order if one is measured to be so many times as fast.
const CLEARLY_FASTER: f64 = 1.3;
/// The chance with which an interval may miss the median. Fewer than five rounds have a higher one, even with their whole range.
const MISS_MAX: f64 = 1.0 / 16.0;

/// The values of each round: the measured ones, and the predicted ones.
#[derive(Clone, Default)]
pub(super) struct Figure(pub(super) [Vec<f64>; 2]);

/// What is known of a case.
#[derive(Clone, Default)]
pub(super) struct Compared {
    pub(super) set: &'static str,
    pub(super) conditions: String,
    pub(super) system: &'static str,
    pub(super) throughput_per_s: Figure,
    /// Processor time of the leader for an operation, at that throughput.
    pub(super) leader_cpu_us: Figure,
    /// Below the measured throughput.
    pub(super) p50_ns: Figure,
    pub(super) p99_ns: Figure,
    /// The speeds that the machine had during the measurements, relative to its calibration.
    pub(super) speeds: Vec<f64>,
    /// That of the last saturated prediction.
    pub(super) bottleneck: Value,
}

impl Figure {
    pub(super) fn medians(&self) -> [Option<f64>; 2] {
        self.0.clone().map(median)
    }

    /// How much higher the prediction is.
    fn error(&self) -> Option<f64> {
        let [measured, predicted] = self.medians();
        Some(predicted? / measured? - 1.0)
    }

    /// The interval of that error, from the ratios within rounds.
    fn error_interval(&self) -> Option<[f64; 2]> {
        let errors = self.0[0].iter().zip(&self.0[1]).map(|(measured, predicted)| predicted / measured - 1.0);
        interval(errors.filter(|error| !error.is_nan()).collect())
    }

    /// The part of the error that the noise of the rounds does not explain.
    fn certain_error(&self) -> Option<f64> {
        self.error_interval().map(|[low, high]| 0_f64.clamp(low, high))
    }

    /// The range of the measured rounds, as a share of their median.
    fn spread(&self) -> Option<f64> {
        let measured = || self.0[0].iter().copied();
        Some((measured().reduce(f64::max)? - measured().reduce(f64::min)?) / self.medians()[0]?)
    }
}

impl Compared {
    pub(super) fn row(&self) -> Value {
        let [rates, p50s] =
            [&self.throughput_per_s, &self.p50_ns].map(|it| it.medians().map(|it| it.map(f64::round)));
        let measured = interval(self.throughput_per_s.0[0].clone()).map(|it| it.map(f64::round));
        let [errors, p50_errors] = [&self.throughput_per_s, &self.p50_ns].map(Figure::error_interval);
        json!({
            "measured_low_per_s": measured.map(|it| it[0]),
            "measured_high_per_s": measured.map(|it| it[1]),
            "error_low_percent": percent(errors.map(|it| it[0])),
            "error_high_percent": percent(errors.map(|it| it[1])),
            "p50_error_low_percent": percent(p50_errors.map(|it| it[0])),
            "p50_error_high_percent": percent(p50_errors.map(|it| it[1])),
            "leader_cpu_error_percent": percent(self.leader_cpu_us.error()),
            "machine_speed": median(self.speeds.clone()).map(|it| (100.0 * it).round() / 100.0),
            "set": self.set,
            "conditions": self.conditions,
            "system": self.system,
            "measured_per_s": rates[0],
            "spread_percent": percent(self.throughput_per_s.spread()),
            "predicted_per_s": rates[1],
            "error_percent": percent(self.throughput_per_s.error()),
            "predicted_limit": self.bottleneck,
            "measured_p50_ns": p50s[0],
            "predicted_p50_ns": p50s[1],
            "p50_error_percent": percent(self.p50_ns.error()),
            "p99_error_percent": percent(self.p99_ns.error()),
        })
    }
}

/// The rows that judge one set of cases.
pub(super) fn summary(cases: &[Compared]) -> Vec<Value> {
    let errors = |of: fn(&Compared) -> Option<f64>| {
        let mut errors = Vec::from_iter(cases.iter().filter_map(of).map(f64::abs));
        errors.sort_by(f64::total_cmp);
        errors
    };
    let [rates, p50s, p99s, leaders, certain_rates, certain_p50s] = [
        errors(|it| it.throughput_per_s.error()),
        errors(|it| it.p50_ns.error()),
        errors(|it| it.p99_ns.error()),
        errors(|it| it.leader_cpu_us.error()),
        errors(|it| it.throughput_per_s.certain_error()),
        errors(|it| it.p50_ns.certain_error()),
    ];
    let nine_of_ten = rates.get((9 * rates.len()).div_ceil(10).saturating_sub(1)).copied();
    let is_reversed = |(one, other): (&Compared, &Compared)| {
        let [fast, slow] = [one, other].map(|it| it.throughput_per_s.medians());
        (one.conditions == other.conditions && fast[0]? > CLEARLY_FASTER * slow[0]?)
            .then_some(fast[1] <= slow[1])
    };
    let pairs = Vec::from_iter(
        cases.iter().flat_map(|one| cases.iter().map(move |other| (one, other))).filter_map(is_reversed),
    );
    let reversed =
        (!pairs.is_empty()).then(|| pairs.iter().filter(|it| **it).count() as f64 / pairs.len() as f64);
    let row = |(figure, of, found, wanted): (&str, usize, Option<f64>, Option<f64>)| {
        let is_met = found.zip(wanted).map(|(found, wanted)| if found <= wanted { "yes" } else { "NO" });
        json!({ "set": cases[0].set, "figure": figure, "of": of, "found_percent": percent(found), "wanted_percent": percent(wanted), "met": is_met })
    };
    [
        ("throughput: median error", rates.len(), median(rates.clone()), Some(0.1)),
        ("throughput: error of nine in ten", rates.len(), nine_of_ten, Some(0.25)),
        ("p50: median error", p50s.len(), median(p50s), Some(0.2)),
        ("p99: median error", p99s.len(), median(p99s), None),
        ("pairs 30 % apart: in the wrong order", pairs.len(), reversed, Some(0.0)),
        ("throughput: median error beyond the noise", certain_rates.len(), median(certain_rates), None),
        ("p50: median error beyond the noise", certain_p50s.len(), median(certain_p50s), None),
        ("leader's CPU time: median error", leaders.len(), median(leaders), None),
    ]
    .map(row)
    .into()
}

/// Endless values count, which a `Spread` would leave out.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    Some(f64::midpoint(*values.get(values.len() / 2)?, values[(values.len() - 1) / 2]))
}

/// The narrowest interval of the median that misses it with at most [`MISS_MAX`], or else the range; `None` for a single value.
fn interval(mut values: Vec<f64>) -> Option<[f64; 2]> {
    values.sort_by(f64::total_cmp);
    let count = values.len();
    // The chances that exactly 0, 1, … values lie below the median, and twice their sums.
    let exactly = (0..count / 2).scan(0.5_f64.powi(count as i32), |next, below| {
        Some(std::mem::replace(next, *next * (count - below) as f64 / (below + 1) as f64))
    });
    let misses = exactly.scan(0.0, |sum, chance| {
        *sum += 2.0 * chance;
        Some(*sum)
    });
    let left_out = misses.skip(1).take_while(|miss| *miss <= MISS_MAX).count();
    (count > 1).then(|| [values[left_out], values[count - 1 - left_out]])
}

fn percent(share: Option<f64>) -> Option<f64> {
    share.map(|share| (1000.0 * share).round() / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_without_a_median_counts_as_the_slowest() {
        assert_eq!(Figure([vec![1.0, f64::INFINITY, 3.0], vec![]]).medians(), [Some(3.0), None]);
    }

    #[test]
    fn an_interval_leaves_out_rounds_only_if_there_are_enough() {
        let of = |count: u8| interval((1..=count).map(f64::from).collect());
        // Tables of the sign test have the same ranks for 95 %.
        assert_eq!(
            [1, 3, 8, 9, 20].map(of),
            [None, Some([1.0, 3.0]), Some([1.0, 8.0]), Some([2.0, 8.0]), Some([6.0, 15.0])]
        );
    }

    #[test]
    fn noise_is_not_taken_for_a_certain_error() {
        let certain = |measured: [f64; 3]| percent(Figure([measured.into(), vec![120.0; 3]]).certain_error());
        assert_eq!(
            [[60.0, 80.0, 130.0], [60.0, 80.0, 100.0], [150.0, 200.0, 300.0]].map(certain),
            [0.0, 20.0, -20.0].map(Some)
        );
    }

    #[test]
    fn errors_of_both_signs_count_and_only_clear_pairs_of_equal_conditions_have_an_order() {
        let case = |(conditions, measured, predicted): (&str, f64, f64)| Compared {
            conditions: conditions.into(),
            throughput_per_s: Figure([vec![1.0, measured, 999.0], vec![predicted]]),
            ..Compared::default()
        };
        let cases = [
            ("a", 100.0, 109.0),
            ("a", 120.0, 90.0),
            ("a", 200.0, 100.0),
            ("b", 10.0, 10.0),
            ("c", 20.0, 21.0),
        ];
        let rows = summary(&cases.map(case));
        let found = |row: usize| json!([rows[row]["of"], rows[row]["found_percent"], rows[row]["met"]]);
        assert_eq!(
            json!([0, 1, 2, 4].map(found)),
            json!([[5, 9.0, "yes"], [5, 50.0, "NO"], [0, null, null], [2, 50.0, "NO"]])
        );
    }
}
