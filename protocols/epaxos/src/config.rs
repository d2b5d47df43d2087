//! The configuration: the timeout, batching and memory.

use std::time::Duration;

use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis};
use qlab_parts::{ConfigError, Configuration, Limits};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::record::ITEMS_MAX;

/// The options of EPaxos*.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// Time after which another replica recovers an instance of a silent replica. Commands with the same keys wait that long. Replicas report
    /// their progress four times within this time, or twice if there are more than five.
    #[serde(rename = "recovery_timeout_ms", deserialize_with = "millis")]
    pub recovery_timeout: Duration,
    /// Instances that a replica may have proposed and not committed, 1 to 4,096. The same limit applies to its rounds of reads. Further
    /// commands wait, and form larger batches. If not set, the limit is 4, but complete batches may exceed it while the links keep up.
    pub window_instances: Option<usize>,
    /// Bytes at which a batch is complete, at most 256 KiB. With 1, each write has an instance of its own. A larger batch is more likely to
    /// conflict.
    pub batch_bytes: usize,
    /// Memory for executed instances that a silent replica lacks, in bytes. A replica that has missed more copies all keys and values.
    pub retained_bytes: usize,
    /// Limits of a replica.
    pub limits: Limits,
    /// Limits that only simulations change.
    #[serde(skip)]
    pub(crate) bounds: Bounds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// Memory of instances, beyond all that may be retained, above which a replica is full.
    pub(crate) excess_bytes: usize,
    /// Instances of a row beyond its committed prefix. A replica ignores later ones until it has caught up.
    pub(crate) ahead_instances: u64,
    /// Instances of each owner in one fetch.
    pub(crate) fetched_instances: usize,
    /// The size of the answer to one fetch, in records of the journal: 4 MiB by default.
    pub(crate) answer_records: usize,
    /// Writes of one owner that are discarded in a burst, so that a report of progress causes no long pause. A full replica discards more.
    pub(crate) discarded_writes: usize,
}

pub(crate) const BOUNDS: Bounds = Bounds {
    excess_bytes: 16 << 20,
    ahead_instances: 1 << 17,
    fetched_instances: ITEMS_MAX / 64,
    answer_records: 16,
    discarded_writes: 4096,
};

pub(crate) const WINDOW_INSTANCES_MAX: usize = 4096;

impl Default for Config {
    fn default() -> Self {
        Self {
            recovery_timeout: Duration::from_millis(200),
            window_instances: None,
            batch_bytes: 128 << 10,
            retained_bytes: 32 << 20,
            limits: Limits::default(),
            bounds: BOUNDS,
        }
    }
}

impl Config {
    /// The instances that may be in flight however few commands they have.
    pub(crate) fn window(&self) -> usize {
        self.window_instances.unwrap_or(4)
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, _: usize) -> Result<(), ConfigError> {
        in_range("recovery_timeout", self.recovery_timeout, TIMEOUTS)?;
        in_range("window_instances", self.window(), 1..=WINDOW_INSTANCES_MAX)?;
        in_range("batch_bytes", self.batch_bytes, 1..=256 << 10)?;
        in_range("retained_bytes", self.retained_bytes, 0..=1 << 40)?;
        self.limits.validate()
    }
}
