//! The ratios of a run as data, and whether they are precise enough to end it.

use serde::Serialize;

use crate::View;
use crate::analysis::capacity::Capacity;
use crate::analysis::quantity::Quantity;
use crate::analysis::ratios::{Basis, Compared};
use crate::analysis::view::pairs;
use crate::tables::side_by_side;

/// Fewest rounds whose intervals may end a run.
const DECIDING_ROUNDS_MIN: u32 = 3;
/// The rounds that follow those.
const CONFIRMING_ROUNDS: u32 = 2;

/// A figure of one row, divided by that of another.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ListedRatio {
    pub(crate) cell: String,
    pub(crate) system: String,
    pub(crate) base_cell: String,
    pub(crate) base_system: String,
    pub(crate) figure: String,
    pub(crate) ratio: f64,
    pub(crate) low: Option<f64>,
    pub(crate) high: Option<f64>,
    pub(crate) interval_from: Option<Basis>,
    pub(crate) rounds: usize,
    pub(crate) cycles: Option<usize>,
    pub(crate) usable: bool,
}

/// The ratios that any table of these rows has, and those between the cells of each system.
pub fn ratios(view: &View<'_>) -> Vec<ListedRatio> {
    let listed = |it: Compared| {
        let (ratio, interval, usable, [side, base]) = (it.value()?, it.interval(), it.is_usable(), it.rows);
        Some(ListedRatio {
            cell: side.cell,
            system: side.system,
            base_cell: base.cell,
            base_system: base.system,
            figure: it.metric.id(),
            ratio,
            low: interval.map(|it| it.0),
            high: interval.map(|it| it.1),
            interval_from: it.basis,
            rounds: it.pairs,
            cycles: it.cycles,
            usable,
        })
    };
    all(view).into_iter().filter_map(listed).collect()
}

fn all(view: &View<'_>) -> Vec<Compared> {
    let rows = pairs::all(view, |_| true).into_iter().flat_map(|table| table.rows);
    let mut all = Vec::from_iter(rows.flat_map(|row| row.ratios));
    for ratio in side_by_side::ratios(view) {
        if !all.iter().any(|it| it.rows == ratio.rows && it.metric == ratio.metric) {
            all.push(ratio);
        }
    }
    all.retain(|it| it.pairs > 0);
    all
}

/// How far the widest interval reaches from its ratio, as a share: of the throughputs of closed loops, and the p50 of open ones. `None` if
/// one has a single round or no interval. Without such a ratio, it is that of the capacities.
pub fn reach(view: &View<'_>) -> Option<f64> {
    let mut awaited = all(view);
    awaited.retain(|it| [Quantity::THROUGHPUT, Quantity::P50].contains(&it.metric));
    if awaited.is_empty() {
        let reach = |it: &Capacity<'_>| {
            it.estimate().filter(|_| it.has_confidence()).map(|it| (it.interval.end() - it.value).exp_m1())
        };
        return view
            .capacities()
            .iter()
            .map(reach)
            .collect::<Option<Vec<f64>>>()?
            .into_iter()
            .reduce(f64::max);
    }
    let reach = |it: Compared| {
        let (value, (low, high)) = (it.value()?, it.interval().filter(|_| it.pairs > 1)?);
        Some((high / value - 1.0).max(1.0 - low / value))
    };
    awaited.into_iter().map(reach).collect::<Option<Vec<f64>>>()?.into_iter().reduce(f64::max)
}

/// Whether a run may end after these rounds: its [`reach`] is within `precision`, and already was two rounds ago. It needs five rounds.
pub fn is_precise(view: &View<'_>, precision: f64) -> bool {
    may_stop(view.cells().map(|it| it.round).max().unwrap_or(0), |rounds| {
        reach(&view.only(|it| it.round <= rounds)).is_some_and(|it| it <= precision)
    })
}

/// A run that ended at its first narrow interval would prefer rounds that agree by chance.
pub(crate) fn may_stop(rounds: u32, is_narrow_after: impl Fn(u32) -> bool) -> bool {
    rounds >= DECIDING_ROUNDS_MIN + CONFIRMING_ROUNDS
        && is_narrow_after(rounds - CONFIRMING_ROUNDS)
        && is_narrow_after(rounds)
}
