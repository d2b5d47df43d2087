//! Configuration, which must be equal on all nodes.

use std::time::Duration;

use qlab_parts::config::{in_range, millis, require};
use qlab_parts::{ConfigError, Configuration};
use serde::Deserialize;

use crate::delta::{DELTA_HEADER_BYTES, VALUE_BYTES_MAX};
use crate::digest::SUMMARY_BYTES;
use crate::message::ENVELOPE_BYTES_MAX;

/// Direction in which entries travel after two nodes have compared digests (Demers et al., "Epidemic algorithms for replicated
/// database maintenance", 1987, §1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exchange {
    /// From the initiator of the round to its peer.
    Push,
    /// From the peer to the initiator.
    Pull,
    /// Both ways.
    PushPull,
}

/// Times, bounds and switches.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Direction in which entries travel.
    pub exchange: Exchange,
    /// Number of peers that a node sends its digest to in each round, 1 to 64.
    pub fanout: usize,
    /// Time between two rounds. It should be well above a round trip: otherwise digests are stale, and entries are sent twice.
    #[serde(rename = "round_interval_ms", deserialize_with = "millis")]
    pub round_interval: Duration,
    /// Maximum bytes of one message. With the default a message fits a QUIC datagram on any path.
    #[serde(skip)]
    pub message_bytes_max: usize,
    /// Maximum number of writers in one digest. If there are more, the next round's digest continues where this one ended.
    #[serde(skip)]
    pub digest_writers_max: usize,
    /// Maximum memory for entries in bytes, overhead included. A full node accepts no entries and refuses writes.
    #[serde(skip)]
    pub store_bytes_max: usize,
    /// How long a tombstone is kept. A node that missed it must fetch its writer's entries again from the beginning, which costs
    /// bytes, not safety.
    #[serde(skip)]
    pub tombstone_retention: Duration,
    /// SWIM's protocol period, in which each node probes one other node. It is at least three times `probe_timeout`, so that
    /// indirect acknowledgements arrive in time.
    #[serde(rename = "probe_interval_ms", deserialize_with = "millis")]
    pub probe_interval: Duration,
    /// Time to wait for an acknowledgement before other nodes are asked to probe.
    #[serde(rename = "probe_timeout_ms", deserialize_with = "millis")]
    pub probe_timeout: Duration,
    /// Number of nodes that are asked to probe, 0 to 64: SWIM's k.
    #[serde(skip)]
    pub proxies: usize,
    /// A suspect may object for this many periods, times log₂(n + 1), 1 to 100. A larger value delays the detection of failures
    /// and makes false alarms rarer.
    #[serde(skip)]
    pub suspicion_multiplier: u32,
    /// Each node sends a rumour this many times log₂(n + 1) times, 1 to 100: SWIM's λ.
    #[serde(skip)]
    pub rumour_multiplier: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            exchange: Exchange::PushPull,
            fanout: 3,
            round_interval: Duration::from_millis(200),
            message_bytes_max: 1100,
            digest_writers_max: 30,
            store_bytes_max: 64 << 20,
            tombstone_retention: Duration::from_secs(60),
            probe_interval: Duration::from_millis(500),
            probe_timeout: Duration::from_millis(100),
            proxies: 3,
            suspicion_multiplier: 4,
            rumour_multiplier: 3,
        }
    }
}

impl Config {
    /// Bytes available for entries in one message.
    #[must_use]
    pub const fn deltas_bytes_max(&self) -> usize {
        self.message_bytes_max - ENVELOPE_BYTES_MAX
    }

    /// Maximum bytes of one encoded entry: it must fit a message that contains nothing else.
    #[must_use]
    pub const fn entry_bytes_max(&self) -> usize {
        self.deltas_bytes_max() - DELTA_HEADER_BYTES
    }
}

impl Configuration for Config {
    fn validate(&self, _: usize) -> Result<(), ConfigError> {
        let minimum = ENVELOPE_BYTES_MAX + DELTA_HEADER_BYTES + 512;
        in_range("fanout", self.fanout, 1..=64)?;
        in_range("message_bytes_max", self.message_bytes_max, minimum..=VALUE_BYTES_MAX)?;
        let writers = (self.message_bytes_max - ENVELOPE_BYTES_MAX - 32) / SUMMARY_BYTES;
        in_range("digest_writers_max", self.digest_writers_max, 1..=writers)?;
        in_range("store_bytes_max", self.store_bytes_max, self.message_bytes_max..=1 << 40)?;
        in_range("proxies", self.proxies, 0..=64)?;
        in_range("suspicion_multiplier", self.suspicion_multiplier, 1..=100)?;
        in_range("rumour_multiplier", self.rumour_multiplier, 1..=100)?;
        require(
            !self.round_interval.is_zero() && !self.probe_timeout.is_zero(),
            || "round_interval and probe_timeout must be above zero",
        )?;
        require(
            self.probe_timeout * 3 <= self.probe_interval,
            || "probe_timeout must be at most a third of probe_interval, or indirect acknowledgements arrive too late",
        )
    }
}

/// ⌈log₂(n + 1)⌉ for n nodes. It scales the number of times a rumour is sent and the timeout of a suspicion.
#[must_use]
pub(crate) const fn log2_ceil(nodes: usize) -> u32 {
    (nodes + 1).next_power_of_two().trailing_zeros()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_configuration_is_valid_and_unusable_values_are_rejected() {
        let valid = Config::default();
        assert_eq!(valid.validate(3), Ok(()));
        for invalid in [
            Config { fanout: 0, ..valid.clone() },
            Config { message_bytes_max: 100, ..valid.clone() },
            Config { digest_writers_max: 100, ..valid.clone() },
            Config { store_bytes_max: 0, ..valid.clone() },
            Config { probe_timeout: valid.probe_interval, ..valid.clone() },
            Config { round_interval: Duration::ZERO, ..valid.clone() },
            Config { suspicion_multiplier: 0, ..valid },
        ] {
            let message = invalid.validate(3).unwrap_err().to_string();
            assert!(message.contains("must be"), "{message}");
        }
    }

    #[test]
    fn logarithms_round_up() {
        assert_eq!([1, 3, 4, 7, 10_000].map(log2_ceil), [1, 2, 3, 3, 14]);
    }
}
