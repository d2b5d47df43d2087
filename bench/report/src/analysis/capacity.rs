//! Capacity: the highest rate at which a system keeps a latency objective. It is derived from rows of open loops at several rates.
//!
//! A rate passes if its history is correct, goodput follows the offered load, errors are rare, the load generator is not the
//! bottleneck, and the latency and the time until writes are visible are within the objective and do not grow.

mod curve;
mod estimate;

use std::collections::BTreeMap;

use self::estimate::Boundary;

use crate::analysis::objective::Objective;
use crate::format::{
    numbers::{ABSENT, count},
    place::{SEARCH_PREFIX, Step},
};
use crate::{Cell, FaultEffect, Place, Reason, Verdict};

/// Share of the operations due that a system must answer to keep up with an open loop.
pub const GOODPUT_MIN: f64 = 0.98;
/// The 99th percentile of visibility, or the longest time if there were too few writes; `None` without writes.
pub(crate) fn visible_p99_ns(cell: &Cell) -> Option<u64> {
    cell.visible_ns.p99.or(cell.visible_ns.max)
}

/// Why a rate did not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A guarantee was violated.
    Verdict,
    /// The history was not checked, as in a search that was interrupted.
    Unchecked,
    /// The load generator was the bottleneck, so the system may reach a higher rate.
    Generator,
    /// Fewer operations were answered than were due, the throughput changed, or the latency grew.
    Goodput,
    /// Too many operations failed.
    Errors,
    /// The latency exceeded the objective.
    Latency,
    /// It did, but the load generator itself had to wait for the host machine, so the system may reach a higher rate.
    HostMachine,
    /// It did only through pauses of a host machine, so the system may reach a higher rate.
    Pauses,
    /// The time until writes were visible exceeded its bound, or grew.
    Visibility,
}

impl Obstacle {
    /// Why this row's rate did not pass; `None` if it passed.
    pub fn of(cell: &Cell, objective: Objective) -> Option<Self> {
        let has = |reason| cell.reasons.contains(&reason);
        let is_late = objective.measured_ns(cell).is_none_or(|ns| ns > objective.limit_ns());
        let is_late_by_pauses = objective
            .measured_ns(cell)
            .zip(cell.pauses.added_by_pauses_ns.objective)
            .is_some_and(|(ns, added_ns)| is_late && ns.saturating_sub(added_ns) <= objective.limit_ns());
        let falls_behind = has(Reason::FallsBehind) || visible_p99_ns(cell) > Some(objective.visible_ns());
        let checks = [
            (cell.verdict == Verdict::Violated, Self::Verdict),
            (!cell.verdict.holds(), Self::Unchecked),
            (has(Reason::GeneratorBound), Self::Generator),
            (
                has(Reason::Errors) || cell.failed() > 0 && !objective.tolerates(cell.failed_share()),
                Self::Errors,
            ),
            // A backlog that is within the objective without them is theirs too.
            (is_late_by_pauses && !falls_behind && !has(Reason::Stopped), Self::Pauses),
            (has(Reason::NotSteady) || has(Reason::Stopped), Self::Goodput),
            (is_late, if has(Reason::LateSend) { Self::HostMachine } else { Self::Latency }),
            (falls_behind, Self::Visibility),
        ];
        checks.into_iter().find(|(fails, _)| *fails).map(|(_, obstacle)| obstacle)
    }

    /// Whether the system itself did not keep up with the load.
    const fn is_of_system(self) -> bool {
        !matches!(self, Self::Unchecked | Self::Generator | Self::HostMachine | Self::Pauses)
    }
}

