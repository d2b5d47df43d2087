//! Ratios with their intervals: a row for each pair that is compared, and a panel for each figure. The same run yields the same bytes.

use super::{
    COLOURS, Colour,
    sheet::{Anchor, Canvas, Look, Sheet},
};
use crate::analysis::{ratios::Compared, view::pairs::RatioTable};
use crate::format::numbers::ratio;
use crate::statistics::Estimate;

const MARGIN: i32 = 8;
/// Room beside each panel.
const GAP: i32 = 14;
const KEY: &str = "dark: the 95% CI excludes 1; hollow: a round is not VALID, or it failed the consistency check; arrow: the interval is cut";
const UNCERTAIN: Colour = Colour(185, 185, 185);

/// On a page the panels stand side by side, and in a column one above the other.
pub(crate) fn draw_on(sheet: Sheet<'_>, comparison: &RatioTable) -> Option<String> {
    if comparison.rows.iter().flat_map(|row| &row.ratios).all(|it| it.change.is_none()) {
        return None;
    }
    let (line, panels) = (sheet.line(), comparison.metrics.len() as i32);
    let columns = if sheet.width == Sheet::PAGE.width { panels } else { 1 };
    let names =
        Vec::from_iter(comparison.rows.iter().map(|row| sheet.fold(&row.names.join(" "), sheet.width / 2)));
    let names_width = MARGIN + names.iter().flatten().map(|name| sheet.width_of(name)).max().unwrap_or(0);
    // Where each row begins below the headings, and where the last one ends.
    let mut tops = vec![2 * line + MARGIN];
    names.iter().for_each(|name| tops.push(tops[tops.len() - 1] + line * name.len() as i32 + 4));
    let (height, width) = (tops[names.len()] + MARGIN, (sheet.width - names_width) / columns);
    let (key, key_top) = (sheet.fold(KEY, sheet.width - 2 * MARGIN), MARGIN + height * (panels / columns));
    Some(sheet.draw(key_top + line * key.len() as i32 + MARGIN, |canvas| {
        for ((panel, metric), number) in comparison.metrics.iter().enumerate().zip(0..) {
            let (left, top) =
                (names_width + width * (number % columns) + GAP, MARGIN + height * (number / columns));
            let tick = outer_tick(comparison.rows.iter().map(|row| &row.ratios[panel]));
            // The place of a ratio on the logarithmic scale. A longer interval ends at the edge of the panel.
            let x = |ratio: f64| {
                let share = (ratio.ln() / (2.0 * tick.ln())).clamp(-1.0, 1.0);
                left + (f64::from(width - 2 * GAP) * f64::midpoint(share, 1.0)) as i32
            };
            canvas.aligned(metric.stem(), (x(1.0), top), Anchor::Middle);
            for (tick, grey) in [(1.0 / tick, 220), (1.0, 100), (tick, 220)] {
                let ends = [tops[0] - 4, tops[names.len()]].map(|y| (x(tick), top + y));
                canvas.path(ends, Look::thin(Colour(grey, grey, grey)));
                canvas.aligned(
                    &if tick == 1.0 { "1".to_owned() } else { ratio(tick) },
                    (x(tick), top + line),
                    Anchor::Middle,
                );
            }
            for ((row, name), y) in comparison.rows.iter().zip(&names).zip(&tops) {
                if number % columns == 0 {
                    canvas.lines(name, (MARGIN, top + y));
                }
                draw_ratio(canvas, &row.ratios[panel], top + y + line / 3, x);
            }
        }
        canvas.lines(&key, (MARGIN, key_top));
    }))
}

/// The ratio halfway between 1 and the edge of a panel: the smallest power of two with which all these ratios are inside.
fn outer_tick<'a>(ratios: impl Iterator<Item = &'a Compared>) -> f64 {
    let largest =
        ratios.filter_map(|ratio| Some(ratio.change.as_ref()?.value.abs().exp())).fold(4.0, f64::max);
    largest.sqrt().log2().ceil().exp2()
}

/// Draws a ratio as a dot on its interval.
fn draw_ratio(canvas: &mut Canvas, ratio: &Compared, y: i32, x: impl Fn(f64) -> i32) {
    let Some(change @ Estimate { value, interval }) = &ratio.change else { return };
    let look = Look::of(if change.is_significant() { COLOURS[0] } else { UNCERTAIN }, 0);
    canvas.path([interval.start(), interval.end()].map(|end| (x(end.exp()), y)), look);
    for (end, edge, direction) in [(interval.start(), 0.0, -1), (interval.end(), f64::INFINITY, 1)] {
        if x(end.exp()) == x(edge) {
            canvas.arrow((x(edge), y), (direction, 0), look.colour);
        }
    }
    canvas.mark((x(value.exp()), y), 4, !ratio.is_usable(), look);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::View;
    use crate::analysis::view::pairs::settings;
    use crate::{Cell, testing::cell_of};

    fn draw(table: &RatioTable) -> Option<String> {
        draw_on(Sheet::PAGE, table)
    }

    #[test]
    fn each_setting_has_a_row_and_a_run_with_one_round_has_no_chart() {
        let cell = |name: &str, round: u32, per_s: f64| cell_of("raft", round, per_s).named(name);
        let rounds = |count: u32| -> Vec<Cell> {
            (1..=count)
                .flat_map(|round| [cell("default", round, 100.0), cell("no-batching", round, 20.0)])
                .collect()
        };
        let chart = draw(&settings(&View::of(&rounds(6)), "default")).unwrap();
        assert!(chart.contains("raft no-batching") && chart.contains("throughput"), "{chart}");
        assert!(chart.contains("0.25×"), "the scale contains a ratio of 0.2: {chart}");
        assert_eq!(draw(&settings(&View::of(&rounds(6)), "default")).unwrap(), chart);
        assert!(draw(&settings(&View::of(&rounds(1)), "default")).is_none());
    }
}
