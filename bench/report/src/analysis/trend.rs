//! The course of each figure over a series of runs, and where it changed.
//!
//! A *step* is a change since the run before, or since the last one on the same kind of host machine. A *drift* is a change over several
//! runs that their steps do not add up to. Between two kinds of host machines, only a change that a floor attributes to the system counts.
//!
//! Runs of one commit on one kind of host machine are *repeats*. Nothing changes between them, and a change between two commits must show
//! for every pair of their runs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::Run;
use crate::analysis::{
    comparison::{Figure, Measured, base, between},
    interval::Mean,
    order::Order,
    quantity::{Nature, Quantity},
    ratios::Side,
    rule::{Outcome, Widening},
};
use crate::format::network::Network;

/// A cell, a system and a figure.
pub(crate) type Key = (String, String, Quantity);

/// A figure in one run.
#[derive(Debug)]
pub(crate) struct Point {
    /// The place of the run in the series.
    pub(crate) run: usize,
    /// As the tables of the run show it.
    pub(crate) value: f64,
    /// The same for its ratio to the base of its row; `None` if it has none.
    pub(crate) ratio: Option<f64>,
    has_rounds: bool,
    /// Whether the run before it on its kind of host machine has this row, with the same parameters.
    pub(crate) continues: bool,
    pub(crate) step: Option<Move>,
    /// Only the last point with enough rounds on each kind of host machine can have one.
    pub(crate) drift: Option<Move>,
}

/// A change that a comparison shows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    /// The place of the earlier run.
    pub(crate) since: usize,
    /// The logarithm of the ratio.
    pub(crate) value: f64,
    /// Whether it is the system's own, whatever the host machine did.
    pub(crate) is_own: bool,
    /// Whether the value is that of a ratio to a base.
    pub(crate) is_relative: bool,
    threshold: f64,
}

/// What a series of runs shows.
#[derive(Debug)]
pub(crate) struct Courses {
    /// In the order of the runs.
    pub(crate) points: BTreeMap<Key, Vec<Point>>,
    /// The place of each cell in the tables of its latest run.
    pub(crate) orders: BTreeMap<String, Order>,
    /// The number of runs in which a system was tested against an earlier run.
    pub(crate) compared: usize,
    /// The places of the runs that were not tested or only in part, each with the reason.
    pub(crate) gaps: Vec<(usize, String)>,
}

/// The runs, and those comparisons of two that were needed.
struct Series<'a> {
    measured: Vec<Measured<'a>>,
    /// For each run, the place of the first one that it repeats, or its own.
    originals: &'a [usize],
    pairs: RefCell<BTreeMap<[usize; 2], Rc<Pair>>>,
}

/// The comparison of two runs.
#[derive(Default)]
struct Pair {
    /// By cell and system. Of two kinds of host machines, only the figures that can be compared between them.
    rows: BTreeMap<(String, String), Vec<Figure>>,
    is_tested: bool,
    gap: Option<String>,
}

impl Courses {
    /// Of runs with their networks, oldest first. `originals` has the place of the first run that each repeats, or its own.
    pub(crate) fn of(runs: &[(&Run, Option<&Network>)], originals: &[usize]) -> Self {
        let measured = runs.iter().map(|(run, network)| Measured::of(run).on(*network)).collect();
        let series = Series { measured, originals, pairs: RefCell::default() };
        let mut points = BTreeMap::new();
        (0..runs.len()).for_each(|run| series.add(run, &mut points));
        for (key, course) in points.iter_mut().filter(|(key, _)| key.2.nature() != Nature::Context) {
            (0..course.len()).for_each(|last| course[last].drift = series.drift(key, course, last));
        }
        let is_compared =
            |run: &usize| series.pairs.borrow().iter().any(|([_, to], it)| to == run && it.is_tested);
        let gap = |run: usize| {
            let gaps = series.predecessors(run).map(|since| series.pair(since, run).gap.clone());
            Some((run, gaps.collect::<Option<Vec<String>>>()?.pop()?))
        };
        let gaps = (1..runs.len()).filter_map(gap).collect();
        let firsts = series.measured.iter().flat_map(Measured::firsts);
        let orders = firsts.map(|it| (it.cell.clone(), it.order())).collect();
        Self { points, orders, compared: (1..runs.len()).filter(is_compared).count(), gaps }
    }
}

