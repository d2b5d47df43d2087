//! The effect of one fault on a row.

use serde::{Deserialize, Serialize};

/// The kind of fault in which the leader is ordered to transfer its leadership.
pub const TRANSFER_LEADER: &str = "transfer-leader";

/// The kind of fault in which the load grows. A colon and the factor follow, unless that is 2.
pub const OVERLOAD_KIND: &str = "overload";
/// The kind of an effect that no planned fault explains: for at least half a second no client got an answer.
pub const OUTAGE: &str = "outage";

/// The effect of one fault of a cell. Times are in nanoseconds; `at_ns` and `until_ns` count from the start of the measured
/// window. `None` in an effect means that the fault was missed, or that the effect did not occur.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEffect {
    /// Kind of the fault, with its argument, such as `kill-leader` or `loss:20%`.
    pub kind: String,
    /// Scheduled time, from the start of the window; for an [`OUTAGE`], when it began.
    pub due_ns: u64,
    /// The replica that the fault affected or removed; `None` if it affected links or several replicas.
    pub node: Option<u32>,
    /// The replica that a change of the voters added, or that became leader through a [`TRANSFER_LEADER`]; `None` if its first election failed.
    #[serde(default)]
    pub successor: Option<u32>,
    /// When the fault took effect; `None` if it was missed.
    pub at_ns: Option<u64>,
    /// When the fault was over; for a killed replica, when it served again.
    pub until_ns: Option<u64>,
    /// Operations answered from `at_ns` to `until_ns`; `None` if the file lacks the column.
    #[serde(default)]
    pub answered: Option<u64>,
    /// The longest time without an answer from the fault until the system had recovered, and at least until half a second after the fault.
    /// Its span ends with the next fault that does not overlap it, or with the window. Answers are counted per millisecond.
    pub unavailable_ns: Option<u64>,
    /// Total time of the whole slices of 100 ms in that span with less than half the throughput before the first fault.
    pub degraded_ns: Option<u64>,
    /// Time from the fault until the backlog was gone and latency was normal again, for three slices in a row; at least `unavailable_ns`. In
    /// a closed loop, these slices have 95 % of the throughput before the first fault. A stall that begins more than half a second after the
    /// fault does not move it. For an [`OVERLOAD_KIND`], the time until its backlog was answered or given up. Before format 13, the time
    /// until the throughput was normal.
    pub recovered_ns: Option<u64>,
    /// Time from the fault until the replica that it added had caught up, and became a voter. For a kill, the time from the restart until
    /// the replicas had executed the log of the others; `None` without a log, if all were killed, and if the window ended before.
    #[serde(default)]
    pub caught_up_ns: Option<u64>,
    /// The 99th percentile of the response times before the first fault, without the last slice and two round trips.
    #[serde(default)]
    pub p99_before_ns: Option<u64>,
    /// The same for the operations that were due in the slices from `at_ns` to `until_ns`.
    #[serde(default)]
    pub p99_meanwhile_ns: Option<u64>,
    /// The same for an overload, from the slice after its backlog was gone until the next fault or the end of the window.
    #[serde(default)]
    pub p99_after_ns: Option<u64>,
    /// Operations without a result that are due to this fault: it is the last one that struck by the end of the slice after their first
    /// send, or it still lasted when that one struck. Those that were never sent count for the last fault. `faults.csv` does not have it: see [`count_failures`](crate::format::faults::count_failures).
    #[serde(default)]
    pub failed: u64,
    /// The part of `unavailable_ns` until a request reached a replica that could serve it; `None` unless such a request was traced.
    #[serde(skip)]
    pub client_ns: Option<u64>,
    /// Whether `unavailable_ns` is a lower bound: the system had not recovered, and was still silent at the
    /// next fault or at the end of the window.
    #[serde(skip)]
    pub is_cut_off: bool,
    /// A lower bound of `recovered_ns` if the system had not recovered by then; `None` otherwise.
    #[serde(skip)]
    pub recovered_min_ns: Option<u64>,
    /// Commands that clients sent again, from the slice in which the fault struck to the last whole one
    /// before the next fault or the end of the window.
    #[serde(skip)]
    pub retries: Option<u64>,
}

