//! Groups of figures within a row.

use serde::{Deserialize, Serialize};

/// Processor time per operation of each role, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CpuByRole {
    /// All load generators together.
    pub client: Option<f64>,
    /// The replica that orders the operations; the busiest one where leaders rotate.
    pub leader: Option<f64>,
    /// The mean of the other replicas.
    pub follower: Option<f64>,
}

/// Freshness of reads. A read is stale if it misses a write that was acknowledged before the read was sent. The shares by age are
/// the curve of Bailis et al., "Probabilistically Bounded Staleness for Practical Partial Quorums" (2012): the probability that a
/// read is fresh, by the time between the acknowledgement of the last write to its key and the sending of the read.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Freshness {
    /// The guarantee, in words.
    pub promise: Option<String>,
    /// Share of stale reads, 0 to 1.
    pub stale: Option<f64>,
    /// Mean number of writes that a stale read missed.
    pub missed_writes: Option<f64>,
    /// Mean number of concurrent values that a read returned.
    pub values_per_read: Option<f64>,
    /// States sent to repair copies, by any mechanism, per operation.
    pub repairs_per_op: Option<f64>,
    /// Share of fresh reads among those sent less than 1 ms after the last write was acknowledged.
    pub below_1ms: Option<f64>,
    /// The same for reads sent after 1 ms to 2 ms.
    pub below_2ms: Option<f64>,
    /// The same for reads sent after 2 ms to 5 ms.
    pub below_5ms: Option<f64>,
    /// The same for reads sent after 5 ms to 10 ms.
    pub below_10ms: Option<f64>,
    /// The same for reads sent after 10 ms to 50 ms.
    pub below_50ms: Option<f64>,
    /// The same for all later reads.
    pub later: Option<f64>,
}

/// How the replicas of an eventually consistent store became equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Convergence {
    /// Mean number of replicas that had synced a write, or a later one, when its client got the acknowledgement.
    pub copies_at_acknowledgement: Option<f64>,
    /// Time from the end of the load until the replicas were equal, in nanoseconds.
    pub after_load_ns: Option<u64>,
    /// Time from the end of a partition, a pause or a restart until all replicas held the writes that were acknowledged before, in
    /// nanoseconds; the longest if there were several.
    pub after_fault_ns: Option<u64>,
    /// Share of the writes that were overwritten at a replica that had never held them, 0 to 1; for gossip only.
    pub overwritten: Option<f64>,
}

/// What the members of a product report about the window. Each figure is the highest of any member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the metrics state the meanings")]
pub struct Server {
    pub sync_mean_ns: Option<u64>,
    pub sync_p99_ns: Option<u64>,
    pub syncing_ns: Option<u64>,
    pub commit_mean_ns: Option<u64>,
    pub commit_p99_ns: Option<u64>,
    pub cpu_ns: Option<u64>,
    pub leader_changes: Option<u64>,
}
