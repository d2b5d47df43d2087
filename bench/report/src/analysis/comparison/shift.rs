//! How one figure differs between two runs, and what its rounds can tell about that.

use super::{Change, Quantity, ROUNDS_MIN};
use crate::{
    analysis::{interval::CONFIDENCE, quantity::Nature},
    spread::Spread,
    statistics::{Estimate, Samples, shift, student},
};

/// Highest probability with which equal runs may be called different.
const P_MAX: f64 = 0.05;
/// Counts that differ by less are equal. Heartbeats and the edges of the window cause that much.
const COUNT_TOLERANCE: f64 = 0.01;
/// Half of the interval of a shift, in standard errors: that of the rank-sum test with few rounds.
const HALF_WIDTH: f64 = 2.3;
/// The test of all figures together needs a change this much larger than half of its own interval.
const JOINT_FACTOR: f64 = 1.5;

/// The difference of a figure, or of its ratio to a base.
#[derive(Clone, Debug)]
pub(crate) struct Shift {
    /// The logarithms of the values in each round.
    pub(super) samples: Samples,
    /// The median and the range of each run.
    pub(super) spreads: [Spread; 2],
    /// The rounds with a value, of the run that has fewer.
    rounds: usize,
    /// The logarithm of the ratio of the medians; for ratios in turns, that of their geometric means.
    pub(crate) value: f64,
    /// `None` with too few rounds, and for a figure that is judged by its ranges.
    pub(crate) estimate: Option<Estimate>,
    /// The probability of such a change in any figure of equal runs; `None` if it was not tested.
    pub(crate) p: Option<f64>,
    /// The same for this figure alone, if the estimate comes from the intervals of two runs in turns.
    pub(crate) p_of_turns: Option<f64>,
    pub(crate) finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    Worse,
    Better,
    /// The interval lies within the threshold.
    NoChange,
    /// With the rounds of each run that would probably decide.
    CannotTell(usize),
    /// A figure differs among the rounds of a run as much as between the runs. More rounds would not decide.
    Overlapping,
}

impl Finding {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Worse => "WORSE",
            Self::Better => "BETTER",
            Self::NoChange => "no change",
            Self::CannotTell(_) | Self::Overlapping => "cannot tell",
        }
    }

    pub(crate) const fn change(self) -> Change {
        match self {
            Self::Worse => Change::Worse,
            Self::Better => Change::Better,
            Self::NoChange | Self::CannotTell(_) | Self::Overlapping => Change::None,
        }
    }

    pub(crate) const fn rounds(self) -> Option<usize> {
        if let Self::CannotTell(rounds) = self { Some(rounds) } else { None }
    }
}

impl Shift {
    /// Of the values in each round of both runs; `None` if a run has none.
    pub(super) fn of(values: &Samples, quantity: &Quantity) -> Option<Self> {
        let [before, after] = values.each_ref().map(|values| Spread::of(values.iter().flatten().copied()));
        let spreads @ [before, after] = [before?, after?];
        // 0 has no logarithm. It is tested as a value well within the figure's precision, or as half of the least value that occurred.
        let least = values.iter().flatten().flatten().copied().filter(|it| *it > 0.0).reduce(f64::min);
        let least = least.filter(|_| quantity.nature() == Nature::Failure).unwrap_or(0.0);
        let positive =
            |value: f64| [value, quantity.slack() / 2.0, least / 2.0].into_iter().find(|it| *it > 0.0);
        let logarithm = |value: &Option<f64>| value.and_then(positive).map(f64::ln);
        let samples = values.each_ref().map(|values| Vec::from_iter(values.iter().map(logarithm)));
        let [known_before, known_after] = known(&samples);
        let estimate =
            (quantity.nature() <= Nature::Cost).then(|| shift(&known_before, &known_after)).flatten();
        let value = if after.median == before.median { 0.0 } else { (after.median / before.median).ln() };
        let rounds = values.iter().map(|values| values.iter().flatten().count()).min()?;
        Some(Self {
            samples,
            spreads,
            rounds,
            value,
            estimate,
            p: None,
            p_of_turns: None,
            finding: Finding::CannotTell(ROUNDS_MIN),
        })
    }

    /// For a capacity. A search begins where that of the round before has ended, so ranks overstate what its rounds show. The interval
    /// reaches at least as far as Student's intervals of both runs together, and as `leeway`.
    pub(super) fn widen(&mut self, leeway: f64) {
        let half_width = |values: &Vec<f64>| match values.len() {
            0 | 1 => 0.0,
            count => {
                student::quantile(CONFIDENCE, count - 1)
                    * (squares(values) / (count * (count - 1)) as f64).sqrt()
            }
        };
        let [before, after] = known(&self.samples).each_ref().map(half_width);
        if let Some(Estimate { value, interval }) = &mut self.estimate {
            let reach = before.hypot(after).max(leeway);
            *interval = interval.start().min(*value - reach)..=interval.end().max(*value + reach);
        }
    }

