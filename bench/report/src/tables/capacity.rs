//! The capacities of a run, as a table.

use crate::analysis::{
    capacity::{Capacity, GOODPUT_MIN, Obstacle, Search, capacities, is_confirmation, visible_p99_ns},
    objective::Objective,
    parameters::shared_parameters,
};
use crate::format::{
    metrics::{CAPACITY, CELL, CPU, DRAINED, Metric, OBSTACLE, OVERLOAD, P99, SYSTEM, VISIBLE_P99, headings},
    numbers::{ABSENT, count, nanoseconds, or_absent, ratio},
    origin::Origin,
};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Cell, FaultEffect, Reason};

/// The columns in order. The cell and visibility appear only where they say something.
const COLUMNS: [Metric; 9] = [CELL, SYSTEM, CAPACITY, P99, VISIBLE_P99, CPU, OBSTACLE, OVERLOAD, DRAINED];

/// The capacities as a table; `None` if the rows show none.
pub fn layout(cells: &[Cell]) -> Option<Layout> {
    let capacities = capacities(cells);
    let first = capacities.first()?;
    let has_cells = capacities.iter().any(|capacity| capacity.cell != first.cell);
    let has_visibility = capacities.iter().any(Capacity::has_visibility);
    let is_shown = |it: &Metric| (has_cells || *it != CELL) && (has_visibility || *it != VISIBLE_P99);
    let row = |capacity: &Capacity<'_>| {
        COLUMNS.iter().zip(capacity.row()).filter(|(it, _)| is_shown(it)).map(|(_, entry)| entry).collect()
    };
    let obstacles = capacities.iter().flat_map(|capacity| &capacity.searches).map(|search| search.obstacle);
    let is_host_late = obstacles.into_iter().any(|obstacle| obstacle == Some(Obstacle::HostMachine));
    let late = format!(
        ". sent late: the {} delayed the load generator too, so it cannot show whether the system keeps this objective at higher rates (≥)",
        Origin::of(cells).hardware()
    );
    let layout = Layout {
        headings: headings(COLUMNS.into_iter().filter(is_shown)),
        rows: capacities.iter().map(row).collect(),
        caption: format!(
            "{}. p99, CPU: at the highest rate that passed. beyond it: at the end of the same search. overload, drained after: from the first round, in which clients offer \
             1.5 times its capacity for two seconds; the throughput meanwhile relative to that capacity, and the time until the backlog \
             was answered or given up. Load: {}{}",
            definition(&capacities),
            shared_parameters(cells),
            if is_host_late { &late } else { "" }
        ),
    };
    Some(layout.with_failures(capacities.iter().map(Capacity::failed)))
}

