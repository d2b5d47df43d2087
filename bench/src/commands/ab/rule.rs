//! The answers of both modes of `qlab ab`, from the [rule](qlab_report::analysis::rule) that judges each figure.
//!
//! A version passes only if every *primary* figure passes. The other figures are *guards*: they are too noisy for that, so they decide only
//! by a large loss. An answer that passes states the largest loss of each figure that is not ruled out.

use qlab_report::Cell;
use qlab_report::analysis::quantity::{Better, Quantity};
use qlab_report::analysis::rule::{self, Outcome, Tolerance, Widening};
use qlab_report::statistics::{Estimate, percent};

/// The noise between equal programs has about the size of the threshold.
pub(super) const USUAL: Tolerance = Tolerance { threshold: 0.02, margin: 0.05 };
/// A single pause of the machine moves a tail, so only a rise by half counts.
pub(super) const TAIL: Role = Role::Guard { threshold: 0.5 };

/// The answer for one figure, or for the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The new version needs less.
    Faster,
    /// The new version needs more, or only the old one keeps up with the load.
    Slower,
    /// A loss as large as the margin is ruled out.
    Same,
    /// The rounds are too few, too noisy, or no valid measurements.
    CannotTell,
    /// A version violated a guarantee.
    Violated,
}

impl Answer {
    /// The word that is printed.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Faster => "FASTER",
            Self::Slower => "SLOWER",
            Self::Same => "SAME",
            Self::CannotTell => "CANNOT TELL",
            Self::Violated => "VIOLATED",
        }
    }

    /// The exit code.
    pub const fn code(self) -> u8 {
        match self {
            Self::Faster | Self::Same => 0,
            Self::Slower | Self::Violated => 1,
            Self::CannotTell => 3,
        }
    }
}

/// What a figure can decide.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Role {
    Primary,
    /// It decides only by a loss of more than this share.
    Guard {
        threshold: f64,
    },
}

/// One figure of the new version against the old one. Changes are logarithms of ratios.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) name: &'static str,
    pub(super) better: Better,
    pub(super) role: Role,
    /// With an interval that holds together with those of all rows.
    pub(super) among_all: Estimate,
    /// With the interval that holds for its own row.
    pub(super) alone: Estimate,
    /// The largest change of the old version against itself; 0 if that was not measured.
    pub(super) noise: f64,
    pub(super) chosen: Widening,
}

impl Change {
    /// Of a comparison with only one row.
    pub(super) fn of(metric: &Quantity, role: Role, estimate: Estimate) -> Self {
        let (name, better, chosen) = (metric.stem(), metric.better(), Widening::default());
        Self { name, better, role, among_all: estimate.clone(), alone: estimate, noise: 0.0, chosen }
    }

    pub(super) fn tolerance(&self) -> Tolerance {
        let usual = USUAL.with(self.chosen);
        let threshold = match self.role {
            Role::Primary => usual.threshold,
            Role::Guard { threshold } => threshold.max(usual.threshold),
        };
        Tolerance { threshold, ..usual }.of(self.better)
    }

    /// Its joint interval reaches at least as far as the noise.
    fn estimated(&self) -> rule::Change {
        let Estimate { value, ref interval } = self.among_all;
        let joint = interval.start().min(value - self.noise)..=interval.end().max(value + self.noise);
        rule::Change { better: self.better, value, alone: self.alone.interval.clone(), joint }
    }

    /// The size that a change must exceed to count.
    pub(super) fn size_min(&self) -> f64 {
        let threshold = self.tolerance().threshold;
        self.noise.max(if self.better == Better::More { -(-threshold).ln_1p() } else { threshold.ln_1p() })
    }

    /// The worst change that is not ruled out.
    pub(super) fn worst(&self) -> f64 {
        self.estimated().worst()
    }

    /// The same as a loss, and as a share.
    pub(super) fn loss_max(&self) -> f64 {
        self.estimated().loss(self.worst())
    }

