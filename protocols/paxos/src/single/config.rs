//! The configuration of a Paxos cluster, which must be equal on all replicas.

use std::time::Duration;

use qlab_parts::config::{Describe, TIMEOUTS, in_range, micros, millis};
use qlab_parts::{ConfigError, Configuration, Limits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How a proposer begins in a new instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FirstBallot {
    /// With phase 1, as in every other ballot. A decision takes two round trips.
    Prepare,
    /// The first round of each instance belongs to one replica, and every acceptor has promised it in advance. The owner skips
    /// phase 1 once, and a decision takes one round trip. Other proposers begin in the second round.
    Promised,
}

/// Timeouts, limits and options.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// How a proposer begins in a new instance.
    pub first_ballot: FirstBallot,
    /// A step that no quorum has answered within this time is sent again.
    #[serde(rename = "retry_interval_ms", deserialize_with = "millis")]
    pub retry_interval: Duration,
    /// After a rejection, a proposer waits for a random time up to this. The limit doubles with each further rejection, up to 64
    /// times `retry_interval`. The first limit is higher for a value that takes longer than this to send.
    #[serde(rename = "back_off_us", deserialize_with = "micros")]
    pub back_off: Duration,
    /// Longest time that a decision waits before it is sent to the other replicas, together with others.
    #[serde(rename = "decision_interval_ms", deserialize_with = "millis")]
    pub decision_interval: Duration,
    /// Limits of each replica.
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            first_ballot: FirstBallot::Prepare,
            retry_interval: Duration::from_millis(250),
            back_off: Duration::from_millis(2),
            decision_interval: Duration::from_millis(5),
            limits: Limits::default(),
        }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, _: usize) -> Result<(), ConfigError> {
        in_range("retry_interval", self.retry_interval, TIMEOUTS)?;
        in_range("back_off", self.back_off, TIMEOUTS)?;
        in_range("decision_interval", self.decision_interval, TIMEOUTS)?;
        self.limits.validate()
    }
}
