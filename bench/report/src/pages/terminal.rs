//! A run for the terminal: its tables, fewer notes than rows, and the answer. The page has all notes.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::{answer, capacity, objective::Objective};
use crate::format::tail;
use crate::tables::{
    counters, fault_table,
    layout::Layout,
    ratio_table::{self, RatioTable},
    server, side_by_side,
    table::{render, wrapped},
};
use crate::{Cell, Reason, charts::load};

/// All tables, for a terminal of this width or for a pipe. A search for a capacity has dozens of rows: the page of the run shows them, and
/// the terminal only those with an unexpected verdict.
pub fn tables(cells: &[Cell], width: Option<u16>) -> String {
    let is_listed = |cell: &&Cell| Objective::of(cell).is_none() || !cell.is_as_expected();
    let listed: Vec<Cell> = cells.iter().filter(is_listed).cloned().collect();
    let rows = (!listed.is_empty()).then(|| Layout::of(&listed));
    let row_count = rows.as_ref().map_or(0, |layout| layout.rows.len());
    let answers =
        [fault_table::layout(cells), load::layout(cells), server::layout(cells), capacity::layout(cells)];
    let ratios = ratio_table::of_run(cells).iter().map(RatioTable::layout).collect::<Vec<_>>();
    let tables =
        rows.into_iter().chain(counters::layouts(&listed)).chain(ratios).chain(answers.into_iter().flatten());
    let text: String = tables.map(|layout| render(&layout, width) + "\n").collect();
    let notes = match notes(&listed, row_count, width) {
        none if none.is_empty() && listed.len() < cells.len() => {
            paragraph(&capacity::verdicts_in_words(cells), width)
        }
        notes => notes,
    };
    text + &notes + &paragraph(&answer::sentence(cells), width)
}

/// One short row for each system instead; `None` unless the run has a saturating load and a common rate.
pub fn brief(cells: &[Cell], terminal: Option<u16>) -> Option<String> {
    let (layout, width) = (side_by_side::layout(cells)?, terminal.or(Some(side_by_side::COLUMNS)));
    Some(
        render(&layout, width)
            + &notes(cells, layout.rows.len(), width)
            + &paragraph(&answer::sentence(cells), width),
    )
}

/// The reasons for doubt, and then the causes of long tails, in fewer lines than `rows`. The reasons are named in any case.
pub(crate) fn notes(cells: &[Cell], rows: usize, width: Option<u16>) -> String {
    let mut doubted: BTreeMap<Reason, BTreeSet<&str>> = BTreeMap::new();
    for cell in cells {
        cell.reasons.iter().for_each(|reason| _ = doubted.entry(*reason).or_default().insert(&cell.system));
    }
    let all = BTreeSet::from_iter(cells.iter().map(|cell| &cell.system[..]));
    let named = |(reason, systems): (&Reason, &BTreeSet<&str>)| match *systems == all {
        true => reason.name().to_owned(),
        false => format!("{} ({})", reason.name(), Vec::from_iter(systems.iter().copied()).join(", ")),
    };
    let explained = Vec::from_iter(doubted.iter().map(|it| format!("{}: {}", named(it), it.0.meaning())));
    let fits = |text: &String| text.lines().count() < rows.max(2);
    let forms = [
        explained.iter().map(|note| paragraph(note, width)).collect(),
        paragraph(&explained.join("; "), width),
    ];
    let mut text = forms.into_iter().find(fits).unwrap_or_else(|| {
        paragraph(
            &format!("{}: the page explains these", Vec::from_iter(doubted.iter().map(named)).join(", ")),
            width,
        )
    });
    for sentence in tail::sentences(cells).lines() {
        let longer = text.clone() + &paragraph(sentence, width);
        // The answer has the causes of a single row.
        if fits(&longer) && rows > 1 {
            text = longer;
        }
    }
    text
}

fn paragraph(text: &str, width: Option<u16>) -> String {
    wrapped(text, width.map_or(usize::MAX, usize::from)) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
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
