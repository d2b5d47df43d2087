//! The rows that a comparison measures, and which of them can be compared.
//!
//! A version has not kept up if its row has `GENERATOR_BOUND`, `ERRORS`, `SILENCE` or `STOPPED`, or if it answers clearly less than 95 % of
//! its load. Failures after a fault are no reason for doubt, so a row has not kept up either if far more of its operations fail than in the
//! other rows of its round.

use qlab_report::{Cell, Reason};
use serde::Serialize;

/// Share of the offered rate that a version must answer.
const ANSWERED_SHARE_MIN: f64 = 0.95;
/// A row may have twice the share of failed operations that another row of its round has, and this share more.
pub(super) const FAILED_SHARE_SLACK: f64 = 0.001;

/// The reasons for doubt with which a version has not kept up.
const FAILURES: [Reason; 4] = [Reason::GeneratorBound, Reason::Errors, Reason::Silence, Reason::Stopped];

/// The rounds of each stage. A stage has none if an earlier one has decided the comparison.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Rounds {
    /// An operation ends before the next one begins.
    pub idle: Vec<Round>,
    /// All versions share one processor, each with a closed loop.
    pub together: Vec<Round>,
    /// One version runs at a time, with an open loop.
    pub alone: Vec<Round>,
    /// Rounds of the stage `together` that were replaced, because their windows did not overlap.
    pub(super) apart: Vec<Round>,
}

/// The rows of one round.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Round {
    /// The old version.
    pub old: Cell,
    /// The old version, measured a second time.
    pub old_again: Cell,
    /// The new version.
    pub new: Cell,
    /// The unreplicated server of the old version; only in the stage `together`, and if it can take the flags.
    pub floor: Option<Cell>,
}

impl Round {
    /// Whether both versions kept up with the load. A version that did not has done other work: the operations that waited share
    /// messages and syncs, so each needs less processor time.
    pub fn is_comparable(&self) -> bool {
        self.old_keeps_up() && self.new_keeps_up()
    }

    pub(super) fn new_keeps_up(&self) -> bool {
        keeps_up(&self.new) && !self.fails_alone(&self.new)
    }

    pub(super) fn old_keeps_up(&self) -> bool {
        [&self.old, &self.old_again].into_iter().all(|row| keeps_up(row) && !self.fails_alone(row))
    }

    pub(super) fn versions(&self) -> [&Cell; 3] {
        [&self.old, &self.old_again, &self.new]
    }

    /// Whether far more operations failed in this row than in both others. A refusal costs less than an answer.
    fn fails_alone(&self, row: &Cell) -> bool {
        let share = Cell::failed_share;
        let mut shares = self.versions().map(share);
        shares.sort_by(f64::total_cmp);
        share(row) > 2.0 * shares[1] + FAILED_SHARE_SLACK
    }

    /// The reasons for doubt that exclude this round from the comparison.
    pub(super) fn failures(&self) -> impl Iterator<Item = Reason> {
        let reasons = self.versions().into_iter().flat_map(|row| &row.reasons);
        let errors = self.versions().iter().any(|row| self.fails_alone(row)).then_some(Reason::Errors);
        reasons.copied().filter(|reason| FAILURES.contains(reason)).chain(errors)
    }

    /// All rows, each with the name of its version.
    pub(super) fn rows(&self) -> impl Iterator<Item = (&'static str, &Cell)> {
        let old = [&self.old, &self.old_again].into_iter().chain(&self.floor);
        old.map(|row| ("old", row)).chain([("new", &self.new)])
    }

    /// The new version against the mean of both measurements of the old one, and the old one against itself, as logarithms of ratios.
    pub(super) fn differences(&self, change: impl Fn(&Cell, &Cell) -> Option<f64>) -> Option<(f64, f64)> {
        let to_both = f64::midpoint(change(&self.new, &self.old)?, change(&self.new, &self.old_again)?);
        Some((to_both, change(&self.old_again, &self.old)?))
    }
}

/// All other reasons for doubt concern latencies, or disturb both versions by chance, which the noise shows. Throughput is compared here,
/// because versions differ in what they call `NOT_STEADY`.
pub(super) fn keeps_up(row: &Cell) -> bool {
    let is_answered =
        row.throughput_per_s.zip(row.offered_per_s).is_none_or(|(answered_per_s, due_per_s)| {
            // The number of Poisson arrivals in a short window varies: three standard deviations are allowed.
            let due = due_per_s * row.measure_ms as f64 / 1_000.0;
            let by_chance = if row.load.ends_with("/constant") { 0.0 } else { 3.0 / due.sqrt() };
            answered_per_s >= ANSWERED_SHARE_MIN.min(1.0 - by_chance) * due_per_s
        });
    is_answered && !row.reasons.iter().any(|reason| FAILURES.contains(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_random_arrivals_are_not_taken_for_an_overload() {
        let row = |load: &str, measure_ms| Cell {
            load: load.into(),
            measure_ms,
            offered_per_s: Some(500.0),
            throughput_per_s: Some(460.0),
            ..Cell::default()
        };
        assert!(keeps_up(&row("open:500", 1_000)));
        assert!(!keeps_up(&row("open:500", 10_000)));
        assert!(!keeps_up(&row("open:500/constant", 1_000)));
    }
}