/// What the column `capacity` shows.
pub(crate) fn definition(capacities: &[Capacity<'_>]) -> String {
    let objective = demands(capacities);
    let searches = capacities.iter().flat_map(|capacity| &capacity.searches);
    let repeats = match searches.filter(|search| search.before_repeat_per_s.is_some()).count() {
        0 => String::new(),
        count => format!(" (searches that ended far below the median and were repeated: {count})"),
    };
    match capacities.iter().map(|capacity| capacity.searches.len()).max() {
        None | Some(0 | 1) => {
            format!("capacity: from the highest rate with {objective} to the lowest rate without")
        }
        Some(rounds) => format!(
            "capacity: highest rate with {objective}, {}, and the interval that contains all of them{repeats}",
            median_in_words(rounds)
        ),
    }
}

/// What a rate had to meet in these searches: `p99 ≤ 50 ms (confirmed for 30 s)`.
pub(crate) fn demands(capacities: &[Capacity<'_>]) -> String {
    let mut objective = match capacities {
        [first, others @ ..] if others.iter().all(|it| it.objective == first.objective) => {
            first.objective.in_words()
        }
        _ => "a latency within the objective".to_owned(),
    };
    if let Some(eventual) = capacities.iter().find(|capacity| capacity.has_visibility()) {
        objective += &format!(" and visible p99 ≤ {}", nanoseconds(eventual.objective.visible_ns() as f64));
    }
    let passes = || capacities.iter().flat_map(|it| &it.searches).filter_map(|search| search.pass);
    if let Some(cell) = passes().next().filter(|_| passes().all(is_confirmation)) {
        objective += &format!(" (confirmed for {} s)", cell.measure_ms as f64 / 1e3);
    }
    objective
}

/// Which of this number of rounds gives the capacity.
pub(crate) fn median_in_words(rounds: usize) -> String {
    format!("the {}median of {rounds} rounds", if rounds.is_multiple_of(2) { "lower " } else { "" })
}

impl Capacity<'_> {
    /// The median with the interval of all rounds, or the interval of a single round.
    pub(crate) fn entry(&self) -> Entry {
        let Some(median) = self.passed_per_s().filter(|_| self.searches.len() > 1) else {
            return number(self.interval());
        };
        let bound = if self.median().failed_per_s().is_some() { "" } else { "≥ " };
        Entry { detail: self.interval(), ..number(format!("{bound}{}", count(median))) }
    }

    /// Whether the system is an eventually consistent store whose visibility was measured.
    fn has_visibility(&self) -> bool {
        let Search { pass, fail, .. } = self.median();
        pass.or(*fail).is_some_and(|cell| cell.freshness.promise.is_some() && cell.visible_ns.count > 0)
    }

    fn row(&self) -> [Entry; COLUMNS.len()] {
        let Search { pass, fail, obstacle, .. } = self.median();
        let time = |ns: Option<u64>| number(or_absent(ns.map(|ns| ns as f64), nanoseconds));
        let beyond = fail.zip(*obstacle).map(|(cell, obstacle)| obstacle.in_words(cell, self.objective));
        let drained = self.searches.iter().find_map(|search| search.overload).map(|(cell, fault)| {
            let failed = (cell.failed() > 0).then(|| format!("{} failed", count(cell.failed() as f64)));
            Entry { detail: failed.unwrap_or_default(), ..number(drained_after(cell, fault)) }
        });
        [
            word(&self.cell),
            word(self.system),
            self.entry(),
            time(pass.and_then(|cell| cell.response_ns.p99)),
            time(pass.and_then(visible_p99_ns)),
            number(or_absent(pass.and_then(|cell| cell.cpu_us_per_op), count)),
            word(beyond.unwrap_or_default()),
            number(or_absent(self.searches.iter().find_map(Search::under_overload), ratio)),
            drained.unwrap_or_else(|| number(ABSENT)),
        ]
    }
}

impl Obstacle {
    /// The obstacle with the figure that shows it.
    fn in_words(self, cell: &Cell, objective: Objective) -> String {
        match self {
            Self::Verdict | Self::Unchecked => cell.verdict.name().to_owned(),
            Self::Generator => "load generator is the bottleneck".to_owned(),
            Self::Errors => format!("{} operations failed", count(cell.failed() as f64)),
            Self::Goodput => {
                let share = cell.throughput_per_s.unwrap_or(0.0) / cell.offered_per_s.unwrap_or(1.0);
                if share < GOODPUT_MIN {
                    format!("{:.0} % answered", 100.0 * share)
                } else {
                    "not steady".to_owned()
                }
            }
            Self::Visibility if cell.reasons.contains(&Reason::FallsBehind) => {
                "replicas fall behind".to_owned()
            }
            Self::Visibility => {
                format!("visible p99 {}", or_absent(visible_p99_ns(cell).map(|ns| ns as f64), nanoseconds))
            }
            Self::Latency | Self::HostMachine => {
                let measured = or_absent(objective.measured_ns(cell).map(|ns| ns as f64), nanoseconds);
                let remark = if self == Self::HostMachine { ", sent late" } else { "" };
                format!("{} {measured}{remark}", objective.quantile())
            }
        }
    }
}

/// The time from the end of an overload until its backlog was answered: `1.20 s`, or `> 5.50 s` if the measurement ended before.
pub(super) fn drained_after(cell: &Cell, overload: &FaultEffect) -> String {
    let (Some(began_ns), Some(ended_ns)) = (overload.at_ns, overload.until_ns) else {
        return ABSENT.to_owned();
    };
    match overload.recovered_ns.map(|ns| (began_ns + ns).saturating_sub(ended_ns)) {
        Some(0) => "at once".to_owned(),
        Some(ns) => nanoseconds(ns as f64),
        None => format!("> {}", nanoseconds((cell.measure_ms * 1_000_000).saturating_sub(ended_ns) as f64)),
    }
}
