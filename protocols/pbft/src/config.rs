//! Configuration of a PBFT replica. All replicas of a cluster must have equal values, except for their keys.

use std::time::Duration;

use qlab_bft::quorum;
use qlab_bft::request::{REQUESTS_MAX, Room};
use qlab_kernel::limits::{BATCH_BYTES_MAX, FRAME_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_keys::{Authentication, Keyring};
use qlab_parts::config::{Describe, in_range, millis, require};
use qlab_parts::{ConfigError, Configuration};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::message::ENTRIES_MAX;

/// Timeouts, window sizes, switches and keys.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// This replica's keys.
    #[serde(skip)]
    pub keys: Keyring,
    /// How clients authenticate their requests.
    pub authentication: Authentication,
    /// How long an entry, or a request that the primary must order, may wait for execution before a backup votes for the next view.
    /// The timeout doubles with each view change until a view lasts for at least the whole timeout (OSDI '99 §4.5.2). It should
    /// be at least 12 round trips. While earlier large entries are executed, a request may wait for up to four timeouts.
    #[serde(rename = "view_timeout_ms", deserialize_with = "millis")]
    pub view_timeout: Duration,
    /// Interval between status messages, in which a replica reports its progress so that peers send what it lacks.
    #[serde(rename = "status_interval_ms", deserialize_with = "millis")]
    pub status_interval: Duration,
    /// Whether requests that wait at the same time share an entry; otherwise each request gets its own.
    pub batching: bool,
    /// How long a request waits for others to share its entry, while another entry is in flight. An entry costs every replica a sync
    /// and messages, however many requests it has. An idle primary proposes at once.
    /// The wait is this long for each eighth of `window_entries` in flight, and at most for each entry. While an entry is stalled, it is
    /// one `view_timeout_ms` longer, unless backups demand a request.
    #[serde(rename = "batch_delay_ms", deserialize_with = "millis")]
    pub batch_delay: Duration,
    /// Whether a replica executes the last entry before it is committed, as soon as its certificate is durable (OSDI '99 §5.1).
    /// Requests that come one at a time are then answered one message delay earlier. Clients wait for 2f + 1 answers instead of
    /// f + 1, and commits travel with the messages of the next entry.
    pub tentative_execution: bool,
    /// Whether replicas answer reads without ordering them (OSDI '99 §5.1, the read-only optimisation). A client then needs 2f + 1 equal
    /// results. If a write to the same key makes them differ, it has the read ordered.
    pub unordered_reads: bool,
    /// Bytes at which an entry takes no further request, 1 to 1048576.
    pub entry_bytes: usize,
    /// Maximum number of requests in an entry, 1 to 4096: the batch size of the papers.
    pub entry_requests: usize,
    /// Entries that a primary may propose beyond the last one it has executed; 1 turns pipelining off.
    pub window_entries: usize,
    /// Entries between the low and the high watermark: the paper's *L*. A vote with a report on each must fit one frame, so
    /// clusters of 13 or more replicas use a smaller window than the default.
    pub log_window: usize,
    /// Entries between two checkpoints, at most half of `log_window`: the paper's *K*. Where the smaller window of a large cluster
    /// would not reach a checkpoint, as with the defaults from 22 replicas on, it is half of that window.
    pub checkpoint_entries: usize,
    /// Bytes of executed requests after which a checkpoint is made even before `checkpoint_entries` is reached.
    pub checkpoint_bytes: usize,
    /// Minimum bytes of executed entries before a snapshot replaces them in the journal.
    pub snapshot_log_bytes: usize,
    /// Bytes of executed entries kept in memory, so that a replica that is only slightly behind needs no snapshot.
    #[serde(skip)]
    pub retained_log_bytes: usize,
    /// Bytes of a snapshot in one message and in one record, 1 to [`SNAPSHOT_CHUNK_BYTES`].
    #[serde(skip)]
    pub snapshot_chunk_bytes: usize,
    /// Maximum bytes of requests that wait for execution. A full replica refuses further requests as busy.
    #[serde(skip)]
    pub intake_bytes_max: usize,
    /// Maximum bytes of waiting requests from one client. Its first request always has room.
    #[serde(skip)]
    pub client_bytes_max: usize,
}

