//! Latency over percentiles, on an axis on which each further nine takes the same space.

use std::collections::{BTreeMap, BTreeSet};

use hdrhistogram::Histogram;
use qlab_statistics::histograms;

use super::{
    axis::{Axis, plain},
    colours,
    lines::PAUSED_KEY,
    plot::{Chart, Figure, SERIES_MAX, Series},
    sheet::Look,
};
use crate::analysis::{doubt::Doubt, quantity::Quantity};
use crate::format::latencies::{Encoded, Latencies};
use crate::format::{numbers::nanoseconds, quantiles::SAMPLES_BEYOND_MIN};
use crate::{Cell, LatencyKind, View};

/// Points of a line for each factor of ten in rarity.
const POINTS_PER_NINE: u32 = 20;

pub(super) fn chart(view: &View<'_>, cell: &str, latencies: &Latencies) -> Chart {
    let is_response = |it: &Encoded| it.kind == LatencyKind::Response && it.key.cell == cell;
    let sum = |system| latencies.sum(|it| is_response(it) && it.key.system == system);
    let systems = BTreeSet::from_iter(latencies.encoded.iter().map(|it| &it.key.system[..]));
    let lines = BTreeMap::from_iter(systems.into_iter().filter_map(|it| Some((it, line(&sum(it)?)))));
    let points = || lines.values().flatten();
    if points().next().is_none() {
        return Chart::default();
    }
    let rarest = points().map(|point| point.0).fold(10.0, f64::max);
    let nines = (0..).map(|nines| 10_f64.powi(nines)).take_while(|rarity| *rarity <= rarest);
    let x =
        Axis::logarithmic("percentile", |rarity| plain(100.0 - 100.0 / rarity), [1.25, rarest].into_iter());
    let (x, y) =
        (x.labelled_at(nines), Axis::logarithmic("response time", nanoseconds, points().map(|it| it.1)));
    let paused = |system: &str| {
        let rounds = Vec::from_iter(view.cells().filter(|it| it.cell == cell && it.system == system));
        paused_points(&lines[system], &rounds)
    };
    let is_divided = lines.len() > SERIES_MAX;
    let series = lines.iter().zip(colours(lines.keys().copied())).enumerate().map(
        |(number, ((system, line), colour))| {
            let (name, number) = if is_divided { ("", 0) } else { (*system, number) };
            (
                *system,
                Series {
                    crosses: paused(system),
                    ..Series::line(name, Look::of(colour, number), line.clone())
                },
            )
        },
    );
    let figure = |title: &str, series| Figure::new(title, x.clone(), y.clone(), series);
    let figures = match is_divided {
        true => series.map(|(system, series)| figure(system, vec![series])).collect(),
        false => vec![figure("", series.map(|(_, series)| series).collect())],
    };
    let has_pauses = lines.keys().any(|system| !paused(system).is_empty());
    let pauses = if has_pauses { format!("; {PAUSED_KEY}") } else { String::new() };
    Chart { figures, key: format!("{cell}, all rounds merged{pauses}") }
}

/// The points of a line at the quantiles that pauses have set.
fn paused_points(line: &[(f64, f64)], rounds: &[&Cell]) -> Vec<(f64, f64)> {
    let quantiles =
        [(2.0, Quantity::P50), (10.0, Quantity::P90), (100.0, Quantity::P99), (1e3, Quantity::P999)];
    let paused = quantiles.into_iter().filter_map(|(rarity, quantile)| {
        let point = *line.iter().find(|point| point.0 >= rarity)?;
        (Doubt::of_merged(quantile, rounds, point.1) == Doubt::Paused).then_some(point)
    });
    paused.collect()
}

/// Latencies by rarity: 10 is the 90th percentile, 100 the 99th. The line ends where too few samples are left.
fn line(histogram: &Histogram<u64>) -> Vec<(f64, f64)> {
    let rarest = histogram.len() as f64 / SAMPLES_BEYOND_MIN as f64;
    let rarities = (0..).map(|step| 10_f64.powf(f64::from(step) / f64::from(POINTS_PER_NINE)));
    let point =
        |rarity: f64| (rarity, histograms::value_at_quantile(histogram, 1.0 - 1.0 / rarity).max(1) as f64);
    rarities.take_while(|rarity| *rarity <= rarest).map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::latencies;

    fn draw(cell: &str, records: &[crate::LatencyRecord]) -> Option<String> {
        chart(&View::of(&[]), cell, &Latencies::of(records)).draw(crate::charts::sheet::Sheet::PAGE)
    }

    #[test]
    fn each_system_of_the_cell_has_a_line() {
        let records = latencies(&crate::testing::measured_cell());
        let cell = records[0].key.cell.clone();
        let chart = draw(&cell, &records).unwrap();
        assert!(chart.contains("raft") && chart.contains("99"), "{chart}");
        assert!(draw("another", &records).is_none());
    }
}
