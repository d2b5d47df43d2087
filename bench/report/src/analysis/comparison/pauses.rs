//! Quantiles that pauses of a host machine have set. They prove no change, and must not hide one either.

use std::collections::BTreeSet;

use super::omission::{Omission, listed, name};
use super::{Measured, side};
use crate::analysis::{
    quantity::{Nature, Quantity},
    ratios::Side,
};
use crate::spread::Spread;

/// A tail latency differs between runs by up to this factor.
const TAIL_FACTOR_MAX: f64 = 2.0;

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

/// The gap of a row whose own quantile is far above one of the first run, although pauses have left too few rounds for a test.
pub(super) fn gap(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Option<Omission> {
    let mut paused = quantiles(runs[0], side);
    paused.extend(quantiles(runs[1], side));
    paused.retain(|quantity| {
        let is_tested = runs
            .iter()
            .all(|run| run.values(side, quantity).iter().flatten().count() >= run.rounds_min(side));
        // A round in which pauses are most of the quantile shows nothing.
        let own_ns = |cell| {
            let (ns, added_ns) = (quantity.of(cell)?, quantity.added_by_pauses_ns(cell).unwrap_or(0) as f64);
            Some(if 2.0 * added_ns < ns { ns - added_ns } else { 0.0 })
        };
        let before = Spread::of(runs[0].rounds_of(side).filter_map(|cell| quantity.of(cell)));
        let both = before.zip(Spread::of(runs[1].rounds_of(side).filter_map(own_ns)));
        !is_tested && both.is_some_and(|(before, after)| after.median > TAIL_FACTOR_MAX * before.median)
    });
    (!paused.is_empty()).then(|| Omission::Paused(paused.into_iter().collect()))
}
