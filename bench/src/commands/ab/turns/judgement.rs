//! The figures of both versions in turns, and what the [rule](crate::ab::rule) makes of them.
//!
//! The intervals of all primary figures hold together with a confidence of 95 % (Bonferroni), and so do those of all tails. The version
//! passes only if every row was judged. No round is dropped for its figures.

use qlab_report::internal::{Table, Turn, TurnFigure, ratio_of_rounds, ratio_of_turns};
use qlab_report::layout::{number, word};
use qlab_report::ratios::Metric;
use qlab_report::statistics::{Estimate, percent};
use qlab_report::{Cell, Reason, Verdict};
use serde::Serialize;
use serde_json::json;

use super::NAMES;
use crate::ab::round::{FAILED_SHARE_SLACK, keeps_up};
use crate::ab::rule::{self, Answer, Change, Role, TAIL};
use crate::common::console;
use crate::run::follower::Offered;

/// The chance that any interval misses the truth.
const ERROR_MAX: f64 = 0.05;
/// Only closed loops have the first.
const FIGURES: [(Metric, TurnFigure); 3] = [
    (Metric::Throughput, TurnFigure::Throughput),
    (Metric::P50, TurnFigure::P50),
    (Metric::CpuPerOp, TurnFigure::CpuPerOp),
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
        bases.filter_map(|row| row.rounds.last()?.old.as_ref()?.throughput_per_s).min_by(f64::total_cmp)
    }

    /// All results, each with the name of its version.
    pub(super) fn cells(&self) -> impl Iterator<Item = (&'static str, &Cell)> {
        let all = self.rounds.iter().flat_map(|pair| NAMES.into_iter().zip([&pair.old, &pair.new]));
        all.filter_map(|(version, cell)| Some((version, cell.as_ref()?)))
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

    /// The change of its tail latency, as one of so many rows; `None` if a round lacks it.
    fn tail(&self, rows: usize) -> Option<Change> {
        let (name, read) = rule::tail(self.cells().map(|(_, cell)| cell));
        let ratio = |pair: &Pair| Some(read(pair.new.as_ref()?)? / read(pair.old.as_ref()?)?);
        let ratios = self.rounds.iter().map(ratio).collect::<Option<Vec<f64>>>()?;
        let among = |rows: usize| ratio_of_rounds(&ratios, 1.0 - ERROR_MAX / rows as f64);
        Some(Change { name, among_all: among(rows)?, ..Change::of(Metric::P99, TAIL, among(1)?) })
    }
}

struct Figure<'a> {
    row: &'a Row,
    change: Change,
}

impl Figure<'_> {
    const fn estimate(&self) -> &Estimate {
        &self.change.among_all
    }

    fn in_words(&self) -> String {
        let is_open = self.change.answer() == Answer::CannotTell;
        format!(
            "{} of {} changed by {} ({}).{}",
            self.change.name,
            self.row.name(),
            percent(self.estimate().value),
            self.estimate().interval_in_percent(),
            if is_open { " A loss of 5 % is not ruled out: raise --rounds or --measure." } else { "" }
        )
    }
}

/// The answer for the version.
pub(super) struct Judgement<'a> {
    pub(super) answer: Answer,
    reason: String,
    figures: Vec<Figure<'a>>,
    not_judged: Vec<String>,
}

impl<'a> Judgement<'a> {
    pub(super) fn of(rows: &'a [Row]) -> Self {
        let (mut answers, mut wanted, mut figures) = (Vec::new(), Vec::new(), Vec::new());
        let mut tails = Vec::new();
        for row in rows {
            let is_open = row.cells().any(|(_, cell)| cell.offered_per_s.is_some());
            let own = &FIGURES[usize::from(is_open)..];
            match row.flaw() {
                Some((answer, reason)) => answers.push((answer, format!("{}: {reason}.", row.name()))),
                None => {
                    wanted.extend(own.iter().map(|figure| (row, *figure, own.len())));
                    tails.extend(row.tail(rows.len()).map(|change| Figure { row, change }));
                    // Turns may flatter a version, so its figures can only show that the new one is slower.
                    answers.extend(row.unsteady_version().map(|version| {
                        let reason = "does not sustain what it shows in turns: compare without --turns";
                        (Answer::CannotTell, format!("{}: the {version} version {reason}.", row.name()))
                    }));
                }
            }
        }
        for &(row, (metric, figure), in_row) in &wanted {
            let among = |figures: usize| row.change(figure, 1.0 - ERROR_MAX / figures as f64);
            match among(wanted.len()).zip(among(in_row)) {
                Some((among_all, alone)) => figures.push(Figure {
                    row,
                    change: Change { among_all, ..Change::of(metric, Role::Primary, alone) },
                }),
                None => answers
                    .push((Answer::CannotTell, format!("{}: {} is unknown.", row.name(), metric.name()))),
            }
        }
        let not_judged =
            answers.iter().filter(|it| it.0 == Answer::CannotTell).map(|it| it.1.clone()).collect();
        figures.append(&mut tails);
        figures.sort_by_key(|figure| rows.iter().position(|row| std::ptr::eq(row, figure.row)));
        let deciding = figures.iter().filter(|figure| figure.change.decides());
        answers.extend(deciding.map(|figure| (figure.change.answer(), figure.in_words())));
        let (answer, reason) = rule::decide(&answers, figures.iter().map(|figure| &figure.change))
            .unwrap_or((Answer::CannotTell, "the plan has no rows.".into()));
        Self { answer, reason, figures, not_judged }
    }