    pub(crate) fn medians(&self) -> [f64; 2] {
        self.spreads.map(|spread| spread.median)
    }

    /// The estimate, unless a value is 0, to which there is no ratio.
    pub(crate) fn interval(&self) -> Option<&Estimate> {
        self.estimate.as_ref().filter(|_| self.spreads.iter().all(|spread| spread.min > 0.0))
    }

    pub(crate) const fn has_rounds(&self) -> bool {
        self.rounds >= ROUNDS_MIN
    }

    /// Whether every value is 0.
    pub(crate) fn is_nothing(&self) -> bool {
        self.spreads.iter().all(|spread| spread.max == 0.0)
    }

    /// The logarithm of the factor between the nearest values of the two runs; negative if their ranges overlap.
    pub(super) fn distance(&self) -> f64 {
        let [before, after] = self.spreads;
        (before.min.max(after.min) / before.max.min(after.max)).ln()
    }

    /// Whether the medians differ by more than the threshold and the figure's slack.
    fn exceeds(&self, quantity: &Quantity, threshold: f64) -> bool {
        let [before, after] = self.medians();
        self.value.abs() > threshold && (after - before).abs() > quantity.slack()
    }

    /// Whether no two values do.
    fn is_tight(&self, quantity: &Quantity, threshold: f64) -> bool {
        let [before, after] = self.spreads;
        let (least, most) = (before.min.min(after.min), before.max.max(after.max));
        most <= (least * threshold.exp()).max(least + quantity.slack())
    }

    /// Decides about a time or a rate. `threshold` is the logarithm of the largest change that means nothing.
    pub(super) fn decide(&mut self, quantity: &Quantity, threshold: f64) {
        let is_shown = |it: &Estimate| it.is_significant() && self.p.is_some_and(|p| p <= P_MAX);
        self.finding = match &self.estimate {
            Some(estimate) if is_shown(estimate) && self.exceeds(quantity, threshold) => {
                self.direction(quantity)
            }
            Some(estimate) if estimate.reach() <= threshold || self.is_tight(quantity, threshold) => {
                Finding::NoChange
            }
            _ => Finding::CannotTell(self.rounds_needed(threshold)),
        };
    }

    /// Withdraws a finding.
    pub(super) fn leave_open(&mut self, threshold: f64) {
        self.finding = Finding::CannotTell(self.rounds_needed(threshold));
    }

    /// Decides by the values, and by the test if it took part in one. All rounds must agree, unless one `is_enough`.
    pub(super) fn decide_by_ranges(&mut self, quantity: &Quantity, threshold: f64, is_enough: bool) {
        let threshold = if quantity.nature() == Nature::Cost { COUNT_TOLERANCE.ln_1p() } else { threshold };
        let (has_rounds, exceeds) = (is_enough || self.has_rounds(), self.exceeds(quantity, threshold));
        self.finding = if self.is_tight(quantity, threshold) || is_enough && !exceeds {
            Finding::NoChange
        } else if has_rounds
            && !self.spreads[0].overlaps(&self.spreads[1])
            && exceeds
            && self.p.is_none_or(|p| p <= P_MAX)
        {
            self.direction(quantity)
        } else if has_rounds {
            Finding::Overlapping
        } else {
            Finding::CannotTell(ROUNDS_MIN)
        };
    }

    fn direction(&self, quantity: &Quantity) -> Finding {
        if quantity.loss(self.value) < 0.0 { Finding::Better } else { Finding::Worse }
    }

    /// The rounds with which the interval would exclude 0 or fit within the threshold, if the change and the spread stayed as they are.
    fn rounds_needed(&self, threshold: f64) -> usize {
        let known = known(&self.samples);
        let freedom = known.iter().map(|values| values.len().saturating_sub(1)).sum::<usize>().max(1);
        let variance = known.iter().map(|values| squares(values)).sum::<f64>() / freedom as f64;
        let size = self.value.abs();
        // A change close to the threshold would need any number of rounds, but is unlikely to stay there.
        let half_width =
            if size > threshold { size / JOINT_FACTOR } else { (threshold - size).max(threshold / 2.0) };
        let needed = (2.0 * variance * (HALF_WIDTH / half_width).powi(2)).ceil() as usize;
        needed.max(known[0].len().min(known[1].len()) + 1).max(ROUNDS_MIN)
    }
}

/// The sum of the squared distances from the mean.
fn squares(values: &[f64]) -> f64 {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    values.iter().map(|value| (value - mean).powi(2)).sum()
}

fn known(samples: &Samples) -> [Vec<f64>; 2] {
    samples.each_ref().map(|values| values.iter().flatten().copied().collect())
}
