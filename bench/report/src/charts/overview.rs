//! The rows of the short table as charts: a bar for each ratio or capacity with its confidence interval, and the span from p50 to p99.

use super::{
    Colour,
    axis::Axis,
    colours,
    sheet::{Anchor, Look, Sheet},
};
use crate::View;
use crate::analysis::configurations::{Configuration, Relation, configurations};
use crate::analysis::{capacity::Capacity, doubt::Doubt, quantity::Quantity};
use crate::format::{
    metrics::{P50, P99},
    numbers::{count, nanoseconds, ratio},
};
use crate::tables::{ratio_table::ends, short::names};

const MARGIN: i32 = 8;
const ROW_HEIGHT: i32 = 22;
const GRID: Colour = Colour(225, 225, 225);
/// A chart has at least two rows, and at most so many.
const ROWS_MAX: usize = 24;

/// One row of a chart.
struct Span {
    name: String,
    colour: Colour,
    /// The end of its bar; `None` if it has only a line.
    bar: Option<f64>,
    line: Option<(f64, f64)>,
    label: String,
}

/// The ratios of throughput, or else the capacities, or else the ratios of p50; `None` if the table has none of these.
pub(crate) fn ratios(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let (all, base) = configurations(view);
    let of_ratios = |metric: &Quantity, words: &str| {
        let spans = spans(&all, |it| match &it.ratio {
            _ if it.closed.is_some() != (metric == Quantity::THROUGHPUT) => None,
            Relation::None => None,
            Relation::Base => Some((Some(1.0), None, ratio(1.0))),
            Relation::Compared(it) => {
                let interval = it.interval().map(|it| format!(" ({})", ends(it))).unwrap_or_default();
                Some((it.value(), it.interval(), ratio(it.value()?) + &interval))
            }
        });
        bars(sheet, &format!("{words} relative to {}, with 95% CI", base.words()), ratio, &spans)
    };
    let of_capacities = || {
        let spans = spans(&all, |it| {
            let capacity = it.capacity.as_ref()?;
            let line = capacity.estimate().map(|it| (it.interval.start().exp(), it.interval.end().exp()));
            Some((capacity.per_s(), line, capacity.entry().value))
        });
        let interval =
            if view.capacities().iter().any(Capacity::has_confidence) { "95% CI" } else { "range" };
        bars(sheet, &format!("Capacity in ops/s, with {interval}"), count, &spans)
    };
    of_ratios(Quantity::THROUGHPUT, "Throughput")
        .or_else(of_capacities)
        .or_else(|| of_ratios(Quantity::P50, "p50 latency"))
}

/// The latencies, on a logarithmic axis.
pub(crate) fn latencies(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let spans = spans(&configurations(view).0, |it| {
        let line = it.timed()?;
        let (p50, p99) = (line.value(P50)?, line.value(P99)?);
        let label = |ns, quantile| nanoseconds(ns) + &Doubt::of_figure(quantile, &line.cells).remark();
        Some((
            None,
            Some((p50, p99)),
            format!("{} – {}", label(p50, Quantity::P50), label(p99, Quantity::P99)),
        ))
    });
    let values = spans.iter().filter_map(|it| it.line).flat_map(<[f64; 2]>::from);
    draw(sheet, &Axis::logarithmic("Latency from p50 to p99", nanoseconds, values), &spans)
}

/// The bar, the line and the label of a row.
type Parts = (Option<f64>, Option<(f64, f64)>, String);

fn spans(all: &[Configuration<'_>], parts: impl Fn(&Configuration<'_>) -> Option<Parts>) -> Vec<Span> {
    let mut spans = Vec::new();
    for (name, configuration) in names::of_configurations(all) {
        if let Some((bar, line, label)) = parts(configuration) {
            let colour = colours([&configuration.first.system[..]].into_iter())[0];
            spans.push(Span { name: name.text(), colour, bar, line, label });
        }
    }
    spans
}

/// An interval of few rounds can be very wide, so the axis ends at twice the longest bar.
fn bars(sheet: Sheet<'_>, title: &str, form: fn(f64) -> String, spans: &[Span]) -> Option<String> {
    let longest = spans.iter().filter_map(|it| it.bar).fold(0.0, f64::max);
    let ends = spans.iter().filter_map(|it| it.line).map(|(_, high)| high.min(2.0 * longest));
    draw(sheet, &Axis::from_zero(title, form, ends.chain([longest])), spans)
}

fn draw(sheet: Sheet<'_>, axis: &Axis, spans: &[Span]) -> Option<String> {
    if !(2..=ROWS_MAX).contains(&spans.len()) {
        return None;
    }
    let widest =
        |text: fn(&Span) -> &String| spans.iter().map(|it| sheet.width_of(text(it))).max().unwrap_or(0);
    let left = (widest(|it| &it.name) + 3 * MARGIN).min(sheet.width / 2);
    let length = sheet.width - left - widest(|it| &it.label) - 3 * MARGIN;
    let (top, x) = (sheet.line() + 2 * MARGIN, |value: f64| left + axis.place(value, length));
    let bottom = top + ROW_HEIGHT * spans.len() as i32;
    Some(sheet.draw(bottom + sheet.line() + MARGIN, |canvas| {
        canvas.title(std::slice::from_ref(&axis.title), (MARGIN, MARGIN));
        for (place, label) in axis.labels(length, |label| sheet.width_of(label) + MARGIN) {
            canvas.path([(left + place, top), (left + place, bottom)], Look::thin(GRID));
            canvas.aligned(&label, (left + place, bottom + 4), Anchor::Middle);
        }
        for (span, row) in spans.iter().zip(0..) {
            let y = top + ROW_HEIGHT * row + ROW_HEIGHT / 2;
            canvas.text(&span.name, (MARGIN, y - 5));
            canvas.text(&span.label, (left + length + 2 * MARGIN, y - 5));
            if let Some(value) = span.bar {
                canvas.rectangle([(left, y - 7), (x(value), y + 7)], span.colour, 0.7);
            }
            let Some((low, high)) = span.line else { continue };
            let look = Look::of(if span.bar.is_some() { Colour::BLACK } else { span.colour }, 0);
            canvas.path([(x(low), y), (x(high), y)], look);
            if axis.exit(high).is_some() {
                canvas.arrow((x(high), y), (1, 0), look.colour);
            } else if span.bar.is_none() {
                canvas.mark((x(low), y), 5, false, look);
                canvas.mark((x(high), y), 5, true, look);
            }
        }
    }))
}
