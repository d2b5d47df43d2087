//! A run for the terminal: its short table, or all its tables with fewer notes than rows. The page has all notes.

use crate::View;
use crate::analysis::objective::Objective;
use crate::analysis::view::pairs::RatioTable;
use crate::analysis::view::verdicts_in_words;
use crate::charts::load;
use crate::tables::{
    answer,
    builder::Extent,
    capacity, counters, fault_table, groups,
    layout::Layout,
    notes::{disturbances, notes, paragraph},
    server, short, sites,
    table::{render, upright},
    usage, what_if,
};

/// The short table, the conclusion and the remarks. They have at most 80 columns, also on a wider terminal and in a pipe.
pub fn short(view: &View<'_>, terminal: Option<u16>) -> String {
    let width = terminal.map_or(short::COLUMNS, |columns| columns.min(short::COLUMNS));
    let mut text =
        short::layout(view, width).map(|layout| upright(&layout, width) + "\n").unwrap_or_default();
    for layout in short::supplements(view, width) {
        text += &(upright(&layout, width) + "\n");
    }
    for sentence in [short::conclusion(view)].into_iter().chain(short::remarks(view)) {
        text += &paragraph(&sentence, Some(width));
    }
    text
}

/// All tables, for a terminal of this width or for a pipe. A search for a capacity has dozens of rows: the page of the run shows them, and
/// the terminal only those with an unexpected verdict. The same holds for rows with a doubled resource.
pub fn tables(all: &View<'_>, width: Option<u16>) -> String {
    let origin = &all.origin;
    let view = &all.only(|cell| what_if::is_plain(cell) || !cell.is_as_expected());
    let listed = view.only(|cell| Objective::of(cell).is_none() || !cell.is_as_expected());
    let rows = (!listed.cells.is_empty()).then(|| Layout::of(&listed));
    let row_count = rows.as_ref().map_or(0, |layout| layout.rows.len());
    let answers =
        [fault_table::layout(view), load::layout(view), server::layout(view), capacity::layout(view)];
    let ratios = view.ratios().iter().map(RatioTable::layout).collect::<Vec<_>>();
    let tables =
        rows.into_iter().chain(counters::layouts(&listed)).chain(ratios).chain(answers.into_iter().flatten());
    let tables = tables.chain(usage::narrow(view)).chain(sites::layouts(view, true).into_iter().flatten());
    let tables = tables.chain(groups::layout(view, Extent::Whole)).chain(what_if::layout(all));
    let tables = tables.map(|layout| layout.labelled(origin));
    let tables = tables.chain(short::supplements(all, width.unwrap_or(u16::MAX)));
    let text: String = tables.map(|layout| render(&layout, width) + "\n").collect();
    let notes = match notes(&listed, row_count, width) {
        none if none.is_empty() && listed.cells.len() < view.cells.len() => {
            paragraph(&verdicts_in_words(view), width)
        }
        notes => notes,
    };
    text + &notes + &ending(all, width)
}

fn ending(view: &View<'_>, width: Option<u16>) -> String {
    disturbances(view).into_iter().chain([answer::sentence(view)]).map(|it| paragraph(&it, width)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::Reason;
    use crate::testing::{cell_of, tail};

    #[test]
    fn notes_have_fewer_lines_than_there_are_rows_and_name_every_reason() {
        let systems = ["unreplicated", "raft", "multi-paxos", "pbft", "abd", "dynamo", "gossip"];
        let row = |(system, (reason, ..)): (&str, (Reason, &str, &str))| Cell {
            reasons: vec![reason, Reason::MachineBusy],
            load: "open:2000".into(),
            tail: Some(tail()),
            ..cell_of(system, 1, 2e3)
        };
        let cells: Vec<Cell> = systems.into_iter().zip(Reason::ALL).map(row).collect();
        for (rows, width) in [(7, Some(80)), (7, None), (3, None), (2, None)] {
            let text = notes(&View::of(&cells[..rows]), rows, width);
            assert!(text.lines().count() < rows, "{text}");
            assert!(
                cells[..rows].iter().flat_map(|cell| &cell.reasons).all(|it| text.contains(it.name())),
                "{text}"
            );
        }
        assert!(notes(&View::of(&cells[..2]), 7, None).contains("p99 1.23 ms: "));
    }
}
