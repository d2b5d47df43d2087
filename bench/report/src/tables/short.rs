//! The table with which every run ends, and with which its report begins: one row for each system or setting, in 80 columns.

mod faults;
mod loads;
pub(crate) mod names;
mod profile;
mod remarks;
mod sites;
mod sizes;
mod slo;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use self::names::Names;
pub(crate) use self::remarks::remarks;
use crate::View;
use crate::analysis::{
    capacity::Capacity,
    objective::Objective,
    parameters::{counted, parameters_in_words, usual_and_exceptions},
    ratios::floor_of,
};
use crate::format::{metrics::VERDICT, numbers::count};
use crate::tables::{
    answer,
    layout::Layout,
    table::{fits, natural_width},
    what_if,
};
use crate::{Cell, Verdict};

/// Width of the table, in characters.
pub(crate) const COLUMNS: u16 = 80;

/// The table for this width; `None` if nothing was measured.
pub(crate) fn layout(all: &View<'_>, width: u16) -> Option<Layout> {
    let view = &plain(all);
    if has_faults(view) {
        table(&view.only(|cell| !is_calm(cell)), all, width)
    } else {
        table(view, all, width)
    }
}

fn is_calm(cell: &Cell) -> bool {
    cell.fault_schedule.is_none()
}

fn table(view: &View<'_>, all: &View<'_>, width: u16) -> Option<Layout> {
    let with = |names| {
        let form = Form { names, width };
        if has_faults(view) { faults::layout(view, form) } else { loads::layout(view, form) }
    };
    let layout = sites::layout(view)
        .or_else(|| with(Names::Apart).filter(|layout| fits(layout, width)))
        .or_else(|| with(Names::Joined));
    Some(layout?.labelled(&all.origin))
}

/// The tables that follow it, for the cells without faults beside those with some, an SLO, a mix of value sizes and a profile.
pub(crate) fn supplements(all: &View<'_>, width: u16) -> Vec<Layout> {
    let view = &plain(all);
    let tables = slo::layout(view, width)
        .into_iter()
        .chain(sizes::layout(view, width))
        .chain(profile::layouts(view, width));
    let calm =
        (has_faults(view) && view.cells().any(is_calm)).then(|| table(&view.only(is_calm), all, width));
    calm.flatten().into_iter().chain(tables.map(|layout| layout.labelled(&all.origin))).collect()
}

#[derive(Clone, Copy)]
struct Form {
    names: Names,
    width: u16,
}

/// Whether faults were planned. The overload at the end of a search does not count.
pub(crate) fn has_faults(view: &View<'_>) -> bool {
    view.cells().any(|it| it.fault_schedule.is_some() && !it.faults.is_empty() && Objective::of(it).is_none())
}

/// The rows that the table is made of. Those with a doubled resource have a sentence instead.
pub(crate) fn plain<'v, 'a>(all: &'v View<'a>) -> Cow<'v, View<'a>> {
    all.only(what_if::is_plain)
}

/// The answer of the run, and whether its histories were correct.
pub(crate) fn conclusion(view: &View<'_>) -> String {
    let answer = slo::misses(view) + &answer::sentence(view);
    let Some(first) = view.cells().next().filter(|_| view.cells().all(Cell::is_as_expected)) else {
        return answer;
    };
    let (count, noun) = (view.cells.len(), view.origin.noun());
    let subject = if count == 1 { format!("The {noun}") } else { format!("All {count} {noun}s") };
    let check = if view.cells().any(|cell| !cell.verdict.holds()) {
        format!("{subject} had the expected verdict.")
    } else if view.cells().all(|cell| cell.verdict == first.verdict) {
        format!("{subject} passed the consistency check ({}).", first.verdict.name())
    } else {
        format!("{subject} passed the consistency check.")
    };
    // The answer of a study only counts its verdicts.
    if view.cells().any(Cell::is_service) { format!("{answer} {check}") } else { check }
}

/// Whether verdicts need a column. One that all rows share, and that holds, stands in the conclusion.
fn shows_verdicts(mut verdicts: impl Iterator<Item = Verdict>) -> bool {
    verdicts.next().is_some_and(|first| !first.holds() || verdicts.any(|other| other != first))
}

/// Removes the columns with these headings, the first ones first, until no text is wrapped. Verdicts that hold go only if even wrapping
/// leaves no room.
fn narrowed(mut layout: Layout, headings: &[&str], view: &View<'_>, width: u16) -> Layout {
    for heading in headings {
        if natural_width(&layout) > width.into() {
            remove_column(&mut layout, heading);
        }
    }
    if !fits(&layout, width) && view.cells().all(|cell| cell.verdict.holds()) {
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
fn omissions(view: &View<'_>, rows_shown: usize, failed_shown: u64) -> String {
    let lines = view.fixed();
    let failed: u64 = lines.iter().map(|line| line.failed()).sum();
    let mut text = String::new();
    if failed > failed_shown {
        text += &format!("In all, {} operations failed. ", count(failed as f64));
    } else if failed < failed_shown {
        text += &format!(
            "Overlapping faults share their failures, of {} operations in all. ",
            count(failed as f64)
        );
    }
    match (lines.len() + view.capacities().len()).saturating_sub(rows_shown) {
        0 => text,
        1 => text + "--all has one more row. ",
        more => format!("{text}--all has {more} more rows. "),
    }
}

/// How the rounds of these rows are joined, and the parameters that they share: `Medians of 3 rounds; values of 256 B, 10k keys.`
fn conditions(view: &View<'_>) -> String {
    let fixed = view.fixed().iter().map(|line| line.repeats);
    let rounds = BTreeSet::from_iter(fixed.chain(view.capacities().iter().map(Capacity::rounds)));
    let rounds = match (rounds.first(), rounds.last()) {
        (Some(fewest), Some(most)) if fewest < most => format!("Medians of {fewest} to {most} rounds"),
        (_, Some(rounds @ 2..)) => format!("Medians of {rounds} rounds"),
        _ => "One round".to_owned(),
    };
    // The overload at the end of a search is no parameter of its row.
    let own = view.cells().filter(|cell| Objective::of(cell).is_none() || cell.fault_schedule.is_none());
    let parts = [replicas(view), parameters_in_words(own)];
    match Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ") {
        shared if shared.is_empty() => format!("{rounds}."),
        shared => format!("{rounds}; {shared}."),
    }
}

/// `3 replicas (pbft: 4 replicas)`, without the baseline. Empty if a system has several sizes, which its rows then name.
fn replicas(view: &View<'_>) -> String {
    let replicated = view.cells().filter(|it| it.system != floor_of(&it.system) && it.replicas > 0);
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
