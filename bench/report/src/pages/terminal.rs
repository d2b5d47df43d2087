//! A run for the terminal: its tables, fewer notes than rows, and the answer. The page has all notes.

use crate::analysis::{capacity::verdicts_in_words, objective::Objective, sites::Sited};
use crate::tables::{
    answer,
    builder::Extent,
    capacity, counters, fault_table, groups,
    layout::Layout,
    lost_sites,
    notes::{disturbances, notes, paragraph},
    ratio_table::{self, RatioTable},
    server, side_by_side, sites,
    table::render,
    usage, what_if,
};
use crate::{Cell, charts::load, format::extras::Extras, format::origin::Origin};

/// With the path of the page, these make fewer than 40.
const SCREEN_LINES: usize = 38;
/// The rows that a table keeps, however narrow the terminal is.
const ROWS_MIN: usize = 5;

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

/// The answer, and then the tables that support it as far as they fit on a screen. `None` unless all rows have a fixed load from clients at
/// several sites and the expected verdict, and either all lose sites or none has a fault.
pub fn of_sites(cells: &[Cell], width: Option<u16>) -> Option<String> {
    let suits = |cell: &Cell| {
        let sites = Extras::of(cell).by_site;
        let are_losses = sites.len() > 1 && sites[0].losses.len() == cell.faults.len();
        let is_alike = cell.faults.is_empty() == cells[0].faults.is_empty();
        are_losses
            && is_alike
            && what_if::is_plain(cell)
            && Objective::of(cell).is_none()
            && cell.is_as_expected()
    };
    let mut all = if cells.iter().all(suits) { Sited::all(cells) } else { Vec::new() };
    let limit = |it: &Sited<'_>| {
        Some((it.row.first.prediction()?.bottleneck.filter(|it| it.is_saturated)?.sentence, it.name.clone()))
    };
    let limits = Vec::from_iter(all.iter().filter_map(limit));
    for it in &mut all {
        let remark = it.row.doubt().remark();
        it.name += &remark;
        it.name_without_faults += &remark;
    }
    let limits = match &limits[..] {
        [] => String::new(),
        [(sentence, name)] => format!(" {name} is {sentence}."),
        [(sentence, name), ..] => format!(" {} rows do not keep up; {name} is {sentence}.", limits.len()),
    };
    let last = format!("{}.{limits} More: qlab report RUN", verdicts_in_words(cells));
    let (first, last) = (ending(cells, width), format!("\n{}", paragraph(&last, width)));
    let table = |layout: &Layout| format!("\n{}", render(layout, width));
    let lines =
        |texts: &[&String]| texts.iter().chain([&&first, &&last]).map(|it| it.lines().count()).sum::<usize>();
    let losses = lost_sites::worst(&all);
    let medians = sites::side_by_side(&all).filter(|_| losses.is_none()).map(|it| table(&it));
    let mut main = losses.or_else(|| (!all.is_empty()).then(|| sites::means(&all)))?;
    let (rows, caption) = (main.rows.len(), main.caption.clone());
    while main.rows.len() > ROWS_MIN && lines(&[&table(&main)]) > SCREEN_LINES {
        main.rows.truncate((main.rows.len() - 1).min(SCREEN_LINES));
        main.caption = format!("The first {} of {rows} rows. {caption}", main.rows.len());
    }
    let main = table(&main);
    let medians = medians.filter(|medians| lines(&[&main, medians]) <= SCREEN_LINES).unwrap_or_default();
    Some(format!("{first}{main}{medians}{last}"))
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
