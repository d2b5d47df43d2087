//! What a comparison should have tested and did not. With any such gap, it does not say that nothing is worse.

use std::collections::BTreeSet;

use super::omission::{Omission, Omissions};
use super::{Figure, Measured, base::difference, pauses, shift::Finding, side};
use crate::analysis::doubt::Doubt;
use crate::analysis::{
    quantity::Nature,
    ratios::{Side, floor_of},
};
use crate::format::faults::has_struck;
use crate::{Cell, Status};

/// Why a round is no result; `None` if it is one.
pub(super) fn flaw(cell: &Cell) -> Option<&'static str> {
    let (doubt, is_missed) = (Doubt::of(&[cell]), cell.faults.iter().any(|fault| !has_struck(fault, cell)));
    if doubt.is_result() { is_missed.then_some("without a fault that was planned") } else { doubt.name() }
}

/// The gaps, each with its rows. A row that only one plan has is none, unless the second run has no result for it.
pub(super) fn all(runs: [&Measured<'_>; 2], figures: &[Figure]) -> Omissions {
    let mut gaps = Omissions::default();
    let is_control = |cell: &Cell| !cell.verdict.holds() && cell.is_as_expected();
    for side in runs[1].firsts().into_iter().map(side).filter(|it| !runs[1].rounds_of(*it).all(is_control)) {
        if let Some(gap) = lost_rounds(side, runs).or_else(|| untested(side, runs, figures)) {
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

fn untested(side: Side<'_>, runs: [&Measured<'_>; 2], figures: &[Figure]) -> Option<Omission> {
    let is_only_base = side.system == floor_of(side.system) && !runs[1].has_only_floors();
    if is_only_base || difference(side, runs).is_some() {
        return None;
    }
    let mut own = figures.iter().filter(|it| it.cell == side.cell && it.system == side.system);
    // Three rounds in turns test only ratios.
    let is_open = |it: &Figure| {
        it.quantity.nature() <= Nature::Speed && !it.is_tested() && it.absolute.finding != Finding::NoChange
    };
    let lacks_faults = |cell: &Cell| cell.fault_schedule.is_some() && cell.faults.is_empty();
    if own.clone().all(|it| it.quantity.nature() > Nature::Cost) {
        Some(without_figures(side, runs))
    } else if runs.iter().any(|run| run.rounds_of(side).any(lacks_faults)) {
        Some(Omission::NoFileOfFaults)
    } else if !own.clone().any(Figure::is_tested)
        || own.clone().all(|it| !it.absolute.has_rounds()) && own.any(is_open)
    {
        Some(Omission::FewRounds)
    } else {
        lost_figures(side, runs).or_else(|| pauses::gap(side, runs))
    }
}

/// The figures that could decide, and that most rounds of the second run no longer have.
fn lost_figures(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Option<Omission> {
    let needed = runs[0].rounds_min(side).max(runs[1].rounds_min(side));
    let paused = pauses::quantiles(runs[1], side);
    let deciding =
        runs[0].quantities(side).into_iter().filter(|it| it.nature() <= Nature::Cost && !paused.contains(it));
    let lost = deciding.filter(|quantity| {
        let [before, after] = runs.map(|run| run.values(side, quantity).iter().flatten().count());
        before >= needed && after < needed && 2 * after <= runs[1].rounds_of(side).count()
    });
    Some(Vec::from_iter(lost)).filter(|lost| !lost.is_empty()).map(Omission::LostFigures)
}

/// Why a row that both runs have has no figures.
pub(super) fn without_figures(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Omission {
    let lost = (0..2).rfind(|run| runs[*run].rounds_of(side).all(|cell| flaw(cell).is_some()));
    lost.map_or(Omission::NoFigure, |run| Omission::NoResult { run, flaws: flaws(side, runs[run]) })
}

fn flaws(side: Side<'_>, run: &Measured<'_>) -> Vec<&'static str> {
    Vec::from_iter(BTreeSet::from_iter(run.rounds_of(side).filter_map(flaw)))
}
