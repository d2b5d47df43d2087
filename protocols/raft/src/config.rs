//! The configuration of a Raft cluster, which must be equal on all replicas.

use std::time::Duration;

use qlab_kernel::NodeSet;
use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_parts::config::{Describe, in_range, millis};
use qlab_parts::intake::ENTRY_REQUESTS_MAX;
use qlab_parts::{ConfigError, Configuration, election};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::membership::Membership;

/// How the leader makes sure that a read is linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// A majority confirms the leader once for each group of reads (thesis §6.4).
    ReadIndex,
    /// The leader answers without asking its followers for as long as no other leader can have been elected (thesis §6.4.1).
    /// Requires bounded clock drift.
    Lease,
}

/// When the leader sends an entry, relative to its own disk write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LeaderWrite {
    /// At once: the leader and its followers write in parallel (thesis §10.2.1).
    Parallel,
    /// After the leader's copy is durable. This is slower, and exists to measure the difference.
    First,
}

/// Timeouts, window sizes and options.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Shortest time without a message from the leader after which a replica starts an election. A replica refuses to vote within
    /// this time of such a message, except in a leadership transfer.
    #[serde(rename = "election_timeout_min_ms", deserialize_with = "millis")]
    pub election_timeout_min: Duration,
    /// Longest such time. Each election timeout is drawn at random between the two.
    #[serde(rename = "election_timeout_max_ms", deserialize_with = "millis")]
    pub election_timeout_max: Duration,
    /// Interval between a leader's heartbeats. At most half of `election_timeout_min`.
    #[serde(rename = "heartbeat_interval_ms", deserialize_with = "millis")]
    pub heartbeat_interval: Duration,
    /// Whether a replica asks if it could win an election before it increases the term (thesis §9.6). Without that, an election
    /// can take many timeouts while removed replicas still run.
    pub pre_vote: bool,
    /// Number of replicas that are outside the initial configuration: the last ones of the seat's members.
    #[serde(skip)]
    pub spares: usize,
    /// Whether writes that wait at the same time share an entry. Otherwise each request gets its own.
    pub batching: bool,
    /// Maximum bytes of an entry that holds several requests, 1 to 1048576. A longer request gets its own entry.
    pub entry_bytes: usize,
    /// Maximum number of requests in an entry, 1 to 65536: the batch size of the papers. The leader never waits to reach it.
    pub entry_requests: usize,
    /// Maximum number of entries in flight to a follower, unless it is far behind. The leader also adds no entry while this many are
    /// uncommitted. 1 turns pipelining off.
    pub window_entries: usize,
    /// Once this many bytes are in flight to a follower, it is sent no further entry. The leader also adds no entry while this
    /// many bytes are not durable on its own disk.
    pub window_bytes: usize,
    /// Maximum bytes of writes that wait to be added to the log, and separately of reads that wait for confirmation. Beyond it,
    /// the leader refuses requests as busy.
    #[serde(skip)]
    pub intake_bytes_max: usize,
    /// Maximum number of reads that wait for confirmation. Beyond it, the leader refuses reads as busy.
    #[serde(skip)]
    pub waiting_reads_max: usize,
    /// When the leader sends an entry, relative to its own disk write.
    pub leader_write: LeaderWrite,
    /// Whether an entry first goes to just enough followers for a majority, and to the others with the next heartbeat. That saves
    /// syncs and wake-ups. If one of the first followers or the leader's disk stalls, writes wait for up to `heartbeat_interval`.
    pub thrifty: bool,
    /// How the leader makes sure that a read is linearizable.
    pub reads: Reads,
    /// Maximum drift between two clocks, in parts per million. Leases are shortened by it.
    #[serde(skip)]
    pub clock_drift_ppm: u32,
    /// Minimum bytes of entries applied between two snapshots. The log grows to four times the last snapshot, up to
    /// eight times this value, and always to that snapshot's length.
    pub snapshot_log_bytes: usize,
    /// Bytes per second of a snapshot that is sent to a learner, which leaves processors and disks to the clients. The snapshot always goes at
    /// least twice as fast as the log grows. A voter that needs a snapshot has no such limit.
    pub learner_bytes_per_second: u64,
    /// Bytes of applied entries kept in memory, so that a follower slightly behind needs no snapshot.
    #[serde(skip)]
    pub retained_log_bytes: usize,
    /// Bytes of a snapshot chunk, which is one message and one journal record; 1 to [`SNAPSHOT_CHUNK_BYTES`].
    #[serde(skip)]
    pub snapshot_chunk_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            election_timeout_min: Duration::from_millis(150),
            election_timeout_max: Duration::from_millis(300),
            heartbeat_interval: Duration::from_millis(30),
            pre_vote: true,
            spares: 0,
            batching: true,
            entry_bytes: 256 << 10,
            entry_requests: ENTRY_REQUESTS_MAX,
            // A larger window is not faster, because requests that wait share larger entries. A smaller one leaves the disk or
            // the network idle.
            window_entries: 8,
            window_bytes: 8 << 20,
            intake_bytes_max: 64 << 20,
            waiting_reads_max: 1 << 16,
            leader_write: LeaderWrite::Parallel,
            thrifty: false,
            reads: Reads::ReadIndex,
            clock_drift_ppm: 10_000,
            snapshot_log_bytes: 64 << 20,
            learner_bytes_per_second: 64 << 20,
            retained_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
        }
    }
}

impl Config {
    /// The configuration of an empty log in a cluster of these replicas, the spares included.
    pub(crate) fn initial_membership(&self, replicas: NodeSet) -> Membership {
        Membership::of(replicas.iter().take(replicas.len() - self.spares).collect())
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        in_range("spares", self.spares, 0..=replicas.saturating_sub(1))?;
        election::check(self.heartbeat_interval, self.election_timeout_min, self.election_timeout_max)?;
        in_range("entry_bytes", self.entry_bytes, 1..=BATCH_BYTES_MAX)?;
        in_range("entry_requests", self.entry_requests, 1..=ENTRY_REQUESTS_MAX)?;
        in_range("window_entries", self.window_entries, 1..=1 << 16)?;
        in_range("window_bytes", self.window_bytes, 1..=1 << 30)?;
        in_range("intake_bytes_max", self.intake_bytes_max, BATCH_BYTES_MAX..=1 << 30)?;
        in_range("waiting_reads_max", self.waiting_reads_max, 1..=1 << 24)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 32)?;
        in_range("learner_bytes_per_second", self.learner_bytes_per_second, 1 << 10..=1 << 40)?;
        in_range("snapshot_chunk_bytes", self.snapshot_chunk_bytes, 1..=SNAPSHOT_CHUNK_BYTES)?;
        in_range("clock_drift_ppm", self.clock_drift_ppm, 0..=500_000)
    }
}
