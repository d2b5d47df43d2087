//! Throughput and p99 (p50 if slices are too small for p99) over time, with faults as shaded spans.
//!
//! Each cell has a figure, and each system a colour. Lines are medians over repeats, and the band around the throughput is their
//! range. In a run with faults, only the cells with faults are drawn.

use std::collections::BTreeMap;

use plotters::{
    coord::{
        Shift,
        ranged1d::{Ranged, ValueFormatter},
        types::RangedCoordf64,
    },
    prelude::*,
};

use super::{ChartError, FONT, Failure, colours, draw_legend, draw_line, svg};
use crate::{Cell, FaultEffect, Slice, rows::order, spread::Spread};

/// Size of one figure, in pixels.
const WIDTH: u32 = 960;
const HEIGHT: u32 = 560;
/// Height of the upper part of a figure, which shows throughput, in pixels.
const THROUGHPUT_HEIGHT: u32 = 340;
const FAULT_COLOUR: RGBColor = RGBColor(200, 30, 30);

/// Most figures of a chart. A run with more cells has none.
const FIGURES_MAX: usize = 12;

/// The figures, as SVG; `None` if there are no slices, or too many cells.
pub fn draw(cells: &[Cell], slices: &[Slice]) -> Result<Option<String>, ChartError> {
    let figures = figures(cells, slices);
    if !(1..=FIGURES_MAX).contains(&figures.len()) {
        return Ok(None);
    }
    let height = HEIGHT * u32::try_from(figures.len()).expect("there are few figures");
    svg((WIDTH, height), |root| draw_figures(root, &figures)).map(Some)
}

/// The content of one figure.
struct Figure<'a> {
    cell: &'a str,
    /// By system.
    series: BTreeMap<&'a str, Vec<Point>>,
    spans: Vec<Span<'a>>,
    /// The end of the window, in seconds.
    end_s: f64,
}

/// One slice, combined over all repeats.
struct Point {
    /// Middle of the slice, in seconds from the start of the window.
    at_s: f64,
    throughput_per_s: Spread,
    /// Median over repeats, in milliseconds; `None` if no repeat has enough samples.
    p50_ms: Option<f64>,
    /// Like `p50_ms`.
    p99_ms: Option<f64>,
}

/// The label of a quantile, and its value at a point.
type Quantile = (&'static str, fn(&Point) -> Option<f64>);

impl Figure<'_> {
    /// The quantile in the lower part: p99 if at least half of the points have one, otherwise p50.
    fn quantile(&self) -> Quantile {
        let points = || self.series.values().flatten();
        let with_p99 = points().filter(|point| point.p99_ms.is_some()).count();
        if 2 * with_p99 >= points().count() {
            ("p99, ms", |point| point.p99_ms)
        } else {
            ("p50, ms", |point| point.p50_ms)
        }
    }
}

/// A fault, from its earliest start to its latest end over all repeats.
struct Span<'a> {
    kind: &'a str,
    from_s: f64,
    to_s: f64,
}

fn figures<'a>(cells: &'a [Cell], slices: &'a [Slice]) -> Vec<Figure<'a>> {
    let mut by_cell: BTreeMap<&str, BTreeMap<&str, Vec<&Slice>>> = BTreeMap::new();
    for slice in slices {
        by_cell.entry(&slice.cell).or_default().entry(&slice.system).or_default().push(slice);
    }
    let has_faults = cells.iter().any(|cell| !cell.faults.is_empty());
    let figure = |(cell, systems): (&'a str, BTreeMap<&'a str, Vec<&Slice>>)| {
        let spans = spans(cells, cell);
        let ends_ms =
            systems.values().flatten().map(|slice| slice.at_ms.saturating_add_unsigned(slice.length_ms));
        let end_s = ends_ms.max().unwrap_or(0) as f64 / 1000.0;
        let series = systems.into_iter().map(|(system, slices)| (system, points(&slices))).collect();
        (has_faults != spans.is_empty() && end_s > 0.0).then_some(Figure { cell, series, spans, end_s })
    };
    let mut figures: Vec<Figure<'a>> = by_cell.into_iter().filter_map(figure).collect();
    figures.sort_by_cached_key(|figure| order(figure.cell));
    figures
}

