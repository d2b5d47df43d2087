//! The options of a library, with the names and defaults of the built-in Raft.

use std::time::Duration;

use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis};
use qlab_parts::{ConfigError, Configuration, election};
use schemars::JsonSchema;
use serde::Deserialize;

/// Timeouts and sizes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Shortest time without a message from the leader after which a replica starts an election.
    #[serde(rename = "election_timeout_min_ms", deserialize_with = "millis")]
    pub election_timeout_min: Duration,
    /// Longest such time. OmniPaxos draws no timeouts, and ignores it.
    #[serde(rename = "election_timeout_max_ms", deserialize_with = "millis")]
    pub election_timeout_max: Duration,
    /// Interval between a leader's heartbeats. OmniPaxos ignores it: its rounds of heartbeats take half of `election_timeout_min`.
    #[serde(rename = "heartbeat_interval_ms", deserialize_with = "millis")]
    pub heartbeat_interval: Duration,
    /// Whether writes that wait at the same time share an entry. Otherwise each request gets its own, and the library is given
    /// them together.
    pub batching: bool,
    /// Maximum bytes of the requests that the library is given together, 1 to 1048576.
    pub entry_bytes: usize,
    /// The library is given nothing while so many of these proposals are uncommitted.
    pub window_entries: usize,
    /// The same in bytes. It also limits the bytes that are under way to a peer.
    pub window_bytes: usize,
    /// Minimum bytes of entries applied between two snapshots. The log grows to four times the last snapshot, up to
    /// eight times this value, and always to that snapshot's length.
    pub snapshot_log_bytes: usize,
    /// Bytes of entries that stay in memory although a snapshot covers them.
    #[serde(skip)]
    pub retained_log_bytes: usize,
    /// Bytes of a snapshot in one message or record.
    #[serde(skip)]
    pub snapshot_chunk_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            election_timeout_min: Duration::from_millis(150),
            election_timeout_max: Duration::from_millis(300),
            heartbeat_interval: Duration::from_millis(30),
            batching: true,
            entry_bytes: 256 << 10,
            window_entries: 8,
            window_bytes: 8 << 20,
            snapshot_log_bytes: 64 << 20,
            retained_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
        }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        in_range("replicas", replicas, 2..=63)?;
        election::check(self.heartbeat_interval, self.election_timeout_min, self.election_timeout_max)?;
        in_range("election_timeout_max", self.election_timeout_max, TIMEOUTS)?;
        in_range("entry_bytes", self.entry_bytes, 1..=BATCH_BYTES_MAX)?;
        in_range("window_entries", self.window_entries, 1..=1 << 16)?;
        in_range("window_bytes", self.window_bytes, 1..=32 << 20)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 32)?;
        in_range("snapshot_chunk_bytes", self.snapshot_chunk_bytes, 1..=SNAPSHOT_CHUNK_BYTES)
    }
}
