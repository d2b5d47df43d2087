//! One round of a row: what figures are read from.

use crate::analysis::capacity::{Capacity, Search};
use crate::format::{by_site::AtSite, faults::has_struck};
use crate::{Cell, FaultEffect, OUTAGE};

/// One measurement.
#[derive(Clone, Debug)]
pub struct Round<'a> {
    pub(crate) cell: &'a Cell,

    /// The search that ended with this measurement.
    pub(super) search: Option<&'a Search<'a>>,
}

impl<'a> Round<'a> {
    /// Unpacks a row.
    pub fn of(cell: &'a Cell) -> Self {
        Self { cell, search: None }
    }

    /// That at the highest rate that passed, or else at the lowest that failed.
    pub(crate) fn of_search(search: &'a Search<'a>) -> Option<Self> {
        Some(Self { search: Some(search), ..Self::of(search.pass.or(search.fail)?) })
    }

    /// One for each search.
    pub fn of_capacity(capacity: &'a Capacity<'a>) -> Vec<Self> {
        capacity.searches.iter().filter_map(Self::of_search).collect()
    }

    /// The round with the median capacity or throughput. Of an even number, it is the lower one of the two in the middle.
    pub(crate) fn middle(rounds: &[Self]) -> Option<&Self> {
        let per_s =
            |it: &Self| it.search.map_or(it.cell.throughput_per_s, Search::passed_per_s).unwrap_or(0.0);
        let mut rounds = Vec::from_iter(rounds);
        rounds.sort_by(|a, b| per_s(a).total_cmp(&per_s(b)));
        rounds.get(rounds.len().saturating_sub(1) / 2).copied()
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
        Some(ns? as f64 / (1e6 * self.cell.window_ms()))
    }

    pub(super) fn mean_of_sites_ns(&self) -> Option<f64> {
        let (sites, count) = (&self.cell.by_site, |site: &AtSite| site.response_ns.count as f64);
        let sum: f64 = sites.iter().map(|site| count(site) * site.mean_ns.unwrap_or(0) as f64).sum();
        Some(sum / sites.iter().map(count).reduce(|sum, count| sum + count)?)
    }

    /// The remaining site with the highest mean response time.
    pub(super) fn worst_site(&self) -> Option<&AtSite> {
        self.cell.by_site.iter().max_by_key(|site| (site.remains(), site.mean_ns))
    }
}
