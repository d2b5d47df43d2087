//! The rule by which `compare`, `ab` and `trend` judge a change. They differ only in how they estimate it, and in their tolerances.
//!
//! A metric is *worse* if its loss exceeds the threshold, and its joint interval excludes 0. It has *passed* if it is not worse, and its own
//! interval rules out a loss as large as the margin. Passing needs no correction for further metrics: a version with a loss passes only if
//! the interval of that one metric misses it (an intersection-union test).

use std::ops::RangeInclusive;

use crate::analysis::quantity::Better;

/// The chance that an interval misses the truth, and that any of the joint intervals does.
pub const ERROR_MAX: f64 = 0.05;

/// The result for one metric, the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The loss exceeds the threshold, and chance does not explain it.
    Worse,
    /// A loss as large as the margin is not ruled out.
    CannotTell,
    /// The same as `Worse` for a gain.
    Better,
    /// A loss as large as the margin is ruled out.
    Passed,
}

/// Two losses, as shares: 0.2 is a throughput that falls by 20 %, or a latency that rises by 20 %.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    /// A loss must exceed it to be worse.
    pub threshold: f64,
    /// A loss of this size must be ruled out to pass.
    pub margin: f64,
}

/// What the user has chosen instead of a tolerance.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Widening {
    /// `--threshold`.
    pub threshold: Option<f64>,
    /// `--margin`.
    pub margin: Option<f64>,
}

/// An estimated change. All values are logarithms of after ÷ before.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The direction of a gain.
    pub better: Better,
    /// The estimate.
    pub value: f64,
    /// Its confidence interval.
    pub alone: RangeInclusive<f64>,
    /// The interval that holds together with those of all other metrics (Bonferroni).
    pub joint: RangeInclusive<f64>,
}

impl Outcome {
    /// Whether a change is shown.
    pub const fn is_change(self) -> bool {
        matches!(self, Self::Worse | Self::Better)
    }
}

impl Tolerance {
    /// The rule.
    pub fn judge(self, change: &Change) -> Outcome {
        let is_shown = !change.joint.contains(&0.0);
        if is_shown && change.loss(change.value) > self.threshold {
            Outcome::Worse
        } else if change.loss(change.worst()) >= self.margin {
            Outcome::CannotTell
        } else if is_shown && change.loss(-change.value) > self.threshold {
            Outcome::Better
        } else {
            Outcome::Passed
        }
    }

    /// The rule for a metric that is too noisy to rule out a loss. It counts only if it is worse, or if its own interval lies beyond the
    /// threshold.
    pub fn judge_secondary(self, change: &Change) -> Option<Outcome> {
        let least = change.loss(*change.alone.start()).min(change.loss(*change.alone.end()));
        match self.judge(change) {
            Outcome::Worse => Some(Outcome::Worse),
            _ => (least > self.threshold).then_some(Outcome::CannotTell),
        }
    }

    /// For a metric of this direction. A rate cannot fall by 100 % or more, so such a share stands for its factor: 100 % halves a rate.
    pub fn of(self, better: Better) -> Self {
        let own =
            |share: f64| if better == Better::More && share >= 1.0 { share / (1.0 + share) } else { share };
        Self { threshold: own(self.threshold), margin: own(self.margin) }
    }

    /// With the numbers that the user has chosen. A margin that is not chosen keeps its distance from a raised threshold.
    pub fn with(self, chosen: Widening) -> Self {
        let threshold = chosen.threshold.unwrap_or(self.threshold);
        Self {
            threshold,
            margin: chosen.margin.unwrap_or(self.margin + (threshold - self.threshold).max(0.0)),
        }
    }

    /// The same, but no number falls.
    pub fn widened(self, chosen: Widening) -> Self {
        let Self { threshold, margin } = self.with(chosen);
        Self { threshold: threshold.max(self.threshold), margin: margin.max(self.margin) }
    }

