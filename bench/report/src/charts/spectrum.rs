//! Latency over percentiles, on an axis on which each further nine takes the same space.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use plotters::{coord::Shift, prelude::*};

use super::{ChartError, FONT, Failure, colours, draw_legend, draw_line, svg};
use crate::{LatencyKind, LatencyRecord, numbers::nanoseconds, quantiles::SAMPLES_BEYOND_MIN};

const WIDTH: u32 = 960;
const HEIGHT: u32 = 420;
/// Points of a line for each factor of ten in rarity.
const POINTS_PER_NINE: u32 = 20;

/// The response times of the systems in one cell, all rounds together; `None` if there are none.
pub fn draw(cell: &str, records: &[LatencyRecord]) -> Result<Option<String>, ChartError> {
    let mut systems: BTreeMap<&str, Histogram<u64>> = BTreeMap::new();
    let responses =
        records.iter().filter(|record| record.kind == LatencyKind::Response && record.key.cell == cell);
    for record in responses {
        match systems.get_mut(&record.key.system[..]) {
            None => _ = systems.insert(&record.key.system, record.histogram.clone()),
            Some(all) => all.add(&record.histogram).map_err(|error| ChartError(error.to_string()))?,
        }
    }
    let lines: BTreeMap<&str, Vec<(f64, f64)>> =
        systems.iter().map(|(system, histogram)| (*system, line(histogram))).collect();
    if lines.values().all(Vec::is_empty) {
        return Ok(None);
    }
    svg((WIDTH, HEIGHT), |root| draw_lines(root, cell, &lines)).map(Some)
}

/// Latencies by rarity: 10 is the 90th percentile, 100 the 99th. The line ends where too few samples are left.
fn line(histogram: &Histogram<u64>) -> Vec<(f64, f64)> {
    let rarest = histogram.len() as f64 / SAMPLES_BEYOND_MIN as f64;
    let rarities = (0..).map(|step| 10_f64.powf(f64::from(step) / f64::from(POINTS_PER_NINE)));
    let point = |rarity: f64| (rarity, histogram.value_at_quantile(1.0 - 1.0 / rarity).max(1) as f64);
    rarities.take_while(|rarity| *rarity <= rarest).map(point).collect()
}

fn draw_lines(
    root: &DrawingArea<SVGBackend<'_>, Shift>,
    cell: &str,
    lines: &BTreeMap<&str, Vec<(f64, f64)>>,
) -> Result<(), Failure> {
    let points = || lines.values().flatten();
    let rarest = points().map(|point| point.0).fold(10.0, f64::max);
    let slowest = points().map(|point| point.1).fold(1.0, f64::max) * 1.2;
    let fastest = points().map(|point| point.1).fold(slowest, f64::min) * 0.8;
    let mut builder = ChartBuilder::on(root);
    builder.margin(10).margin_right(24).x_label_area_size(40).y_label_area_size(76).caption(cell, (FONT, 16));
    let mut chart = builder.build_cartesian_2d((1.0..rarest).log_scale(), (fastest..slowest).log_scale())?;
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .x_desc("percentile")
        .y_desc("response time")
        .x_label_formatter(&|rarity| format!("{}", ((1.0 - 1.0 / rarity) * 1e6).round() / 1e4))
        .y_label_formatter(&|ns| nanoseconds(*ns))
        .label_style((FONT, 13))
        .draw()?;
    for ((system, line), colour) in lines.iter().zip(colours(lines.keys().copied())) {
        draw_line(&mut chart, system, line.clone(), colour.stroke_width(2))?;
    }
    draw_legend(&mut chart, SeriesLabelPosition::UpperLeft)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::latencies;

    #[test]
    fn each_system_of_the_cell_has_a_line() {
        let records = latencies(&crate::testing::measured_cell());
        let cell = records[0].key.cell.clone();
        let chart = draw(&cell, &records).unwrap().unwrap();
        assert!(chart.contains("raft") && chart.contains("99"), "{chart}");
        assert!(draw("another", &records).unwrap().is_none());
    }
}
