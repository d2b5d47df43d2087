//! The estimate of a ratio, and its interval. All values are logarithms.
//!
//! Each round has fresh clusters, so rounds are independent, and their spread contains both the luck of clusters and the noise of cycles.
//! The interval is Student's over the rounds. A few rounds may agree by chance, so it is never narrower than the cycles alone allow.
//! Neighbouring cycles are correlated, so their noise is estimated from a few long batches.

use crate::format::turn::Turn;
use crate::statistics::{Estimate, student};

/// The confidence of the intervals in tables.
pub(crate) const CONFIDENCE: f64 = 0.95;
/// Fewest cycles that are divided into batches.
const CYCLES_MIN: usize = 4;
/// A round has a batch for this many cycles, but at least two, and at most `BATCHES_MAX`.
const BATCH_CYCLES: usize = 3;
const BATCHES_MAX: usize = 5;

/// A figure whose ratio is formed within cycles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TurnFigure {
    /// All operations divided by all time, so that a rare stall counts in full.
    Throughput,
    /// The mean of the middle half of the cycles' ratios. Like a median of requests, it ignores a rare stall.
    P50,
    /// All processor time divided by all operations.
    CpuPerOp,
}

impl TurnFigure {
    /// Not finite if a side has no answers.
    fn log_ratio<'a>(self, cycles: impl Iterator<Item = &'a [Turn; 2]>) -> f64 {
        let parts: fn(&Turn) -> (u64, u64) = match self {
            Self::Throughput => |it| (it.operations, it.length_ns),
            Self::CpuPerOp => |it| (it.cpu_ns, it.operations),
            Self::P50 => {
                let mut all = Vec::from_iter(
                    cycles.filter_map(|[a, b]| Some((a.p50_ns? as f64 / b.p50_ns? as f64).ln())),
                );
                all.sort_by(f64::total_cmp);
                let middle = &all[all.len() / 4..all.len() - all.len() / 4];
                return middle.iter().sum::<f64>() / middle.len() as f64;
            }
        };
        let add = |sum: (f64, f64), (above, below): (u64, u64)| (sum.0 + above as f64, sum.1 + below as f64);
        let (side, base) = cycles
            .fold(Default::default(), |(side, base), [a, b]| (add(side, parts(a)), add(base, parts(b))));
        (side.0 / side.1 / (base.0 / base.1)).ln()
    }
}

/// The estimated variance of a value.
#[derive(Clone, Copy, Debug)]
struct Variance {
    value: f64,
    freedom: usize,
}

impl Variance {
    fn half_width(self, confidence: f64) -> f64 {
        student::quantile(confidence, self.freedom) * self.value.sqrt()
    }
}

/// The ratio in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundRatio {
    pub(crate) value: f64,
    /// `None` if it is the ratio of two whole rows.
    pub(crate) cycles: Option<usize>,
    /// From batches of its cycles.
    noise: Option<Variance>,
}

impl RoundRatio {
    pub(crate) fn of_rows(ratio: f64) -> Self {
        Self { value: ratio.ln(), cycles: None, noise: None }
    }

    /// `None` without cycles, and if the base has no figure.
    pub(crate) fn of_cycles(cycles: &[[Turn; 2]], figure: TurnFigure) -> Option<Self> {
        let (count, value) = (cycles.len(), figure.log_ratio(cycles.iter()));
        let batches = (count / BATCH_CYCLES).clamp(2, BATCHES_MAX);
        let without = |batch: usize| {
            figure.log_ratio(
                cycles[..batch * count / batches].iter().chain(&cycles[(batch + 1) * count / batches..]),
            )
        };
        let variance = student::jackknife(&Vec::from_iter((0..batches).map(without)));
        let noise = (count >= CYCLES_MIN && variance.is_finite())
            .then_some(Variance { value: variance, freedom: batches - 1 });
        (value < f64::INFINITY).then_some(Self { value, cycles: Some(count), noise })
    }

    /// The product with a ratio of other cycles.
    pub(crate) fn times(self, other: Self) -> Self {
        let sum = |(a, b): (Variance, Variance)| Variance {
            value: a.value + b.value,
            freedom: a.freedom.min(b.freedom),
        };
        Self {
            value: self.value + other.value,
            cycles: self.cycles.min(other.cycles),
            noise: self.noise.zip(other.noise).map(sum),
        }
    }
}

/// The mean of the ratios of rounds. A round weighs as much as it has cycles, because the last one may be cut short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mean {
    value: f64,
    of_rounds: Option<Variance>,
    of_cycles: Option<Variance>,
}