impl Series<'_> {
    /// Adds the points of a run to the courses.
    fn add(&self, run: usize, courses: &mut BTreeMap<Key, Vec<Point>>) {
        let (measured, setting) = (&self.measured[run], base::setting(&self.measured[run]));
        for first in measured.firsts() {
            let base = base::base(first, measured, setting.as_deref());
            let (side, row) = (
                Side { cell: &first.cell, system: &first.system },
                (first.cell.clone(), first.system.clone()),
            );
            let continues =
                self.last_alike(run).is_some_and(|since| self.pair(since, run).rows.contains_key(&row));
            for quantity in measured.quantities(side) {
                let values = measured.values(side, &quantity);
                let has_rounds = values.len() >= measured.rounds_min(side);
                let Some(value) = quantity.typical(&values) else { continue };
                let base = base.filter(|_| quantity.nature() == Nature::Speed);
                let ratio = base
                    .and_then(|base| Mean::of(&measured.ratios(side, base, &quantity)))
                    .map(|it| it.value().exp());
                let key = (row.0.clone(), row.1.clone(), quantity);
                let course = courses.entry(key.clone()).or_default();
                let mut steps = self.predecessors(run).filter_map(|since| self.change(&key, since, run));
                let step = steps.find(|step| self.is_new(step, course, run));
                course.push(Point { run, value, ratio, has_rounds, continues, step, drift: None });
            }
        }
    }

    /// The drift up to a point: since the first run that can be compared with it, the first such run on its kind of host machine, or the last step.
    fn drift(&self, key: &Key, course: &[Point], last: usize) -> Option<Move> {
        let (run, (so_far, later)) = (course[last].run, course.split_at(last + 1));
        if !course[last].has_rounds || later.iter().any(|it| it.has_rounds && self.are_alike(it.run, run)) {
            return None;
        }
        let earlier = || course[..last].iter().filter(|it| it.has_rounds && it.run + 1 < run);
        let row = (key.0.clone(), key.1.clone());
        let is_comparable = |it: &&Point| self.pair(it.run, run).rows.contains_key(&row);
        let starts = [
            earlier().find(is_comparable),
            earlier().filter(|it| self.are_alike(it.run, run)).find(is_comparable),
            earlier().rfind(|it| it.step.is_some()),
        ];
        let mut drifts = starts.into_iter().flatten().filter_map(|it| self.change(key, it.run, run));
        drifts.find(|drift| self.is_new(drift, so_far, run))
    }

    /// Whether a change up to `run` is more than the steps that these points already have.
    fn is_new(&self, change: &Move, points: &[Point], run: usize) -> bool {
        let step =
            |it: &Point| it.step.filter(|step| step.is_own || !change.is_own && self.are_alike(it.run, run));
        let steps = points.iter().filter(|it| it.run > change.since).filter_map(step);
        let sum = steps.map(|step| step.value).reduce(|sum, value| sum + value);
        sum.is_none_or(|sum| (change.value - sum).abs() > change.threshold)
    }

    /// The change between two runs, if their repeats all show one in the same direction.
    fn change(&self, key: &Key, since: usize, run: usize) -> Option<Move> {
        if self.originals[since] == self.originals[run] {
            return None;
        }
        let mut change = self.change_of_pair(key, since, run)?;
        let repeats =
            |of: usize| (0..self.measured.len()).filter(move |it| self.originals[*it] == self.originals[of]);
        for earlier in repeats(since) {
            for later in repeats(run).filter(|later| self.has_rounds(key, earlier, *later)) {
                let other = self.change_of_pair(key, earlier, later)?;
                if (other.value > 0.0) != (change.value > 0.0) {
                    return None;
                }
                change.is_own &= other.is_own;
            }
        }
        Some(change)
    }

    /// Whether both runs have the figure in enough rounds to show a change. A short repeat contradicts nothing.
    fn has_rounds(&self, (cell, system, quantity): &Key, since: usize, run: usize) -> bool {
        let pair = self.pair(since, run);
        let mut figures = pair.rows.get(&(cell.clone(), system.clone())).into_iter().flatten();
        figures.any(|it| it.quantity == *quantity && it.deciding().has_interval())
    }

    fn change_of_pair(&self, (cell, system, quantity): &Key, since: usize, run: usize) -> Option<Move> {
        let pair = self.pair(since, run);
        let figure =
            pair.rows.get(&(cell.clone(), system.clone()))?.iter().find(|it| it.quantity == *quantity)?;
        if figure.rule == Nature::Context {
            return None;
        }
        // A trend decides nothing, so it also marks the ratios that are not primary.
        let has_own_ratio = figure.relative.as_ref().is_some_and(|(_, it)| figure.outcome_of(it).is_change());
        let is_own =
            figure.is_attributable() && (figure.outcome().is_some_and(Outcome::is_change) || has_own_ratio);
        let is_beyond_host = figure.outcome().is_some() && figure.shown() == Outcome::Worse;
        let has_moved = quantity.is_tested() && figure.outcome_of(&figure.absolute).is_change();
        (is_own || is_beyond_host || has_moved && self.are_alike(since, run)).then(|| Move {
            since,
            value: if is_own { figure.deciding().value() } else { figure.absolute.value() },
            is_own,
            is_relative: is_own && figure.relative.is_some(),
            threshold: figure.tolerance().threshold.ln_1p(),
        })
    }

    /// The run before this one, and the last one on its kind of host machine if that is another.
    fn predecessors(&self, run: usize) -> impl Iterator<Item = usize> {
        run.checked_sub(1).into_iter().chain(self.last_alike(run).filter(|alike| alike + 1 < run))
    }

    fn last_alike(&self, run: usize) -> Option<usize> {
        (0..run).rfind(|earlier| self.are_alike(*earlier, run))
    }

    /// Whether two runs are of the same kind of host machine.
    fn are_alike(&self, a: usize, b: usize) -> bool {
        self.measured[a].hardware().is_like(&self.measured[b].hardware())
    }

    fn pair(&self, since: usize, run: usize) -> Rc<Pair> {
        let compare =
            || Rc::new(Pair::of([&self.measured[since], &self.measured[run]], self.are_alike(since, run)));
        Rc::clone(self.pairs.borrow_mut().entry([since, run]).or_insert_with(compare))
    }
}

