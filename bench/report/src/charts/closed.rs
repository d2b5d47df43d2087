//! Latency over throughput, with a point for each number of outstanding operations.
//!
//! Papers often have this chart. Its clients wait for answers, so a stall delays few operations, and the latency is lower than that of
//! users who arrive at the same rate. The chart says so.

use super::{axis::Axis, lines, plot::Chart};
use crate::Cell;
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::format::numbers::{count, nanoseconds};

/// If one line reaches more times as far as another, a linear axis would hide the shorter one.
const LINEAR_SPAN_MAX: f64 = 20.0;

pub(super) fn chart(view: &View<'_>) -> Chart {
    let place = |cell: &Cell| cell.series().zip(cell.load.strip_prefix("closed:")?.parse().ok());
    let plot = |title: &str, quantile: &Quantity| {
        let both = |cell: &Cell| cell.throughput_per_s.zip(quantile.of(cell));
        let mut latencies = lines::of_quantile(view, place, quantile, |cell| Some(both(cell)?.1));
        for (line, rates) in latencies.iter_mut().zip(lines::lines(view, place, |cell| Some(both(cell)?.0))) {
            line.points.iter_mut().zip(rates.points).for_each(|(point, rate)| point.x = rate.y.median);
        }
        let y = Axis::logarithmic(title, nanoseconds, lines::ys(&latencies));
        (!latencies.is_empty()).then_some((latencies, y))
    };
    let Some(median) = plot("p50, closed loop", Quantity::P50) else { return Chart::default() };
    let peaks = median.0.iter().map(|line| line.points.iter().map(|it| it.x).fold(0.0, f64::max));
    let x = if peaks.clone().fold(0.0, f64::max) > LINEAR_SPAN_MAX * peaks.fold(f64::INFINITY, f64::min) {
        Axis::logarithmic("operations per second", count, lines::xs(&median.0))
    } else {
        Axis::from_zero("operations per second", count, lines::xs(&median.0))
    };
    let plots = Vec::from_iter([median].into_iter().chain(plot("p99, closed loop", Quantity::P99)));
    let chart = lines::chart(&plots, &x, None);
    let key =
        format!("closed loops with more and more clients, which send nothing while they wait; {}", chart.key);
    Chart { key, ..chart }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    #[test]
    fn points_follow_the_clients_also_where_the_throughput_falls() {
        let cells = [(64, 900.0), (1, 100.0), (512, 700.0)].map(|(clients, per_s)| {
            let load = format!("closed:{clients}");
            Cell { load: load.clone(), ..cell_of("raft", 1, per_s) }.named(format!("cell/load={load}"))
        });
        let Chart { figures, key } = chart(&View::of(&cells));
        let line = &figures[0].plots[0].1.last().unwrap().lines[0];
        assert_eq!(Vec::from_iter(line.iter().map(|point| point.0)), [100.0, 900.0, 700.0]);
        assert!(key.starts_with("closed loops") && chart(&View::of(&cells[..1])).figures.is_empty());
    }
}
