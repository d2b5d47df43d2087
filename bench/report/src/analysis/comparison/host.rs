//! Whether the host machine explains a change that no ratio to a base has decided.
//!
//! The floors of a run show by how much its host machine was slower, also for the cells without a floor. A time may have grown by anything
//! from nothing, if timers make it, to that much.

use std::collections::BTreeMap;
use std::f64::consts::LN_2;

use super::{Change, Figure, shift::Finding};
use crate::analysis::{
    quantity::{Nature, PAUSE_NS, Quantity},
    ratios::floor_of,
};
use crate::spread::Spread;
use crate::statistics::Estimate;

/// A change of so many thresholds is large.
const LARGE_THRESHOLDS: f64 = 2.0;

/// For each figure of a floor, the logarithms of the factors by which it became worse in its cells.
type Losses = BTreeMap<Quantity, Vec<f64>>;

/// Judges the figures of the systems under test. Floors are among those only if `has_only_floors`, and `controls` never are.
pub(super) fn judge(figures: &mut [Figure], controls: &[&str], has_only_floors: bool) {
    let is_gauge = |figure: &Figure| figure.is_of_floor() && !has_only_floors;
    let mut floors = BTreeMap::<&str, Losses>::new();
    for it in figures.iter().filter(|it| is_gauge(it) && it.absolute.has_rounds()) {
        let losses = floors.entry(floor_of(&it.system)).or_default();
        losses.entry(it.quantity.clone()).or_default().push(it.quantity.loss(it.absolute.value));
    }
    for figure in figures.iter_mut().filter(|it| !is_gauge(it) && !controls.contains(&&it.system[..])) {
        let of_host = floors.get(floor_of(&figure.system)).and_then(|it| of_host(it, &figure.quantity));
        figure.judge(of_host);
    }
}

/// The losses of a floor in its typical figures, and in this one if the stalls of the host machine move it.
fn of_host(floor: &Losses, own: &Quantity) -> Option<Spread> {
    let follows_host = matches!(own.nature(), Nature::Speed | Nature::Detail);
    let gauges =
        floor.iter().filter(|(quantity, _)| quantity.is_typical() || follows_host && *quantity == own);
    Spread::of(gauges.filter_map(|(_, losses)| Some(Spread::of(losses.iter().copied())?.median)))
}

impl Figure {
    /// Whether its ratio to the base is far worse, and would be shown to be if it were the only figure.
    fn has_large_loss(&self) -> bool {
        let Some((_, shift)) = &self.relative else { return false };
        self.quantity.loss(shift.value) > LARGE_THRESHOLDS * self.threshold
            && shift.interval().is_some_and(Estimate::is_significant)
    }

    /// Whether the base of its own cell has lost about as much, which says more than the floors of all cells do.
    fn follows_base(&self) -> bool {
        self.relative.as_ref().is_some_and(|(_, it)| self.quantity.loss(it.value) <= self.threshold)
    }

    /// Whether queues can explain the change of a wait, given the least and the largest loss of the floors. On a slower host they lengthen
    /// a short wait by more than the floors show.
    fn may_be_queueing(&self, least: f64, most: f64) -> bool {
        let [before, after] = self.absolute.medians();
        let change_of_host = if after > before { most } else { -least };
        change_of_host > self.threshold && (after - before).abs() <= PAUSE_NS
    }

    fn judge(&mut self, of_host: Option<Spread>) {
        let (least, most) = of_host.map_or((0.0, 0.0), |it| (it.min.min(0.0), it.max.max(0.0)));
        let (quantity, shift) = (&self.quantity, &self.absolute);
        let beyond_host = match (shift.finding, quantity.loss(shift.value)) {
            (Finding::Worse, loss) if loss > most + self.threshold => Change::Worse,
            (Finding::Better, loss) if loss < least - self.threshold => Change::Better,
            _ => Change::None,
        };
        self.has_floor = of_host.is_some();
        match self.rule {
            Nature::Failure => {
                // Most rounds fail far more than any did before, but not all, or chance could do that in so many figures.
                let ([before, after], factor) = (shift.spreads, (most + LN_2).exp());
                self.change = beyond_host;
                self.is_unexplained = beyond_host == Change::None
                    && shift.has_rounds()
                    && after.median > factor * before.max + quantity.slack();
            }
            Nature::Wait if self.has_floor && !self.may_be_queueing(least, most) => self.change = beyond_host,
            Nature::Wait | Nature::Speed => {
                let is_open = self.relative.as_ref().is_none_or(|(_, it)| it.finding.rounds().is_some());
                self.is_unexplained = is_open
                    && (beyond_host == Change::Worse && !self.follows_base() || self.has_large_loss());
            }
            Nature::Detail => {
                self.is_unexplained =
                    beyond_host == Change::Worse && shift.has_rounds() && shift.distance() > most + LN_2
            }
            Nature::Cost | Nature::Context => {}
        }
    }
}