impl Config {
    /// The default configuration with these keys.
    #[must_use]
    pub const fn new(keys: Keyring) -> Self {
        Self {
            keys,
            authentication: Authentication::Macs,
            view_timeout: Duration::from_millis(500),
            status_interval: Duration::from_millis(100),
            batching: true,
            batch_delay: Duration::from_millis(2),
            tentative_execution: false,
            unordered_reads: true,
            entry_bytes: 256 << 10,
            entry_requests: REQUESTS_MAX,
            window_entries: 8,
            log_window: 2048,
            checkpoint_entries: 1024,
            checkpoint_bytes: 64 << 20,
            snapshot_log_bytes: 64 << 20,
            retained_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            intake_bytes_max: 64 << 20,
            client_bytes_max: 8 << 20,
        }
    }

    /// Bytes of requests that may share an entry. A larger request gets an entry of its own.
    pub(crate) const fn entry_bytes_max(&self) -> usize {
        if self.batching { self.entry_bytes } else { 1 }
    }

    pub(crate) const fn entry_room(&self) -> Room {
        Room::of(self.entry_requests, self.entry_bytes_max())
    }

    /// This configuration with the window that so many replicas use.
    pub(crate) fn for_replicas(&self, replicas: usize) -> Self {
        let log_window = self.log_window.min(log_window_max(replicas));
        let checkpoint_entries =
            if self.checkpoint_entries < log_window { self.checkpoint_entries } else { log_window / 2 };
        Self { log_window, checkpoint_entries, ..self.clone() }
    }
}

/// Placeholder keys: the host replaces them by the replica's own.
impl Default for Config {
    fn default() -> Self {
        Self::new(Keyring::simulated(0, 0, 0))
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        quorum::check_size(replicas)?;
        require(!self.status_interval.is_zero() && self.status_interval * 2 <= self.view_timeout, || {
            "view_timeout must be at least twice status_interval, which must be above zero; otherwise one lost message \
             can cause a view change"
        })?;
        in_range("entry_bytes", self.entry_bytes, 1..=BATCH_BYTES_MAX)?;
        in_range("entry_requests", self.entry_requests, 1..=REQUESTS_MAX)?;
        in_range("log_window", self.log_window, 2..=ENTRIES_MAX)?;
        in_range("window_entries", self.window_entries, 1..=self.log_window)?;
        in_range("checkpoint_entries", self.checkpoint_entries, 1..=self.log_window / 2)?;
        in_range("checkpoint_bytes", self.checkpoint_bytes, 1..=1 << 32)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 40)?;
        in_range("retained_log_bytes", self.retained_log_bytes, 0..=1 << 40)?;
        in_range("snapshot_chunk_bytes", self.snapshot_chunk_bytes, 1..=SNAPSHOT_CHUNK_BYTES)?;
        in_range("client_bytes_max", self.client_bytes_max, 1..=1 << 30)?;
        in_range("intake_bytes_max", self.intake_bytes_max, self.client_bytes_max..=1 << 30)
    }
}

/// A vote with a report on every entry of the window must fit one frame. A report needs a little less than it gets here, but the result must
/// not change: it sets where large clusters have their checkpoints, also in stored journals.
const fn log_window_max(replicas: usize) -> usize {
    let per_quorum = 66 * (2 * ((replicas - 1) / 3) + 1);
    (FRAME_BYTES_MAX - 184 - per_quorum) / (50 + per_quorum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_window_shrinks_to_fit_and_still_reaches_a_checkpoint() {
        let config = Config::default();
        for (replicas, window) in [(4, 2048), (10, 2048), (13, 1633), (19, 1158), (31, 731)] {
            assert_eq!(
                (config.validate(replicas), config.for_replicas(replicas).log_window),
                (Ok(()), window)
            );
        }
        assert!([0, 1, 3, 5, 6].iter().all(|replicas| config.validate(*replicas).is_err()));
        let intervals = [19, 31].map(|replicas| config.for_replicas(replicas).checkpoint_entries);
        assert_eq!(intervals, [1024, 365]);
    }

    #[test]
    fn a_window_must_hold_two_checkpoints() {
        let narrow = Config { log_window: 10, checkpoint_entries: 6, ..Config::default() };
        assert_eq!(
            narrow.validate(4).unwrap_err().to_string(),
            "checkpoint_entries is 6, but must be 1 to 5"
        );
    }
}
