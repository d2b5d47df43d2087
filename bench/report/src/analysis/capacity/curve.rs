//! The limit that a run's curve of latency over fixed rates puts on a capacity. Without it, a chart could show a system far above its SLO at
//! a rate below the capacity in the table.

use std::collections::BTreeMap;

use super::Obstacle;
use crate::Cell;
use crate::analysis::objective::Objective;
use crate::format::pauses::has_set;
use crate::spread::Spread;

/// The rate from which on the curve of a search's system misses the objective, in the median of the rounds. `None` without such a rate, and
/// without a curve. `windows` are the rows of the search, and `fixed` those outside of searches.
pub(super) fn late_per_s(windows: &[&Cell], objective: Objective, fixed: &[&Cell]) -> Option<f64> {
    let searched = windows.first()?;
    let mut by_cell = BTreeMap::<&str, Vec<(f64, f64)>>::new();
    for cell in fixed.iter().filter(|it| it.system == searched.system && it.fault_schedule.is_none()) {
        if let (Some(per_s), Some((per_mille, Some(ns)))) = (cell.offered_per_s, objective.among_usual(cell))
            && !has_set(cell.pauses.added_ns(per_mille), ns as f64)
            && Obstacle::of(cell, objective).is_none_or(Obstacle::is_of_system)
            && cell.differs_only_in_load(searched)
        {
            by_cell.entry(&cell.cell).or_default().push((per_s, ns as f64));
        }
    }
    let point = |rounds: &Vec<(f64, f64)>| {
        let (rate, latency) =
            (Spread::of(rounds.iter().map(|it| it.0))?, Spread::of(rounds.iter().map(|it| it.1))?);
        Some((rate.median, latency.median > objective.limit_ns() as f64))
    };
    let points = Vec::from_iter(by_cell.values().filter_map(point));
    let kept_per_s = points.iter().filter(|(_, is_late)| !is_late).map(|it| it.0).fold(0.0, f64::max);
    // A system that batches is late below all rates that pass, which its search shows too.
    let rates = |has_passed| {
        let own = windows.iter().filter(move |it| Obstacle::of(it, objective).is_none() == has_passed);
        own.filter_map(|it| it.offered_per_s).reduce(f64::min)
    };
    let batched_per_s =
        rates(true).filter(|passed| rates(false).is_some_and(|failed| failed < *passed)).unwrap_or(0.0);
    let late = points.iter().map(|it| it.0).filter(|per_s| *per_s > kept_per_s && *per_s >= batched_per_s);
    late.reduce(f64::min).filter(|_| points.len() > 1)
}
