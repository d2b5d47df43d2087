//! Ratios between two systems, or between two settings of one, paired by round.
//!
//! The speed of a host machine drifts, so two sides are compared only within the same round, and rows in turns within the same cycles.
//! Each round gives one ratio. Ratios of medians would mix rounds.

use serde::Serialize;

pub use super::floors::{FLOOR, floor_of};
use crate::analysis::{
    doubt::Doubt,
    interval::{CONFIDENCE, Mean, RoundRatio, TurnFigure, paired_turns},
    quantity::Quantity,
};
use crate::format::{metrics, place::short_name, turn::Turn};
use crate::{
    Cell, CellKey,
    spread::Spread,
    statistics::{Estimate, sign_flip},
};

/// The row of another system with which a row is compared: in the same cell, or in the one that lacks the row's own options. Options of
/// the same name must agree.
pub(crate) fn counterpart<'a>(
    cells: impl Iterator<Item = &'a Cell> + Clone,
    own: &Cell,
    system: &str,
) -> Option<&'a Cell> {
    let values = |cell: &Cell| -> Vec<(String, String)> {
        cell.place.varied.iter().map(|(key, value)| (short_name(key).to_owned(), value.clone())).collect()
    };
    let rows = cells.filter(|row| row.system == system);
    rows.clone().find(|row| row.cell == own.cell).or_else(|| {
        let place = &own.place;
        let own_values = place.systems_with_options().next().map(|_| values(own))?;
        rows.filter(|row| {
            row.load == own.load && (&row.place.cell, &row.place.steps) == (&place.cell, &place.steps)
        })
        .find(|row| values(row).iter().all(|value| own_values.contains(value)))
    })
}

/// One system in one cell of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Side<'a> {
    /// The cell's name.
    pub cell: &'a str,
    /// The system's name.
    pub system: &'a str,
}

/// What an interval comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Basis {
    /// The exact test of 6 to 20 undivided rounds.
    SignFlip,
    Rounds,
    /// Those of a single round, without the luck of clusters.
    Cycles,
}

/// One row relative to another.
#[derive(Clone, Debug)]
pub(crate) struct Compared {
    /// The first rounds of the side and of the base.
    pub(crate) rows: [CellKey; 2],
    pub(crate) metric: &'static Quantity,
    /// Median and range of the per-round ratios; `None` if no round has both sides.
    pub(crate) spread: Option<Spread>,
    /// The mean of the logarithms of the ratios, with its interval, which is exact for continuous rows; `None` with too few rounds.
    pub(crate) change: Option<Estimate>,
    /// Number of rounds that have both sides.
    pub(crate) pairs: usize,
    /// About the rounds that it uses.
    pub(crate) doubt: Doubt,
    pub(crate) basis: Option<Basis>,
    /// `None` unless it was formed within cycles.
    pub(crate) cycles: Option<usize>,
    is_in_turns: bool,
}

impl Compared {
    /// Of the rounds of two rows among `cells`; `None` if a row has none.
    pub(crate) fn of(
        cells: &[&Cell],
        side: &[&Cell],
        base: &[&Cell],
        metric: &'static Quantity,
    ) -> Option<Self> {
        let rows = [side.first()?.key(), base.first()?.key()];
        let (mut rounds, mut values, mut used) = (Vec::new(), Vec::new(), Vec::new());
        for (pair, of_rows) in by_round(side, base, metric) {
            let within = within_cycles(cells.iter().copied(), pair, metric);
            values.push(within.map_or(of_rows, |it| it.value.exp()));
            rounds.push(within.unwrap_or(RoundRatio::of_rows(of_rows)));
            used.extend(pair);
        }
        let (pairs, doubt, is_in_turns) =
            (rounds.len(), Doubt::of(&used), used.iter().any(|it| it.is_in_turns()));
        let estimate = |mean: Mean| {
            let exact = (!is_in_turns)
                .then(|| sign_flip(&Vec::from_iter(rounds.iter().map(|it| it.value))))
                .flatten();
            let basis = if pairs > 1 { Basis::Rounds } else { Basis::Cycles };
            exact.zip(Some(Basis::SignFlip)).or_else(|| mean.estimate(CONFIDENCE).zip(Some(basis)))
        };
        let (change, basis) = Mean::of(&rounds).and_then(estimate).unzip();
        let spread = Spread::of(values.into_iter());
        let cycles = rounds.iter().filter_map(|it| it.cycles).reduce(|a, b| a + b);
        Some(Self { rows, metric, spread, change, pairs, doubt, basis, cycles, is_in_turns })
    }

