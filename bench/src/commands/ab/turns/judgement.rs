//! The figures of both versions in turns, and what the [rule](crate::ab::rule) makes of them.
//!
//! The intervals of all primary figures hold together with a confidence of 95 % (Bonferroni), and so do those of all tails. The version
//! passes only if every row was judged, and its [means](super::means) pass too. No round is dropped for its figures.

use std::collections::BTreeSet;

use qlab_report::analysis::interval::{TurnFigure, ratio_of_rounds, ratio_of_turns};
use qlab_report::analysis::quantity::Quantity;
use qlab_report::analysis::rule::{ERROR_MAX, Widening};
use qlab_report::format::turn::Turn;
use qlab_report::statistics::{DIFFERENCES_MAX, Estimate, percent};
use qlab_report::tables::builder::Table;
use qlab_report::tables::layout::{number, word};
use qlab_report::{Cell, Reason, Verdict};
use serde::Serialize;
use serde_json::json;

use super::NAMES;
use super::means;
use crate::ab::ROUNDS_MIN;
use crate::ab::round::{FAILED_SHARE_SLACK, keeps_up};
use crate::ab::rule::{self, Answer, Change, Role, TAIL};
use crate::common::console;
use crate::run::follower::Offered;

/// Only closed loops have the first.
const FIGURES: [(&Quantity, TurnFigure); 3] = [
    (Quantity::THROUGHPUT, TurnFigure::Throughput),
    (Quantity::P50, TurnFigure::P50),
    (Quantity::CPU, TurnFigure::CpuPerOp),
];

/// A row of the plan, as both versions have measured it.
#[derive(Debug, Default, Serialize)]
pub(super) struct Row {
    #[serde(flatten)]
    pub(super) offered: Offered,
    /// What `saturate` has found.
    pub(super) outstanding: Option<u32>,
    pub(super) rounds: Vec<Pair>,
}

/// One round of a row. A version without a complete cycle has no result.
#[derive(Debug, Default, Serialize)]
pub(super) struct Pair {
    pub(super) old: Option<Cell>,
    pub(super) new: Option<Cell>,
    /// The turn of the old version, and that of the new one.
    #[serde(skip)]
    pub(super) cycles: Vec<[Turn; 2]>,
}

impl Row {
    /// The rows that any version offers. Loads in percent come last.
    pub(super) fn all(offers: [Vec<Offered>; 2]) -> Vec<Self> {
        let mut rows: Vec<Self> = Vec::new();
        for offered in offers.iter().flatten() {
            if !rows.iter().any(|row| row.is(offered)) {
                let mut row = Self { offered: offered.clone(), ..Self::default() };
                row.offered.obstacle = offers.iter().zip(NAMES).find_map(|(offer, version)| {
                    let own = offer.iter().find(|it| row.is(it));
                    own.map_or(Some(format!("the {version} version lacks this row")), |it| {
                        it.obstacle.clone()
                    })
                });
                rows.push(row);
            }
        }
        rows.sort_by_key(|row| row.offered.percent_of.is_some());
        rows
    }

    pub(super) fn is(&self, other: &Offered) -> bool {
        let Offered { system, cell, saturates, percent_of, .. } = &self.offered;
        (system, cell, saturates, percent_of)
            == (&other.system, &other.cell, &other.saturates, &other.percent_of)
    }

    pub(super) fn name(&self) -> String {
        format!("{} {}", self.offered.system, self.offered.cell)
    }

    /// The old version's lowest throughput in the last round of the cell to which its load refers.
    pub(super) fn base_per_s(&self, rows: &[Self]) -> Option<f64> {
        let bases = rows.iter().filter(|row| self.offered.percent_of.as_ref() == Some(&row.offered.cell));
        let bases =
            bases.filter(|row| !self.offered.percent_of_own || row.offered.system == self.offered.system);
        bases.filter_map(|row| row.rounds.last()?.old.as_ref()?.throughput_per_s).min_by(f64::total_cmp)
    }

    /// All results, each with the name of its version.
    pub(super) fn cells(&self) -> impl Iterator<Item = (&'static str, &Cell)> {
        let all = self.rounds.iter().flat_map(|pair| NAMES.into_iter().zip([&pair.old, &pair.new]));
        all.filter_map(|(version, cell)| Some((version, cell.as_ref()?)))
    }

    pub(super) fn is_violated(&self) -> bool {
        self.cells().any(|(_, cell)| cell.verdict == Verdict::Violated)
    }

