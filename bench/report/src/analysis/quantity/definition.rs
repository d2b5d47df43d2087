//! What one line of the list states, and from what it reads its figure.

use crate::format::{
    by_site::{AtSite, SiteLoss},
    extras::Extras,
    faults::has_struck,
    metrics::Metric,
    prediction::ReplicaUse,
};
use crate::{Cell, FaultEffect, OUTAGE, Quantiles};

#[derive(Clone, Copy)]
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) id: &'static str,
    /// Has its unit and its meaning.
    pub(super) metric: Metric,
    pub(super) nature: Nature,
    pub(super) source: Source,
    pub(super) better: Better,
    /// In the figure's unit.
    pub(super) slack: f64,
    /// False for a row in which it follows from the load or from another figure.
    pub(super) is_compared: fn(&Cell) -> bool,
    /// Whether it is a latency of some operations, of which the row does not say how many failed.
    pub(super) is_latency: bool,
}

/// Which values of a figure are the better ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Better {
    Less,
    More,
    Neither,
}

/// What moves a figure, which decides how two runs are [compared](crate::analysis::comparison) in it. Answers name them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Nature {
    /// Something that should not happen.
    Failure,
    /// A time that consists of timers and of work in unknown parts, so its ratio to a floor means nothing.
    Wait,
    /// A time or a rate that follows the speed of the host machine.
    Speed,
    /// A count for each operation.
    Cost,
    /// A time that single stalls move, or a part of another figure. Testing all of these would hide the changes of the others.
    Detail,
    /// Describes a row, and does not judge it.
    Context,
}

/// How a figure is read.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The rate of a row that summarises a search.
    Capacity,
    Real(fn(&Round<'_>) -> Option<f64>),
    Whole(fn(&Round<'_>) -> Option<u64>),
    /// A count that tables add up over the rounds.
    Total(fn(&Round<'_>) -> Option<u64>),
    /// Events, and the trials among which they occurred.
    Share(fn(&Round<'_>) -> Option<(u64, u64)>),
    /// In thousandths, so that 1,000 is the maximum.
    Quantile(fn(&Round<'_>) -> Quantiles, u64),
    /// The faults that must have the figure, and that of the one at a place of the row.
    Fault(fn(&FaultEffect) -> bool, fn(&Cell, usize) -> Option<u64>),
}

/// A figure of which less is better, and which is compared in every row that has it.
pub(super) const fn figure(
    name: &'static str,
    id: &'static str,
    metric: Metric,
    nature: Nature,
    source: Source,
) -> Definition {
    Definition {
        name,
        id,
        metric,
        nature,
        source,
        better: Better::Less,
        slack: 0.0,
        is_compared: |_| true,
        is_latency: false,
    }
}

impl Definition {
    pub(super) const fn better(self, better: Better) -> Self {
        Self { better, ..self }
    }

    pub(super) const fn slack(self, slack: f64) -> Self {
        Self { slack, ..self }
    }

    pub(super) const fn compared_if(self, is_compared: fn(&Cell) -> bool) -> Self {
        Self { is_compared, ..self }
    }

    pub(super) const fn latency(self) -> Self {
        Self { is_latency: true, ..self }
    }
}

impl Nature {
    pub(super) const fn name(self) -> &'static str {
        ["failure", "wait", "speed", "cost", "detail", "context"][self as usize]
    }
}

/// One measurement, with the figures for which [`Cell`] has no field.
#[derive(Debug)]
pub struct Round<'a> {
    pub(super) cell: &'a Cell,
    pub(super) extras: Extras,
}

impl<'a> Round<'a> {
    /// Unpacks a row.
    pub fn of(cell: &'a Cell) -> Self {
        Self { cell, extras: Extras::of(cell) }
    }

    /// The operations without a result, and all operations; `None` if there were none at all.
    pub fn failures(&self) -> Option<(u64, u64)> {
        let answered = self.cell.service_ns.count as f64 * self.cell.operations_per_request.unwrap_or(1.0);
        let all = self.cell.failed().saturating_add(answered as u64);
        (all > 0).then_some((self.cell.failed(), all))
    }

    /// The share of the operations without a result; 0 without operations.
    pub fn failed_share(&self) -> f64 {
        self.failures().map_or(0.0, |(failed, all)| failed as f64 / all as f64)
    }

    /// The planned faults that never struck.
    pub fn missed_faults(&self) -> u64 {
        self.faults(|it| !has_struck(it, self.cell))
    }

    pub(super) fn unrecovered_faults(&self) -> u64 {
        self.faults(|it| it.can_recover() && it.recovered_ns.is_none())
    }

    /// The same; `None` unless it is known of every fault.
    pub(super) fn unrecovered(&self) -> Option<u64> {
        let faults = &self.cell.faults;
        (!faults.is_empty() && faults.iter().all(FaultEffect::can_recover)).then(|| self.unrecovered_faults())
    }

    /// Only rows without planned faults are searched for an outage.
    pub(super) fn outages(&self) -> Option<u64> {
        (self.cell.fault_schedule.is_none() && self.cell.is_service())
            .then(|| self.faults(|it| it.kind == OUTAGE))
    }

    fn faults(&self, is_counted: impl Fn(&FaultEffect) -> bool) -> u64 {
        self.cell.faults.iter().filter(|it| is_counted(it)).count() as u64
    }

    /// A time as a share of the window.
    pub(super) fn of_window(&self, ns: Option<u64>) -> Option<f64> {
        Some(ns? as f64 / (1e6 * self.cell.measure_ms as f64))
    }

    pub(super) fn mean_of_sites_ns(&self) -> Option<f64> {
        crate::analysis::sites::mean_ns(&self.extras.by_site)
    }

    /// The site with the highest mean response time.
    pub(super) fn worst_site(&self) -> Option<&AtSite> {
        self.extras.by_site.iter().max_by_key(|site| site.mean_ns)
    }

    /// The highest value among the sites that a loss has left; `None` if one has none.
    pub(super) fn worst_loss(&self, read: fn(&SiteLoss) -> Option<u64>) -> Option<u64> {
        let losses = self.extras.by_site.iter().flat_map(|site| &site.losses).filter(|loss| !loss.is_lost);
        losses.map(read).collect::<Option<Vec<u64>>>()?.into_iter().max()
    }

    /// The highest value among the replicas of a prediction.
    pub(super) fn busiest(&self, read: fn(&ReplicaUse) -> f64) -> Option<f64> {
        self.extras.prediction.as_ref()?.replicas.iter().map(read).reduce(f64::max)
    }
}
