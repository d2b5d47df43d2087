//! The [workload](crate::workloads) of a point.

use std::time::Duration;

use qlab_loadgen::keys::KeyDistribution;
use qlab_products::Guarantee;
use qlab_products::maelstrom::Config;
use qlab_report::Durability;

use super::{Point, System};
use crate::workloads::eventual::{EventualStore, ReplicatedObject};
use crate::workloads::idle::Idle;
use crate::workloads::locks::Locks;
use crate::workloads::ordered::OrderedStore;
use crate::workloads::program::{Program, Requests};
use crate::workloads::store::Store;
use crate::workloads::{LastReads, Workload};

/// Longest load after the window. A write that takes much longer is missed by the last reads.
const READING_TIME_MAX: Duration = Duration::from_secs(60);

impl Point {
    /// What its clients ask, and how the answers are judged.
    pub fn workload(&self) -> Box<dyn Workload> {
        if !self.has_load() {
            Box::new(Idle)
        } else if let (Some(requests), Some(kind)) = (self.requests(), self.object_kind())
            && let Some(store) = self.eventual()
        {
            let nodes = (0..self.replicas).map(|node| node.to_string()).collect();
            let has_restarts = self.faults.kills() && self.durability != Durability::Fdatasync;
            let program = Program { requests, nodes, quiet: Duration::ZERO, has_restarts };
            Box::new(ReplicatedObject { program, kind, store })
        } else if let Some(requests) = self.requests() {
            let Config { first_node: names, quiet_ms, .. } = Config::of(&self.options()).unwrap_or_default();
            // The floor does nothing between requests.
            let quiet_ms = if self.system == System::PROGRAM_FLOOR { 0 } else { quiet_ms };
            let nodes = (0..self.replicas as usize).map(|node| names.of(node)).collect();
            Box::new(Program {
                requests,
                nodes,
                quiet: Duration::from_millis(quiet_ms.into()),
                has_restarts: self.faults.kills(),
            })
        } else if let Some(load) = self.machine.lock_load() {
            Box::new(Locks(load))
        } else if let Some(eventual) = self.eventual() {
            Box::new(EventualStore(eventual))
        } else if self.setup().is_some_and(|setup| setup.guarantee == Guarantee::Ordered) {
            Box::new(OrderedStore)
        } else {
            Box::new(Store {
                model: self.system.model(),
                has_hashes: self.system.capabilities().instructions,
            })
        }
    }

    /// Whether every key is written once before the load. That excludes registers that can be written only once, and loads that write
    /// fresh keys.
    pub fn preloads(&self) -> bool {
        self.verifies()
            && self.is_service()
            && !self.system.writes_once()
            && self.key_distribution != KeyDistribution::Fresh
    }

    /// How long the load must go on after the window, for its reads to show whether a program misses a bound of visibility.
    pub(crate) fn reading_time(&self) -> Duration {
        if self.system != System::PROGRAM || !self.requests().is_some_and(Requests::has_reads) {
            return Duration::ZERO;
        }
        let bound_ns = self.slo.visible_ns().max(self.objective.map(|objective| objective.visible_ns()));
        Duration::from_nanos(bound_ns.unwrap_or(0)).min(READING_TIME_MAX)
    }

    /// Whether every key is read once after the load.
    pub fn verifies(&self) -> bool {
        matches!(self.workload().last_reads(), LastReads::EveryKey { .. })
    }
}
