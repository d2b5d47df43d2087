//! The configuration of a Multi-Paxos cluster, which must be equal on all replicas.

use std::time::Duration;

use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_parts::config::{Describe, in_range, millis, require, some_millis};
use qlab_parts::intake::ENTRY_REQUESTS_MAX;
use qlab_parts::{ConfigError, Configuration, election};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the leader makes sure that a read is linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// A quorum confirms the leader once for each group of reads.
    Confirm,
    /// The leader answers without asking other replicas for as long as no quorum can have promised another ballot (Paxos Made
    /// Live §5.2). Requires bounded clock drift.
    Lease,
}

/// How the replicas decide which of them begins phase 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Election {
    /// A replica that hears no leader for a random time asks whether it could win, like Raft's pre-vote.
    Canvass,
    /// The election of Omni-Paxos, in rounds of `election_timeout_min`. It excludes leases.
    Omni,
}

/// Quorum sizes (Flexible Paxos §4). Every quorum of phase 1 must intersect every quorum of phase 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// Replicas that must promise a ballot before its leader proposes.
    pub phase_1: usize,
    /// Replicas that must accept a value before it is chosen.
    pub phase_2: usize,
}

/// Timeouts, window sizes and options.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Shortest time without a message from the leader after which a replica starts an election. Within this time of such a
    /// message, a replica promises no other candidate's ballot, unless the leader requested the election or `election` is `omni`.
    #[serde(rename = "election_timeout_min_ms", deserialize_with = "millis")]
    pub election_timeout_min: Duration,
    /// Longest such time. Each election timeout is drawn at random between the two.
    #[serde(rename = "election_timeout_max_ms", deserialize_with = "millis")]
    pub election_timeout_max: Duration,
    /// Interval between a leader's heartbeats. At most half of `election_timeout_min`.
    #[serde(rename = "heartbeat_interval_ms", deserialize_with = "millis")]
    pub heartbeat_interval: Duration,
    /// How the replicas decide which of them begins phase 1.
    pub election: Election,
    /// Whether writes that wait at the same time share a slot. Otherwise each request gets its own.
    pub batching: bool,
    /// Maximum bytes of a slot that holds several requests, 1 to 1048576. A longer request gets its own slot.
    pub entry_bytes: usize,
    /// Maximum number of requests in a slot, 1 to 65536: the batch size of the papers. The leader never waits to reach it.
    pub entry_requests: usize,
    /// Maximum number of proposed slots that are not chosen, and of slots in flight to an acceptor. 1 turns pipelining off.
    pub window_entries: usize,
    /// Once this many bytes are in flight to an acceptor, it is sent no further value. The leader also proposes nothing while
    /// this many bytes are not durable on its own disk.
    pub window_bytes: usize,
    /// Maximum bytes of writes that wait for a slot, and separately of reads that wait for confirmation. Beyond it, the leader
    /// refuses requests as busy.
    #[serde(skip)]
    pub intake_bytes_max: usize,
    /// Maximum number of reads that wait for confirmation. Beyond it, the leader refuses reads as busy.
    #[serde(skip)]
    pub waiting_reads_max: usize,
    /// How the leader makes sure that a read is linearizable.
    pub reads: Reads,
    /// Maximum drift between two clocks, in parts per million. Leases are shortened by it.
    #[serde(skip)]
    pub clock_drift_ppm: u32,
    /// Minimum bytes of values applied between two snapshots. The log grows to four times the last snapshot, up to
    /// eight times this value, and always to that snapshot's length.
    pub snapshot_log_bytes: usize,
    /// Bytes of applied values kept in memory, so that a replica slightly behind needs no snapshot.
    #[serde(skip)]
    pub retained_log_bytes: usize,
    /// Bytes of a snapshot chunk, which is one message and one journal record; 1 to [`SNAPSHOT_CHUNK_BYTES`].
    #[serde(skip)]
    pub snapshot_chunk_bytes: usize,
    /// Replicas that must promise a ballot before its leader proposes; a majority if not set.
    pub quorum_1: Option<usize>,
    /// Replicas that must accept a value before it is chosen; a majority if not set.
    pub quorum_2: Option<usize>,
    /// If set, a value first goes to just enough acceptors, and after this time to all of them.
    #[serde(rename = "thrifty_hedge_ms", deserialize_with = "some_millis")]
    pub thrifty: Option<Duration>,
}

