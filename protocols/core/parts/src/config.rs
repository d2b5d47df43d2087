//! Configurations: how they are read from a user's options, and how their ranges are checked.
//!
//! A configuration derives `Deserialize` with `#[serde(default, deny_unknown_fields)]`. Its fields are the options that a user may
//! set, except for those marked `#[serde(skip)]`. An option with a duration has the unit in its name.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::time::Duration;

use schemars::{Schema, SchemaGenerator};
use serde::de::{Deserialize, DeserializeOwned, Deserializer};

/// The configuration of a protocol, which must be equal on all replicas.
pub trait Configuration: Default + DeserializeOwned {
    /// Describes the options to users, in `qlab list options`. Derive `JsonSchema`, and set this to
    /// `Some(Self::json_schema)`. A field's comment is its meaning, and its default is shown if its type has `Serialize`.
    const SCHEMA: Option<Describe> = None;

    /// Checks that every value is in its range, and that the values fit together, for a cluster of `replicas` replicas.
    fn validate(&self, replicas: usize) -> Result<(), ConfigError>;
}

/// Makes the JSON Schema of some options.
pub type Describe = fn(&mut SchemaGenerator) -> Schema;

/// What is wrong with a configuration, and what was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(String);

/// Valid timeouts and intervals.
pub const TIMEOUTS: RangeInclusive<Duration> = Duration::from_micros(1)..=Duration::from_secs(60);

/// Checks that the value of `field` is in its range.
pub fn in_range<T: PartialOrd + Debug>(
    field: &str,
    value: T,
    range: RangeInclusive<T>,
) -> Result<(), ConfigError> {
    let (min, max) = (range.start(), range.end());
    require(range.contains(&value), || format!("{field} is {value:?}, but must be {min:?} to {max:?}"))
}

/// Checks a condition on several values. `rule` states the condition, and why it must hold.
pub fn require<R: Into<String>>(holds: bool, rule: impl FnOnce() -> R) -> Result<(), ConfigError> {
    if holds { Ok(()) } else { Err(ConfigError(rule().into())) }
}

/// Reads a duration from a number of milliseconds.
pub fn millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_millis)
}

/// Reads an optional duration from a number of milliseconds.
pub fn some_millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    millis(deserializer).map(Some)
}

/// Reads a duration from a number of microseconds.
pub fn micros<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_micros)
}
