//! The table with which every run ends, and with which its report begins: one row for each system or setting, in 80 columns.

mod faults;
mod loads;
pub(crate) mod names;
mod remarks;
mod sites;

use std::collections::{BTreeMap, BTreeSet};

use self::names::Names;
pub(crate) use self::remarks::remarks;
use crate::analysis::{
    capacity::{Capacity, capacities},
    objective::Objective,
    parameters::{counted, shared_parameters, usual_and_exceptions},
    ratios::floor_of,
    view::Line,
};
use crate::format::{metrics::VERDICT, numbers::count, origin::Origin};
use crate::tables::{
    answer,
    layout::Layout,
    table::{fits, natural_width},
    what_if,
};
use crate::{Cell, Verdict};

/// Width of the table, in characters.
pub const COLUMNS: u16 = 80;

/// The table for this width; `None` if nothing was measured.
pub(crate) fn layout(all: &[Cell], width: u16) -> Option<Layout> {
    let cells = &plain(all);
    let with = |names| {
        let form = Form { names, width };
        if has_faults(cells) { faults::layout(cells, form) } else { loads::layout(cells, form) }
    };
    let layout = sites::layout(cells)
        .or_else(|| with(Names::Apart).filter(|layout| fits(layout, width)))
        .or_else(|| with(Names::Joined));
    Some(layout?.labelled(&Origin::of(all)))
}

#[derive(Clone, Copy)]
struct Form {
    names: Names,
    width: u16,
}

/// Whether faults were planned. The overload at the end of a search does not count.
pub(crate) fn has_faults(cells: &[Cell]) -> bool {
    cells.iter().any(|it| it.fault_schedule.is_some() && !it.faults.is_empty() && Objective::of(it).is_none())
}

/// The rows that the table is made of. Those with a doubled resource have a sentence instead.
pub(crate) fn plain(all: &[Cell]) -> Vec<Cell> {
    all.iter().filter(|cell| what_if::is_plain(cell)).cloned().collect()
}

/// The answer of the run, and whether its histories were correct.
pub(crate) fn conclusion(cells: &[Cell]) -> String {
    let answer = answer::sentence(cells);
    let Some(first) = cells.first().filter(|_| cells.iter().all(Cell::is_as_expected)) else { return answer };
    let (count, noun) = (cells.len(), Origin::of(cells).noun());
    let subject = if count == 1 { format!("The {noun}") } else { format!("All {count} {noun}s") };
    let check = if cells.iter().any(|cell| !cell.verdict.holds()) {
        format!("{subject} had the expected verdict.")
    } else if cells.iter().all(|cell| cell.verdict == first.verdict) {
        format!("{subject} passed the consistency check ({}).", first.verdict.name())
    } else {
        format!("{subject} passed the consistency check.")
    };
    // The answer of a study only counts its verdicts.
    if cells.iter().any(Cell::is_service) { format!("{answer} {check}") } else { check }
}

/// Whether verdicts need a column. One that all rows share, and that holds, stands in the conclusion.
fn shows_verdicts(mut verdicts: impl Iterator<Item = Verdict>) -> bool {
    verdicts.next().is_some_and(|first| !first.holds() || verdicts.any(|other| other != first))
}

/// Removes the columns with these headings, the first ones first, until no text is wrapped. Verdicts that hold go only if even wrapping
/// leaves no room.
fn narrowed(mut layout: Layout, headings: &[&str], cells: &[Cell], width: u16) -> Layout {
    for heading in headings {
        if natural_width(&layout) > width.into() {
            remove_column(&mut layout, heading);
        }
    }
    if !fits(&layout, width) && cells.iter().all(|cell| cell.verdict.holds()) {
        remove_column(&mut layout, VERDICT.heading);
    }
    layout
}

fn remove_column(layout: &mut Layout, heading: &str) {
    if let Some(column) = layout.headings.iter().position(|it| it == heading) {
        layout.headings.remove(column);
        layout.rows.iter_mut().for_each(|row| _ = row.remove(column));
    }
}

/// What a table leaves out that has so many rows of the full tables, and so many failed operations. Each sentence ends with a space.
fn omissions(cells: &[Cell], rows_shown: usize, failed_shown: u64) -> String {
    let lines = Line::fixed(cells);
    let failed: u64 = lines.iter().map(|line| line.failed()).sum();
    let mut text = String::new();
    if failed > failed_shown {
        text += &format!("In all, {} operations failed. ", count(failed as f64));
    }
    match (lines.len() + capacities(cells).len()).saturating_sub(rows_shown) {
        0 => text,
        1 => text + "--all has one more row. ",
        more => format!("{text}--all has {more} more rows. "),
    }
}

/// How the rounds of these rows are joined, and the parameters that they share: `Medians of 3 rounds; values of 256 B, 10k keys.`
fn conditions(cells: &[Cell]) -> String {
    let fixed = Line::fixed(cells).into_iter().map(|line| line.repeats);
    let rounds = BTreeSet::from_iter(fixed.chain(capacities(cells).iter().map(Capacity::rounds)));
    let rounds = match (rounds.first(), rounds.last()) {
        (Some(fewest), Some(most)) if fewest < most => format!("Medians of {fewest} to {most} rounds"),
        (_, Some(rounds @ 2..)) => format!("Medians of {rounds} rounds"),
        _ => "One round".to_owned(),
    };
    // The overload at the end of a search is no parameter of its row.
    let own = cells.iter().filter(|cell| Objective::of(cell).is_none() || cell.fault_schedule.is_none());
    let parts = [replicas(cells), shared_parameters(own)];
    match Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ") {
        shared if shared.is_empty() => format!("{rounds}."),
        shared => format!("{rounds}; {shared}."),
    }
}

/// `3 replicas (pbft: 4 replicas)`, without the baseline. Empty if a system has several sizes, which its rows then name.
fn replicas(cells: &[Cell]) -> String {
    let replicated = cells.iter().filter(|it| it.system != floor_of(&it.system) && it.replicas > 0);
    let sizes = BTreeMap::from_iter(replicated.map(|it| ((&it.system, it.replicas), it)));
    if BTreeSet::from_iter(sizes.keys().map(|(system, _)| system)).len() < sizes.len() {
        return String::new();
    }
    let words = usual_and_exceptions(&Vec::from_iter(sizes.into_values()), |it| {
        counted(&it.replicas.to_string(), "replica")
    });
    words.replace('`', "")
}

#[cfg(test)]
mod tests;
