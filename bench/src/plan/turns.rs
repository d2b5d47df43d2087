//! Which points take turns, the memory that they need meanwhile, and the closed loops that `saturate` may try.

use std::ops::RangeInclusive;
use std::time::Duration;

use qlab_loadgen::arrivals::Load as Offered;
use qlab_machines::MachineKind;
use qlab_machines::lock::OWNERS_MAX;

use super::{Load, Plan, Point};

/// Memory of an operation in the history and in the checker.
const OPERATION_BYTES: f64 = 200.0;
/// The first closed loop of `saturate`.
const OUTSTANDING_FIRST: u32 = 16;
/// The last one for a cluster that has other clients.
const OUTSTANDING_GENTLE: u32 = 256;

impl Plan {
    /// The length of a point's turns; `None` if it has an undivided window.
    pub(crate) fn turn_of(&self, point: &Point) -> Option<Duration> {
        let usual = self.turns.filter(|_| point.why_undivided().is_none())?;
        Some(point.turn_length.unwrap_or(usual).min(point.measure(self.measure)))
    }

    /// About the memory that a point needs while it takes turns: for each replica, and for its history.
    pub(crate) fn resident_bytes(&self, point: &Point) -> (u64, u64) {
        let operations =
            point.expected_per_s() * (point.warmup(self.warmup) + point.measure(self.measure)).as_secs_f64();
        (
            point.needed_bytes() / u64::from(point.processes()) + self.log_bytes(point),
            (operations * OPERATION_BYTES) as u64,
        )
    }
}

impl Point {
    /// The kind of cells to which it belongs, if these cannot take turns.
    pub(crate) fn why_undivided(&self) -> Option<&'static str> {
        let kinds = [
            (!self.faults.is_empty(), "cells with faults"),
            (self.is_profiled, "profiled cells"),
            (!self.is_service(), "studies of gossip and clocks"),
            (self.running.is_some(), "clusters that already run"),
            // A turn cannot show a queue that grows slowly.
            (!self.slo.is_empty() && self.objective.is_none(), "cells with SLOs"),
            // Leases would expire between turns.
            (
                self.machine.holder_dies_every.is_some() || self.machine.lease_ms.is_some(),
                "cells on the leases of locks",
            ),
            // Only reads show how their writes spread, and there are none between turns.
            (self.requests().is_some_and(|requests| requests.has_reads()), "sets, counters and broadcasts"),
        ];
        kinds.into_iter().find_map(|(applies, kind)| applies.then_some(kind))
    }

    /// Whether its turns must be compared with a continuous window. A capacity is confirmed in one anyway.
    pub(crate) fn needs_continuous_window(&self) -> bool {
        let is_own = crate::registry::is_builtin(self.system.name()) || self.system == self.system.floor();
        !is_own && self.objective.is_none()
    }

    /// The numbers of outstanding requests among which `saturate` searches.
    pub(crate) fn outstanding_range(&self) -> RangeInclusive<u32> {
        let is_gentle = self.running.as_ref().is_some_and(|running| !running.allows_overload);
        let limits = [
            is_gentle.then_some(OUTSTANDING_GENTLE),
            (self.machine.kind == MachineKind::Locks).then_some(OWNERS_MAX as u32),
        ];
        let last = limits.into_iter().flatten().fold(self.outstanding_in_windows(), u32::min);
        OUTSTANDING_FIRST.max(self.generators).min(last)..=last
    }

    /// The deepest closed loop that the windows of its load generators hold.
    pub(crate) fn outstanding_in_windows(&self) -> u32 {
        // Several generators divide requests and connections with different roundings.
        (self.window() * self.connections / self.generators.min(2)).max(self.generators)
    }

    /// The median latency up to which `saturate` goes. Beyond it, the slowest requests would time out and be sent again.
    pub(crate) fn saturated_latency_max(&self) -> Duration {
        self.client_timeout() / 4
    }

    /// The same point under a closed loop.
    pub(crate) fn with_outstanding(&self, outstanding: u32) -> Self {
        Self { load: Load::Offered(Offered::Closed { outstanding }), ..self.clone() }
    }
}
