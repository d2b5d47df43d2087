//! The capacities of a run, as a table.

use serde_json::{Value, json};

use crate::View;
use crate::analysis::{
    capacity::{Capacity, GOODPUT_MIN, Obstacle, Search, is_confirmation, visible_p99_ns},
    doubt::Doubt,
    objective::Objective,
    parameters::parameters_in_words,
    quantity::{Quantity, Section},
};
use crate::format::{
    metrics::{CAPACITY, CELL, DRAINED, INTERPOLATED, OBSTACLE, OVERLOAD, SYSTEM},
    numbers::{ABSENT, count, nanoseconds, or_absent},
};
use crate::statistics::Estimate;
use crate::tables::{
    builder::Table,
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, FaultEffect, Reason};

/// The capacities for programs, with their rounds joined as in the table.
pub fn listed(view: &View<'_>) -> Vec<Value> {
    let object = |it: &Capacity<'_>| {
        let estimate = it.estimate();
        json!({
            "cell": it.cell,
            "system": it.system,
            "objective": it.objective.to_string(),
            "capacity_per_s": it.passed_per_s(),
            "failed_per_s": it.median().failed_per_s(),
            "interpolated_capacity_per_s": it.interpolated_per_s(),
            "estimated_capacity_per_s": estimate.as_ref().map(|it| it.value.exp()),
            "low_per_s": estimate.as_ref().map(|it| it.interval.start().exp()),
            "high_per_s": estimate.as_ref().map(|it| it.interval.end().exp()),
        })
    };
    view.capacities().iter().map(object).collect()
}

/// The capacities as a table; `None` if the rows show none.
pub fn layout(view: &View<'_>) -> Option<Layout> {
    let capacities = view.capacities();
    let first = capacities.first()?;
    let table = Table::of(capacities)
        .column(CELL, |it| word(&it.cell))
        .only_if(capacities.iter().any(|it| it.cell != first.cell))
        .column(SYSTEM, |it| word(it.system))
        .column(CAPACITY, Capacity::entry)
        .figures(view.columns(Section::Capacities), Capacity::figure)
        .column(OBSTACLE, |it| word(it.beyond().unwrap_or_default()))
        .column(OVERLOAD, |it| it.figure(&Quantity::of_metric(OVERLOAD)))
        .column(DRAINED, |it| it.drained().above(failures(it.failed_in_overload())));
    let obstacles = capacities.iter().flat_map(|capacity| &capacity.searches).map(|search| search.obstacle);
    let is_host_late = obstacles.into_iter().any(|obstacle| obstacle == Some(Obstacle::HostMachine));
    let late = format!(
        ". sent late: the {} delayed the load generator too, so it cannot show whether the system keeps this SLO at higher rates (≥)",
        view.origin.hardware()
    );
    let caption = format!(
        "capacity: {}. at it: at the highest rate that passed. beyond it: at the end of the same search. overload, drained after: after a \
         search, clients offer 1.5 times that rate for two seconds; the throughput meanwhile relative to that rate, and the time until the \
         backlog had completed or failed. Load: {}{}",
        definition(capacities),
        parameters_in_words(view.cells().filter(|it| Objective::of(it).is_some())),
        if is_host_late { &late } else { "" }
    );
    Some(table.failures(Capacity::failed).layout(caption))
}

/// Operations without a result, as the detail of an entry.
pub(crate) fn failures(failed: u64) -> String {
    if failed == 0 { String::new() } else { format!("{} failed", count(failed as f64)) }
}

