//! The errors of predictions, as the rows of two studies.

use serde_json::{Value, json};

/// Two systems must be predicted in their order if one is measured to be so many times as fast.
const CLEARLY_FASTER: f64 = 1.3;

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
    /// At half of the measured throughput.
    pub(super) p50_ns: Figure,
    pub(super) p99_ns: Figure,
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
        json!({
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
    let errors = |of: fn(&Compared) -> &Figure| {
        let mut errors = Vec::from_iter(cases.iter().filter_map(|case| of(case).error()).map(f64::abs));
        errors.sort_by(f64::total_cmp);
        errors
    };
    let [rates, p50s, p99s] =
        [errors(|it| &it.throughput_per_s), errors(|it| &it.p50_ns), errors(|it| &it.p99_ns)];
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
        ("throughput: median error", rates.len(), median(rates.clone()), Some(0.15)),
        ("throughput: error of nine in ten", rates.len(), nine_of_ten, Some(0.3)),
        ("p50: median error", p50s.len(), median(p50s), Some(0.2)),
        ("p99: median error", p99s.len(), median(p99s), None),
        ("pairs 30 % apart: in the wrong order", pairs.len(), reversed, Some(0.0)),
    ]
    .map(row)
    .into()
}

/// Endless values count, which a `Spread` would leave out.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    Some(f64::midpoint(*values.get(values.len() / 2)?, values[(values.len() - 1) / 2]))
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
    fn errors_of_both_signs_count_and_only_clear_pairs_of_equal_conditions_have_an_order() {
        let case = |(conditions, measured, predicted): (&str, f64, f64)| Compared {
            conditions: conditions.into(),
            throughput_per_s: Figure([vec![1.0, measured, 999.0], vec![predicted]]),
            ..Compared::default()
        };
        let cases = [
            ("a", 100.0, 110.0),
            ("a", 120.0, 90.0),
            ("a", 200.0, 100.0),
            ("b", 10.0, 10.0),
            ("c", 20.0, 21.0),
        ];
        let rows = summary(&cases.map(case));
        let found = |row: usize| json!([rows[row]["of"], rows[row]["found_percent"], rows[row]["met"]]);
        assert_eq!(
            json!([0, 1, 2, 4].map(found)),
            json!([[5, 10.0, "yes"], [5, 50.0, "NO"], [0, null, null], [2, 50.0, "NO"]])
        );
    }
}
