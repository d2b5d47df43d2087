//! Quantiles that pauses of a host machine have set. Their rounds have no value, so they neither prove a change nor rule one out.

use std::collections::BTreeSet;

use super::measured::{Measured, side};
use super::omission::{listed, name};
use crate::analysis::{
    quantity::{Nature, Quantity},
    ratios::Side,
};

/// The quantiles of a row that could decide, and that pauses have set in a round of this run.
pub(super) fn quantiles(run: &Measured<'_>, side: Side<'_>) -> BTreeSet<Quantity> {
    let mut paused = BTreeSet::new();
    for cell in run.rounds_of(side) {
        let deciding = Quantity::compared(cell, false).filter(|it| it.nature_in(cell) <= Nature::Speed);
        paused.extend(deciding.filter(|it| it.is_paused(cell)));
    }
    paused
}

/// The rows with such quantiles, in words.
pub(super) fn sentence(runs: [&Measured<'_>; 2]) -> Option<String> {
    let (mut rows, mut names) = (Vec::new(), BTreeSet::new());
    for side in runs[1].firsts().into_iter().map(side) {
        let paused = Vec::from_iter(runs.iter().flat_map(|run| quantiles(run, side)));
        rows.extend((!paused.is_empty()).then(|| name(side)));
        names.extend(paused.iter().map(Quantity::name));
    }
    let names = Vec::from_iter(names).join(" and ");
    (!rows.is_empty()).then(|| {
        format!(
            "pauses of the machine, which set the {names} of {}, so those rounds prove no change",
            listed(&rows)
        )
    })
}
