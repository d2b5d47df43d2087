//! The rule by which both modes of `qlab ab` decide.
//!
//! A change counts if its interval excludes 0, and it exceeds both the noise and a least size. A loss that counts makes the version SLOWER.
//! It passes only if a loss of a margin, for one row 5 %, is ruled out for every *primary* figure. The other figures are *guards*: they are too noisy for that,
//! so they show only large losses. An answer that passes states the largest loss of each figure that is not ruled out.

use qlab_report::Cell;
use qlab_report::analysis::quantity::Quantity;
use qlab_report::statistics::{Estimate, percent};

/// The loss, as a logarithm, that must be ruled out for a primary figure of a single row, and for its mean over all rows.
pub(super) const MARGIN: f64 = 0.05;
/// A smaller change never counts: the noise between equal programs has about this size.
const CHANGE_MIN: f64 = 0.02;
/// A single pause of the machine moves a tail, so only a rise by half counts. This is the logarithm of 1.5.
pub(super) const TAIL: Role = Role::Guard { loss_min: 0.405 };

/// The answer for one figure, or for the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The new version needs less.
    Faster,
    /// The new version needs more, or only the old one keeps up with the load.
    Slower,
    /// A loss of 5 % is ruled out. Of many rows, each may have a wider margin.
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
    /// It decides only by a loss of more than this logarithm.
    Guard {
        loss_min: f64,
    },
}

/// One figure of the new version against the old one. Changes are logarithms of ratios.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) name: &'static str,
    pub(super) is_more_better: bool,
    pub(super) role: Role,
    /// With an interval that holds together with those of all rows.
    pub(super) among_all: Estimate,
    /// With the interval that holds for its own row. Further rows need no correction: a version with a loss passes only if the interval
    /// of that one figure misses it (an intersection-union test).
    pub(super) alone: Estimate,
    /// The largest change of the old version against itself; 0 if that was not measured.
    pub(super) noise: f64,
    /// The loss that must be ruled out.
    pub(super) margin: f64,
}

impl Change {
    /// Of a comparison with only one row.
    pub(super) fn of(metric: &Quantity, role: Role, estimate: Estimate) -> Self {
        let (name, is_more_better) = (metric.stem(), metric == Quantity::THROUGHPUT);
        Self {
            name,
            is_more_better,
            role,
            among_all: estimate.clone(),
            alone: estimate,
            noise: 0.0,
            margin: MARGIN,
        }
    }

    /// The size that a change must exceed to count.
    pub(super) fn threshold(&self) -> f64 {
        match self.role {
            Role::Primary => self.noise.max(CHANGE_MIN),
            Role::Guard { loss_min } => self.noise.max(loss_min),
        }
    }

    /// The worst change that is not ruled out.
    pub(super) fn worst(&self) -> f64 {
        if self.is_more_better { *self.alone.interval.start() } else { *self.alone.interval.end() }
    }

    fn loss(&self, change: f64) -> f64 {
        if self.is_more_better { -change } else { change }
    }

    /// The answer for this figure alone.
    pub(super) fn answer(&self) -> Answer {
        let loss = self.loss(self.among_all.value);
        if self.among_all.is_significant() && loss.abs() > self.threshold() {
            if loss > 0.0 { Answer::Slower } else { Answer::Faster }
        } else if self.loss(self.worst()) < self.margin {
            Answer::Same
        } else {
            Answer::CannotTell
        }
    }

    /// Whether its answer counts for the version.
    pub(super) fn decides(&self) -> bool {
        self.role == Role::Primary || self.answer() == Answer::Slower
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

/// The worst change of each figure, among all rows, that is not ruled out.
fn resolution<'a>(changes: impl Iterator<Item = &'a Change>) -> String {
    let mut worst: Vec<&Change> = Vec::new();
    for change in changes {
        match worst.iter_mut().find(|it| it.name == change.name) {
            Some(other) if change.loss(change.worst()) > other.loss(other.worst()) => *other = change,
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