fn points(slices: &[&Slice]) -> Vec<Point> {
    let mut by_time: BTreeMap<i64, Vec<&Slice>> = BTreeMap::new();
    slices.iter().for_each(|slice| by_time.entry(slice.at_ms).or_default().push(slice));
    let point = |(at_ms, repeats): (i64, Vec<&Slice>)| {
        let median_ms = |of: fn(&Slice) -> Option<u64>| {
            Spread::of(repeats.iter().filter_map(|slice| of(slice)).map(|ns| ns as f64 / 1e6))
                .map(|spread| spread.median)
        };
        Some(Point {
            at_s: (at_ms as f64 + repeats[0].length_ms as f64 / 2.0) / 1000.0,
            throughput_per_s: Spread::of(repeats.iter().map(|slice| slice.throughput_per_s()))?,
            p50_ms: median_ms(|slice| slice.response_p50_ns),
            p99_ms: median_ms(|slice| slice.response_p99_ns),
        })
    };
    by_time.into_iter().filter_map(point).collect()
}

fn spans<'a>(cells: &'a [Cell], cell: &str) -> Vec<Span<'a>> {
    let mut spans: BTreeMap<usize, Span<'a>> = BTreeMap::new();
    for (number, fault) in
        cells.iter().filter(|row| row.cell == cell).flat_map(|row| row.faults.iter().enumerate())
    {
        let Some((from_s, to_s)) = start_and_end_s(fault) else { continue };
        let span = spans.entry(number).or_insert(Span { kind: &fault.kind, from_s, to_s });
        (span.from_s, span.to_s) = (span.from_s.min(from_s), span.to_s.max(to_s));
    }
    spans.into_values().collect()
}

fn start_and_end_s(fault: &FaultEffect) -> Option<(f64, f64)> {
    let at_ns = fault.at_ns?;
    Some((at_ns as f64 / 1e9, fault.until_ns.unwrap_or(at_ns) as f64 / 1e9))
}

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b, Y> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, Y>>;

fn draw_figures(root: &Area<'_>, figures: &[Figure<'_>]) -> Result<(), Failure> {
    for (area, figure) in root.split_evenly((figures.len(), 1)).iter().zip(figures) {
        let (upper, lower) = area.split_vertically(THROUGHPUT_HEIGHT);
        draw_throughput(&upper, figure)?;
        draw_latency(&lower, figure)?;
    }
    Ok(())
}

fn draw_throughput(area: &Area<'_>, figure: &Figure<'_>) -> Result<(), Failure> {
    let points = || figure.series.values().flatten();
    let top = points().map(|point| point.throughput_per_s.max).fold(1.0, f64::max) * 1.08;
    let mut chart =
        builder(area).caption(figure.cell, (FONT, 18)).build_cartesian_2d(0.0..figure.end_s, 0.0..top)?;
    draw_axes(&mut chart, "operations/s", "")?;
    draw_spans(&mut chart, figure, (0.0, top))?;
    for ((system, points), colour) in figure.series.iter().zip(colours(figure.series.keys().copied())) {
        let edge = |of: fn(&Spread) -> f64| {
            points.iter().map(move |point| (point.at_s, of(&point.throughput_per_s)))
        };
        let band: Vec<(f64, f64)> =
            edge(|spread| spread.max).chain(edge(|spread| spread.min).rev()).collect();
        chart.draw_series([Polygon::new(band, colour.mix(0.25))])?;
        let line = edge(|spread| spread.median).collect();
        draw_line(&mut chart, system, line, colour.stroke_width(2))?;
    }
    for span in &figure.spans {
        chart.draw_series([Text::new(
            span.kind.to_owned(),
            (span.from_s, top * 0.99),
            (FONT, 13).into_font(),
        )])?;
    }
    draw_legend(&mut chart, SeriesLabelPosition::LowerRight)
}

