//! Whether the turns of a run agree with its rows, and with each other.

use std::collections::BTreeMap;

use crate::format::{
    run_dir::TURNS_FILE,
    turn::{Totals, Turn},
};
use crate::{Cell, Run, RunError};

/// The relative difference that rounding may cause in a throughput.
const ROUNDING: f64 = 0.001;

pub(super) fn problems(run: &Run) -> Result<Vec<String>, RunError> {
    let (mut all, mut cycles, mut problems) = (run.turns()?, BTreeMap::new(), Vec::new());
    for cell in &run.cells {
        let turns = all.remove(&cell.key()).unwrap_or_default();
        let differs = turns.iter().any(|it| {
            let own = (cell.round, it.is_replaced);
            *cycles.entry(it.cycle).or_insert(own) != own
        });
        let what = problem(cell, &turns).or(differs
            .then_some("differs from another row in the round of a cycle, or in whether it was replaced"));
        problems.extend(what.map(|what| format!("{TURNS_FILE}: {} {what}", cell.key())));
    }
    problems.extend(all.keys().map(|key| format!("{TURNS_FILE}: {key} has no row in cells.csv")));
    Ok(problems)
}

fn problem(cell: &Cell, turns: &[Turn]) -> Option<&'static str> {
    let totals = Totals::of(turns);
    let operations: f64 = turns.iter().filter(|it| !it.is_replaced).map(|it| it.operations as f64).sum();
    let adds_up = totals.zip(cell.throughput_per_s).is_none_or(|(totals, per_s)| {
        (per_s * totals.length_ns as f64 / 1e9 - operations).abs() <= (ROUNDING * operations).max(0.5)
    });
    let checks = [
        (totals == cell.in_turns, "has turns whose number or length is not that in cells.csv"),
        (adds_up, "has turns that do not add up to its throughput"),
        (
            turns.is_sorted_by(|a, b| a.cycle < b.cycle) && turns.iter().all(|it| it.cycle > 0),
            "has cycles that do not rise from 1",
        ),
        (
            turns.iter().all(|it| it.deferred_ns <= it.length_ns),
            "has a turn that is shorter than its deferred work",
        ),
        (turns.iter().all(|it| it.p50_ns <= it.max_ns), "has a turn whose quantiles do not rise"),
        (
            turns.iter().all(|it| !it.is_replaced || it.noise.is_some()),
            "has a turn that was replaced without noise",
        ),
    ];
    checks.into_iter().find(|(holds, _)| !holds).map(|(_, what)| what)
}
