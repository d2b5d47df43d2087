//! Dynamo.

use std::time::Duration;

use qlab_engine::mutants::{Mutant, mutant};

use crate::Dynamo;
use crate::dynamo::{Config, Conflicts};

pub(crate) const MUTANTS: &[Mutant<Dynamo>] = &[
    mutant(super::REUSED_DOTS, &["V1", "V2"]).with(forgetful).within(1_000),
    mutant("dynamo: a replica reports a state before it is durable", &["V1", "V7", "V2"]),
    mutant(super::REPLACES_UNREAD, &["V2"]),
    mutant("dotted version vectors: a merge restores replaced values", &["V3"]),
    mutant("dotted version vectors: a write does not replace the values that its client read", &["V3"]),
    mutant("vector clock: merge takes the minimum", &["V2", "V3", "V7"]),
    mutant(super::DROPPED_HINTS, &["V4", "V5"]).with(few_copies),
    mutant("dynamo: anti-entropy ignores Merkle trees with different roots", &["L", "V5"]),
    mutant(super::UNHELD, &["V6"]).with(forgetful),
    mutant("dynamo: a write quorum lacks one replica", &["V7"]),
    mutant("dynamo: a delta is joined after a gap", &["V2"]),
    mutant(super::CLOCK_FROM_ZERO, &["V2", "V7"]).with(last_writer),
    mutant(super::WALL_CLOCK, &["V2", "V7"]).with(last_writer),
    mutant(super::OLDER_THAN_TOMBSTONE, &["V2", "V7"])
        .with(last_writer_forgetful)
        .under("clock-jump,loss,pause")
        .within(2_000),
];

/// Tombstones are removed soon.
fn forgetful() -> Config {
    Config {
        tombstone_grace: Duration::from_millis(20),
        retry_interval: Duration::from_millis(20),
        anti_entropy_interval: Duration::from_millis(100),
        ..Config::default()
    }
}

/// Each key has two homes, so the replica that receives a request is often not one of them.
fn few_copies() -> Config {
    Config {
        copies: Some(2),
        sloppy: true,
        retry_interval: Duration::from_millis(20),
        anti_entropy_interval: Duration::from_millis(100),
        ..Config::default()
    }
}

/// Each key keeps only the last value.
fn last_writer() -> Config {
    Config { conflicts: Conflicts::LastWriterWins, ..few_copies() }
}

/// Each key keeps only the last value. After a lost message, one replica removes its tombstone much later than the others.
fn last_writer_forgetful() -> Config {
    Config {
        conflicts: Conflicts::LastWriterWins,
        retry_interval: Duration::from_millis(500),
        tombstone_grace: Duration::from_millis(1),
        ..forgetful()
    }
}