/// What an `entry` of these capacities shows.
pub(crate) fn definition(capacities: &[Capacity<'_>]) -> String {
    let mut text = format!("the estimate of the highest rate with {}", demands(capacities));
    match capacities.iter().map(Capacity::rounds).max() {
        Some(rounds @ 2..) => text += &format!(", from {rounds} rounds, with its 95% CI"),
        _ => text += ", between the rates that passed and failed in one round",
    }
    if capacities.iter().any(|it| it.estimate().is_none()) {
        text += "; a search without both ends has the rates that passed and failed instead";
    }
    if capacities.iter().any(|it| it.lowering() > 0.0) {
        text += "; an estimate stays below a fixed rate of the run that missed the SLO";
    }
    let searches = capacities.iter().flat_map(|capacity| &capacity.searches);
    if let count @ 1.. = searches.filter(|search| search.before_repeat_per_s.is_some()).count() {
        text += &format!(" (searches that ended far below the median and were repeated: {count})");
    }
    text
}

/// What a rate had to meet in these searches: `p99 ≤ 50 ms (confirmed for 30 s)`.
pub(crate) fn demands(capacities: &[Capacity<'_>]) -> String {
    let mut objective = match capacities {
        [first, others @ ..] if others.iter().all(|it| it.objective == first.objective) => {
            first.objective.in_words()
        }
        _ => "a latency within the SLO".to_owned(),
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

impl Capacity<'_> {
    /// The estimate above its interval. Without one, it is the median rate that passed above the range of the rounds, or that range alone.
    pub(crate) fn entry(&self) -> Entry {
        if let Some(Estimate { value, interval }) = self.estimate() {
            let [value, low, high] =
                [value, *interval.start(), *interval.end()].map(|it| count(it.exp().round()));
            return number(value).above(format!("{low}–{high}"));
        }
        let Some(median) = self.passed_per_s().filter(|_| self.searches.len() > 1) else {
            return number(self.interval());
        };
        let bound = if self.median().failed_per_s().is_some() { "" } else { "≥ " };
        number(format!("{bound}{}", count(median))).above(self.interval())
    }

    /// Whether the system is an eventually consistent store whose visibility was measured.
    fn has_visibility(&self) -> bool {
        let Search { pass, fail, .. } = self.median();
        pass.or(*fail).is_some_and(|cell| cell.freshness.promise.is_some() && cell.visible_ns.count > 0)
    }

    pub(super) fn figure(&self, quantity: &Quantity) -> Entry {
        number(or_absent(quantity.at_capacity(self), quantity.form_in_column()))
            .marked(Doubt::of_figure(quantity, &self.ends()))
    }

    fn interpolated_per_s(&self) -> Option<f64> {
        Quantity::of_metric(INTERPOLATED).at_capacity(self)
    }

    pub(super) fn beyond(&self) -> Option<String> {
        Some(self.median().obstacle?.in_words(self.first_failed()?, self.objective))
    }

    fn overload(&self) -> Option<(&Cell, &FaultEffect)> {
        self.searches.iter().find_map(|search| search.overload)
    }

    fn failed_in_overload(&self) -> u64 {
        self.searches.iter().filter_map(|search| search.overload).map(|(cell, _)| cell.failed()).sum()
    }

    /// The time from the end of the overload until its backlog was answered: `1.20 s`, or `> 5.50 s` if the measurement ended before.
    fn drained(&self) -> Entry {
        let rest_ns = self
            .overload()
            .and_then(|(cell, it)| Some((cell.measure_ms * 1_000_000).saturating_sub(it.until_ns?)));
        number(match Quantity::of_metric(DRAINED).at_capacity(self) {
            Some(0.0) => "at once".to_owned(),
            Some(ns) => nanoseconds(ns),
            None => rest_ns.map_or(ABSENT.to_owned(), |ns| format!("> {}", nanoseconds(ns as f64))),
        })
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
                    format!("{:.0} % completed", 100.0 * share)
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
            Self::Latency | Self::HostMachine | Self::Pauses => {
                let measured = or_absent(objective.measured_ns(cell).map(|ns| ns as f64), nanoseconds);
                let remark = match self {
                    Self::HostMachine => ", sent late".to_owned(),
                    Self::Pauses => Doubt::Paused.remark(),
                    _ => String::new(),
                };
                format!("{} {measured}{remark}", objective.quantile())
            }
        }
    }
}
