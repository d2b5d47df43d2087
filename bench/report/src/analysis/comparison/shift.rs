//! How one figure, or its ratio to a base, differs between two runs.

use crate::analysis::{
    interval::{Difference, Mean, RoundRatio},
    quantity::{Better, Quantity},
    rule::{Change, ERROR_MAX},
};
use crate::format::metrics::Unit;

/// Added to a count before its logarithm is taken, and to any other figure that has no precision of its own.
const COUNT_OFFSET: f64 = 0.5;
const LEAST_OFFSET: f64 = 1e-9;

/// The values of both runs, and how well their difference is known.
#[derive(Clone, Debug)]
pub(crate) struct Shift {
    /// As the tables of each run show them.
    pub(crate) values: [f64; 2],
    /// The rounds with a value, of the run that has fewer.
    pub(crate) rounds: usize,
    better: Better,
    /// Added to each value, because 0 has no logarithm.
    offset: f64,
    /// `None` with too few rounds.
    difference: Option<Difference>,
    /// The logarithm by which the curves of the runs have lowered the change of a capacity. The intervals also hold without it.
    pub(super) lowering: f64,
}

impl Shift {
    /// Of the values in the rounds of both runs; `None` if a run has none.
    pub(super) fn of(values: &[Vec<f64>; 2], quantity: &Quantity, rounds_min: usize) -> Option<Self> {
        let least = if quantity.unit() == Unit::Count { COUNT_OFFSET } else { LEAST_OFFSET };
        let offset = quantity.slack().max(least);
        let rounds =
            values.each_ref().map(|all| all.iter().map(|it| RoundRatio::of_rows(it + offset)).collect());
        let values = [quantity.typical(&values[0])?, quantity.typical(&values[1])?];
        Some(Self { values, offset, ..Self::of_ratios(&rounds, quantity, rounds_min)? })
    }

    /// Of the ratios to a base in the rounds of both runs; `None` if a run has none.
    pub(super) fn of_ratios(
        rounds: &[Vec<RoundRatio>; 2],
        quantity: &Quantity,
        rounds_min: usize,
    ) -> Option<Self> {
        let [before, after] = [Mean::of(&rounds[0])?, Mean::of(&rounds[1])?];
        let rounds = rounds[0].len().min(rounds[1].len());
        Some(Self {
            values: [before, after].map(|it| it.value().exp()),
            rounds,
            better: quantity.better(),
            offset: 0.0,
            lowering: 0.0,
            difference: after.since(before).filter(|_| rounds >= rounds_min),
        })
    }

    /// For a count that no noise moves, so that one round decides.
    pub(super) fn make_exact(&mut self) {
        self.difference = Some(Difference { value: self.estimate(), variance: 0.0, freedom: 1 });
    }

    /// The logarithm of the ratio of its values; infinite if one is 0.
    pub(crate) fn value(&self) -> f64 {
        let [before, after] = self.values;
        if after == before { 0.0 } else { (after / before).ln() }
    }

    pub(crate) const fn has_interval(&self) -> bool {
        self.difference.is_some()
    }

    /// Whether all rounds of both runs have the value 0.
    pub(crate) fn is_nothing(&self) -> bool {
        self.values == [0.0; 2] && self.difference.is_none_or(|it| it.variance == 0.0)
    }

    /// A difference of the values as a share of the first, in the terms of [`change`](Self::change).
    pub(super) fn share_of(&self, difference: f64) -> f64 {
        difference / (self.values[0] + self.offset)
    }

    fn estimate(&self) -> f64 {
        ((self.values[1] + self.offset) / (self.values[0] + self.offset)).ln()
    }

    /// Its change, as one of so many metrics. The intervals also contain the change of the medians.
    pub(crate) fn change(&self, metrics: usize) -> Change {
        let value = self.estimate();
        let Some(difference) = self.difference else { return Change::without_interval(self.better, value) };
        let among = |metrics: usize| {
            let interval = difference.estimate(1.0 - ERROR_MAX / metrics as f64).interval;
            interval.start().min(value) + self.lowering.min(0.0)
                ..=interval.end().max(value) + self.lowering.max(0.0)
        };
        Change { better: self.better, value, alone: among(1), joint: among(metrics) }
    }

    /// The ends of its own interval, as logarithms of after ÷ before; `None` without one, and if the first value is 0.
    pub(crate) fn interval(&self) -> Option<[f64; 2]> {
        let (before, alone) = (self.values[0], self.change(1).alone);
        let plain = |end: f64| (((before + self.offset) * end.exp() - self.offset).max(0.0) / before).ln();
        (self.has_interval() && before > 0.0).then(|| [*alone.start(), *alone.end()].map(plain))
    }

    /// The probability of such a change in any of so many metrics of equal runs.
    pub(crate) fn p(&self, metrics: usize) -> Option<f64> {
        Some((self.difference?.p() * metrics as f64).min(1.0))
    }

    /// The same values and the same spread in so many rounds.
    pub(super) fn with_rounds(&self, rounds: usize) -> Self {
        let scaled = |it: Difference| Difference {
            variance: it.variance * self.rounds as f64 / rounds as f64,
            freedom: 2 * (rounds - 1),
            ..it
        };
        Self { rounds, difference: self.difference.map(scaled), ..*self }
    }
}
