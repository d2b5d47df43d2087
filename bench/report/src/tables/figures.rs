//! The table of all figures of a run, and that of the freshness of its reads.

use crate::View;
use crate::analysis::{
    parameters::{self, shared_parameters},
    quantity::{Quantity, Section},
    rows::Row,
};
use crate::format::{
    metrics::*,
    numbers::{ABSENT, count, or_absent, ratio},
};
use crate::tables::{
    builder::{Extent, MetricTable, Table, median_of, ranged},
    layout::{Entry, Layout, number, word},
};
use crate::{Reason, Validity, Verdict};

impl Layout {
    /// The table of a run's cells.
    pub fn of(view: &View<'_>) -> Self {
        all(view, Extent::Whole).layout
    }
}

/// All figures that the cells have.
pub(crate) fn all(view: &View<'_>, extent: Extent) -> MetricTable {
    let lines = view.rows();
    let replicas = |count: u32| number(if count == 0 { "unknown".to_owned() } else { count.to_string() });
    let table = names(lines)
        .column(REPLICAS, |it| replicas(it.first.replicas))
        .column(DURABILITY, |it| word(it.first.durability_name()))
        .column(LOAD, |it| word(&it.first.load))
        .if_known()
        .column(VERDICT, |it| word(it.verdict.name()).above(format!("{} ops", count(it.judged_ops as f64))))
        .column(VALIDITY, |it| validity(it))
        .column(LEADER_SITE, |it| word(it.first.leader_site.as_deref().unwrap_or_default()))
        .if_known()
        .column(PROMISE, promise)
        .if_known()
        .figures(view.columns(Section::Main), figure)
        .column(EXPECTED_VERDICT, |it| word(it.first.expected.map_or("", Verdict::name)))
        .if_known();
    finished(table, lines, extent)
}

/// The freshness of reads, for the systems whose reads may be stale.
pub(crate) fn freshness(view: &View<'_>, extent: Extent) -> MetricTable {
    let mut lines = view.rows().to_vec();
    lines.retain(|it| it.is_eventual());
    let table = names(&lines).column(PROMISE, promise);
    finished(table.figures(view.columns(Section::Freshness), figure), &lines, extent)
}

/// The cell, the system, and the parameters that vary.
fn names<'a>(lines: &'a [Row<'a>]) -> Table<'a, Row<'a>> {
    let table =
        Table::of(lines).column(CELL, |it| word(&it.first.cell)).column(SYSTEM, |it| word(&it.first.system));
    let varying = parameters::varying(&Vec::from_iter(lines.iter().map(|it| it.first)));
    varying.iter().fold(table, |table, own| table.column(own.metric, |it| number(own.value(it.first))))
}

fn finished(table: Table<'_, Row<'_>>, lines: &[Row<'_>], extent: Extent) -> MetricTable {
    let table = table.column(RANK, |it| rank(it)).only_if(lines.iter().any(|it| it.rank.is_some()));
    table.failures(|it| it.failed()).finished(
        extent,
        |it| it.validity,
        caption(lines, extent == Extent::Whole),
    )
}

fn caption(lines: &[Row<'_>], has_ranges: bool) -> String {
    let repeats = lines.iter().map(|it| it.repeats);
    let Some((fewest, most)) = repeats.clone().min().zip(repeats.max()) else { return String::new() };
    let range = if fewest == most { fewest.to_string() } else { format!("{fewest} to {most}") };
    let repeats = if most > 1 { median_of(range, has_ranges) } else { "one repeat".to_owned() };
    let shared = shared_parameters(lines.iter().map(|it| it.first));
    if shared.is_empty() { repeats } else { format!("{shared}, {repeats}") }
}

fn promise(line: &Row<'_>) -> Entry {
    word(line.first.freshness.promise.as_deref().unwrap_or(ABSENT))
}

/// Throughput and p50 have their ratios to the floor: `12.3k (0.45×)`. Rows in turns have theirs only in the table of ratios, with intervals.
fn figure(line: &Row<'_>, quantity: &Quantity) -> Entry {
    let over_floor = match quantity.metric() {
        _ if !quantity.is_shown(line.first) => return number(ABSENT),
        _ if line.first.is_in_turns() => None,
        THROUGHPUT | P50 => line.over_floor(quantity),

        _ => None,
    };
    ranged(quantity, &line.cells)
        .followed_by(&over_floor.map(|it| format!(" ({})", ratio(it))).unwrap_or_default())
}

fn validity(row: &Row<'_>) -> Entry {
    let reason = |(reason, repeats): (&Reason, &usize)| {
        if row.repeats == 1 {
            reason.name().to_owned()
        } else {
            format!("{} {repeats}/{}", reason.name(), row.repeats)
        }
    };
    let mut detail: Vec<String> = row.reasons.iter().map(reason).collect();
    if row.validity != Validity::Valid && detail.is_empty() {
        detail.push("no reason given".to_owned());
    }
    Entry { detail: detail.join("\n"), ..word(row.validity.name()) }
}

fn rank(row: &Row<'_>) -> Entry {
    let place = row.rank.map(|rank| format!("{}{}", rank.place, if rank.tied { "=" } else { "" }));
    number(
        place.unwrap_or_else(|| if row.is_floor() { "baseline".to_owned() } else { or_absent(None, count) }),
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Cell;
    use crate::testing::{any_cell, cell, cell_of};

    #[test]
    fn a_parameter_has_a_column_only_if_its_value_varies() {
        let layout = Layout::of(&View::of(&[cell()]));
        assert!(!layout.headings.iter().any(|heading| heading == "value"));
        assert_eq!(
            layout.caption,
            "values of 256 B, 0 % reads, 10k keys, chosen uniform, 4 connections, one repeat"
        );
        let mut other = cell_of("raft", 1, 10.0);
        (other.cell, other.value_bytes) = ("saturated/value_bytes=1024".into(), 1024);
        let layout = Layout::of(&View::of(&[cell(), other]));
        assert!(layout.headings.iter().any(|heading| heading == "value"));
        assert!(layout.caption.starts_with("0 % reads"), "{}", layout.caption);
    }

    #[test]
    fn the_table_of_no_cells_is_empty() {
        let layout = Layout::of(&View::of(&[]));
        assert_eq!((layout.rows.len(), layout.caption.as_str()), (0, ""));
    }

    #[test]
    fn a_brief_table_keeps_a_verdict_of_all_rows_if_it_is_a_violation() {
        let has_verdict = |verdict| {
            let cells = ["raft", "pbft"].map(|system| Cell { verdict, ..cell_of(system, 1, 2e3) });
            all(&View::of(&cells), Extent::Brief).layout.headings.iter().any(|it| it == VERDICT.heading)
        };
        assert_eq!([Verdict::Linearizable, Verdict::Violated].map(has_verdict), [false, true]);
    }

    proptest! {
        #[test]
        fn every_row_has_an_entry_for_each_heading(cells in proptest::collection::vec(any_cell(), 0..6)) {
            let layout = Layout::of(&View::of(&cells));
            prop_assert!(layout.rows.iter().all(|row| row.len() == layout.headings.len()));
            crate::tables::table::render(&layout, Some(100));
            crate::tables::markdown::table(&layout);
        }
    }
}