impl Mean {
    /// `None` without rounds, and if a ratio is 0.
    pub(crate) fn of(rounds: &[RoundRatio]) -> Option<Self> {
        let all_cycles: Option<usize> = rounds.iter().map(|it| it.cycles).sum();
        let weight = |it: &RoundRatio| {
            it.cycles.zip(all_cycles).map_or(1.0 / rounds.len() as f64, |(own, all)| own as f64 / all as f64)
        };
        let value =
            rounds.iter().map(|it| weight(it) * it.value).reduce(|a, b| a + b).filter(|it| it.is_finite())?;
        let of_rounds = (rounds.len() > 1).then(|| {
            let without =
                Vec::from_iter(rounds.iter().map(|it| (value - weight(it) * it.value) / (1.0 - weight(it))));
            let whole_rounds =
                rounds.iter().map(|it| weight(it).powi(2)).sum::<f64>().recip().round() as usize;
            Variance { value: student::jackknife(&without), freedom: whole_rounds.max(2) - 1 }
        });
        let of_cycles = rounds
            .iter()
            .filter_map(|it| {
                it.noise.map(|noise| Variance { value: weight(it).powi(2) * noise.value, ..noise })
            })
            .reduce(|a, b| Variance { value: a.value + b.value, freedom: a.freedom + b.freedom });
        Some(Self { value, of_rounds, of_cycles })
    }

    /// `None` for one round without batches.
    pub(crate) fn estimate(self, confidence: f64) -> Option<Estimate> {
        let levels = [self.of_rounds, self.of_cycles].into_iter().flatten();
        Some(around(self.value, levels.map(|it| it.half_width(confidence)).reduce(f64::max)?))
    }

    pub(crate) const fn value(self) -> f64 {
        self.value
    }

    /// The change since another run; `None` if a run has one round.
    pub(crate) fn since(self, before: Self) -> Option<Difference> {
        let larger = |it: Self| Some(it.of_rounds?.value.max(it.of_cycles.map_or(0.0, |it| it.value)));
        let freedom = 2 * self.of_rounds?.freedom.min(before.of_rounds?.freedom);
        Some(Difference {
            value: self.value - before.value,
            variance: larger(self)? + larger(before)?,
            freedom,
        })
    }
}

/// The difference of the means of two runs, which follows Student's distribution.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Difference {
    pub(crate) value: f64,
    pub(crate) variance: f64,
    pub(crate) freedom: usize,
}

impl Difference {
    pub(crate) fn estimate(self, confidence: f64) -> Estimate {
        around(self.value, Variance { value: self.variance, freedom: self.freedom }.half_width(confidence))
    }

    /// The probability of so large a difference between equal runs.
    pub(crate) fn p(self) -> f64 {
        let t = if self.value == 0.0 { 0.0 } else { self.value.abs() / self.variance.sqrt() };
        (1.0 - student::within(t, self.freedom)).max(0.0)
    }
}

fn around(value: f64, half_width: f64) -> Estimate {
    Estimate { value, interval: value - half_width..=value + half_width }
}

/// The turns of two rows in their common cycles, without those that were replaced. The turns of each row are in the order of their cycles.
pub(crate) fn paired_turns(side: &[Turn], base: &[Turn]) -> Vec<[Turn; 2]> {
    let mut base = base.iter().filter(|it| !it.is_replaced).peekable();
    let pair = |own: &Turn| {
        while base.next_if(|it| it.cycle < own.cycle).is_some() {}
        Some([*own, *base.next_if(|it| it.cycle == own.cycle)?])
    };
    side.iter().filter(|it| !it.is_replaced).filter_map(pair).collect()
}

/// The logarithm of side ÷ base, from the `paired_turns` of each round, with its interval at a confidence such as 0.95. `None` for one
/// round of fewer than four cycles, and if the ratio of a round is 0. The interval of one round leaves out the luck of clusters.
pub fn ratio_of_turns(rounds: &[Vec<[Turn; 2]>], figure: TurnFigure, confidence: f64) -> Option<Estimate> {
    Mean::of(&Vec::from_iter(rounds.iter().filter_map(|it| RoundRatio::of_cycles(it, figure))))?
        .estimate(confidence)
}

/// The logarithm of the geometric mean of the ratios of whole rounds, with Student's interval. `None` for one round, and if a ratio is 0.
pub fn ratio_of_rounds(ratios: &[f64], confidence: f64) -> Option<Estimate> {
    Mean::of(&Vec::from_iter(ratios.iter().copied().map(RoundRatio::of_rows)))?.estimate(confidence)
}

#[cfg(test)]
mod tests;