    pub(super) fn report(&self) -> String {
        let caption = "change: new against old in the same cycles. All intervals hold together with a confidence of 95 %. \
                       at worst: with that confidence for its row alone. A tail decides only if it rises by half.";
        let layout = Table::of(&self.figures[..])
            .titled("row", |it| word(it.row.name()))
            .titled("figure", |it| word(it.change.name))
            .titled("rounds", |it| number(it.row.rounds.len().to_string()))
            .titled("change", |it| number(percent(it.estimate().value)))
            .titled("interval", |it| number(it.estimate().interval_in_percent()))
            .titled("at worst", |it| number(percent(it.change.worst())))
            .titled("result", |it| word(it.change.answer().name()))
            .layout(caption.to_owned());
        let table = (!self.figures.is_empty()).then(|| console::table(&layout) + "\n");
        let lines = self.not_judged.iter().map(|gap| format!("Not judged: {gap}")).chain([format!(
            "{}: {}",
            self.answer.name(),
            self.reason
        )]);
        table.into_iter().chain(lines.map(|line| console::paragraph(&line))).collect()
    }

    /// One line for programs. Changes are shares: 0.1 means 10 % more.
    pub(super) fn json(&self, what: &str, rows: &[Row]) -> String {
        let figure = |it: &Figure<'_>| {
            json!({
                "system": it.row.offered.system,
                "cell": it.row.offered.cell,
                "figure": it.change.name,
                "change": it.estimate().value.exp_m1(),
                "interval": [it.estimate().interval.start().exp_m1(), it.estimate().interval.end().exp_m1()],
                "at_worst": it.change.worst().exp_m1(),
                "answer": it.change.answer().name(),
            })
        };
        let object = json!({
            "what": what,
            "answer": self.answer.name(),
            "reason": self.reason,
            "figures": Vec::from_iter(self.figures.iter().map(figure)),
            "not_judged": self.not_judged,
            "rows": rows,
        });
        format!("{object}\n")
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg32;

    use super::*;

    /// The ratio of two clusters varies by 3 %, and that of a cycle by 10 %. The figures vary independently, and only the throughput
    /// changes, which is the hardest case for both kinds of error.
    fn row(rounds: usize, throughput: f64, chance: &mut Pcg32) -> Row {
        let mut factors = |deviation: f64| {
            [(); 3].map(|()| (deviation * (0..3).map(|_| chance.random_range(-1.0..1.0)).sum::<f64>()).exp())
        };
        let turn = |[length, cpu, p50]: [f64; 3]| Turn {
            operations: 1000,
            length_ns: (2e8 * length) as u64,
            cpu_ns: (1e8 * cpu) as u64,
            p50_ns: Some((1e6 * p50) as u64),
            ..Turn::default()
        };
        let cell = || Some(Cell { verdict: Verdict::Linearizable, ..Cell::default() });
        let pair = |_| {
            let mut luck = factors(0.03);
            luck[0] /= throughput;
            let cycles = (0..super::super::CYCLES)
                .map(|_| [(); 2].map(|()| factors(0.1 / 2f64.sqrt())))
                .map(|[old, new]| [turn(old), turn([0, 1, 2].map(|at| luck[at] * new[at]))]);
            Pair { old: cell(), new: cell(), cycles: cycles.collect() }
        };
        Row { rounds: (0..rounds).map(pair).collect(), ..Row::default() }
    }