/// The search for one system's capacity in one round.
#[derive(Clone, Debug)]
pub(crate) struct Search<'a> {
    /// The measurement of the highest rate that passed.
    pub(crate) pass: Option<&'a Cell>,
    /// The measurement of the lowest rate that failed; `None` if the search ended before.
    pub(crate) fail: Option<&'a Cell>,
    /// Why that rate failed.
    pub(crate) obstacle: Option<Obstacle>,
    /// The row of the overload and its effect; `None` if it was not measured.
    pub(crate) overload: Option<(&'a Cell, &'a FaultEffect)>,
    /// The rows above the highest rate that passed, and that of the overload.
    pub(crate) beyond: Vec<&'a Cell>,
    /// The highest rate that passed before the search was repeated; `None` if it was not.
    pub(crate) before_repeat_per_s: Option<f64>,
    boundary: Option<Boundary>,
}

impl<'a> Search<'a> {
    /// A rate that was measured several times passes if one measurement did, and fails because of the system if all did. In a search
    /// with confirmations, only these can pass.
    fn of(cells: &[&'a Cell], objective: Objective) -> Self {
        let at_rates = || cells.iter().copied().filter(|cell| cell.fault_schedule.is_none());
        let rate = |cell: &Cell| cell.offered_per_s.unwrap_or(0.0);
        let obstacle = |cell: &Cell| Obstacle::of(cell, objective);
        let is_confirmed = at_rates().any(is_confirmation);
        let passes =
            || at_rates().filter(|cell| is_confirmation(cell) == is_confirmed && obstacle(cell).is_none());
        let pass = passes().max_by(|a, b| rate(a).total_cmp(&rate(b)));
        let reached = pass.map_or(0.0, rate);
        let is_of_system = |cell: &Cell| obstacle(cell).is_some_and(Obstacle::is_of_system);
        let failures = || at_rates().filter(|cell| rate(cell) > reached && obstacle(cell).is_some());
        let has_stepped_down = failures().any(is_confirmation);
        let fail = failures()
            .filter(|cell| is_confirmation(cell) == has_stepped_down)
            .min_by(|a, b| rate(a).total_cmp(&rate(b)).then(is_of_system(a).cmp(&is_of_system(b))));
        let overload = cells.iter().find_map(|cell| {
            cell.faults.iter().find(|fault| fault.is_overload()).map(|fault| (*cell, fault))
        });
        let beyond = cells
            .iter()
            .copied()
            .filter(|cell| rate(cell) > reached || cell.fault_schedule.is_some())
            .collect();
        let is_repeat = |cell: &Cell| cell.place.steps.contains(&Step::Repeat);
        let first_passes = passes().filter(|cell| !is_repeat(cell));
        let before_repeat_per_s =
            at_rates().any(is_repeat).then(|| first_passes.map(rate).fold(0.0, f64::max));
        let boundary = Boundary::of(&Vec::from_iter(at_rates()), objective);
        Self {
            pass,
            fail,
            obstacle: fail.and_then(obstacle),
            overload,
            beyond,
            before_repeat_per_s,
            boundary,
        }
    }

    /// The measurement at the highest rate that passed, or else at the lowest that failed.
    pub(crate) fn end(&self) -> Option<&'a Cell> {
        self.pass.or(self.fail)
    }

    /// Whether a guarantee was violated at any rate.
    fn is_violated(&self) -> bool {
        self.beyond.iter().any(|cell| cell.verdict == Verdict::Violated)
    }

    pub(crate) fn passed_per_s(&self) -> Option<f64> {
        self.pass?.offered_per_s
    }

    /// The rate at which the system failed; `None` if something else prevented a higher rate.
    pub(crate) fn failed_per_s(&self) -> Option<f64> {
        self.fail.filter(|_| self.obstacle.is_some_and(Obstacle::is_of_system))?.offered_per_s
    }