    /// Whether every row behind the ratios is a valid measurement with a guarantee that was kept.
    pub(crate) fn is_usable(&self) -> bool {
        self.pairs > 0 && self.doubt == Doubt::None
    }

    /// The geometric mean of the rounds, or their median if there is no interval.
    pub(crate) fn value(&self) -> Option<f64> {
        Some(self.change.as_ref().map_or(self.spread?.median, |it| it.value.exp()))
    }

    pub(crate) fn interval(&self) -> Option<(f64, f64)> {
        self.change.as_ref().map(|it| (it.interval.start().exp(), it.interval.end().exp()))
    }

    /// Whether it has an interval that excludes 1.
    pub(crate) fn separates(&self) -> bool {
        self.change.as_ref().is_some_and(Estimate::is_significant)
    }

    /// The book gives undivided rows an interval only if it is exact.
    pub(crate) fn keep_published(&mut self) {
        if !self.is_in_turns && self.basis != Some(Basis::SignFlip) {
            (self.change, self.basis) = (None, None);
        }
    }
}

/// The rounds in which both rows have the figure, each with the ratio of the whole rows.
pub(crate) fn by_round<'a>(
    side: &[&'a Cell],
    base: &[&'a Cell],
    metric: &Quantity,
) -> impl Iterator<Item = ([&'a Cell; 2], f64)> {
    side.iter().filter_map(move |own| {
        let other = base.iter().find(|it| it.round == own.round)?;
        Some(([*own, *other], metric.comparable(own)? / metric.comparable(other).filter(|it| *it > 0.0)?))
    })
}

/// The ratio of two rows of one round in their common cycles, or else through a row of `cells` that shares cycles with both. `None` if
/// there is no such row, or if turns do not have the figure.
pub(crate) fn within_cycles<'a>(
    cells: impl Iterator<Item = &'a Cell>,
    pair: [&Cell; 2],
    quantity: &Quantity,
) -> Option<RoundRatio> {
    let figure = match quantity.metric() {
        metrics::THROUGHPUT => TurnFigure::Throughput,
        metrics::P50 => TurnFigure::P50,
        metrics::CPU => TurnFigure::CpuPerOp,
        _ => return None,
    };
    let [side, base] = pair.map(|it| Some(&it.turns).filter(|turns| !turns.is_empty()));
    let (side, base) = (side?, base?);
    let direct = |side: &[Turn], base: &[Turn]| RoundRatio::of_cycles(&paired_turns(side, base), figure);
    direct(side, base).or_else(|| {
        let mut others = cells.filter(|it| it.round == pair[0].round).map(|it| &it.turns);
        others.find_map(|shared| Some(direct(side, shared)?.times(direct(shared, base)?)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Validity, testing::cell_of};

    fn throughput(cells: &[Cell]) -> Compared {
        let side = |system| Vec::from_iter(cells.iter().filter(|it| it.system == system));
        Compared::of(&[], &side("raft"), &side(FLOOR), Quantity::THROUGHPUT).unwrap()
    }

    #[test]
    fn ratios_are_computed_per_round_and_not_from_medians() {
        // The host machine halves its speed in each round, and the ratio stays the same.
        let speeds = [(1, 4_000.0), (2, 2_000.0), (3, 1_000.0)];
        let both = |&(round, speed): &(u32, f64)| {
            [cell_of(FLOOR, round, speed), cell_of("raft", round, speed / 2.0)]
        };
        let ratio = throughput(&speeds.iter().flat_map(both).collect::<Vec<_>>());
        assert_eq!(ratio.spread, Some(Spread { median: 0.5, min: 0.5, max: 0.5 }));
        assert_eq!((ratio.pairs, ratio.is_usable()), (3, true));
    }

    #[test]
    fn a_round_without_one_of_the_systems_gives_no_ratio() {
        let cells = [cell_of(FLOOR, 1, 100.0), cell_of("raft", 2, 50.0), cell_of("raft", 3, 1.0)];
        let ratio = throughput(&cells);
        assert_eq!((ratio.spread, ratio.value(), ratio.pairs, ratio.is_usable()), (None, None, 0, false));
        let cells = [cell_of(FLOOR, 1, 0.0), cell_of("raft", 1, 50.0)];
        assert_eq!(throughput(&cells).pairs, 0, "there is no ratio to a throughput of 0");
    }

    #[test]
    fn a_ratio_with_a_suspect_row_is_not_usable() {
        let mut cells = [cell_of(FLOOR, 1, 100.0), cell_of("raft", 1, 50.0)];
        cells[0].validity = Validity::Suspect;
        assert!(!throughput(&cells).is_usable());
    }
}
