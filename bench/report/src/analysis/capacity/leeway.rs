//! How much a capacity depends on the exact SLO.
//!
//! A tail latency differs between runs by a factor of two. Where it rises slowly with the load, that moves a capacity far, although the
//! system is the same.

use super::{Capacity, Obstacle};
use crate::Cell;

/// A latency within so many times the SLO has nearly kept it.
const NEAR_FACTOR: u64 = 2;

impl Capacity<'_> {
    /// The logarithm of the factor between the capacity and the highest rate that has nearly kept the SLO in any round.
    pub(crate) fn leeway(&self, cells: &[Cell]) -> f64 {
        let is_own = |cell: &&Cell| {
            cell.system == self.system
                && cell.fault_schedule.is_none()
                && cell.series().as_ref() == Some(&self.cell)
        };
        let has_nearly_passed = |cell: &&Cell| {
            matches!(
                Obstacle::of(cell, self.objective),
                None | Some(Obstacle::Latency | Obstacle::HostMachine | Obstacle::Pauses)
            ) && self
                .objective
                .measured_ns(cell)
                .is_some_and(|ns| ns <= NEAR_FACTOR * self.objective.limit_ns())
        };
        let rates =
            cells.iter().filter(is_own).filter(has_nearly_passed).filter_map(|cell| cell.offered_per_s);
        rates
            .reduce(f64::max)
            .zip(self.passed_per_s())
            .map_or(0.0, |(highest, own)| (highest / own).ln().max(0.0))
    }
}
