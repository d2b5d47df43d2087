//! An owner: a set of claims that lives as long as its lease.

use std::collections::BTreeSet;

use super::ids::LockId;
use super::lease::kept_ns;

/// An owner of claims, with a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) ttl_ns: u64,
    /// End of the lease in service time. `None` from a renewal to the next tick, from which the lease runs.
    pub(super) lease_end_ns: Option<u64>,
    /// The owner is a victim and has not restarted.
    pub(super) aborted: bool,
    /// The locks that it holds or waits for.
    pub(super) claims: BTreeSet<LockId>,
}

impl Owner {
    pub(super) const fn new(ttl_ns: u64) -> Self {
        Self { ttl_ns, lease_end_ns: None, aborted: false, claims: BTreeSet::new() }
    }

    /// Whether the lease has ended by the tick at `now_ns`. The first tick after a renewal starts the lease.
    pub(super) fn ends_by(&mut self, now_ns: u64) -> bool {
        let ttl_ns = self.ttl_ns;
        *self.lease_end_ns.get_or_insert_with(|| now_ns.saturating_add(kept_ns(ttl_ns))) <= now_ns
    }
}