impl FaultEffect {
    /// The part of `unavailable_ns` in which replicas elected a leader, restarted, or worked on a request.
    pub fn protocol_ns(&self) -> Option<u64> {
        Some(self.unavailable_ns?.saturating_sub(self.client_ns?))
    }

    /// Whether the load has grown, by any factor.
    pub fn is_overload(&self) -> bool {
        self.kind.split(':').next() == Some(OVERLOAD_KIND)
    }

    /// The time from the end of an overload until its backlog was gone.
    pub(crate) fn drained_ns(&self) -> Option<u64> {
        Some((self.at_ns? + self.recovered_ns?).saturating_sub(self.until_ns?))
    }

    /// Whether it changed the voters.
    pub(crate) fn is_change(&self) -> bool {
        ["replace-follower", "replace-leader", "grow", "shrink"].contains(&&self.kind[..])
    }

    /// Without answers before the first fault, there is no throughput to recover to. An overload needs none.
    pub(crate) fn can_recover(&self) -> bool {
        self.at_ns.is_some() && (self.degraded_ns.is_some() || self.is_overload())
    }

    /// The throughput during a fault. Answers count only within the window of `measure_ms`, even if the fault lasts longer.
    pub(crate) fn answered_per_s(&self, measure_ms: u64) -> Option<f64> {
        let until_ns = self.until_ns?.min(measure_ms.saturating_mul(1_000_000));
        let duration_ns = until_ns.checked_sub(self.at_ns?).filter(|ns| *ns > 0)?;
        Some(self.answered? as f64 * 1e9 / duration_ns as f64)
    }
}

/// How files store the last four fields of an effect: as the last columns of `faults.csv`, and as an entry of `outages` in `--json`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Outage {
    /// The part of `unavailable_ns` in which replicas elected a leader, restarted, or worked on a request.
    protocol_ns: Option<u64>,
    /// The rest: until a request reached a replica that could serve it. Both are `None` unless such a request was traced.
    client_ns: Option<u64>,
    /// [`FaultEffect::is_cut_off`].
    is_cut_off: bool,
    /// [`FaultEffect::recovered_min_ns`].
    recovered_min_ns: Option<u64>,
    /// [`FaultEffect::retries`].
    retries: Option<u64>,
}

impl Outage {
    pub(super) fn of(effect: &FaultEffect) -> Self {
        let FaultEffect { client_ns, is_cut_off, recovered_min_ns, retries, .. } = *effect;
        Self { protocol_ns: effect.protocol_ns(), client_ns, is_cut_off, recovered_min_ns, retries }
    }

    pub(super) fn add_to(self, effect: FaultEffect) -> FaultEffect {
        let Self { client_ns, is_cut_off, recovered_min_ns, retries, .. } = self;
        FaultEffect { client_ns, is_cut_off, recovered_min_ns, retries, ..effect }
    }
}

/// The keys `faults` and `outages` of a row, which have an entry for each effect.
pub(super) mod json {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{FaultEffect, Outage};

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Keys {
        faults: Vec<FaultEffect>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        outages: Vec<Outage>,
    }

    pub(in crate::format) fn serialize<S: Serializer>(
        effects: &[FaultEffect],
        to: S,
    ) -> Result<S::Ok, S::Error> {
        Keys { faults: effects.to_vec(), outages: effects.iter().map(Outage::of).collect() }.serialize(to)
    }

    pub(in crate::format) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<FaultEffect>, D::Error> {
        let Keys { faults, outages } = Keys::deserialize(from)?;
        let mut outages = outages.into_iter();
        Ok(faults.into_iter().map(|effect| outages.next().unwrap_or_default().add_to(effect)).collect())
    }
}
