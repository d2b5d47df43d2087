//! The configuration. All replicas of a cluster must have equal values, except for their keys.

use std::time::Duration;

use qlab_bft::quorum;
use qlab_bft::request::REQUESTS_MAX;
use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_keys::{Authentication, Keyring};
use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis, require};
use qlab_parts::{ConfigError, Configuration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Round timeouts for which a replica keeps a request that is not confirmed, or an outline that is not filled.
pub(crate) const KEPT_TIMEOUTS: u32 = 4;

/// The options of Jolteon.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Who proposes blocks.
    pub leader: Leader,
    /// When a block is committed.
    pub commit_rule: CommitRule,
    /// How clients authenticate their requests.
    pub authentication: Authentication,
    /// How long a replica waits for a leader while a request is not committed. The timeout doubles each time that all replicas have led
    /// without a commit.
    #[serde(rename = "round_timeout_ms", deserialize_with = "millis")]
    pub round_timeout: Duration,
    /// Interval at which a replica without progress repeats its messages and asks a peer for news.
    #[serde(rename = "status_interval_ms", deserialize_with = "millis")]
    pub status_interval: Duration,
    /// Whether requests that wait at the same time share a block; otherwise each request gets its own.
    pub batching: bool,
    /// Bytes at which a block takes no further request, at most 1 MiB. A round trip orders one block, so this limits the throughput
    /// between distant replicas.
    pub block_bytes: usize,
    /// Maximum number of requests in a block, 1 to 4096: the batch size of the papers. A leader never waits to reach it.
    pub entry_requests: usize,
    /// Bytes of executed blocks between two checkpoints. There is one at least every 1,024 blocks.
    pub checkpoint_bytes: usize,
    /// Minimum bytes of blocks before a snapshot replaces them in the journal.
    pub snapshot_log_bytes: usize,
    #[serde(skip)]
    pub(crate) keys: Keyring,
    /// Bytes of executed blocks kept in memory, so that a replica that is only slightly behind needs no snapshot.
    #[serde(skip)]
    pub(crate) retained_log_bytes: usize,
    #[serde(skip)]
    pub(crate) snapshot_chunk_bytes: usize,
    /// Bytes at which a message with fetched blocks takes no further one.
    #[serde(skip)]
    pub(crate) fetched_bytes: usize,
    /// Bytes of a client's waiting requests beyond which the next is refused as busy. All clients together may have eight times as much.
    #[serde(skip)]
    pub(crate) client_bytes_max: usize,
    /// Signed checkpoints that are kept for each replica.
    #[serde(skip)]
    pub(crate) signed_checkpoints_max: usize,
    /// Most relays of one peer that count in a status interval. Each causes a vouch, and a flood of these would displace all others.
    #[serde(skip)]
    pub(crate) relays_max: usize,
    /// Outlines of one sender that may wait. Further blocks are fetched once they are certified.
    #[serde(skip)]
    pub(crate) outlines_max: usize,
    /// Proposals that a replica keeps: it may lack their ancestors, and a peer may ask for an own one after its commit.
    #[serde(skip)]
    pub(crate) proposals_max: usize,
}

/// Who proposes blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Leader {
    /// All replicas lead in turn. Clients send each request to all of them.
    Rotating,
    /// A replica leads until the others time out. Clients send their requests to it.
    Stable,
}

/// When a block is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CommitRule {
    /// The block and its child are certified in consecutive rounds.
    TwoChain,
    /// Its grandchild is, too, as in HotStuff and DiemBFT. A rotating leader then leads two rounds.
    ThreeChain,
}

/// With placeholder keys, which the host replaces by the replica's own. Timeouts and checkpoints have the defaults of PBFT.
impl Default for Config {
    fn default() -> Self {
        Self {
            leader: Leader::Rotating,
            commit_rule: CommitRule::TwoChain,
            authentication: Authentication::Macs,
            round_timeout: Duration::from_millis(500),
            status_interval: Duration::from_millis(100),
            batching: true,
            block_bytes: BATCH_BYTES_MAX,
            entry_requests: REQUESTS_MAX,
            checkpoint_bytes: 64 << 20,
            snapshot_log_bytes: 64 << 20,
            keys: Keyring::simulated(0, 0, 0),
            retained_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            fetched_bytes: BATCH_BYTES_MAX / 2,
            // A load has at most 65,536 requests with 16 MiB of values outstanding, and each adds a header and its MACs.
            // Full pools would hold different requests.
            client_bytes_max: 32 << 20,
            signed_checkpoints_max: 128,
            relays_max: 256,
            outlines_max: 16,
            proposals_max: 64,
        }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        quorum::check_size(replicas)?;
        in_range("round_timeout", self.round_timeout, TIMEOUTS)?;
        in_range("status_interval", self.status_interval, TIMEOUTS)?;
        require(
            self.status_interval * 2 <= self.round_timeout,
            || "round_timeout must be at least twice status_interval; otherwise no round has time to fetch a missing block",
        )?;
        in_range("block_bytes", self.block_bytes, 1..=BATCH_BYTES_MAX)?;
        in_range("entry_requests", self.entry_requests, 1..=REQUESTS_MAX)?;
        in_range("checkpoint_bytes", self.checkpoint_bytes, 1..=1 << 32)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 40)
    }
}
