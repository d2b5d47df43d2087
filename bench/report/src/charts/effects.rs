//! Ratios with their intervals: a row for each pair that is compared, and a panel for each figure. The same run yields the same bytes.

use plotters::{coord::Shift, prelude::*};

use super::{COLOURS, ChartError, FONT, Failure, svg};
use crate::{numbers::ratio, ratio_table::RatioTable, ratios::Ratio, statistics::Estimate};

const WIDTH: i32 = 960;
/// Where the panels begin, at least.
const NAMES_WIDTH_MIN: i32 = 230;
/// Approximate width of a letter.
const LETTER_WIDTH: i32 = 6;
const GAP: i32 = 20;
/// Height of the headings.
const TOP: i32 = 44;
const ROW_HEIGHT: i32 = 20;

/// The chart of a comparison, as SVG; `None` if no ratio has an interval.
pub fn draw(comparison: &RatioTable) -> Result<Option<String>, ChartError> {
    let has_intervals =
        comparison.rows.iter().flat_map(|(_, ratios)| ratios).any(|ratio| ratio.change.is_some());
    let height = TOP + ROW_HEIGHT * (comparison.rows.len() as i32 + 1);
    let size = (WIDTH as u32, height as u32);
    has_intervals.then(|| svg(size, |root| draw_panels(root, comparison, height))).transpose()
}

fn draw_panels(
    root: &DrawingArea<SVGBackend<'_>, Shift>,
    comparison: &RatioTable,
    height: i32,
) -> Result<(), Failure> {
    let text = |text: &str, place: (i32, i32)| root.draw(&Text::new(text.to_owned(), place, (FONT, 13)));
    let middle = |row: usize| TOP + ROW_HEIGHT * row as i32 + ROW_HEIGHT / 2;
    for (row, (names, _)) in comparison.rows.iter().enumerate() {
        text(&names.join(" "), (8, middle(row) - 7))?;
    }
    let longest = comparison.rows.iter().map(|(names, _)| names.join(" ").chars().count()).max();
    let names_width = NAMES_WIDTH_MIN.max(16 + LETTER_WIDTH * longest.unwrap_or(0) as i32);
    let width = (WIDTH - names_width) / comparison.metrics.len().max(1) as i32;
    for (column, metric) in comparison.metrics.iter().enumerate() {
        let left = names_width + width * column as i32;
        let tick = outer_tick(comparison.rows.iter().map(|(_, ratios)| &ratios[column]));
        // The place of a ratio on the logarithmic scale. A longer interval ends at the edge of the panel.
        let x = |ratio: f64| {
            let share = (ratio.ln() / (2.0 * tick.ln())).clamp(-1.0, 1.0);
            left + (f64::from(width - GAP) * f64::midpoint(share, 1.0)) as i32
        };
        text(metric.name(), (left, 6))?;
        for tick in [1.0 / tick, 1.0, tick] {
            let strength = if tick == 1.0 { 0.6 } else { 0.15 };
            root.draw(&PathElement::new(
                [(x(tick), TOP), (x(tick), height - ROW_HEIGHT)],
                BLACK.mix(strength),
            ))?;
            text(&ratio(tick), (x(tick) - 14, TOP - 18))?;
        }
        for (row, (_, ratios)) in comparison.rows.iter().enumerate() {
            draw_ratio(root, &ratios[column], middle(row), x)?;
        }
    }
    text(
        "dark: the interval of 95 % excludes 1; hollow: a measurement is suspect",
        (names_width, height - 17),
    )
}

/// The ratio halfway between 1 and the edge of a panel: the smallest power of two with which all these ratios are inside.
fn outer_tick<'a>(ratios: impl Iterator<Item = &'a Ratio>) -> f64 {
    let largest =
        ratios.filter_map(|ratio| Some(ratio.change.as_ref()?.value.abs().exp())).fold(4.0, f64::max);
    largest.sqrt().log2().ceil().exp2()
}

/// Draws a ratio as a dot on its interval.
fn draw_ratio(
    root: &DrawingArea<SVGBackend<'_>, Shift>,
    ratio: &Ratio,
    y: i32,
    x: impl Fn(f64) -> i32,
) -> Result<(), Failure> {
    let Some(Estimate { value, interval }) = &ratio.change else { return Ok(()) };
    let is_significant = ratio.change.as_ref().is_some_and(Estimate::is_significant);
    let colour = if is_significant { COLOURS[0] } else { RGBColor(170, 170, 170) };
    let ends = [interval.start(), interval.end()].map(|end| (x(end.exp()), y));
    root.draw(&PathElement::new(ends, colour.stroke_width(2)))?;
    root.draw(&Circle::new((x(value.exp()), y), 4, colour.filled()))?;
    if !ratio.usable {
        root.draw(&Circle::new((x(value.exp()), y), 2, WHITE.filled()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cell, ratio_table::settings, testing::cell_of};

    #[test]
    fn each_setting_has_a_row_and_a_run_with_few_rounds_has_no_chart() {
        let cell =
            |name: &str, round: u32, per_s: f64| Cell { cell: name.into(), ..cell_of("raft", round, per_s) };
        let rounds = |count: u32| -> Vec<Cell> {
            (1..=count)
                .flat_map(|round| [cell("default", round, 100.0), cell("no-batching", round, 20.0)])
                .collect()
        };
        let chart = draw(&settings(&rounds(6), "default")).unwrap().unwrap();
        assert!(chart.contains("raft no-batching") && chart.contains("throughput"), "{chart}");
        assert!(chart.contains("0.25×"), "the scale contains a ratio of 0.2: {chart}");
        assert_eq!(draw(&settings(&rounds(6), "default")).unwrap().unwrap(), chart);
        assert!(draw(&settings(&rounds(3), "default")).unwrap().is_none());
    }
}
