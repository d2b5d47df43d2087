//! Lines over a parameter, with the range of each point, on logarithmic scales. The same lines yield the same bytes.

use std::{collections::BTreeMap, ops::Range};

use plotters::{
    coord::{CoordTranslate, Shift},
    prelude::*,
};

use super::{ChartError, FONT, Failure, colours, log_labels, svg};
use crate::{Cell, spread::Spread};

const WIDTH: u32 = 960;
const HEIGHT: u32 = 500;
/// Room for a letter of a name, in pixels.
const LETTER_WIDTH: u32 = 6;

/// Fewest points of a line.
pub(super) const POINTS_MIN: usize = 2;

/// The figure of a system at one value of the parameter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    /// The parameter.
    pub x: f64,
    /// The figure over all rounds.
    pub y: Spread,
    /// Whether every measurement is valid, with a verdict that holds.
    pub is_usable: bool,
}

impl Point {
    const fn place(&self) -> (f64, f64) {
        (self.x, self.y.median)
    }
}

/// The figures of one system in one cell.
#[derive(Clone, Debug)]
pub(super) struct Line<'a> {
    pub system: &'a str,
    /// The cell's name, without the parameter.
    pub cell: String,
    /// In the order of the parameter.
    pub points: Vec<Point>,
    /// The measurement that shows the capacity, at which a larger dot is drawn.
    pub marked: Option<(f64, f64)>,
    /// Whether the points are quantiles of merged histograms, and not medians.
    pub is_merged: bool,
}

/// The lines of these rows. `place` gives the name of a row's cell without the parameter, and the parameter; `figure` is what is drawn.
pub(super) fn lines(
    cells: &[Cell],
    place: impl Fn(&Cell) -> Option<(String, f64)>,
    figure: impl Fn(&Cell) -> Option<f64>,
) -> Vec<Line<'_>> {
    // Positive numbers have the order of their bits.
    let mut groups: BTreeMap<(String, &str), BTreeMap<u64, Vec<&Cell>>> = BTreeMap::new();
    for cell in cells.iter().filter(|cell| cell.fault_schedule.is_none()) {
        if let Some((name, x)) = place(cell) {
            groups.entry((name, &cell.system)).or_default().entry(x.to_bits()).or_default().push(cell);
        }
    }
    let point = |(x, cells): (&u64, &Vec<&Cell>)| {
        let y = Spread::of(cells.iter().filter_map(|cell| figure(cell)))?;
        Some(Point { x: f64::from_bits(*x), y, is_usable: cells.iter().all(|cell| cell.is_usable()) })
    };
    let lines = groups.into_iter().map(|((cell, system), by_x)| Line {
        system,
        cell,
        points: by_x.iter().filter_map(point).collect(),
        marked: None,
        is_merged: false,
    });
    lines.filter(|line| line.points.len() >= POINTS_MIN).collect()
}

/// The names of the lines: the systems, with the cells if there are several.
pub(super) fn names(lines: &[Line<'_>]) -> Vec<String> {
    let has_cells = lines.iter().any(|line| line.cell != lines[0].cell);
    let name = |line: &Line<'_>| {
        if has_cells { format!("{} {}", line.system, line.cell) } else { line.system.to_owned() }
    };
    lines.iter().map(name).collect()
}

/// What an axis shows, and how its numbers are written.
pub(super) struct Axis {
    pub title: String,
    pub form: fn(f64) -> String,
}