fn draw_latency(area: &Area<'_>, figure: &Figure<'_>) -> Result<(), Failure> {
    let (name, quantile) = figure.quantile();
    let known = || figure.series.values().flatten().filter_map(quantile);
    let bottom = known().fold(f64::INFINITY, f64::min).clamp(0.001, 1e6) / 2.0;
    let top = known().fold(bottom * 10.0, f64::max) * 2.0;
    let mut chart = builder(area).build_cartesian_2d(0.0..figure.end_s, (bottom..top).log_scale())?;
    draw_axes(&mut chart, name, "seconds")?;
    draw_spans(&mut chart, figure, (bottom, top))?;
    for (points, colour) in figure.series.values().zip(colours(figure.series.keys().copied())) {
        // The line has gaps where there were too few samples.
        for piece in points.split(|point| quantile(point).is_none()) {
            let line: Vec<(f64, f64)> =
                piece.iter().filter_map(|point| Some((point.at_s, quantile(point)?))).collect();
            chart.draw_series([PathElement::new(line, colour.stroke_width(2))])?;
        }
    }
    Ok(())
}

fn builder<'a, 'b>(area: &'a Area<'b>) -> ChartBuilder<'a, 'b, SVGBackend<'b>> {
    let mut builder = ChartBuilder::on(area);
    builder.margin(10).x_label_area_size(36).y_label_area_size(72);
    builder
}

fn draw_axes<Y>(chart: &mut Chart<'_, '_, Y>, y_name: &str, x_name: &str) -> Result<(), Failure>
where
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .y_desc(y_name)
        .x_desc(x_name)
        .label_style((FONT, 13))
        .y_label_formatter(&|value| if *value < 1.0 { value.to_string() } else { format!("{value:.0}") })
        .draw()
}

fn draw_spans<Y: Ranged<ValueType = f64>>(
    chart: &mut Chart<'_, '_, Y>,
    figure: &Figure<'_>,
    (bottom, top): (f64, f64),
) -> Result<(), Failure> {
    let rectangle = |span: &Span<'_>| {
        Rectangle::new(
            [(span.from_s, bottom), (span.to_s.min(figure.end_s), top)],
            FAULT_COLOUR.mix(0.12).filled(),
        )
    };
    chart.draw_series(figure.spans.iter().map(rectangle)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_golden, cell, fault_run};

    #[test]
    fn the_chart_matches_its_golden_file() {
        let (cells, slices) = fault_run();
        assert_golden("recovery.svg", &draw(&cells, &slices).unwrap().unwrap());
    }

    #[test]
    fn a_run_without_slices_has_no_chart_and_one_without_faults_has_no_spans() {
        let (cells, slices) = fault_run();
        assert!(figures(&[cell()], &slices)[0].spans.is_empty());
        assert!(draw(&cells, &[]).unwrap().is_none());
    }

    #[test]
    fn lines_show_the_median_and_bands_the_range_of_the_repeats() {
        let (cells, slices) = fault_run();
        let figures = figures(&cells, &slices);
        let points = &figures[0].series["raft"];
        assert_eq!((figures.len(), points.len(), figures[0].end_s), (1, 12, 1.2));
        let Spread { median, min, max } = points[0].throughput_per_s;
        assert_eq!((median, min, max, points[0].at_s), (9_600.0, 9_300.0, 9_900.0, 0.05));
        assert_eq!(
            (points[4].throughput_per_s.max, points[4].p99_ms, points[8].p99_ms),
            (0.0, Some(300.0), None)
        );
        let span = &figures[0].spans[0];
        assert_eq!((span.kind, span.from_s, span.to_s), ("kill-leader", 0.402, 0.75));
    }
}
