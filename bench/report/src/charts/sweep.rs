//! Throughput, or the median latency under an open loop, over a parameter that varies: the number of replicas, for example. If a system
//! is eventually consistent, the visibility of writes stands below it. The same run yields the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::{axis::Axis, lines, plot::Chart};
use crate::View;
use crate::analysis::objective::Objective;
use crate::analysis::quantity::Quantity;
use crate::format::metrics::VISIBLE_P99;
use crate::format::numbers::{as_typed, count, nanoseconds};
use crate::{Cell, Verdict};

/// An axis is logarithmic if its values are further apart than this factor.
const LINEAR_SPAN_MAX: f64 = 8.0;

pub(crate) fn first(view: &View<'_>) -> Option<String> {
    charts(view).first()?.1.on_page(view)
}

/// The chart of each parameter with several numbers.
pub(super) fn charts(view: &View<'_>) -> Vec<(String, Chart)> {
    let view = &view.only(|cell| Objective::of(cell).is_none());
    let mut values: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    for (parameter, value) in view.cells().flat_map(|cell| cell.place.varied.clone()) {
        values.entry(parameter).or_default().extend(number(&value).map(f64::to_bits));
    }
    let of_parameter = |(parameter, values): (String, BTreeSet<u64>)| {
        let values = Vec::from_iter(values.into_iter().map(f64::from_bits));
        let [least, .., most] = values[..] else { return None };
        let x = match least > 0.0 && most > LINEAR_SPAN_MAX * least {
            true => Axis::logarithmic(&parameter, count, values.iter().copied()),
            false => {
                Axis::linear(&parameter, count, least - (most - least) / 25.0..most + (most - least) / 25.0)
            }
        };
        let label = |value: f64| match parameter.contains("bytes") {
            true => (value, as_typed(&parameter, &value.to_string())),
            false => (value, count(value)),
        };
        let chart = chart(view, &parameter, &x.labelled(values.into_iter().map(label).collect()))?;
        Some((parameter, chart))
    };
    values.into_iter().filter_map(of_parameter).collect()
}

fn chart(view: &View<'_>, parameter: &str, x: &Axis) -> Option<Chart> {
    let place = |cell: &Cell| {
        let place = &cell.place;
        Some((place.without(parameter).name(&cell.load), number(place.varied.get(parameter)?)?))
    };
    let plot = |title: &str, form, quantity: &Quantity, read: fn(&Quantity, &Cell) -> Option<f64>| {
        let lines = lines::of_quantile(view, place, quantity, |cell| read(quantity, cell));
        let (least, most) = lines::ys(&lines).fold((f64::MAX, 0.0), |(a, b), y| (y.min(a), y.max(b)));
        let y = match most > LINEAR_SPAN_MAX * least {
            true => Axis::logarithmic(title, form, lines::ys(&lines)),
            false => Axis::from_zero(title, form, lines::ys(&lines)),
        };
        (!lines.is_empty()).then_some((lines, y))
    };
    let first = match view.cells().any(|cell| cell.is_closed_loop() && place(cell).is_some()) {
        true => plot("operations per second", count, Quantity::THROUGHPUT, Quantity::independent),
        false => plot("median response time", nanoseconds, Quantity::P50, Quantity::independent),
    };
    let visible = plot("p99 of visibility", nanoseconds, &Quantity::of_metric(VISIBLE_P99), Quantity::of);
    let visible = visible.filter(|_| view.cells().any(|cell| cell.verdict == Verdict::Converged));
    Some(lines::chart(&Vec::from_iter([first?].into_iter().chain(visible)), x, None))
}

/// The number in a value such as `5` or `closed:64`. The rates of open loops have [charts of their own](super::load).
fn number(value: &str) -> Option<f64> {
    let number: f64 = value.strip_prefix("closed:").unwrap_or(value).parse().ok()?;
    (number.is_finite() && number.is_sign_positive()).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    fn draw(cells: &[Cell]) -> Option<String> {
        first(&View::of(cells))
    }

    #[test]
    fn a_parameter_with_several_numbers_has_a_chart() {
        let cell = |name: &str| cell_of("raft", 1, 1_000.0).named(name);
        let chart = draw(&[cell("cell/replicas=3"), cell("cell/replicas=5")]).unwrap();
        assert!(chart.contains("replicas") && chart.contains("operations per second"), "{chart}");
        let chart = draw(&[cell("cell/load=closed:8"), cell("cell/load=closed:64")]).unwrap();
        assert!(chart.contains("load"), "{chart}");
        assert!(draw(&[cell("cell/raft.batching=true"), cell("cell/raft.batching=false")]).is_none());
        assert!(draw(&[cell("cell/replicas=3")]).is_none());
        assert!(draw(&[cell("cell/read_fraction=0"), cell("cell/read_fraction=0.9")]).is_some());
    }

    #[test]
    fn the_chart_of_an_eventually_consistent_system_also_shows_visibility() {
        let chart = |verdict| {
            let cells = [10, 100].map(|interval_ms| {
                let mut cell = cell_of("gossip", 1, 1_000.0);
                cell.visible_ns.p99 = Some(interval_ms * 1_000_000);
                Cell { verdict, ..cell }.named(format!("cell/gossip.round_interval_ms={interval_ms}"))
            });
            draw(&cells).unwrap()
        };
        let both = chart(Verdict::Converged);
        assert!(both.contains("operations per second") && both.contains("p99 of visibility"), "{both}");
        assert!(!chart(Verdict::Linearizable).contains("visibility"));
    }
}