    /// Such as `11 % and 20 %`.
    pub fn in_words(self) -> String {
        let percent = |share: f64| (share * 1e4).round() / 1e2;
        format!("{} % and {} %", percent(self.threshold), percent(self.margin))
    }
}

impl Change {
    /// A change of which too few rounds give no interval.
    pub const fn without_interval(better: Better, value: f64) -> Self {
        const ANY: RangeInclusive<f64> = f64::NEG_INFINITY..=f64::INFINITY;
        Self { better, value, alone: ANY, joint: ANY }
    }

    /// The worst change that its own interval does not rule out.
    pub fn worst(&self) -> f64 {
        if self.better == Better::More { *self.alone.start() } else { *self.alone.end() }
    }

    /// A change of this metric as a share, which is positive if the change is for the worse.
    pub fn loss(&self, change: f64) -> f64 {
        if self.better == Better::More { -change.exp_m1() } else { change.exp_m1() }
    }

    /// With each of its values changed by a function that does not fall.
    pub(crate) fn map(&self, own: impl Fn(f64) -> f64) -> Self {
        let range = |it: &RangeInclusive<f64>| own(*it.start())..=own(*it.end());
        Self {
            better: self.better,
            value: own(self.value),
            alone: range(&self.alone),
            joint: range(&self.joint),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Tolerance = Tolerance { threshold: 0.11, margin: 0.2 };

    /// The outcome of a factor whose joint interval is twice as wide as its own.
    fn outcome(better: Better, factor: f64, half_width: f64) -> Outcome {
        let value = factor.ln();
        let around = |reach: f64| value - reach..=value + reach;
        USUAL.judge(&Change { better, value, alone: around(half_width), joint: around(2.0 * half_width) })
    }

    #[test]
    fn a_loss_that_is_not_shown_passes_only_if_the_margin_is_ruled_out() {
        assert_eq!(outcome(Better::More, 0.88, 0.01), Outcome::Worse);
        assert_eq!(outcome(Better::More, 0.9, 0.01), Outcome::Passed);
        assert_eq!(outcome(Better::More, 0.88, 0.08), Outcome::Passed);
        assert_eq!(outcome(Better::More, 0.88, 0.1), Outcome::CannotTell);
        assert_eq!(outcome(Better::More, 0.25, 1.0), Outcome::CannotTell);
        assert_eq!(outcome(Better::More, 1.2, 0.01), Outcome::Better);
        assert_eq!(outcome(Better::Less, 1.12, 0.01), Outcome::Worse);
        assert_eq!(outcome(Better::Less, 1.0, 0.19), Outcome::CannotTell);
        assert_eq!(USUAL.judge(&Change::without_interval(Better::Less, -1.0)), Outcome::CannotTell);
    }

    #[test]
    fn no_tolerance_accepts_every_fall_of_a_rate() {
        let wide = Tolerance { threshold: 1.0, margin: 3.0 };
        assert_eq!(
            [Better::More, Better::Less].map(|it| wide.of(it).in_words()),
            ["50 % and 75 %", "100 % and 300 %"]
        );
    }

    #[test]
    fn a_secondary_metric_is_undecided_only_if_its_own_interval_lies_beyond_the_threshold() {
        let outcome = |low: f64| {
            USUAL.judge_secondary(&Change {
                better: Better::Less,
                value: 1.0,
                alone: low..=2.0,
                joint: -1.0..=3.0,
            })
        };
        assert_eq!([0.05, 0.2].map(outcome), [None, Some(Outcome::CannotTell)]);
    }

    #[test]
    fn a_raised_threshold_takes_the_margin_along_unless_that_is_chosen() {
        let words = |threshold, margin| USUAL.with(Widening { threshold, margin }).in_words();
        assert_eq!(words(Some(0.3), None), "30 % and 39 %");
        assert_eq!(words(Some(0.05), None), "5 % and 20 %");
        assert_eq!(words(Some(0.3), Some(0.35)), "30 % and 35 %");
        assert_eq!(USUAL.widened(Widening { threshold: Some(0.05), margin: Some(0.1) }), USUAL);
    }
}
