//! The configuration of a CASPaxos cluster, which must be equal on all replicas.

use std::time::Duration;

use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis};
use qlab_parts::{ConfigError, Configuration, Limits};
use schemars::JsonSchema;
use serde::Deserialize;

/// Timeouts and limits.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// A step that no quorum has answered within this time is sent again.
    #[serde(rename = "retry_interval_ms", deserialize_with = "millis")]
    pub retry_interval: Duration,
    /// After a rejection, a proposer waits for a random time up to this. The limit doubles with each further rejection, up to 64
    /// times `retry_interval`. A read waits as long for answers that settle it, once a quorum has answered. The first limit is higher
    /// for a state that takes longer than this to send.
    #[serde(skip)]
    pub back_off: Duration,
    /// Limits of each replica.
    #[serde(skip)]
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            retry_interval: Duration::from_millis(250),
            back_off: Duration::from_millis(2),
            limits: Limits::default(),
        }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, _: usize) -> Result<(), ConfigError> {
        in_range("retry_interval", self.retry_interval, TIMEOUTS)?;
        in_range("back_off", self.back_off, TIMEOUTS)?;
        self.limits.validate()
    }
}
