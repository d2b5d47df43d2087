//! The counters that protocols declare. Each has a column `counter.NAME` in `cells.csv`, and its meaning in `run.json`.

use std::collections::BTreeSet;

use crate::Cell;
use crate::analysis::rows::{Row, rows};
use crate::format::{
    added::is_counter,
    metrics::{CELL, SYSTEM, headings},
    numbers::{count, or_absent},
};
use crate::tables::layout::{Entry, Layout, number, word};

/// A table for each system whose rows have counters.
pub fn layouts(cells: &[Cell]) -> Vec<Layout> {
    let rows = rows(cells);
    let counted = cells.iter().filter(|cell| cell.counters.keys().any(|key| is_counter(key)));
    let systems: BTreeSet<&str> = counted.map(|cell| &cell.system[..]).collect();
    let of = |system| layout(&rows.iter().filter(|row| row.first.system == system).collect::<Vec<_>>());
    systems.into_iter().map(of).collect()
}

fn layout(rows: &[&Row<'_>]) -> Layout {
    let cells = rows.iter().flat_map(|row| &row.cells);
    let names: BTreeSet<&String> =
        cells.flat_map(|cell| cell.counters.keys()).filter(|key| is_counter(key)).collect();
    let entries = |row: &&Row<'_>| {
        let labels = [word(&row.first.cell), word(&row.first.system)];
        labels.into_iter().chain(names.iter().map(|name| entry(row, name))).collect()
    };
    Layout {
        headings: headings([CELL, SYSTEM]).into_iter().chain(names.iter().map(|name| name.replace('_', " "))).collect(),
        rows: rows.iter().map(entries).collect(),
        caption: "the protocol's own counters: all replicas together during the window, and per operation; median of the repeats".to_owned(),
    }
}

fn entry(row: &Row<'_>, name: &str) -> Entry {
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
}