/// Draws lines that rise as SVG, and a limit of the figure if there is one.
pub(super) fn draw(lines: &[Line<'_>], x: &Axis, y: &Axis, limit: Option<f64>) -> Result<String, ChartError> {
    svg((WIDTH, HEIGHT), |root| draw_lines(root, lines, x, y, limit))
}

/// Draws several figures over the same parameter as one SVG, one above the other.
pub(super) fn draw_stacked(figures: &[(Vec<Line<'_>>, Axis)], x: &Axis) -> Result<String, ChartError> {
    svg((WIDTH, HEIGHT * figures.len() as u32), |root| {
        let areas = root.split_evenly((figures.len(), 1));
        figures.iter().zip(&areas).try_for_each(|((lines, y), area)| draw_lines(area, lines, x, y, None))
    })
}

fn draw_lines(
    root: &DrawingArea<SVGBackend<'_>, Shift>,
    lines: &[Line<'_>],
    x: &Axis,
    y: &Axis,
    limit: Option<f64>,
) -> Result<(), Failure> {
    let points = || lines.iter().flat_map(|line| &line.points);
    let range = |low: fn(&Point) -> f64, high: fn(&Point) -> f64| {
        let min = points().map(low).fold(f64::INFINITY, f64::min);
        let max = points().map(high).fold(f64::MIN_POSITIVE, f64::max);
        min * 0.8..max * 1.25
    };
    let (xs, ys) = (range(|point| point.x, |point| point.x), range(|point| point.y.min, |point| point.y.max));
    let scale = |range: &Range<f64>| range.clone().log_scale().with_key_points(log_labels(range));
    // The names stand beside the chart, where they hide no point.
    let names = names(lines);
    let letters = names.iter().map(|name| name.chars().count() as u32).max().unwrap_or_default();
    let names_width = (48 + LETTER_WIDTH * letters).min(WIDTH / 2);
    let mut builder = ChartBuilder::on(root);
    builder
        .margin(10)
        .margin_bottom(30)
        .margin_right(names_width)
        .x_label_area_size(40)
        .y_label_area_size(76);
    let mut chart = builder.build_cartesian_2d(scale(&xs), scale(&ys))?;
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .x_desc(&x.title)
        .y_desc(&y.title)
        .x_label_formatter(&|value| (x.form)(*value))
        .y_label_formatter(&|value| (y.form)(*value))
        .label_style((FONT, 13))
        .draw()?;
    if let Some(limit) = limit {
        chart.draw_series([PathElement::new([(xs.start, limit), (xs.end, limit)], BLACK.mix(0.5))])?;
    }
    let colours = colours(lines.iter().map(|line| line.system));
    for (((line, name), colour), row) in lines.iter().zip(names).zip(colours).zip(1..) {
        let (style, left, top) = (colour.stroke_width(2), (WIDTH - names_width + 16) as i32, 18 * row);
        chart.draw_series([PathElement::new(
            line.points.iter().map(Point::place).collect::<Vec<_>>(),
            style,
        )])?;
        draw_points(&mut chart, line, colour)?;
        root.draw(&PathElement::new([(left, top + 4), (left + 16, top + 4)], style))?;
        root.draw(&Text::new(name, (left + 24, top), (FONT, 13)))?;
    }
    root.draw(&Text::new(key(lines, limit), (86, HEIGHT as i32 - 20), (FONT, 13)))
}

/// The meaning of the marks that the chart has.
fn key(lines: &[Line<'_>], limit: Option<f64>) -> String {
    let mut points = lines.iter().flat_map(|line| &line.points);
    let marks = [
        Some(match lines.iter().any(|line| line.is_merged) {
            true => "dot: all rounds merged; bar: range of the rounds",
            false => "dot and bar: median and range of all measurements",
        }),
        points.any(|point| !point.is_usable).then_some("hollow: one is suspect"),
        lines.iter().any(|line| line.marked.is_some()).then_some("large dot: capacity"),
        limit.map(|_| "grey line: objective"),
    ];
    marks.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// Draws the ranges and the medians: white inside if a measurement is suspect.
fn draw_points<'b, C: CoordTranslate<From = (f64, f64)>>(
    chart: &mut ChartContext<'_, SVGBackend<'b>, C>,
    Line { points, marked, .. }: &Line<'_>,
    colour: RGBColor,
) -> Result<(), Failure> {
    let range = |Point { x, y, .. }: &Point| PathElement::new([(*x, y.min), (*x, y.max)], colour);
    chart.draw_series(points.iter().map(range))?;
    chart.draw_series(points.iter().map(|point| Circle::new(point.place(), 3, colour.filled())))?;
    let suspect = points.iter().filter(|point| !point.is_usable);
    chart.draw_series(suspect.map(|point| Circle::new(point.place(), 2, WHITE.filled())))?;
    chart.draw_series(marked.map(|place| Circle::new(place, 7, colour.filled())))?;
    Ok(())
}
