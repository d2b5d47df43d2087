//! How much each figure of the stages has changed.

use qlab_report::Cell;
use qlab_report::analysis::quantity::Quantity;
use qlab_report::analysis::rule::Widening;
use qlab_report::statistics::{DIFFERENCES_MAX, Estimate, percent, sign_flip};
use qlab_report::tables::builder::Table;
use qlab_report::tables::layout::{Layout, number, word};

use super::round::{Round, Rounds};
use super::rule::{self, Answer, Change, Role, TAIL, USUAL};

/// Counts per operation below this one count as this one: if clients hardly write, a few more syncs are no regression.
const COUNT_MIN: f64 = 0.1;

/// The comparison of one figure in one stage.
#[derive(Clone, Debug)]
pub struct Figure {
    stage: &'static str,
    rounds: usize,
    pub(super) change: Change,
    /// The old version against itself.
    noise: Estimate,
}

impl Figure {
    /// All figures that the rows have. The first one, the processor time, is the primary one.
    pub fn all(rounds: &Rounds, chosen: Widening) -> Vec<Self> {
        let of_stage = |stage, rounds, metric: &Quantity, role| {
            Self::of(metric, role, stage, rounds, |new, old| change(new, old, |row| metric.comparable(row)))
        };
        let together = |metric, role| of_stage("together", &rounds.together, metric, role);
        let latency = |quantile: &Quantity| {
            Self::of(quantile, TAIL, "alone", &rounds.alone, |new, old| {
                rule::change_of_quantile(quantile, new, old)
            })
        };
        let tail = rule::tail(rounds.alone.iter().filter(|it| it.is_comparable()).flat_map(Round::versions));
        let figures = [
            together(Quantity::CPU, Role::Primary),
            // Waiting costs no processor time. Throughput shows it, but is noisy, so only the loss of a half counts.
            together(Quantity::THROUGHPUT, Role::Guard { threshold: 0.5 }),
            of_stage("alone", &rounds.alone, Quantity::CPU, Role::Guard { threshold: USUAL.margin }),
            latency(Quantity::P50).filter(|_| rounds.alone.iter().all(|it| !it.new.is_closed_loop())),
            latency(tail),
            Self::when_idle(Quantity::FSYNCS, &rounds.idle),
            Self::when_idle(Quantity::MESSAGES, &rounds.idle),
        ];
        figures
            .into_iter()
            .flatten()
            .map(|it| Self { change: Change { chosen, ..it.change }, ..it })
            .collect()
    }

    /// Compares a figure over the rounds of a stage; `None` if a round does not have it.
    fn of(
        metric: &Quantity,
        role: Role,
        stage: &'static str,
        rounds: &[Round],
        change: impl Fn(&Cell, &Cell) -> Option<f64>,
    ) -> Option<Self> {
        let rounds = rounds.iter().filter(|round| round.is_comparable());
        let differences = rounds.map(|round| round.differences(&change));
        let (changes, noise): (Vec<f64>, Vec<f64>) = differences.collect::<Option<_>>()?;
        let (estimate, noise) = (sign_flip(&changes)?, sign_flip(&noise)?);
        let change = Change { noise: noise.reach(), ..Change::of(metric, role, estimate) };
        Some(Self { stage, rounds: changes.len(), change, noise })
    }

    /// Compares a count of an idle system; `None` if a row does not have it. Under load, operations share messages and syncs, and a
    /// faster version has fewer operations at a time that can share them. So only the count of an idle system shows a regression.
    fn when_idle(metric: &Quantity, rounds: &[Round]) -> Option<Self> {
        let round = rounds.iter().find(|round| round.is_comparable())?;
        let count = |row: &Cell| Some(metric.comparable(row)?.max(COUNT_MIN));
        let (change, noise) = round.differences(|new, old| change(new, old, count))?;
        let around = |value| Estimate { value, interval: value - noise.abs()..=value + noise.abs() };
        let change =
            Change::of(metric, Role::Guard { threshold: USUAL.margin + noise.abs() }, around(change));
        Some(Self { stage: "idle", rounds: 1, change, noise: around(0.0) })
    }

    const fn estimate(&self) -> &Estimate {
        &self.change.among_all
    }

    /// The smallest change that would have counted.
    fn visible(&self) -> f64 {
        let interval = &self.estimate().interval;
        self.change.size_min().max((interval.end() - interval.start()) / 2.0)
    }

    /// The change, and the smallest one that would have counted.
    pub fn in_words(&self) -> String {
        let more = if self.change.answer() == Answer::CannotTell { self.advice() } else { String::new() };
        format!(
            "{} ({}) changed by {} ({}). A change below {:.0} % would not have counted.{more}",
            self.change.name,
            self.stage,
            percent(self.estimate().value),
            self.estimate().interval_in_percent(),
            100.0 * self.visible().copysign(self.estimate().value).exp_m1().abs()
        )
    }

    /// What would show a change as large as the margin.
    fn advice(&self) -> String {
        let (rounds, margin) = (self.rounds as f64, self.change.tolerance().margin);
        let needed = (rounds * (self.visible() / margin.ln_1p()).powi(2)).ceil().max(rounds + 1.0);
        if needed <= DIFFERENCES_MAX as f64 {
            format!(" For a change of {:.0} %, measure about {needed:.0} rounds.", 100.0 * margin)
        } else {
            format!(" This host is too noisy for a change of {:.0} %: see qlab doctor.", 100.0 * margin)
        }
    }

    /// The figure for programs. Changes are shares: 0.1 means 10 % more.
    pub fn to_json(&self) -> serde_json::Value {
        let interval = |of: &Estimate| [of.interval.start().exp_m1(), of.interval.end().exp_m1()];
        serde_json::json!({
            "figure": self.change.name,
            "stage": self.stage,
            "change": self.estimate().value.exp_m1(),
            "interval": interval(self.estimate()),
            "noise": interval(&self.noise),
        })
    }
}

/// The logarithm of the ratio of a figure in two rows.
fn change(new: &Cell, old: &Cell, read: impl Fn(&Cell) -> Option<f64>) -> Option<f64> {
    let log = |row| read(row).filter(|value| *value > 0.0).map(f64::ln);
    Some(log(new)? - log(old)?)
}

/// The comparisons as a table.
pub fn layout(figures: &[Figure]) -> Layout {
    let caption = "together: all versions at once on one CPU, with many clients; alone: one at a time, at a low rate, \
                  where an operation costs more, so the same work is a smaller share; idle: counted once, so its \
                  interval is only the noise. \
                  change: new against old in the same round, with its 95% CI; noise: old against old. \
                  The first row decides, unless another one is SLOWER. The others see only large losses: see qlab ab --help.";
    Table::of(figures)
        .titled("stage", |it| word(it.stage))
        .titled("figure", |it| word(it.change.name))
        .titled("change", |it| number(percent(it.estimate().value)))
        .titled("interval", |it| number(it.estimate().interval_in_percent()))
        .titled("noise", |it| number(it.noise.interval_in_percent()))
        .titled("result", |it| word(it.change.answer().name()))
        .layout(caption.to_owned())
}
