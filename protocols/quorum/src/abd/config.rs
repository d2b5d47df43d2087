//! Configuration of an ABD cluster. It must be equal on all replicas.

use std::time::Duration;

use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis};
use qlab_parts::{ConfigError, Configuration, Limits};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::quorums::Quorums;

/// Quorums, timeouts and limits.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// R: the replicas that a read asks. If only one of R and W is given, the other is the smallest that intersects it; without any, both are majorities.
    pub quorum_read: Option<usize>,
    /// W: the replicas that must store a value.
    pub quorum_write: Option<usize>,
    /// Time after which a request is sent again if no quorum has answered it: above zero, at most a minute.
    #[serde(rename = "retry_interval_ms", deserialize_with = "millis")]
    pub retry_interval: Duration,
    /// Limits of each replica.
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            quorum_read: None,
            quorum_write: None,
            retry_interval: Duration::from_millis(250),
            limits: Limits::default(),
        }
    }
}

impl Config {
    /// The quorum sizes in a cluster of `replicas` replicas.
    #[must_use]
    pub fn quorums(&self, replicas: usize) -> Quorums {
        Quorums::given(self.quorum_read, self.quorum_write, replicas)
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        self.quorums(replicas).check_meeting(replicas)?;
        in_range("retry_interval", self.retry_interval, TIMEOUTS)?;
        self.limits.validate()
    }
}
