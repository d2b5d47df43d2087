//! A run for the terminal: its short table, or all its tables with fewer notes than rows. The page has all notes.

use crate::analysis::{capacity::verdicts_in_words, objective::Objective};
use crate::tables::{
    answer,
    builder::Extent,
    capacity, counters, fault_table, groups,
    layout::Layout,
    notes::{disturbances, notes, paragraph},
    ratio_table::{self, RatioTable},
    server, short, sites,
    table::{render, upright},
    usage, what_if,
};
use crate::{Cell, charts::load, format::origin::Origin};

/// The short table, the conclusion and the remarks. They have at most 80 columns, also on a wider terminal and in a pipe.
pub fn short(cells: &[Cell], terminal: Option<u16>) -> String {
    let width = terminal.map_or(short::COLUMNS, |columns| columns.min(short::COLUMNS));
    let mut text =
        short::layout(cells, width).map(|layout| upright(&layout, width) + "\n").unwrap_or_default();
    for sentence in [short::conclusion(cells)].into_iter().chain(short::remarks(cells)) {
        text += &paragraph(&sentence, Some(width));
    }
    text
}

/// All tables, for a terminal of this width or for a pipe. A search for a capacity has dozens of rows: the page of the run shows them, and
/// the terminal only those with an unexpected verdict. The same holds for rows with a doubled resource.
pub fn tables(all: &[Cell], width: Option<u16>) -> String {
    let origin = &Origin::of(all);
    let cells =
        &Vec::from_iter(all.iter().filter(|cell| what_if::is_plain(cell) || !cell.is_as_expected()).cloned());
    let is_listed = |cell: &&Cell| Objective::of(cell).is_none() || !cell.is_as_expected();
    let listed: Vec<Cell> = cells.iter().filter(is_listed).cloned().collect();
    let rows = (!listed.is_empty()).then(|| Layout::of(&listed));
    let row_count = rows.as_ref().map_or(0, |layout| layout.rows.len());
    let answers =
        [fault_table::layout(cells), load::layout(cells), server::layout(cells), capacity::layout(cells)];
    let ratios = ratio_table::of_run(cells).iter().map(RatioTable::layout).collect::<Vec<_>>();
    let tables =
        rows.into_iter().chain(counters::layouts(&listed)).chain(ratios).chain(answers.into_iter().flatten());
    let tables = tables.chain(usage::narrow(cells)).chain(sites::layouts(cells, true).into_iter().flatten());
    let tables = tables.chain(groups::layout(cells, Extent::Whole)).chain(what_if::layout(all));
    let text: String = tables.map(|layout| render(&layout.labelled(origin), width) + "\n").collect();
    let notes = match notes(&listed, row_count, width) {
        none if none.is_empty() && listed.len() < cells.len() => paragraph(&verdicts_in_words(cells), width),
        notes => notes,
    };
    text + &notes + &ending(all, width)
}

fn ending(cells: &[Cell], width: Option<u16>) -> String {
    disturbances(cells).into_iter().chain([answer::sentence(cells)]).map(|it| paragraph(&it, width)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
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
            let text = notes(&cells[..rows], rows, width);
            assert!(text.lines().count() < rows, "{text}");
            assert!(
                cells[..rows].iter().flat_map(|cell| &cell.reasons).all(|it| text.contains(it.name())),
                "{text}"
            );
        }
        assert!(notes(&cells[..2], 7, None).contains("p99 1.23 ms: "));
    }
}
