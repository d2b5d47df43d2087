//! The slowest request over time, with slow syncs, snapshots and elections marked. The rounds of a row follow each other.

use plotters::{coord::Shift, prelude::*};

use super::{COLOURS, ChartError, FONT, Failure, colours, log_labels, svg};
use crate::{
    Cell,
    numbers::nanoseconds,
    tail::{Course, MarkKind, rounds},
};

const WIDTH: u32 = 960;
const HEIGHT: u32 = 210;
const KEY_HEIGHT: u32 = 28;
/// The marks, and their names in the key. A mark is as high as its replica was stalled.
const MARKS: [(MarkKind, &str, RGBColor); 3] = [
    (MarkKind::Sync, "slow sync, at its length", BLACK),
    (MarkKind::Snapshot, "snapshot, at its length", COLOURS[11]),
    (MarkKind::Election, "election", RED),
];

/// The rounds of one cell and system.
type Rounds<'a> = Vec<(&'a Cell, &'a Course)>;

/// A figure for each cell and system in these rows; `None` if no row has a course.
pub fn draw(cells: &[Cell], courses: &[Course]) -> Result<Option<String>, ChartError> {
    let course = |cell: &Cell| courses.iter().find(|course| course.key() == cell.key());
    let figures: Vec<Rounds<'_>> = rounds(cells)
        .into_iter()
        .map(|rounds| rounds.into_iter().filter_map(|cell| Some((cell, course(cell)?))).collect())
        .filter(|rounds: &Rounds<'_>| !rounds.is_empty())
        .collect();
    if figures.is_empty() {
        return Ok(None);
    }
    let chart = svg((WIDTH, KEY_HEIGHT + HEIGHT * figures.len() as u32), |root| {
        let (key, below) = root.split_vertically(KEY_HEIGHT);
        for ((_, name, colour), x) in MARKS.into_iter().zip((90..).step_by(220)) {
            key.draw(&Cross::new((x, 14), 4, colour.stroke_width(2)))?;
            key.draw(&Text::new(name, (x + 12, 9), (FONT, 13)))?;
        }
        let areas = below.split_evenly((figures.len(), 1));
        areas.iter().zip(&figures).try_for_each(|(area, rounds)| draw_rounds(area, rounds))
    });
    chart.map(Some)
}

fn draw_rounds(area: &DrawingArea<SVGBackend<'_>, Shift>, rounds: &Rounds<'_>) -> Result<(), Failure> {
    let Cell { system, cell, measure_ms, .. } = rounds[0].0;
    let window_s = *measure_ms as f64 / 1e3;
    let known = rounds.iter().flat_map(|(_, course)| &course.slowest_us).filter(|us| **us > 0);
    let bottom = known.clone().min().map_or(1.0, |us| *us as f64) * 1e3 / 2.0;
    let top = known.max().map_or(1.0, |us| *us as f64) * 1e3 * 2.0;
    let mut builder = ChartBuilder::on(area);
    builder.margin(8).margin_right(24).x_label_area_size(34).y_label_area_size(76);
    let mut chart = builder.caption(format!("{system} {cell}"), (FONT, 15)).build_cartesian_2d(
        0.0..window_s * rounds.len() as f64,
        (bottom..top).log_scale().with_key_points(log_labels(&(bottom..top))),
    )?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .x_desc("seconds; a grey line begins each round")
        .y_desc("slowest request")
        .y_label_formatter(&|ns| nanoseconds(*ns))
        .label_style((FONT, 13))
        .draw()?;
    let colour = colours([&system[..]].into_iter())[0];
    for (number, (_, Course { slowest_us, marks, .. })) in rounds.iter().enumerate() {
        let start_s = window_s * number as f64;
        chart.draw_series([PathElement::new([(start_s, bottom), (start_s, top)], BLACK.mix(0.4))])?;
        let part_s = window_s / slowest_us.len() as f64;
        let parts = slowest_us.iter().enumerate().filter(|(_, us)| **us > 0);
        let line = parts.map(|(part, us)| (start_s + (part as f64 + 0.5) * part_s, *us as f64 * 1e3));
        chart.draw_series([PathElement::new(line.collect::<Vec<_>>(), colour)])?;
        for (kind, _, colour) in MARKS {
            let cross = |at_us: u64, length_us: u64| {
                let height = (length_us as f64 * 1e3).clamp(bottom * 1.2, top);
                Cross::new((start_s + at_us as f64 / 1e6, height), 3, colour.stroke_width(2))
            };
            let own = marks.iter().filter(|mark| mark.kind == kind);
            chart.draw_series(own.map(|mark| cross(mark.at_us, mark.length_us)))?;
        }
    }
    Ok(())
}
