//! The counters that protocols declare. Each has a column `counter.NAME` in `cells.csv`, and its meaning in `run.json`.
//!
//! A counter `PART_of_WHOLE` is shown as a share of the counter `WHOLE`, and `TIME_us_of_WHOLE` as a mean time.

use std::collections::BTreeSet;

use crate::Cell;
use crate::analysis::rows::{Row, rows};
use crate::format::{
    metrics::{CELL, SYSTEM, headings},
    numbers::{count, nanoseconds, or_absent, percent},
};
use crate::tables::layout::{Entry, Layout, number, word};

/// A table for each system whose rows have counters.
pub fn layouts(cells: &[Cell]) -> Vec<Layout> {
    let rows = rows(cells);
    let counted = cells.iter().filter(|cell| cell.own_counters().next().is_some());
    let systems: BTreeSet<&str> = counted.map(|cell| &cell.system[..]).collect();
    let of = |system| layout(&rows.iter().filter(|row| row.first.system == system).collect::<Vec<_>>());
    systems.into_iter().map(of).collect()
}

fn layout(rows: &[&Row<'_>]) -> Layout {
    let cells = rows.iter().flat_map(|row| &row.cells);
    let names: BTreeSet<&String> = cells.flat_map(|cell| cell.own_counters()).map(|(name, _)| name).collect();
    let columns: Vec<Column<'_>> = names.iter().map(|name| Column::of(name, &names)).collect();
    let entries = |row: &&Row<'_>| {
        let labels = [word(&row.first.cell), word(&row.first.system)];
        labels.into_iter().chain(columns.iter().map(|column| column.entry(row))).collect()
    };
    Layout {
        headings: headings([CELL, SYSTEM]).into_iter().chain(columns.iter().map(Column::heading)).collect(),
        rows: rows.iter().map(entries).collect(),
        caption: "the protocol's own counters: all replicas together during the window, and per operation; median of the repeats".to_owned(),
    }
}

/// How a counter is shown.
enum Column<'a> {
    Total { name: &'a str },
    Share { name: &'a str, whole: &'a str },
    MeanTime { name: &'a str, whole: &'a str, time: &'a str },
}

impl<'a> Column<'a> {
    fn of(name: &'a str, names: &BTreeSet<&String>) -> Self {
        match name.rsplit_once("_of_") {
            Some((part, whole)) if names.iter().any(|other| other.as_str() == whole) => part
                .strip_suffix("_us")
                .map_or(Self::Share { name, whole }, |time| Self::MeanTime { name, whole, time }),
            _ => Self::Total { name },
        }
    }

    fn heading(&self) -> String {
        match self {
            Self::Total { name } | Self::Share { name, .. } => name.replace('_', " "),
            Self::MeanTime { time, .. } => format!("mean {}", time.replace('_', " ")),
        }
    }

    fn entry(&self, row: &Row<'_>) -> Entry {
        match self {
            Self::Total { name } => total(row, name),
            Self::Share { name, whole } => number(or_absent(quotient(row, name, whole), percent)),
            Self::MeanTime { name, whole, .. } => {
                number(or_absent(quotient(row, name, whole).map(|us| us * 1_000.0), nanoseconds))
            }
        }
    }
}

/// The median of the repeats in which `whole` has counted anything.
fn quotient(row: &Row<'_>, name: &str, whole: &str) -> Option<f64> {
    let spread = row.spread(|cell| {
        let whole = cell.counters.get(whole).filter(|whole| **whole > 0)?;
        Some(*cell.counters.get(name)? as f64 / *whole as f64)
    });
    spread.map(|spread| spread.median)
}

fn total(row: &Row<'_>, name: &str) -> Entry {
    let total = |cell: &Cell| Some(*cell.counters.get(name)? as f64);
    let per_op =
        row.spread(|cell| Some(total(cell)? * 1_000.0 / (cell.throughput_per_s? * cell.measure_ms as f64)));
    Entry {
        detail: per_op.map(|per_op| format!("{}/op", count(per_op.median))).unwrap_or_default(),
        ..number(or_absent(row.spread(total).map(|total| total.median), count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    #[test]
    fn only_systems_with_counters_have_a_table() {
        let counted =
            Cell { counters: [("sent_again".to_owned(), 10_000)].into(), ..cell_of("mine", 1, 1_000.0) };
        let [table] = &layouts(&[cell_of("raft", 1, 1_000.0), counted])[..] else {
            panic!("expected one table")
        };
        assert_eq!(table.headings, ["cell", "system", "sent again"]);
        assert_eq!((&table.rows[0][2].value[..], &table.rows[0][2].detail[..]), ("10k", "2/op"));
    }

    #[test]
    fn a_counter_of_another_is_a_share_or_a_mean_time() {
        let table = |writes: u64| {
            let counters = [
                ("commit_us_of_writes", 8_000),
                ("fast_of_writes", 3),
                ("out_of_order", 5),
                ("writes", writes),
            ];
            let counters = counters.map(|(name, value)| (name.to_owned(), value)).into();
            layouts(&[Cell { counters, ..cell_of("mine", 1, 1_000.0) }]).remove(0)
        };
        let values = |writes| [2, 3, 4].map(|column| table(writes).rows[0][column].value.clone());
        assert_eq!(table(4).headings[2..], ["mean commit", "fast of writes", "out of order", "writes"]);
        assert_eq!(values(4), [nanoseconds(2e6), percent(0.75), count(5.0)]);
        assert_eq!(values(0)[0], or_absent(None, count));
    }
}