    fn primary_figures(&self) -> &'static [(&'static Quantity, TurnFigure)] {
        let is_open = self.cells().any(|(_, cell)| cell.offered_per_s.is_some());
        &FIGURES[usize::from(is_open)..]
    }

    /// Its answer and the reason, if its figures cannot be compared.
    fn flaw(&self) -> Option<(Answer, String)> {
        let count = |applies: &dyn Fn(&Cell, &Cell) -> bool| {
            let pairs = self.rounds.iter().filter_map(|pair| pair.old.as_ref().zip(pair.new.as_ref()));
            pairs.filter(|(old, new)| applies(old, new)).count()
        };
        let fails = |own: &Cell, other: &Cell| {
            !keeps_up(own) || own.failed_share() > 2.0 * other.failed_share() + FAILED_SHARE_SLACK
        };
        let (old, new, all) = (count(&fails), count(&|old, new| fails(new, old)), self.rounds.len());
        let work = |it: &Cell| {
            (
                it.load.clone(),
                it.replicas,
                it.durability,
                it.value_bytes,
                it.read_fraction,
                it.keys,
                it.key_distribution.clone(),
                it.connections,
            )
        };
        let worst = self.cells().max_by_key(|(_, cell)| cell.verdict);
        if let Some((version, cell)) = worst.filter(|(_, cell)| !cell.verdict.holds()) {
            let answer =
                if cell.verdict == Verdict::Violated { Answer::Violated } else { Answer::CannotTell };
            Some((answer, format!("the verdict of the {version} version is {}", cell.verdict.name())))
        } else if let Some(obstacle) = &self.offered.obstacle {
            Some((Answer::CannotTell, obstacle.clone()))
        } else if count(&|old, new| work(old) != work(new)) > 0 {
            Some((
                Answer::CannotTell,
                "its parameters differ between the versions, so give them as flags".into(),
            ))
        } else {
            let reason =
                format!("the new version did not keep up in {new} of {all} rounds, the old one in {old}");
            rule::by_overload(old.max(new), old, all).map(|answer| (answer, reason))
        }
    }

    /// A version that is not steady in most rounds.
    fn unsteady_version(&self) -> Option<&'static str> {
        NAMES.into_iter().find(|name| {
            let own = self.cells().filter(|(version, _)| version == name);
            2 * own.filter(|(_, cell)| cell.reasons.contains(&Reason::NotSteady)).count() > self.rounds.len()
        })
    }

    /// New against old; `None` if a round lacks the figure.
    fn change(&self, figure: TurnFigure, confidence: f64) -> Option<Estimate> {
        let counted = |pair: &Pair| {
            Vec::from_iter(
                pair.cycles.iter().filter(|[old, _]| !old.is_replaced).map(|[old, new]| [*new, *old]),
            )
        };
        let rounds = Vec::from_iter(self.rounds.iter().map(counted));
        let has_answers =
            |cycles: &Vec<[Turn; 2]>| cycles.iter().any(|[new, old]| new.operations.min(old.operations) > 0);
        ratio_of_turns(&rounds, figure, confidence)
            .filter(|_| rounds.len() > 1 && rounds.iter().all(has_answers))
    }

    /// Whether pauses have set the higher value of a quantile in a round.
    fn is_decided_by_pauses(&self, metric: &Quantity) -> bool {
        let mut pairs = self.rounds.iter().filter_map(|pair| pair.old.as_ref().zip(pair.new.as_ref()));
        pairs.any(|(old, new)| metric.is_paused(if metric.of(new) > metric.of(old) { new } else { old }))
    }

    /// The change of a primary figure, as one of so many.
    fn primary(&self, metric: &Quantity, figure: TurnFigure, figures: usize) -> Option<Change> {
        if self.is_decided_by_pauses(metric) {
            return None;
        }
        let among = |figures: usize| self.change(figure, 1.0 - ERROR_MAX / figures as f64);
        Some(Change { among_all: among(figures)?, ..Change::of(metric, Role::Primary, among(1)?) })
    }

    /// The change of its tail latency, as one of so many rows; `None` if a round lacks it.
    fn tail(&self, rows: usize) -> Option<Change> {
        let tail = rule::tail(self.cells().map(|(_, cell)| cell));
        let ratio = |pair: &Pair| {
            rule::change_of_quantile(tail, pair.new.as_ref()?, pair.old.as_ref()?).map(f64::exp)
        };
        let ratios = self.rounds.iter().map(ratio).collect::<Option<Vec<f64>>>()?;
        let among = |rows: usize| ratio_of_rounds(&ratios, 1.0 - ERROR_MAX / rows as f64);
        Some(Change { among_all: among(rows)?, ..Change::of(tail, TAIL, among(1)?) })
    }
}

