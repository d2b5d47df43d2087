//! A run for the terminal: its tables, fewer notes than rows, and the answer. The page has all notes.

use crate::analysis::{capacity::verdicts_in_words, objective::Objective};
use crate::tables::{
    answer, capacity, counters, fault_table,
    layout::Layout,
    notes::{disturbances, notes, paragraph},
    ratio_table::{self, RatioTable},
    server, side_by_side, sites,
    table::render,
    usage,
};
use crate::{Cell, charts::load, format::origin::Origin};

/// All tables, for a terminal of this width or for a pipe. A search for a capacity has dozens of rows: the page of the run shows them, and
/// the terminal only those with an unexpected verdict.
pub fn tables(cells: &[Cell], width: Option<u16>) -> String {
    let origin = &Origin::of(cells);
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
    let text: String = tables.map(|layout| render(&layout.labelled(origin), width) + "\n").collect();
    let notes = match notes(&listed, row_count, width) {
        none if none.is_empty() && listed.len() < cells.len() => paragraph(&verdicts_in_words(cells), width),
        notes => notes,
    };
    text + &notes + &ending(cells, width)
}

/// One short row for each system instead; `None` unless the run has a saturating load and a common rate.
pub fn brief(cells: &[Cell], terminal: Option<u16>) -> Option<String> {
    let origin = &Origin::of(cells);
    let (layout, width) =
        (side_by_side::layout(cells)?.labelled(origin), terminal.or(Some(side_by_side::COLUMNS)));
    let used =
        usage::narrow(cells).into_iter().map(|it| format!("\n{}", render(&it.labelled(origin), width)));
    Some(
        render(&layout, width)
            + &String::from_iter(used)
            + &notes(cells, layout.rows.len(), width)
            + &ending(cells, width),
    )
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