    /// The rate between those two at which the logarithm of the latency crosses the objective on a straight line, or the throughput of
    /// a failed rate that was not kept up, whichever is lower. `None` if the rate failed for another reason.
    pub(crate) fn interpolated_per_s(&self) -> Option<f64> {
        let fail =
            self.fail.filter(|_| matches!(self.obstacle, Some(Obstacle::Latency | Obstacle::Goodput)))?;
        let (low, high, objective) = (self.passed_per_s()?, self.failed_per_s()?, Objective::of(fail)?);
        let from = objective.measured_ns(self.pass?)?.max(1) as f64;
        let growth = |ns: u64| (ns as f64 / from).ln();
        let late_ns = objective.measured_ns(fail).filter(|ns| *ns > objective.limit_ns());
        let crossing = late_ns.map(|ns| low + (high - low) * growth(objective.limit_ns()) / growth(ns));
        let reached = fail
            .throughput_per_s
            .filter(|it| self.obstacle == Some(Obstacle::Goodput) && *it < GOODPUT_MIN * high);
        Some(crossing.into_iter().chain(reached).reduce(f64::min)?.max(low))
    }

    /// The capacity that was known when the overload was measured.
    pub(crate) fn first_per_s(&self) -> Option<f64> {
        self.before_repeat_per_s.or(self.passed_per_s())
    }
}

/// Whether a row measures a rate of a search again, with a window of another length.
pub(crate) fn is_confirmation(cell: &Cell) -> bool {
    cell.place.confirmation().is_some()
}

/// The capacity of a system in one cell of a plan.
#[derive(Clone, Debug)]
pub struct Capacity<'a> {
    /// The cell's name, without the rate.
    pub cell: String,
    /// The system's name.
    pub system: &'a str,
    /// The objective.
    pub objective: Objective,
    /// The place of the cell, without the rate.
    pub(crate) place: Place,
    /// One search for each round, in the order of the rates that passed; at least one.
    pub(crate) searches: Vec<Search<'a>>,
    /// The fixed rate from which on the same run shows the system above the objective.
    pub(crate) late_per_s: Option<f64>,
}

impl Capacity<'_> {
    /// The search with the median capacity. Of an even number, it is the lower one of the two in the middle.
    pub(crate) fn median(&self) -> &Search<'_> {
        &self.searches[(self.searches.len() - 1) / 2]
    }

    /// The capacity. It is the estimate, or a lower bound if the searches have found no limit of the system; `None` if no rate passed.
    pub fn per_s(&self) -> Option<f64> {
        self.estimate().map(|it| it.value.exp()).or(self.passed_per_s())
    }

    /// The highest rate that passed, as the median of all rounds; `None` if there is none.
    pub fn passed_per_s(&self) -> Option<f64> {
        self.median().passed_per_s()
    }

    /// The measurement in which that rate passed.
    pub(crate) fn passed(&self) -> Option<&Cell> {
        self.median().pass
    }

    /// The measurement of the lowest rate that failed in the same search.
    pub(crate) fn first_failed(&self) -> Option<&Cell> {
        self.median().fail
    }

    /// The measurement with which each search ended.
    pub(crate) fn ends(&self) -> Vec<&Cell> {
        self.searches.iter().filter_map(Search::end).collect()
    }

    pub(crate) fn is_violated(&self) -> bool {
        self.searches.iter().any(Search::is_violated)
    }

    pub(crate) const fn rounds(&self) -> usize {
        self.searches.len()
    }

    /// The interval that contains the capacities of all rounds: `12.5k–14.0k`.
    pub fn interval(&self) -> String {
        let passed = self.searches.iter().map(Search::passed_per_s).collect::<Option<Vec<f64>>>();
        let failed = self.searches.iter().map(Search::failed_per_s).collect::<Option<Vec<f64>>>();
        let lowest = passed.and_then(|rates| rates.into_iter().min_by(f64::total_cmp));
        let highest = failed.and_then(|rates| rates.into_iter().max_by(f64::total_cmp));
        match (lowest, highest) {
            (Some(passed), Some(failed)) => format!("{}–{}", count(passed), count(failed)),
            (Some(passed), None) => format!("≥ {}", count(passed)),
            (None, Some(failed)) => format!("< {}", count(failed)),
            (None, None) => ABSENT.to_owned(),
        }
    }

    /// A search as one row, which offers that round's part of the estimate.
    pub(crate) fn summary(&self, search: &Search<'_>) -> Option<Cell> {
        let row = search.end()?;
        Some(Cell {
            cell: self.cell.clone(),
            place: self.place.clone(),
            load: format!("{SEARCH_PREFIX}{}", self.objective),
            offered_per_s: self
                .estimate()
                .and(search.boundary_per_s())
                .map(|per_s| per_s / self.lowering().exp()),
            verdict: if search.is_violated() { Verdict::Violated } else { row.verdict },
            ..row.clone()
        })
    }

    /// Operations without a result in the measurements that passed at the end of a search.
    pub(crate) fn failed(&self) -> u64 {
        self.searches.iter().filter_map(|search| search.pass).map(Cell::failed).sum()
    }
}

