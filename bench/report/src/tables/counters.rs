//! The counters that protocols declare. Each has a column `counter.NAME` in `cells.csv`, and its meaning in `run.json`.
//!
//! A counter `PART_of_WHOLE` is shown as a share of the counter `WHOLE`, and `TIME_us_of_WHOLE` as a mean time.

use std::collections::BTreeSet;

use crate::View;
use crate::analysis::{
    quantity::{Quantity, divided},
    rows::Row,
};
use crate::format::{
    metrics::{CELL, SYSTEM},
    numbers::count,
};
use crate::tables::{
    builder::{Table, bare},
    layout::{Layout, word},
};

const CAPTION: &str = "the protocol's own counters: all replicas together during the window, and per operation; median of the rounds. The report explains each";

/// A table for each system whose rows have counters.
pub(crate) fn layouts(view: &View<'_>) -> Vec<Layout> {
    let mut lines = view.rows().to_vec();
    lines.sort_by_key(|it| &it.first.system);
    lines.chunk_by(|a, b| a.first.system == b.first.system).filter_map(layout).collect()
}

fn layout(lines: &[Row<'_>]) -> Option<Layout> {
    let rounds = || lines.iter().flat_map(|line| &line.cells);
    let names = BTreeSet::from_iter(rounds().flat_map(|cell| cell.counters.iter()).map(|(name, _)| name));
    let mut table =
        Table::of(lines).column(CELL, |it| word(&it.first.cell)).column(SYSTEM, |it| word(&it.first.system));
    for name in &names {
        let figure = |id: &str| Quantity::named(&format!("{id}.{name}"));
        let (heading, shown, per_op) = match rounds().find_map(|cell| divided(cell, name)) {
            Some((Some(time), _)) => (&format!("mean {time}"), figure("counter mean")?, None),
            Some(_) => (*name, figure("counter share")?, None),
            None => (*name, figure("counter")?, figure("counter/op")),
        };
        table = table.titled(&heading.replace('_', " "), |line| {
            let per_op = per_op.as_ref().and_then(|it| it.joined(&line.cells));
            bare(&shown, &line.cells).above(per_op.map(|it| format!("{}/op", count(it))).unwrap_or_default())
        });
    }
    (!names.is_empty()).then(|| table.layout(CAPTION.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::format::numbers::{nanoseconds, or_absent, percent};
    use crate::testing::cell_of;

    #[test]
    fn only_systems_with_counters_have_a_table() {
        let counted =
            Cell { counters: [("sent_again".to_owned(), 10_000)].into(), ..cell_of("mine", 1, 1_000.0) };
        let [table] = &layouts(&View::of(&[cell_of("raft", 1, 1_000.0), counted]))[..] else {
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
            layouts(&View::of(&[Cell { counters, ..cell_of("mine", 1, 1_000.0) }])).remove(0)
        };
        let values = |writes| [2, 3, 4].map(|column| table(writes).rows[0][column].value.clone());
        assert_eq!(table(4).headings[2..], ["mean commit", "fast of writes", "out of order", "writes"]);
        assert_eq!(values(4), [nanoseconds(2e6), percent(0.75), count(5.0)]);
        assert_eq!(values(0)[0], or_absent(None, count));
    }
}
