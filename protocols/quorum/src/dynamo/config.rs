//! Configuration of a Dynamo cluster. It must be equal on all replicas.

use std::time::Duration;

use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_parts::config::{Describe, TIMEOUTS, in_range, millis};
use qlab_parts::{ConfigError, Configuration, Limits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::content::State;
use crate::quorums::Quorums;

/// Quorums, timeouts, limits and options.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// N: number of replicas that store each key; all if not set.
    pub copies: Option<usize>,
    /// R: the copies that a read waits for, out of N. Read and write quorums need not intersect.
    pub quorum_read: usize,
    /// W: the copies that a write waits for, out of N.
    pub quorum_write: usize,
    /// Whether replicas that are not homes of a key count for its quorums (sloppy quorum). Stand-ins are asked when homes do not
    /// answer in time. A coordinator that is not a home counts at once.
    pub sloppy: bool,
    /// Whether a read compares all homes of the key and updates the stale ones.
    pub read_repair: bool,
    /// Delay before keys that were read from their coordinator alone are compared with the other homes, all in one go.
    #[serde(rename = "read_repair_interval_ms", deserialize_with = "millis")]
    pub read_repair_interval: Duration,
    /// Treatment of concurrent values.
    pub conflicts: Conflicts,
    /// Time after which an unanswered request is sent again. Hinted handoff repeats without end.
    #[serde(rename = "retry_interval_ms", deserialize_with = "millis")]
    pub retry_interval: Duration,
    /// Time between two comparisons by a replica, each of one range with one other home. If one finds older
    /// differences, all ranges of the two are compared once these are repaired.
    #[serde(rename = "anti_entropy_interval_ms", deserialize_with = "millis")]
    pub anti_entropy_interval: Duration,
    /// A tombstone lives at least twice this long. A message or replica that is late by half of this may bring back a deleted value.
    #[serde(rename = "tombstone_grace_ms", deserialize_with = "millis")]
    pub tombstone_grace: Duration,
    /// Limits of each replica.
    pub limits: Limits,
}

/// Treatment of concurrent values: those whose clients had not read each other's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Conflicts {
    /// All are kept until a client that has read them writes the key. No update is lost.
    Siblings,
    /// Only the value with the highest timestamp is kept, whatever its client had read. Updates may be lost.
    ///
    /// Timestamps come from the coordinators' wall clocks. A write always replaces the values that its coordinator held or has
    /// forgotten, whatever the clocks show. If neither coordinator held the other's value, the later write is kept if it came
    /// later by more than the difference of the two clocks. Otherwise either write may be kept, but all replicas keep the same
    /// one.
    LastWriterWins,
}

impl Conflicts {
    /// Drops the values that lose a conflict.
    pub(super) fn resolve(self, state: &mut State) {
        if self == Self::Siblings || state.values().len() < 2 {
            return;
        }
        // Equal timestamps are ordered by their dots.
        let last = state.dotted().max_by_key(|(dot, content)| (content.written_at, *dot));
        if let Some((dot, _)) = last {
            state.keep_only(dot);
        }
    }
}

/// The consistency guarantee of a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guarantee {
    /// Short description for reports.
    pub name: &'static str,
    /// Whether acknowledged updates may be lost.
    pub may_lose: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            copies: None,
            quorum_read: 1,
            quorum_write: 1,
            sloppy: false,
            read_repair: true,
            read_repair_interval: Duration::from_millis(10),
            conflicts: Conflicts::Siblings,
            retry_interval: Duration::from_millis(250),
            anti_entropy_interval: Duration::from_secs(1),
            tombstone_grace: Duration::from_secs(600),
            limits: Limits::default(),
        }
    }
}

/// The longest valid grace period: ten days, the default of Apache Cassandra.
const GRACE_MAX: Duration = Duration::from_secs(10 * 24 * 3600);

impl Config {
    /// The largest value in a cluster of this size. Each replica may write a sibling of it at the same time.
    pub(crate) fn value_bytes_max(&self, replicas: usize) -> usize {
        match self.conflicts {
            Conflicts::Siblings => VALUE_BYTES_MAX.min(super::LONE_VALUES_BYTES_MAX / replicas),
            Conflicts::LastWriterWins => VALUE_BYTES_MAX,
        }
    }

    /// N in a cluster of `replicas` replicas.
    #[must_use]
    pub fn copies(&self, replicas: usize) -> usize {
        self.copies.map_or(replicas, |copies| copies.min(replicas))
    }

    /// R and W in a cluster of `replicas` replicas, each at most N.
    #[must_use]
    pub fn quorums(&self, replicas: usize) -> Quorums {
        let copies = self.copies(replicas);
        Quorums { read: self.quorum_read.min(copies), write: self.quorum_write.min(copies) }
    }

    /// Whether a read reflects every write that was acknowledged before it began.
    #[must_use]
    pub fn reads_see_writes(&self, replicas: usize) -> bool {
        !self.sloppy && self.quorums(replicas).meet(self.copies(replicas))
    }

    /// The guarantee in a cluster of `replicas` replicas. Reports must show it with every measurement.
    #[must_use]
    pub fn guarantee(&self, replicas: usize) -> Guarantee {
        let may_lose = self.conflicts == Conflicts::LastWriterWins;
        let name = match self.reads_see_writes(replicas) {
            _ if may_lose => "eventual (updates may be lost)",
            true => "eventual (no lost update; reads see what was answered)",
            false => "eventual (no lost update)",
        };
        Guarantee { name, may_lose }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, replicas: usize) -> Result<(), ConfigError> {
        in_range("copies", self.copies.unwrap_or(replicas), 1..=replicas)?;
        Quorums { read: self.quorum_read, write: self.quorum_write }.check_sizes(self.copies(replicas))?;
        in_range("read_repair_interval", self.read_repair_interval, TIMEOUTS)?;
        in_range("retry_interval", self.retry_interval, TIMEOUTS)?;
        in_range("anti_entropy_interval", self.anti_entropy_interval, TIMEOUTS)?;
        in_range("tombstone_grace", self.tombstone_grace, Duration::from_micros(1)..=GRACE_MAX)?;
        self.limits.validate()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guarantee_follows_from_the_quorums_and_the_conflict_rule() {
        let guarantee = |read, write, sloppy, conflicts| {
            let config =
                Config { quorum_read: read, quorum_write: write, sloppy, conflicts, ..Config::default() };
            config.guarantee(3).name
        };
        assert_eq!(guarantee(1, 1, false, Conflicts::Siblings), "eventual (no lost update)");
        assert!(guarantee(2, 2, false, Conflicts::Siblings).contains("see what was answered"));
        assert_eq!(guarantee(2, 2, true, Conflicts::Siblings), "eventual (no lost update)");
        assert!(guarantee(2, 2, false, Conflicts::LastWriterWins).contains("may be lost"));
    }
}