/// The place of the undecided row in which the largest loss is not ruled out; `None` if the answer is known, or if no such row can have
/// another round.
///
/// A row in which the new version did not keep up comes first while it has few rounds. A stall of the disk can cause that too.
pub(super) fn least_known(rows: &[Row], chosen: Widening) -> Option<usize> {
    if rows.iter().any(Row::is_violated) {
        return None;
    }
    let is_unconfirmed =
        |row: &Row| (row.rounds.len() as u64) < ROUNDS_MIN && matches!(row.flaw(), Some((Answer::Slower, _)));
    if let Some(place) = rows.iter().position(is_unconfirmed) {
        return Some(place);
    }
    let judgement = Judgement::of(rows, chosen);
    let is_open = |it: &&Figure<'_>| {
        let has_room = it.row.is_some_and(|row| row.rounds.len() < DIFFERENCES_MAX);
        has_room && it.change.decides() && it.change.answer() == Answer::CannotTell
    };
    let open = judgement.figures.iter().filter(is_open).filter(|_| judgement.answer == Answer::CannotTell);
    let row = open.max_by(|a, b| a.change.loss_max().total_cmp(&b.change.loss_max()))?.row?;
    rows.iter().position(|it| std::ptr::eq(it, row))
}

/// A figure of one row, or its mean over several.
struct Figure<'a> {
    /// `None` for a mean over all systems.
    system: Option<&'a str>,
    /// `None` for a mean.
    row: Option<&'a Row>,
    change: Change,
}

impl<'a> Figure<'a> {
    fn of(row: &'a Row, change: Change) -> Self {
        Self { system: Some(&row.offered.system), row: Some(row), change }
    }

    fn subject(&self) -> String {
        match (self.row, self.system) {
            (Some(row), _) => row.name(),
            (None, Some(system)) => format!("all rows of {system}"),
            (None, None) => "all rows".to_owned(),
        }
    }

    const fn estimate(&self) -> &Estimate {
        &self.change.among_all
    }

    fn in_words(&self) -> String {
        let advice = match self.change.answer() {
            Answer::CannotTell => format!(
                " A loss of {:.0} % is not ruled out: raise --max-time, --measure or --margin.",
                100.0 * self.change.tolerance().margin
            ),
            _ => String::new(),
        };
        format!(
            "{} of {} changed by {} ({}).{advice}",
            self.change.name,
            self.subject(),
            percent(self.estimate().value),
            self.estimate().interval_in_percent(),
        )
    }
}

/// The means of the primary figures over all rows, and then over those of each system.
fn means_of<'a>(rows: &'a [Row], figures: &[Figure<'_>]) -> Vec<Figure<'a>> {
    let systems = BTreeSet::from_iter(rows.iter().map(|row| &row.offered.system[..]));
    let mut groups = vec![None];
    if systems.len() > 1 {
        groups.extend(systems.into_iter().map(Some));
    }
    let mut all = Vec::new();
    for &system in &groups {
        for (metric, _) in FIGURES {
            let mut changes = Vec::new();
            for figure in figures.iter().filter(|it| system.is_none() || it.system == system) {
                if let Some(row) = figure.row.filter(|_| figure.change.name == metric.name()) {
                    changes.push((&figure.change, row.rounds.len()));
                }
            }
            let mean = means::of(&changes, groups.len() * FIGURES.len());
            all.extend(mean.map(|change| Figure { system, row: None, change }));
        }
    }
    all
}

/// The answer for the version.
pub(super) struct Judgement<'a> {
    pub(super) answer: Answer,
    reason: String,
    figures: Vec<Figure<'a>>,
    means: Vec<Figure<'a>>,
    not_judged: Vec<String>,
    chosen: Widening,
}

