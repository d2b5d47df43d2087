//! Throughput, or the median latency under an open loop, over a parameter that varies: the number of replicas, for example. If a system
//! is eventually consistent, the visibility of writes stands below it. The same run yields the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ChartError,
    lines::{self, Axis},
};
use crate::{
    Cell, Verdict,
    numbers::{count, nanoseconds},
    objective::Objective,
    ratios::Metric,
};

/// The chart of the first parameter with several numbers, as SVG; `None` if there is none.
pub fn draw(cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let cells: Vec<Cell> = cells.iter().filter(|cell| Objective::of(cell).is_none()).cloned().collect();
    let mut values: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    for (parameter, value) in cells.iter().flat_map(|cell| cell.place().into_owned().varied) {
        values.entry(parameter).or_default().extend(number(&value).map(f64::to_bits));
    }
    let Some((parameter, _)) = values.iter().find(|(_, values)| values.len() > 1) else { return Ok(None) };
    let place = |cell: &Cell| {
        let place = cell.place();
        Some((place.without(parameter).name(&cell.load), number(place.varied.get(parameter)?)?))
    };
    let (metric, title, form): (_, _, fn(f64) -> String) =
        if cells.iter().any(|cell| cell.is_closed_loop() && place(cell).is_some()) {
            (Metric::Throughput, "operations per second", count)
        } else {
            (Metric::P50, "median response time", nanoseconds)
        };
    let lines = lines::lines(&cells, place, |cell| metric.of(cell));
    if lines.is_empty() {
        return Ok(None);
    }
    let mut figures = vec![(lines, Axis { title: title.to_owned(), form })];
    let visible = lines::lines(&cells, place, |cell| cell.visible_ns.p99.map(|ns| ns as f64));
    if !visible.is_empty() && cells.iter().any(|cell| cell.verdict == Verdict::Converged) {
        figures.push((visible, Axis { title: "p99 of visibility".to_owned(), form: nanoseconds }));
    }
    lines::draw_stacked(&figures, &Axis { title: parameter.clone(), form: count }).map(Some)
}

/// The number in a value such as `5` or `closed:64`. The rates of open loops have [charts of their own](super::load). `None` for 0, which
/// has no place on a logarithmic scale.
fn number(value: &str) -> Option<f64> {
    value.strip_prefix("closed:").unwrap_or(value).parse().ok().filter(|number| *number > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    #[test]
    fn a_parameter_with_several_numbers_has_a_chart() {
        let cell = |name: &str| Cell { cell: name.into(), ..cell_of("raft", 1, 1_000.0) };
        let chart = draw(&[cell("cell/replicas=3"), cell("cell/replicas=5")]).unwrap().unwrap();
        assert!(chart.contains("replicas") && chart.contains("operations per second"), "{chart}");
        let chart = draw(&[cell("cell/load=closed:8"), cell("cell/load=closed:64")]).unwrap().unwrap();
        assert!(chart.contains("load"), "{chart}");
        assert!(
            draw(&[cell("cell/raft.batching=true"), cell("cell/raft.batching=false")]).unwrap().is_none()
        );
        assert!(draw(&[cell("cell/replicas=3")]).unwrap().is_none());
    }

    #[test]
    fn the_chart_of_an_eventually_consistent_system_also_shows_visibility() {
        let chart = |verdict| {
            let cells = [10, 100].map(|interval_ms| {
                let mut cell = cell_of("gossip", 1, 1_000.0);
                cell.visible_ns.p99 = Some(interval_ms * 1_000_000);
                Cell { cell: format!("cell/gossip.round_interval_ms={interval_ms}"), verdict, ..cell }
            });
            draw(&cells).unwrap().unwrap()
        };
        let both = chart(Verdict::Converged);
        assert!(both.contains("operations per second") && both.contains("p99 of visibility"), "{both}");
        assert!(!chart(Verdict::Linearizable).contains("visibility"));
    }
}
