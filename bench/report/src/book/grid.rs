//! One figure over one parameter: a column for each of its values, and a row for each system and all that varies besides.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::{
    objective::Objective,
    rows::{Row, order, rows},
    selection::is_named,
};
use crate::format::{
    metrics::{self, Metric, SYSTEM},
    numbers::{ABSENT, or_absent, range},
};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Cell, Validity};

/// The name of each figure in a block, its metric, and its words in the caption.
const FIGURES: [(&str, Metric, &str); 7] = [
    ("throughput", metrics::THROUGHPUT, "Operations per second"),
    ("p50", metrics::P50, "Median response time"),
    ("p99", metrics::P99, "99th percentile of the response time"),
    ("visible", metrics::VISIBLE_P99, "99th percentile of the time until a write is visible"),
    ("cpu", metrics::CPU, "Processor time of all processes for an operation, in µs"),
    ("messages", metrics::MESSAGES, "Messages for an operation"),
    ("memory", metrics::MEMORY_PEAK, "Peak memory of the largest replica"),
];

/// An option without its system, such as `batching`, means that of every system.
pub(super) fn layout(cells: &[Cell], parameter: &str, figure: &str) -> Result<Layout, String> {
    let unknown =
        || format!("unknown figure {figure:?}; choose one of {}", FIGURES.map(|it| it.0).join(", "));
    let (_, metric, words) = FIGURES.iter().find(|it| it.0 == figure).ok_or_else(unknown)?;
    let has_cells = cells.iter().any(|cell| cell.place().cell != cells[0].place().cell);
    let mut lines: BTreeMap<String, BTreeMap<String, Row<'_>>> = BTreeMap::new();
    for row in rows(cells).into_iter().filter(|row| Objective::of(row.first).is_none()) {
        let place = row.first.place();
        let Some((key, value)) = place.varied.iter().find(|(key, _)| is_named(key, parameter)) else {
            continue;
        };
        let cell = has_cells.then(|| place.cell.clone());
        let others = place.without(key).varied.into_iter().map(|(key, value)| format!("{key}={value}"));
        let name = Vec::from_iter([format!("`{}`", row.first.system)].into_iter().chain(cell).chain(others));
        lines
            .entry(name.join(" ").replace(&format!(" {}.", row.first.system), " "))
            .or_default()
            .insert(value.clone(), row);
    }
    let values = BTreeSet::from_iter(lines.values().flat_map(BTreeMap::keys).map(|it| (order(it), it)));
    if values.is_empty() {
        return Err(format!("no cell with a fixed load varies {parameter:?}"));
    }
    let line = |(name, own): (&String, &BTreeMap<String, Row<'_>>)| {
        let figures =
            values.iter().map(|(_, it)| own.get(*it).map_or(number(ABSENT), |row| entry(row, metric)));
        [word(name)].into_iter().chain(figures).collect()
    };
    let headings = values.iter().map(|(_, value)| format!("{parameter}={value}"));
    let layout = Layout {
        headings: [SYSTEM.heading.to_owned()].into_iter().chain(headings).collect(),
        rows: lines.iter().map(line).collect(),
        caption: format!("{words}: the median of the rounds, and their range.{}", legend(cells)),
    };
    Ok(layout.with_failures(lines.values().map(|own| own.values().map(Row::failed).sum())))
}

/// The median of a figure, with its mark and its range.
pub(super) fn entry(row: &Row<'_>, metric: &Metric) -> Entry {
    let (spread, form) = (row.spread(|cell| metric.of(&cell.to_json()).as_f64()), metric.unit.form());
    Entry {
        detail: spread.map(|it| range(it.min, it.max, form)).unwrap_or_default(),
        ..number(or_absent(spread.map(|it| it.median), form) + &mark(row))
    }
}

/// What follows a figure of this row.
pub(super) fn mark(row: &Row<'_>) -> String {
    match row.validity {
        _ if !row.verdict.holds() => format!(" ({})", row.verdict.name()),
        Validity::Invalid => format!(" ({})", row.validity.name()),
        Validity::Suspect => "?".to_owned(),
        Validity::Valid => String::new(),
    }
}

/// The sentence that explains the marks of these rows, after a space.
pub(super) fn legend(cells: &[Cell]) -> &'static str {
    if cells.iter().any(|cell| cell.validity == Validity::Suspect) { " ?: a round is suspect." } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Verdict, tables::markdown, testing::cell_of};

    #[test]
    fn two_options_make_two_rows_and_two_columns_in_the_order_of_their_numbers() {
        let mut cells = [(false, 16, 8e3), (false, 2, 1e3), (true, 16, 9e4), (true, 2, 8e4)].map(
            |(batching, window, per_s)| Cell {
                cell: format!("a/raft.batching={batching}/raft.window={window}"),
                ..cell_of("raft", 1, per_s)
            },
        );
        (cells[0].validity, cells[2].verdict) = (Validity::Suspect, Verdict::Violated);
        let text = markdown::table(&layout(&cells, "window", "throughput").unwrap());
        assert!(text.starts_with("| system | window=2 | window=16 |"), "{text}");
        assert!(
            text.contains("batching=false | 1k | 8k? |\n| `raft` batching=true | 80k | 90k (VIOLATED) |"),
            "{text}"
        );
        assert!(layout(&cells, "keys", "p50").is_err() && layout(&cells, "window", "speed").is_err());
    }
}