impl<'a> Judgement<'a> {
    pub(super) fn of(rows: &'a [Row], chosen: Widening) -> Self {
        let (mut answers, mut wanted, mut figures) = (Vec::new(), Vec::new(), Vec::new());
        let mut tails = Vec::new();
        for row in rows {
            match row.flaw() {
                Some((answer, reason)) => answers.push((answer, format!("{}: {reason}.", row.name()))),
                None => {
                    wanted.extend(row.primary_figures().iter().map(|figure| (row, *figure)));
                    tails.extend(
                        row.tail(rows.len()).map(|change| Figure::of(row, Change { chosen, ..change })),
                    );
                    // Turns may flatter a version, so its figures can only show that the new one is slower.
                    answers.extend(row.unsteady_version().map(|version| {
                        let reason = "does not sustain what it shows in turns: compare without --turns";
                        (Answer::CannotTell, format!("{}: the {version} version {reason}.", row.name()))
                    }));
                }
            }
        }
        for &(row, (metric, figure)) in &wanted {
            match row.primary(metric, figure, wanted.len()) {
                Some(change) => figures.push(Figure::of(row, Change { chosen, ..change })),
                None => {
                    let state = if row.is_decided_by_pauses(metric) {
                        "set by pauses of the machine"
                    } else {
                        "unknown"
                    };
                    answers
                        .push((Answer::CannotTell, format!("{}: {} is {state}.", row.name(), metric.name())));
                }
            }
        }
        let not_judged =
            answers.iter().filter(|it| it.0 == Answer::CannotTell).map(|it| it.1.clone()).collect();
        figures.append(&mut tails);
        figures.sort_by_key(|figure| {
            rows.iter().position(|row| figure.row.is_some_and(|own| std::ptr::eq(row, own)))
        });
        let means = means_of(rows, &figures);
        let mut deciding =
            Vec::from_iter(means.iter().chain(&figures).filter(|figure| figure.change.decides()));
        deciding.sort_by(|a, b| b.change.loss_max().total_cmp(&a.change.loss_max()));
        answers.extend(deciding.iter().map(|figure| (figure.change.answer(), figure.in_words())));
        let (answer, reason) = rule::decide(&answers, figures.iter().map(|figure| &figure.change))
            .unwrap_or((Answer::CannotTell, "the plan has no rows.".into()));
        Self { answer, reason, figures, means, not_judged, chosen }
    }

    pub(super) fn report(&self) -> String {
        let caption = "change: new against old in the same cycles. All intervals hold together with a confidence of 95 %. \
                       at worst: with that confidence for its metric alone. A tail decides only if it rises by half.";
        let shown = Vec::from_iter(self.figures.iter().chain(self.means.iter().rev()));
        let layout = Table::of(&shown)
            .titled("row", |it| word(it.subject()))
            .titled("figure", |it| word(it.change.name))
            .titled("rounds", |it| number(it.row.map(|row| row.rounds.len().to_string()).unwrap_or_default()))
            .titled("change", |it| number(percent(it.estimate().value)))
            .titled("interval", |it| number(it.estimate().interval_in_percent()))
            .titled("at worst", |it| number(percent(it.change.worst())))
            .titled("result", |it| word(it.change.answer().name()))
            .layout(caption.to_owned());
        let table = (!self.figures.is_empty()).then(|| console::table(&layout) + "\n");
        let lines = self.not_judged.iter().map(|gap| format!("Not judged: {gap}")).chain([
            rule::tolerance_in_words(self.chosen),
            format!("{}: {}", self.answer.name(), self.reason),
        ]);
        table.into_iter().chain(lines.map(|line| console::paragraph(&line))).collect()
    }

    /// One line for programs. Changes are shares: 0.1 means 10 % more.
    pub(super) fn json(&self, what: &str, rows: &[Row]) -> String {
        let figure = |it: &Figure<'_>| {
            json!({
                "system": it.system,
                "cell": it.row.map(|row| &row.offered.cell),
                "figure": it.change.name,
                "change": it.estimate().value.exp_m1(),
                "interval": [it.estimate().interval.start().exp_m1(), it.estimate().interval.end().exp_m1()],
                "threshold": it.change.tolerance().threshold,
                "margin": it.change.tolerance().margin,
                "at_worst": it.change.worst().exp_m1(),
                "answer": it.change.answer().name(),
            })
        };
        let object = json!({
            "what": what,
            "answer": self.answer.name(),
            "reason": self.reason,
            "figures": Vec::from_iter(self.figures.iter().map(figure)),
            "means": Vec::from_iter(self.means.iter().map(figure)),
            "not_judged": self.not_judged,
            "rows": rows,
        });
        format!("{object}\n")
    }
}

#[cfg(test)]
mod tests;