impl Pair {
    fn of(runs: [&Measured<'_>; 2], are_alike: bool) -> Self {
        let comparison = match between(runs, Widening::default()) {
            Ok(comparison) => comparison,
            Err(reason) => return Self { gap: Some(reason), ..Self::default() },
        };
        let unproven = comparison.figures.iter().find(|it| it.may_be_worse() && it.shown() != Outcome::Worse);
        let unproven =
            unproven.map(|it| format!("{} of {} in {} may be worse", it.quantity.name(), it.system, it.cell));
        let mut pair = Self { gap: comparison.gaps.first().cloned().or(unproven), ..Self::default() };
        let has_only_floors = runs.iter().all(|run| run.has_only_floors());
        for figure in comparison.figures {
            let is_test = figure.is_tested() && (has_only_floors || !figure.is_of_floor());
            let has_changed = figure.outcome().is_some_and(Outcome::is_change);
            if are_alike || figure.host.is_some() || figure.relative.is_some() || has_changed {
                pair.is_tested |= is_test;
                pair.rows.entry((figure.cell.clone(), figure.system.clone())).or_default().push(figure);
            } else if is_test {
                let Figure { system, cell, .. } = figure;
                pair.gap.get_or_insert_with(|| {
                    format!("{system} in {cell}: another kind of host, and no baseline")
                });
            }
        }
        pair.gap = pair.gap.or(comparison.left_out.into_iter().next());
        pair
    }
}
