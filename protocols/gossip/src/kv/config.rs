//! Configuration of the store, which must be equal on all replicas.

use qlab_parts::config::in_range;
use qlab_parts::rewriting::RECORD_BYTES;
use qlab_parts::{ConfigError, Configuration, Limits};
use serde::Deserialize;

/// The options of the node, and limits. Users set only the former.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "crate::Config")]
pub struct Config {
    /// Rounds and probes. A peer that has acknowledged nothing for `probe_interval` no longer slows clients.
    pub node: crate::Config,
    /// Bytes at which a batch of an exchange takes no further write.
    pub batch_bytes: usize,
    /// Bytes of batches that a peer has not acknowledged, at which an exchange waits. It waits sooner for a
    /// peer that has lately acknowledged less.
    pub window_bytes: usize,
    /// Limits of each replica.
    pub limits: Limits,
}

impl From<crate::Config> for Config {
    fn from(node: crate::Config) -> Self {
        Self { node, batch_bytes: 128 << 10, window_bytes: 4 << 20, limits: Limits::default() }
    }
}

impl Default for Config {
    fn default() -> Self {
        crate::Config::default().into()
    }
}

impl Configuration for Config {
    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        self.node.validate(replicas)?;
        in_range("batch_bytes", self.batch_bytes, 1..=RECORD_BYTES)?;
        in_range("window_bytes", self.window_bytes, 1..=16 << 20)?;
        self.limits.validate()
    }
}
