//! The errors of predictions as a scatter plot, from the study of their cases.

use serde::Deserialize;

use crate::Study;
use crate::charts::{
    COLOURS, Colour,
    axis::Axis,
    plot::{Chart, Figure, Mark, Series},
    sheet::Look,
};
use crate::format::numbers::{count, ratio};

/// The name of the study.
pub(super) const CASES: &str = "prediction-cases";

#[derive(Deserialize)]
struct Case {
    set: String,
    measured_per_s: f64,
    error_percent: Option<f64>,
    p50_error_percent: Option<f64>,
    p99_error_percent: Option<f64>,
}

type ErrorPercent = fn(&Case) -> Option<f64>;

const METRICS: [(&str, ErrorPercent); 3] = [
    ("throughput", |it| it.error_percent),
    ("p50", |it| it.p50_error_percent),
    ("p99", |it| it.p99_error_percent),
];

/// A plot for each metric, with a mark for each case.
pub(super) fn chart(study: &Study) -> Result<Chart, String> {
    let cases = study.findings.rows.iter().map(Case::deserialize).collect::<Result<Vec<_>, _>>();
    let cases = cases.map_err(|error| format!("a row of the study {CASES} is invalid: {error}"))?;
    let mut sets = Vec::from_iter(cases.iter().map(|it| &it.set));
    sets.dedup();
    let mut plots = Vec::new();
    for (name, error_percent) in METRICS {
        let factor = |case: &Case| Some(1.0 + error_percent(case)? / 100.0);
        let mut series = vec![Series::line("", Look::thin(Colour::BLACK), vec![(0.0, 1.0), (f64::MAX, 1.0)])];
        for (number, set) in sets.iter().enumerate() {
            let mark =
                |it: &Case| Some(Mark { at: (it.measured_per_s, factor(it)?), radius: 4, is_hollow: false });
            let marks = cases.iter().filter(|it| it.set == **set).filter_map(mark).collect();
            let look = Look::of(COLOURS[number % COLOURS.len()], number);
            series.push(Series { marks, ..Series::new(format!("{set} cases"), look) });
        }
        let factors = cases.iter().filter_map(factor).chain([1.0]);
        plots.push((Axis::logarithmic(format!("{name}: predicted ÷ measured"), ratio, factors), series));
    }
    let rates = cases.iter().map(|it| it.measured_per_s);
    let x = Axis::logarithmic("measured operations per second", count, rates);
    let figure = Figure { title: String::new(), x, shaded: Vec::new(), plots };
    Ok(Chart { figures: vec![figure], key: "each mark is the median of one case's rounds".to_owned() })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::format::study::Findings;
    use crate::testing::manifest;

    #[test]
    fn a_case_has_a_mark_for_each_error_that_it_knows() {
        let rows = vec![
            json!({"set": "fixed", "measured_per_s": 1e3, "error_percent": -50.0, "p99_error_percent": null}),
            json!({"set": "drawn", "measured_per_s": 2e3, "error_percent": 100.0, "p50_error_percent": 0.0}),
        ];
        let (findings, run) = (Findings { study: CASES.to_owned(), rows }, manifest("a"));
        let study = Study {
            format: 1,
            began: String::new(),
            elapsed_ms: 0,
            findings,
            code: run.code,
            machine: run.machine,
        };
        let plots = chart(&study).unwrap().figures.remove(0).plots;
        let marks = |(_, all): &(Axis, Vec<Series>)| {
            Vec::from_iter(all.iter().flat_map(|it| &it.marks).map(|it| it.at))
        };
        let expected = [vec![(1e3, 0.5), (2e3, 2.0)], vec![(2e3, 1.0)], vec![]];
        assert_eq!(Vec::from_iter(plots.iter().map(marks)), expected);
    }
}
