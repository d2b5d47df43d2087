//! Whether the witness rejects a whole run. The rule never sees a latency, a throughput or a verdict.

use std::collections::BTreeMap;
use std::fmt;

use crate::format::origin::Origin;
use crate::{Cell, Interference};

/// Share of the processor time above which other programs and a hypervisor disturb an undivided window. It is twice the limit of a cycle,
/// because runs before format 12 have no probe, and so include the steal that their own load caused.
const WINDOW_FOREIGN_SHARE_MAX: f64 = 0.1;
/// A run is rejected if more than one of so many of its periods was disturbed.
const PERIODS_PER_DISTURBED_MIN: usize = 10;

/// The share of the processor time that other programs and a hypervisor took from a window. Stolen time counts only as far as a
/// fixed probe has lost it too, because the wake-ups and syncs of a load also make a hypervisor withhold time.
pub fn noise_share(interference: &Interference, probed_stolen_share: Option<f64>) -> Option<f64> {
    let stolen = interference.stolen_share.unwrap_or(0.0);
    Some(interference.foreign_share? - probed_stolen_share.map_or(0.0, |probed| (stolen - probed).max(0.0)))
}

/// What the witness saw of a run. A *period* is a cycle of turns that was not replaced, or an undivided window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disturbance {
    /// Predictions and simulations have none.
    pub(crate) periods: usize,
    pub(crate) disturbed: usize,
    /// Whether it measured real processes without any record of their host machine, as the first formats did.
    is_unwatched: bool,
}

impl Disturbance {
    /// That of the run with these rows.
    pub fn of(cells: &[Cell]) -> Self {
        let kept = cells.iter().flat_map(|cell| &cell.turns).filter(|turn| !turn.is_replaced);
        let cycles = BTreeMap::from_iter(kept.map(|turn| (turn.cycle, turn.noise.is_some())));
        let windows = cells.iter().filter(|cell| !cell.is_in_turns());
        let windows = windows.filter_map(|it| noise_share(&it.interference, it.probed_stolen_share));
        let windows = windows.map(|share| share > WINDOW_FOREIGN_SHARE_MAX);
        let periods = Vec::from_iter(cycles.into_values().chain(windows));
        let is_real = Origin::of(cells) == Origin::Measured && !cells.iter().all(Cell::is_simulated);
        Self {
            periods: periods.len(),
            disturbed: periods.iter().filter(|it| **it).count(),
            is_unwatched: is_real && periods.is_empty(),
        }
    }

    /// Whether the run must be repeated before it is published.
    pub const fn rejects(self) -> bool {
        self.is_unwatched || PERIODS_PER_DISTURBED_MIN * self.disturbed > self.periods
    }
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { periods, disturbed, is_unwatched } = self;
        let answer = if self.rejects() { "rejected" } else { "accepted" };
        match periods {
            0 if *is_unwatched => write!(f, "{answer}, because no row has a record of its host"),
            0 => write!(f, "{answer}, because it ran in virtual time"),
            _ => write!(f, "{answer}, with {disturbed} of {periods} cycles and windows disturbed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::turn::{Noise, Turn};
    use crate::testing::cell;

    fn window(foreign_share: f64) -> Cell {
        let mut cell = cell();
        cell.interference.foreign_share = Some(foreign_share);
        cell
    }

    #[test]
    fn more_than_a_tenth_of_disturbed_windows_rejects_a_run() {
        let rejects =
            |calm| Disturbance::of(&[vec![window(0.1); calm], vec![window(0.11)]].concat()).rejects();
        assert_eq!([8, 9].map(rejects), [true, false]);
    }

    #[test]
    fn only_a_run_in_virtual_time_needs_no_record_of_its_host_machine() {
        let mut row = cell();
        assert!(Disturbance::of(&[row.clone()]).rejects());
        row.switches.insert("gossip.simulated_nodes".into(), "128".into());
        assert_eq!(Disturbance::of(&[row]).to_string(), "accepted, because it ran in virtual time");
    }

    #[test]
    fn a_cycle_counts_once_for_all_its_rows_unless_it_was_replaced() {
        let turns = [(1, Some(Noise::Disk), true), (2, None, false), (3, Some(Noise::Hypervisor), false)]
            .map(|(cycle, noise, is_replaced)| Turn { cycle, noise, is_replaced, ..Turn::default() });
        let mut row = window(0.5);
        row.set_turns(turns.into());
        let Disturbance { periods, disturbed, .. } = Disturbance::of(&[row.clone(), row]);
        assert_eq!((periods, disturbed), (2, 1));
    }
}