impl Default for Config {
    fn default() -> Self {
        // The same values as Raft's, so that the two protocols can be compared.
        Self {
            election_timeout_min: Duration::from_millis(150),
            election_timeout_max: Duration::from_millis(300),
            heartbeat_interval: Duration::from_millis(30),
            election: Election::Canvass,
            batching: true,
            entry_bytes: 256 << 10,
            entry_requests: ENTRY_REQUESTS_MAX,
            window_entries: 8,
            window_bytes: 8 << 20,
            intake_bytes_max: 64 << 20,
            waiting_reads_max: 1 << 16,
            reads: Reads::Confirm,
            clock_drift_ppm: 10_000,
            snapshot_log_bytes: 64 << 20,
            retained_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            quorum_1: None,
            quorum_2: None,
            thrifty: None,
        }
    }
}

impl Config {
    /// Bytes of slots above which an acceptor with a gap takes no values far beyond it.
    pub(crate) const fn slot_bytes_max(&self) -> usize {
        self.retained_log_bytes.saturating_add(self.snapshot_log_bytes + 64 * self.window_bytes)
    }

    /// The quorum sizes for `replicas` replicas.
    #[must_use]
    pub fn quorums(&self, replicas: usize) -> Quorums {
        let majority = replicas / 2 + 1;
        Quorums { phase_1: self.quorum_1.unwrap_or(majority), phase_2: self.quorum_2.unwrap_or(majority) }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        election::check(self.heartbeat_interval, self.election_timeout_min, self.election_timeout_max)?;
        require(
            self.election != Election::Omni || self.reads != Reads::Lease,
            || "election = omni can replace a leader at any time, so that no lease holds: set reads = confirm",
        )?;
        in_range("entry_bytes", self.entry_bytes, 1..=BATCH_BYTES_MAX)?;
        in_range("entry_requests", self.entry_requests, 1..=ENTRY_REQUESTS_MAX)?;
        in_range("window_entries", self.window_entries, 1..=1 << 16)?;
        in_range("window_bytes", self.window_bytes, 1..=1 << 30)?;
        in_range("intake_bytes_max", self.intake_bytes_max, BATCH_BYTES_MAX..=1 << 30)?;
        in_range("waiting_reads_max", self.waiting_reads_max, 1..=1 << 24)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 32)?;
        in_range("snapshot_chunk_bytes", self.snapshot_chunk_bytes, 1..=SNAPSHOT_CHUNK_BYTES)?;
        in_range("clock_drift_ppm", self.clock_drift_ppm, 0..=500_000)?;
        let Quorums { phase_1, phase_2 } = self.quorums(replicas);
        in_range("quorum_1", phase_1, 1..=replicas)?;
        in_range("quorum_2", phase_2, 1..=replicas)?;
        // Otherwise a quorum of phase 1 could miss a chosen value.
        require(phase_1 + phase_2 > replicas, || {
            format!(
                "quorum_1 = {phase_1} and quorum_2 = {phase_2} of {replicas} replicas can be disjoint: their \
                 sum must be above {replicas}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn quorum_sizes_are_valid_only_if_every_two_quorums_intersect(
            replicas in 1_usize..10, phase_1 in 0_usize..12, phase_2 in 0_usize..12,
        ) {
            let config = Config { quorum_1: Some(phase_1), quorum_2: Some(phase_2), ..Config::default() };
            let sizes_are_valid = (1..=replicas).contains(&phase_1) && (1..=replicas).contains(&phase_2);
            prop_assert_eq!(config.validate(replicas).is_ok(), sizes_are_valid && phase_1 + phase_2 > replicas);
            prop_assert!(Config::default().validate(replicas).is_ok());
        }
    }
}