    /// How many of 200 comparisons are SLOWER, FASTER and SAME.
    fn answers(rows: usize, rounds: usize, throughput: f64) -> [usize; 3] {
        let mut chance = Pcg32::seed_from_u64(1);
        let all = [(); 200].map(|()| {
            Judgement::of(&Vec::from_iter((0..rows).map(|_| row(rounds, throughput, &mut chance)))).answer
        });
        let counts = [Answer::Slower, Answer::Faster, Answer::Same]
            .map(|it| all.iter().filter(|answer| **answer == it).count());
        eprintln!("{rows} rows, {rounds} rounds, throughput {throughput}: {counts:?}");
        counts
    }

    #[test]
    fn five_percent_less_throughput_is_found_in_nine_of_ten_comparisons() {
        assert!(answers(1, 20, 0.95)[0] >= 180);
        let [_, faster, same] = answers(1, 12, 0.95);
        assert!(faster + same <= 4, "with too few rounds, it does not pass either");
    }

    #[test]
    fn equal_versions_differ_in_at_most_one_of_twenty_comparisons_however_many_rows_they_have() {
        let ([slower, faster, same], many) = (answers(1, 20, 1.0), answers(5, 6, 1.0));
        assert!(slower + faster <= 10 && same >= 160 && many[0] + many[1] <= 10);
    }

    #[test]
    fn among_many_rows_a_loss_is_ruled_out_as_in_its_row_alone() {
        let mut chance = Pcg32::seed_from_u64(1);
        let rows =
            Vec::from_iter((0..55).map(|place| row(20, if place == 0 { 0.95 } else { 1.0 }, &mut chance)));
        let worst = |rows| Vec::from_iter(Judgement::of(rows).figures.iter().map(|it| it.change.worst()));
        assert_eq!(worst(&rows), Vec::from_iter(rows.chunks(1).flat_map(worst)));
        let Judgement { answer, figures, .. } = Judgement::of(&rows);
        assert!(matches!(answer, Answer::Slower | Answer::CannotTell));
        assert!(figures[0].change.answer() != Answer::Same);
        assert!(figures.iter().filter(|it| it.change.answer() == Answer::Same).count() >= 155);
    }

    #[test]
    fn a_longer_tail_is_slower_also_with_too_few_answers_for_a_p99() {
        let judge = |p99_ns: Option<u64>, new_ms: u64| {
            let mut row = row(60, 1.0, &mut Pcg32::seed_from_u64(1));
            for (round, pair) in (0..).zip(&mut row.rounds) {
                for (cell, ms) in [(&mut pair.old, 10), (&mut pair.new, new_ms + round % 3)] {
                    let times = &mut cell.as_mut().unwrap().response_ns;
                    (times.p99, times.max) = (p99_ns.map(|ns| ns * ms), Some(2_000_000 * ms));
                }
            }
            let Judgement { answer, reason, .. } = Judgement::of(std::slice::from_ref(&row));
            format!("{}: {reason}", answer.name())
        };
        assert!(judge(Some(1_000_000), 80).starts_with("SLOWER: p99 of "));
        assert!(judge(None, 80).starts_with("SLOWER: max of "));
        let slightly = judge(Some(1_000_000), 11);
        assert!(slightly.starts_with("SAME: ") && slightly.contains(", p99 +2"), "{slightly}");
    }

    #[test]
    fn a_gain_hides_no_flaw() {
        let answer = |change: fn(&mut Cell)| {
            let mut row = row(60, 1.5, &mut Pcg32::seed_from_u64(1));
            row.rounds.iter_mut().flat_map(|pair| &mut pair.new).for_each(change);
            Judgement::of(&[row]).answer
        };
        assert_eq!(answer(|_| ()), Answer::Faster);
        assert_eq!(answer(|new| (new.service_ns.count, new.errors) = (990, 10)), Answer::Slower);
        assert_eq!(answer(|new| new.verdict = Verdict::Violated), Answer::Violated);
        assert_eq!(answer(|new| new.verdict = Verdict::Unknown), Answer::CannotTell);
        assert_eq!(answer(|new| new.value_bytes += 1), Answer::CannotTell);
    }

    #[test]
    fn a_row_that_one_version_lacks_does_not_pass() {
        let mut rows = Row::all([vec![Offered::default()], Vec::new()]);
        rows.push(row(60, 1.5, &mut Pcg32::seed_from_u64(1)));
        let Judgement { answer, reason, .. } = Judgement::of(&rows);
        assert!(answer == Answer::CannotTell && reason.contains("the new version lacks"), "{reason}");
    }
}
