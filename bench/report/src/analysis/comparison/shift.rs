//! How one figure differs between two runs, and what its rounds can tell about that.

use super::{Change, ROUNDS_MIN, quantity::Quantity};
use crate::{
    spread::Spread,
    statistics::{Estimate, Samples, shift},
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
    /// The median of each run.
    pub(crate) medians: [f64; 2],
    /// The logarithm of their ratio.
    pub(crate) value: f64,
    /// `None` with too few rounds.
    pub(crate) estimate: Option<Estimate>,
    /// The probability of such a change in any figure of equal runs; `None` if it was not tested.
    pub(crate) p: Option<f64>,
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
    /// A count differs among the rounds of a run as much as between the runs. More rounds would not decide.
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
    pub(super) fn of(values: &Samples) -> Option<Self> {
        let [before, after] = values.each_ref().map(|values| Spread::of(values.iter().flatten().copied()));
        let medians @ [before, after] = [before?.median, after?.median];
        let logarithm = |value: &Option<f64>| value.filter(|value| *value > 0.0).map(f64::ln);
        let samples = values.each_ref().map(|values| Vec::from_iter(values.iter().map(logarithm)));
        let [known_before, known_after] = known(&samples);
        let (value, estimate) = ((after / before).ln(), shift(&known_before, &known_after));
        Some(Self { samples, medians, value, estimate, p: None, finding: Finding::CannotTell(ROUNDS_MIN) })
    }

    /// Decides about a time or a rate. `threshold` is the logarithm of the largest change that means nothing.
    pub(super) fn decide(&mut self, quantity: Quantity, threshold: f64) {
        let is_shown = |it: &Estimate| it.is_significant() && self.p.is_some_and(|p| p <= P_MAX);
        self.finding = match &self.estimate {
            Some(estimate) if is_shown(estimate) && self.value.abs() > threshold => self.direction(quantity),
            Some(estimate) if estimate.reach() <= threshold => Finding::NoChange,
            _ => Finding::CannotTell(self.rounds_needed(threshold)),
        };
    }

    /// Decides about a count by its values alone. One round is enough if it `is_exact`, and otherwise all rounds must agree.
    pub(super) fn decide_count(&mut self, quantity: Quantity, values: &Samples, is_exact: bool) {
        let [before, after] = known(values);
        let has_rounds = is_exact || before.len().min(after.len()) >= ROUNDS_MIN;
        let [before, after] =
            [before, after].map(|values| Spread::of(values.into_iter()).expect("a shift has values"));
        let tolerance = COUNT_TOLERANCE.ln_1p();
        let is_tight = before.max.max(after.max) <= before.min.min(after.min) * (1.0 + COUNT_TOLERANCE);
        self.finding = if is_tight || is_exact && self.value.abs() <= tolerance {
            Finding::NoChange
        } else if has_rounds && !before.overlaps(&after) && self.value.abs() > tolerance {
            self.direction(quantity)
        } else if has_rounds {
            Finding::Overlapping
        } else {
            Finding::CannotTell(ROUNDS_MIN)
        };
    }

    fn direction(&self, quantity: Quantity) -> Finding {
        if (self.value > 0.0) == quantity.more_is_better() { Finding::Better } else { Finding::Worse }
    }

    /// The rounds with which the interval would exclude 0 or fit within the threshold, if the change and the spread stayed as they are.
    fn rounds_needed(&self, threshold: f64) -> usize {
        let known = known(&self.samples);
        let squares = |values: &Vec<f64>| {
            let mean = values.iter().sum::<f64>() / values.len() as f64;
            values.iter().map(|value| (value - mean).powi(2)).sum::<f64>()
        };
        let freedom = known.iter().map(|values| values.len().saturating_sub(1)).sum::<usize>().max(1);
        let variance = known.iter().map(squares).sum::<f64>() / freedom as f64;
        let size = self.value.abs();
        // A change close to the threshold would need any number of rounds, but is unlikely to stay there.
        let half_width =
            if size > threshold { size / JOINT_FACTOR } else { (threshold - size).max(threshold / 2.0) };
        let needed = (2.0 * variance * (HALF_WIDTH / half_width).powi(2)).ceil() as usize;
        needed.max(known[0].len().min(known[1].len()) + 1).max(ROUNDS_MIN)
    }
}

fn known(samples: &Samples) -> [Vec<f64>; 2] {
    samples.each_ref().map(|values| values.iter().flatten().copied().collect())
}