    /// The answer for this figure alone.
    pub(super) fn answer(&self) -> Answer {
        match self.tolerance().judge(&self.estimated()) {
            Outcome::Worse => Answer::Slower,
            Outcome::CannotTell => Answer::CannotTell,
            Outcome::Better => Answer::Faster,
            Outcome::Passed => Answer::Same,
        }
    }

    /// Whether its answer counts for the version.
    pub(super) fn decides(&self) -> bool {
        self.role == Role::Primary || self.tolerance().judge_secondary(&self.estimated()).is_some()
    }
}

/// The answer for the version, from those of its figures and rows, each with its reason. `None` without any.
pub(super) fn decide<'a>(
    answers: &[(Answer, String)],
    changes: impl Iterator<Item = &'a Change>,
) -> Option<(Answer, String)> {
    let order = [Answer::Violated, Answer::Slower, Answer::CannotTell, Answer::Faster, Answer::Same];
    let (answer, reason) = order.into_iter().find_map(|answer| answers.iter().find(|it| it.0 == answer))?;
    let reason =
        if answer.code() == 0 { format!("{reason} {}", resolution(changes)) } else { reason.clone() };
    Some((*answer, reason))
}

/// The threshold and the margin of the primary figures, as a sentence.
pub(super) fn tolerance_in_words(chosen: Widening) -> String {
    format!("--threshold and --margin: {}.", USUAL.with(chosen).in_words())
}

/// The worst change of each figure, among all rows, that is not ruled out.
fn resolution<'a>(changes: impl Iterator<Item = &'a Change>) -> String {
    let mut worst: Vec<&Change> = Vec::new();
    for change in changes {
        match worst.iter_mut().find(|it| it.name == change.name) {
            Some(other) if change.loss_max() > other.loss_max() => *other = change,
            Some(_) => {}
            None => worst.push(change),
        }
    }
    let words = Vec::from_iter(worst.iter().map(|it| format!("{} {}", it.name, percent(it.worst()))));
    format!("At worst: {}.", words.join(", "))
}

/// The answer if a version has not kept up in `spoiled` of `all` rounds, the old one in `old`. It needs a majority, so rounds that
/// chance has spoiled matter less the more are measured.
pub(super) const fn by_overload(spoiled: usize, old: usize, all: usize) -> Option<Answer> {
    match (2 * spoiled > all, old) {
        (false, _) => None,
        (true, 0) => Some(Answer::Slower),
        (true, _) => Some(Answer::CannotTell),
    }
}

/// The tail latency that all these rows have: the p99, or the maximum if one has too few answers for that.
pub(super) fn tail<'a>(mut rows: impl Iterator<Item = &'a Cell>) -> &'static Quantity {
    if rows.all(|row| row.response_ns.p99.is_some()) { Quantity::P99 } else { Quantity::MAX }
}

/// The logarithm of the ratio of a quantile in two rows. One that pauses have set is only an upper bound of the system's own, so it shows
/// no difference if it is the higher one.
pub(super) fn change_of_quantile(quantile: &Quantity, new: &Cell, old: &Cell) -> Option<f64> {
    let log = |row| quantile.of(row).filter(|ns| *ns > 0.0).map(f64::ln);
    let change = log(new)? - log(old)?;
    Some(if quantile.is_paused(if change > 0.0 { new } else { old }) { 0.0 } else { change })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_p99_that_pauses_have_set_counts_only_as_the_lower_one() {
        let row = |(p99, added): (u64, u64)| {
            let mut row = Cell::default();
            (row.response_ns.p99, row.pauses.added_by_pauses_ns.p99) = (Some(p99), Some(added));
            row
        };
        let factor =
            |new, old| change_of_quantile(Quantity::P99, &row(new), &row(old)).unwrap().exp().round();
        assert_eq!([factor((15, 0), (3, 0)), factor((150, 11), (15, 11))], [5.0, 10.0]);
        assert_eq!([factor((15, 11), (3, 0)), factor((3, 0), (15, 11))], [1.0, 1.0]);
    }
}
