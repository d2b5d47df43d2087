//! How much one figure changed, and whether the change counts.

use std::f64::consts::LN_2;

use qlab_report::internal::Table;
use qlab_report::layout::{Layout, number, word};
use qlab_report::numbers::ABSENT;
use qlab_report::ratios::Metric;
use qlab_report::statistics::{DIFFERENCES_MAX, Estimate, percent, sign_flip};

use super::round::{Round, Rounds};

/// The change, as a logarithm, below which two versions count as the same.
pub(super) const MARGIN: f64 = 0.05;
/// A smaller change of processor time never counts: the noise between equal programs has about this size.
pub(super) const CHANGE_MIN: f64 = 0.02;
/// Counts per operation below this one count as this one: if clients hardly write, a few more syncs are no regression.
const COUNT_MIN: f64 = 0.1;

/// The answer for one figure, or for the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The new version needs less.
    Faster,
    /// The new version needs more, or only the old one keeps up with the load.
    Slower,
    /// Any change is below 5 %.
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

/// The comparison of one figure. Changes are logarithms of ratios.
#[derive(Clone, Debug)]
pub struct Figure {
    metric: Metric,
    stage: &'static str,
    rounds: usize,
    /// The new version against the old one.
    change: Estimate,
    /// The old version against itself.
    noise: Estimate,
    /// The smallest change that would have counted.
    visible: f64,
    /// `None` if the figure decides nothing.
    pub answer: Option<Answer>,
}

impl Figure {
    /// All figures that the rows have. The first one, the processor time, can give every answer; the others only SLOWER.
    pub fn all(rounds: &Rounds) -> Vec<Self> {
        let together = |metric, change_min| Self::of(metric, "together", &rounds.together, change_min);
        let alone = |metric| Self::of(metric, "alone", &rounds.alone, MARGIN);
        let figures = [
            together(Metric::CpuPerOp, CHANGE_MIN),
            // Waiting costs no processor time. Throughput shows it, but is noisy, so only the loss of a half counts.
            together(Metric::Throughput, LN_2).map(Self::only_slower),
            alone(Metric::CpuPerOp).map(Self::only_slower),
            alone(Metric::P50).map(|figure| Self { answer: None, ..figure }),
            Self::when_idle(Metric::SyncsPerOp, &rounds.idle),
            Self::when_idle(Metric::MessagesPerOp, &rounds.idle),
        ];
        figures.into_iter().flatten().collect()
    }

    /// Compares a figure over the rounds of a stage; `None` if a round does not have it.
    fn of(metric: Metric, stage: &'static str, rounds: &[Round], change_min: f64) -> Option<Self> {
        let rounds = rounds.iter().filter(|round| round.is_comparable());
        let differences = rounds.map(|round| round.differences(|row| metric.of(row)));
        let (changes, noise): (Vec<f64>, Vec<f64>) = differences.collect::<Option<_>>()?;
        let (change, noise) = (sign_flip(&changes)?, sign_flip(&noise)?);
        let threshold = noise.reach().max(change_min);
        let is_worse = (change.value > 0.0) != (metric == Metric::Throughput);
        let answer = match change.is_significant() && change.value.abs() > threshold {
            true if is_worse => Answer::Slower,
            true => Answer::Faster,
            false if change.reach() < MARGIN => Answer::Same,
            false => Answer::CannotTell,
        };
        let visible = threshold.max((change.interval.end() - change.interval.start()) / 2.0);
        Some(Self { metric, stage, rounds: changes.len(), change, noise, visible, answer: Some(answer) })
    }

    fn only_slower(self) -> Self {
        Self { answer: self.answer.filter(|answer| *answer == Answer::Slower), ..self }
    }

    /// Compares a count of an idle system; `None` if a row does not have it. Under load, operations share messages and syncs, and a
    /// faster version has fewer operations at a time that can share them. So only the count of an idle system shows a regression.
    fn when_idle(metric: Metric, rounds: &[Round]) -> Option<Self> {
        let round = rounds.iter().find(|round| round.is_comparable())?;
        let (change, noise) = round.differences(|row| Some(metric.of(row)?.max(COUNT_MIN)))?;
        let noise = noise.abs();
        let visible = MARGIN + noise;
        let around = |value| Estimate { value, interval: value - noise..=value + noise };
        Some(Self {
            metric,
            stage: "idle",
            rounds: 1,
            change: around(change),
            noise: around(0.0),
            visible,
            answer: (change > visible).then_some(Answer::Slower),
        })
    }

    /// The change, and the smallest one that would have counted.
    pub fn in_words(&self) -> String {
        let more = if self.answer == Some(Answer::CannotTell) { self.advice() } else { String::new() };
        format!(
            "{} ({}) changed by {} ({}). A change below {:.0} % would not have counted.{more}",
            self.metric.name(),
            self.stage,
            percent(self.change.value),
            self.change.interval_in_percent(),
            100.0 * self.visible.copysign(self.change.value).exp_m1().abs()
        )
    }

    /// What would show a change of 5 %.
    fn advice(&self) -> String {
        let rounds = self.rounds as f64;
        let needed = (rounds * (self.visible / MARGIN).powi(2)).ceil().max(rounds + 1.0);
        if needed <= DIFFERENCES_MAX as f64 {
            format!(" For a change of 5 %, measure about {needed:.0} rounds.")
        } else {
            " This host machine is too noisy for a change of 5 %: see qlab doctor.".to_owned()
        }
    }

    /// The figure for programs. Changes are shares: 0.1 means 10 % more.
    pub fn to_json(&self) -> serde_json::Value {
        let interval = |of: &Estimate| [of.interval.start().exp_m1(), of.interval.end().exp_m1()];
        serde_json::json!({
            "figure": self.metric.name(),
            "stage": self.stage,
            "change": self.change.value.exp_m1(),
            "interval": interval(&self.change),
            "noise": interval(&self.noise),
        })
    }
}

/// The comparisons as a table.
pub fn layout(figures: &[Figure]) -> Layout {
    let caption = "together: all versions at once on one processor, with many clients; alone: one at a time, at a low rate, \
                  where an operation costs more, so the same work is a smaller share; idle: counted once, so its \
                  interval is only the noise. \
                  change: new against old in the same round, with its interval of 95 %; noise: old against old. \
                  The first row decides, unless another one is SLOWER by the rules in qlab ab --help.";
    Table::of(figures)
        .titled("stage", |it| word(it.stage))
        .titled("figure", |it| word(it.metric.name()))
        .titled("change", |it| number(percent(it.change.value)))
        .titled("interval", |it| number(it.change.interval_in_percent()))
        .titled("noise", |it| number(it.noise.interval_in_percent()))
        .titled("result", |it| word(it.answer.map_or(ABSENT, Answer::name)))
        .layout(caption.to_owned())
}
