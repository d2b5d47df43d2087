//! What figures derive from the fields of one round.

use crate::format::{by_site::AtSite, cell::FAILED_TRIES_COUNTER, faults::has_struck};
use crate::{Cell, FaultEffect, OUTAGE};

impl Cell {
    /// The planned faults that never struck.
    pub fn missed_faults(&self) -> u64 {
        self.count_faults(|it| !has_struck(it, self))
    }

    pub(super) fn unrecovered_faults(&self) -> u64 {
        self.count_faults(|it| it.can_recover() && it.recovered_ns.is_none())
    }

    /// The same; `None` unless it is known of every fault.
    pub(super) fn unrecovered(&self) -> Option<u64> {
        let faults = &self.faults;
        (!faults.is_empty() && faults.iter().all(FaultEffect::can_recover)).then(|| self.unrecovered_faults())
    }

    /// Only rows without planned faults are searched for an outage.
    pub(super) fn outages(&self) -> Option<u64> {
        (self.fault_schedule.is_none() && self.is_service())
            .then(|| self.count_faults(|it| it.kind == OUTAGE))
    }

    fn count_faults(&self, is_counted: impl Fn(&FaultEffect) -> bool) -> u64 {
        self.faults.iter().filter(|it| is_counted(it)).count() as u64
    }

    pub(super) fn failed_tries_share(&self) -> Option<f64> {
        Some(*self.counters.get(FAILED_TRIES_COUNTER)? as f64 / self.service_ns.count as f64)
    }

    /// A time as a share of the window.
    pub(super) fn of_window(&self, ns: Option<u64>) -> Option<f64> {
        Some(ns? as f64 / (1e6 * self.window_ms()))
    }

    pub(super) fn mean_of_sites_ns(&self) -> Option<f64> {
        let (sites, count) = (&self.by_site, |site: &AtSite| site.response_ns.count as f64);
        let sum: f64 = sites.iter().map(|site| count(site) * site.mean_ns.unwrap_or(0) as f64).sum();
        Some(sum / sites.iter().map(count).reduce(|sum, count| sum + count)?)
    }

    /// The remaining site with the highest mean response time.
    pub(super) fn worst_site(&self) -> Option<&AtSite> {
        self.by_site.iter().max_by_key(|site| (site.remains(), site.mean_ns))
    }
}
