//! What a comparison should have tested and did not. With any such gap, it does not say that nothing is worse.

use std::collections::{BTreeMap, BTreeSet};

use super::base::difference;
use super::figure::Figure;
use super::measured::{Measured, flaw, side};
use super::omission::{Omission, Omissions};
use super::pauses;
use crate::analysis::{
    quantity::Quantity,
    ratios::{Side, floor_of},
};
use crate::{Cell, Status};

/// The primary figures that the first run has of a row and the second lacks, by cell and system.
pub(super) type Lost = BTreeMap<(String, String), Vec<Quantity>>;

/// The gaps, each with its rows. A row that only one plan has is none, unless the second run has no result for it.
pub(super) fn all(runs: [&Measured<'_>; 2], figures: &[Figure], lost: &Lost) -> Omissions {
    let mut gaps = Omissions::default();
    let is_control = |cell: &Cell| !cell.verdict.holds() && cell.is_as_expected();
    for side in runs[1].firsts().into_iter().map(side).filter(|it| !runs[1].rounds_of(*it).all(is_control)) {
        if let Some(gap) = lost_rounds(side, runs).or_else(|| untested(side, runs, figures, lost)) {
            gaps.add(gap, side);
        }
    }
    // A table without a folder has no name, and no status.
    if !runs[1].manifest.run.is_empty() && runs[1].manifest.status != Status::Complete {
        for side in
            runs[0].firsts().into_iter().map(side).filter(|it| runs[1].rounds_of(*it).next().is_none())
        {
            gaps.add(Omission::EndedEarly, side);
        }
    }
    gaps
}

/// Leaving out the rounds that are no result would pass a system that fails in every second one.
fn lost_rounds(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Option<Omission> {
    let [(lost_before, before), (lost, all)] =
        runs.map(|run| (run.rounds_of(side).filter_map(flaw).count(), run.rounds_of(side).count()));
    if lost == all {
        return Some(without_figures(side, runs));
    }
    let is_wrong = runs[1].rounds_of(side).any(|cell| !cell.verdict.holds());
    (is_wrong || lost * before > lost_before * all).then(|| Omission::LostRounds {
        flaws: flaws(side, runs[1]),
        lost,
        all,
    })
}

fn untested(side: Side<'_>, runs: [&Measured<'_>; 2], figures: &[Figure], lost: &Lost) -> Option<Omission> {
    let is_only_base = side.system == floor_of(side.system) && !runs[1].has_only_floors();
    if is_only_base || difference(side, runs).is_some() {
        return None;
    }
    let own = Vec::from_iter(figures.iter().filter(|it| it.cell == side.cell && it.system == side.system));
    let mut paused = Vec::from_iter(&pauses::quantiles(runs[0], side) | &pauses::quantiles(runs[1], side));
    paused.retain(|quantity| own.iter().all(|it| it.quantity != *quantity));
    let lacks_faults = |cell: &Cell| cell.fault_schedule.is_some() && cell.faults.is_empty();
    let mut times = own.iter().filter(|it| it.is_primary() && it.quantity.is_tested()).peekable();
    if !paused.is_empty() {
        Some(Omission::Paused(paused))
    } else if times.peek().is_none() {
        Some(without_figures(side, runs))
    } else if runs.iter().any(|run| run.rounds_of(side).any(lacks_faults)) {
        Some(Omission::NoFileOfFaults)
    } else if !times.any(|it| it.is_tested()) {
        Some(Omission::FewRounds { needed: runs[0].rounds_min(side).max(runs[1].rounds_min(side)) })
    } else {
        lost.get(&(side.cell.to_owned(), side.system.to_owned())).cloned().map(Omission::LostFigures)
    }
}

/// Why a row that both runs have has no figures.
pub(super) fn without_figures(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Omission {
    let lost = (0..2).rfind(|run| runs[*run].rounds_of(side).all(|cell| flaw(cell).is_some()));
    lost.map_or(Omission::NoFigure, |run| Omission::NoResult { run, flaws: flaws(side, runs[run]) })
}

fn flaws(side: Side<'_>, run: &Measured<'_>) -> Vec<&'static str> {
    Vec::from_iter(BTreeSet::from_iter(run.rounds_of(side).filter_map(flaw)))
}