/// The capacities that these rows show, in the order of cells, the highest first.
pub fn capacities<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> Vec<Capacity<'a>> {
    type Rounds<'a> = BTreeMap<u32, Vec<&'a Cell>>;
    let mut groups: BTreeMap<(String, &str), (Objective, Rounds<'_>)> = BTreeMap::new();
    let mut fixed = Vec::new();
    for cell in cells {
        let (Some(objective), Some(name)) = (Objective::of(cell), cell.series()) else {
            fixed.push(cell);
            continue;
        };
        let (_, rounds) = groups.entry((name, &cell.system)).or_insert((objective, BTreeMap::new()));
        rounds.entry(cell.round).or_default().push(cell);
    }
    let by_rate = |a: Option<f64>, b: Option<f64>| a.unwrap_or(0.0).total_cmp(&b.unwrap_or(0.0));
    let mut capacities: Vec<(_, Capacity<'_>)> = groups
        .into_iter()
        .filter_map(|((cell, system), (objective, rounds))| {
            let mut searches: Vec<Search<'_>> =
                rounds.values().map(|cells| Search::of(cells, objective)).collect();
            searches.sort_by(|a, b| by_rate(a.passed_per_s(), b.passed_per_s()));
            let windows = Vec::from_iter(rounds.into_values().flatten());
            let first = windows[0];
            let (place, late_per_s) =
                (first.place.without_rate()?, curve::late_per_s(&windows, objective, &fixed));
            Some((first.order_at(&place), Capacity { cell, system, objective, place, searches, late_per_s }))
        })
        .collect();
    capacities.sort_by(|a, b| a.0.cmp(&b.0).then(by_rate(b.1.per_s(), a.1.per_s())));
    capacities.into_iter().map(|(_, capacity)| capacity).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Quantiles;
    use crate::View;
    use crate::format::cell::OBJECTIVE;
    use crate::tables::capacity::{definition, layout};
    use crate::testing::{cell_of, fault, name_at, searched as at};

    #[test]
    fn a_capacity_is_interpolated_by_latency_or_by_the_throughput_of_the_failed_rate() {
        let behind =
            |per_s| Cell { throughput_per_s: Some(per_s), reasons: vec![Reason::NotSteady], ..at(2e3, 20) };
        let failing = |reason| Cell { reasons: vec![reason], ..at(2e3, 20) };
        for (fail, per_s) in [
            (at(2e3, 20), Some(1_500.0)),
            (behind(1_900.0), Some(1_500.0)),
            (behind(1_200.0), Some(1_200.0)),
            (behind(300.0), Some(1e3)),
            (failing(Reason::GeneratorBound), None),
            (failing(Reason::Errors), None),
        ] {
            let cells = [at(1e3, 5), fail];
            assert_eq!(
                crate::tables::capacity::listed(&View::of(&cells))[0]["interpolated_capacity_per_s"]
                    .as_f64()
                    .map(f64::round),
                per_s
            );
        }
    }

    #[test]
    fn failed_operations_count_as_the_slowest_even_if_they_are_too_few_for_a_doubt() {
        let times = crate::Quantiles { count: 100_000, p99: Some(1), max: Some(9_000), ..Default::default() };
        let row = Cell {
            verdict: Verdict::Linearizable,
            response_ns: times,
            service_ns: times,
            objective_ns: Some(2_000),
            errors: 50,
            ..Cell::default()
        };
        let obstacles =
            ["p99=1s", "p99=1us", "p99.99=1s"].map(|text| Obstacle::of(&row, text.parse().unwrap()));
        assert_eq!(obstacles, [None, Some(Obstacle::Latency), Some(Obstacle::Errors)]);
    }

    #[test]
    fn only_a_confirmed_rate_is_the_capacity() {
        let long = |rate_per_s: f64, p99_ms| {
            Cell { measure_ms: 30_000, ..at(rate_per_s, p99_ms) }.named(name_at(
                "capacity/confirm=30s",
                &format!("open:{rate_per_s}"),
                false,
            ))
        };
        for (confirmations, interval) in [
            (vec![long(2e3, 1)], "2k–4k"),
            (vec![long(2e3, 20), long(1e3, 1)], "1k–2k"),
            (vec![long(2e3, 20), long(1e3, 20)], "< 1k"),
        ] {
            let cells = [vec![at(1e3, 1), at(2e3, 1), at(4e3, 20)], confirmations].concat();
            let found = capacities(&cells);
            assert_eq!((found.len(), &found[0].interval()[..]), (1, interval));
            assert_eq!(definition(&found).contains("(confirmed for 30 s)"), found[0].passed().is_some());
        }
    }

    #[test]
    fn a_repeated_search_counts_with_its_better_result_and_the_caption_says_so() {
        let in_round = |round, cell| Cell { round, ..cell };
        let repeated = at(2_000.0, 1).named(name_at("capacity/repeat", "open:2000", false));
        let cells = [at(1_000.0, 1), at(2_000.0, 20), repeated, in_round(2, at(2_000.0, 1))];
        let capacities = capacities(&cells);
        assert_eq!((capacities.len(), capacities[0].passed_per_s()), (1, Some(2_000.0)));
        assert!(definition(&capacities).contains("were repeated: 1"), "{}", definition(&capacities));
    }

    #[test]
    fn the_capacity_lies_between_the_highest_pass_and_the_lowest_failure_above_it() {
        let cells = [at(1_000.0, 2), at(2_000.0, 9), at(4_000.0, 90), at(2_800.0, 11)];
        let capacities = capacities(&cells);
        assert_eq!((capacities.len(), capacities[0].interval()), (1, "2k–2.80k".to_owned()));
        let layout = layout(&View::of(&cells)).unwrap();
        assert_eq!(layout.rows[0][4].value, "p99 11 ms");
        assert!(layout.caption.contains("p99 ≤ 10 ms"), "{}", layout.caption);
    }

    #[test]
    fn a_rate_that_failed_once_and_then_passed_has_passed() {
        let again = at(2_000.0, 3).named(name_at("capacity", "open:2000", true));
        assert_eq!(capacities(&[at(2_000.0, 30), again, at(4_000.0, 30)])[0].interval(), "2k–4k");
    }

    #[test]
    fn rows_that_differ_only_in_their_rates_form_a_series() {
        let series = |name: &str| cell_of("raft", 1, 1.0).named(name).series();
        assert_eq!(series("a/load=open:9/replicas=5"), Some("a/replicas=5".into()));
        assert_eq!(at(9.0, 1).named(name_at("a", "open:9", true)).series(), Some("a".into()));
        assert_eq!(series("a/replicas=5"), None);
    }

    #[test]
    fn searches_for_several_objectives_are_separate() {
        let search = |objective: &str| {
            let mut cells = [at(1_000.0, 3), at(2_000.0, 30)];
            for cell in &mut cells {
                cell.rename(name_at(&format!("a/load={SEARCH_PREFIX}{objective}"), &cell.load, false));
                cell.switches.insert(OBJECTIVE.into(), objective.into());
            }
            cells
        };
        let cells = [search("p99=10ms"), search("p99=50ms")].concat();
        let intervals: Vec<String> = capacities(&cells).iter().map(Capacity::interval).collect();
        assert_eq!(intervals, ["1k–2k", "≥ 2k"]);
    }

    #[test]
    fn a_curve_that_misses_the_objective_limits_the_capacity_in_every_part_of_its_run() {
        let with_curve = |p99_ms: [u64; 3]| {
            let fixed = [1e3, 2e3, 3e3].into_iter().zip(p99_ms).map(|(per_s, ms)| {
                let mut cell = at(per_s, ms).named(format!("rates/load=open:{per_s}"));
                cell.switches.remove(OBJECTIVE);
                cell
            });
            let cells = Vec::from_iter(fixed.chain([at(4e3, 1), at(4.84e3, 90)]));
            let view = View::of(&cells);
            let per_s = view.capacities()[0].per_s();
            assert_eq!(view.only(|it| Objective::of(it).is_some()).capacities()[0].per_s(), per_s);
            per_s.unwrap().round()
        };
        assert_eq!(with_curve([1, 20, 30]), 1_888.0);
        assert_eq!([[20, 20, 30], [1, 1, 1], [1, 20, 1]].map(with_curve), [944.0, 4_400.0, 4_400.0]);
    }

    #[test]
    fn the_table_has_the_estimate_and_its_interval() {
        let second = |cell| Cell { round: 2, ..cell };
        let cells = [at(2_000.0, 3), at(4_000.0, 30), second(at(4_000.0, 3)), second(at(5_000.0, 30))];
        let entry = capacities(&cells)[0].entry();
        assert_eq!((&entry.value[..], &entry.detail[..]), ("3.56k", "194–65.3k"));
    }

    #[test]
    fn a_search_without_a_pass_or_a_failure_gives_a_bound() {
        assert_eq!(capacities(&[at(500.0, 30)])[0].interval(), "< 500");
        assert_eq!(capacities(&[at(500.0, 3)])[0].interval(), "≥ 500");
        let mut bound = at(1_000.0, 30);
        bound.reasons.push(Reason::GeneratorBound);
        assert_eq!(capacities(&[at(500.0, 3), bound])[0].interval(), "≥ 500", "the generator failed");
        let interrupted = Cell { verdict: Verdict::Unknown, ..at(1_000.0, 3) };
        assert_eq!(capacities(&[at(500.0, 3), interrupted])[0].interval(), "≥ 500", "interrupted");
        let late = Cell { reasons: vec![Reason::LateSend], ..at(1_000.0, 30) };
        let cells = [at(500.0, 3), at(1_000.0, 30), late];
        assert_eq!(capacities(&cells)[0].interval(), "≥ 500", "the host was late");
        let layout = layout(&View::of(&cells)).unwrap();
        assert_eq!(layout.rows[0][4].value, "p99 30 ms, sent late");
        assert!(layout.caption.contains("sent late: "), "{}", layout.caption);
        assert!(crate::tables::capacity::layout(&View::of(&[cell_of("raft", 1, 1.0)])).is_none());
    }

    #[test]
    fn a_rate_that_fails_only_through_pauses_makes_the_capacity_a_lower_bound() {
        let search = |added_ms: u64| {
            let mut failed = at(1_000.0, 30);
            failed.pauses.added_by_pauses_ns.objective = Some(added_ms * 1_000_000);
            let rounds = [1, 2].map(|round| [at(500.0, 3), failed.clone()].map(|it| Cell { round, ..it }));
            rounds.concat()
        };
        let (paused, slow) = (search(25), search(15));
        assert_eq!([&paused, &slow].map(|it| capacities(it)[0].interval()), ["≥ 500", "500–1k"]);
        assert_eq!([&paused, &slow].map(|it| capacities(it)[0].estimate().is_some()), [false, true]);
        assert_eq!(layout(&View::of(&paused)).unwrap().rows[0][4].value, "p99 30 ms (paused)");
    }

    #[test]
    fn the_time_to_drain_counts_from_the_end_of_the_overload() {
        let drained = |recovered_ms: Option<u64>| {
            let ns = |ms| ms * 1_000_000;
            let (at_ns, until_ns) = (Some(ns(500)), Some(ns(2_500)));
            let kind = crate::OVERLOAD_KIND.to_owned();
            let fault = FaultEffect { kind, at_ns, until_ns, recovered_ns: recovered_ms.map(ns), ..fault() };
            let overload = Cell { measure_ms: 8_000, faults: vec![fault], ..at(2_000.0, 30) };
            layout(&View::of(&[at(2_000.0, 3), overload])).unwrap().rows[0][6].value.clone()
        };
        assert_eq!(drained(Some(3_200)), "1.20 s");
        assert_eq!(drained(Some(900)), "at once", "it kept up with the overload");
        assert_eq!(drained(None), "> 5.50 s");
    }

    #[test]
    fn a_summarised_search_has_a_capacity_only_if_both_ends_are_known() {
        let capacity = |cells: &[Cell]| {
            let [row] = &View::of(cells).summarised()[..] else { panic!("one search gives one row") };
            assert_eq!((&row.cell[..], &row.load[..]), ("capacity", "capacity:p99=10ms"));
            row.offered_per_s.map(f64::round)
        };
        assert_eq!(capacity(&[at(500.0, 3), at(1_000.0, 3), at(2_000.0, 30)]), Some(1_414.0));
        assert_eq!(capacity(&[at(500.0, 30)]), None);
        assert_eq!(capacity(&[at(500.0, 3)]), None);
        let bound = Cell { reasons: vec![Reason::GeneratorBound], ..at(1_000.0, 30) };
        assert_eq!(capacity(&[at(500.0, 3), bound]), None);
        let other = cell_of("raft", 1, 1.0);
        assert_eq!(View::of(std::slice::from_ref(&other)).summarised(), [other]);
    }

    #[test]
    fn a_rate_fails_for_each_of_these_reasons() {
        let obstacle = |edit: fn(&mut Cell)| {
            let mut cell = at(1_000.0, 2);
            edit(&mut cell);
            Obstacle::of(&cell, Objective::default())
        };
        assert_eq!(obstacle(|_| {}), None);
        assert_eq!(obstacle(|cell| cell.verdict = Verdict::Violated), Some(Obstacle::Verdict));
        assert_eq!(obstacle(|cell| cell.verdict = Verdict::Unchecked), Some(Obstacle::Unchecked));
        assert_eq!(obstacle(|cell| cell.reasons.push(Reason::NotSteady)), Some(Obstacle::Goodput));
        assert_eq!(obstacle(|cell| cell.reasons.push(Reason::Errors)), Some(Obstacle::Errors));
        assert_eq!(obstacle(|cell| cell.reasons.push(Reason::GeneratorBound)), Some(Obstacle::Generator));
        assert_eq!(obstacle(|cell| cell.response_ns = Quantiles::default()), Some(Obstacle::Latency));
        let few = |cell: &mut Cell| (cell.response_ns.p99, cell.response_ns.max) = (None, Some(1_000_000));
        assert_eq!(obstacle(few), None, "no response took too long");
        assert_eq!(obstacle(|cell| cell.reasons.push(Reason::MachineBusy)), None);
    }

    #[test]
    fn a_rate_fails_if_its_writes_become_visible_late_or_ever_later() {
        let obstacle = |objective: &str, visible_ms: u64, reasons: &[Reason]| {
            let mut cell = Cell { reasons: reasons.to_vec(), ..at(1_000.0, 2) };
            cell.freshness.promise = Some("eventual".into());
            cell.visible_ns = Quantiles { p99: Some(visible_ms * 1_000_000), ..cell.response_ns };
            Obstacle::of(&cell, objective.parse().unwrap())
        };
        assert_eq!(obstacle("p99=10ms", 1_000, &[]), None);
        assert_eq!(obstacle("p99=10ms", 1_001, &[]), Some(Obstacle::Visibility));
        assert_eq!(obstacle("p99=10ms+visible=200ms", 201, &[]), Some(Obstacle::Visibility));
        assert_eq!(obstacle("p99=10ms", 300, &[Reason::FallsBehind]), Some(Obstacle::Visibility));
    }
}
