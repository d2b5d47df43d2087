//! The change of a ratio between two runs in turns, from the intervals of both.

use super::{Measured, Quantity, ROUNDS_MIN, Shift, Side, side};
use crate::Cell;
use crate::analysis::{
    interval::{Mean, RoundRatio},
    objective::Objective,
    ratios::within_cycles,
};

/// Fewest rounds of each run in turns with which a ratio is tested.
const TURN_ROUNDS_MIN: usize = 3;

impl Measured<'_> {
    fn is_in_turns(&self, side: Side<'_>) -> bool {
        self.rounds_of(side).all(|it| it.is_in_turns() && Objective::of(it).is_none())
    }

    /// Fewest rounds with which a figure of this row can be tested.
    pub(crate) fn rounds_min(&self, side: Side<'_>) -> usize {
        if self.is_in_turns(side) { TURN_ROUNDS_MIN } else { ROUNDS_MIN }
    }

    /// The ratio of the round at this place to the same round of the base; `None` unless both have a result.
    pub(super) fn ratio(&self, own: usize, base: Side<'_>, quantity: &Quantity) -> Option<RoundRatio> {
        let other = *self.places(base).iter().find(|it| self.cells[**it].round == self.cells[own].round)?;
        let of_rows =
            RoundRatio::of_rows(self.figures[own].get(quantity)? / self.figures[other].get(quantity)?);
        Some(
            within_cycles(self.cells.iter(), [&self.cells[own], &self.cells[other]], quantity)
                .unwrap_or(of_rows),
        )
    }
}

/// `None` unless both runs have enough rounds of the row and of its base in turns.
pub(super) fn shift(
    runs: [&Measured<'_>; 2],
    [side, base]: [Side<'_>; 2],
    quantity: &Quantity,
) -> Option<Shift> {
    if !runs.iter().all(|run| run.is_in_turns(side) && run.is_in_turns(base)) {
        return None;
    }
    let rounds =
        runs.map(|run| run.places(side).iter().filter_map(|own| run.ratio(*own, base, quantity)).collect());
    shift_of_rounds(rounds, quantity)
}

/// `None` unless both runs have enough ratios.
pub(super) fn shift_of_rounds(rounds: [Vec<RoundRatio>; 2], quantity: &Quantity) -> Option<Shift> {
    if rounds.iter().any(|it| it.len() < TURN_ROUNDS_MIN) {
        return None;
    }
    let (estimate, p) = Mean::of(&rounds[1])?.since(Mean::of(&rounds[0])?)?;
    let mut shift =
        Shift::of(&rounds.map(|all| all.iter().map(|it| Some(it.value.exp())).collect()), quantity)?;
    (shift.value, shift.estimate, shift.p_of_turns) = (estimate.value, Some(estimate), Some(p));
    Some(shift)
}

/// In words, if only one run has measured a row in turns.
pub(super) fn changed_method(runs: [&Measured<'_>; 2]) -> Option<String> {
    let differs = |own: &&Cell| {
        runs[0].rounds_of(side(own)).next().is_some_and(|it| it.is_in_turns() != own.is_in_turns())
    };
    let method = match runs[1].firsts().into_iter().find(differs)?.is_in_turns() {
        true => "turns instead of continuous windows",
        false => "continuous windows instead of turns",
    };
    Some(format!("{method}, which alone may change metrics"))
}
