//! Seeded bugs of EPaxos*, and the laws that find them.

use std::time::Duration;

use qlab_engine::mutants::{Mutant, mutant};

use crate::config::{BOUNDS, Bounds};
use crate::mutants::*;
use crate::{Config, EPaxos};

/// Faults after which only some replicas know an instance, and others recover it.
const RECOVERIES: &str = "loss,partition,one-way,partial";

pub(crate) const MUTANTS: &[Mutant<EPaxos>] = &[
    mutant(SINGLE_BALLOT, &["X4", "X1"]).under(RECOVERIES).within(1_000),
    mutant(SMALL_FAST_QUORUM, &["X2", "X1"]),
    mutant(IGNORED_CONFLICT, &["X2"]).under(RECOVERIES).with(hasty).within(5_000),
    mutant(IGNORED_DISCARDED, &["X2"]).under(RECOVERIES).with(hasty).within(15_000),
    mutant(EARLY_EXECUTION, &["X5"]),
    mutant(EARLY_FAST_COMMIT, &["X6"]),
    mutant(REUSED_NUMBER, &["X3"]).within(500),
    mutant(LOCAL_READ, &["G1"]),
    mutant(ENDLESS_COPY, &["L a replica catches up while its disk stays slow"])
        .under("disk-stall")
        .within(1_000),
    mutant(UNLIMITED_INSTANCES, &["G9"]).under("one-way").with(little_memory).within(1_000),
];

/// Replicas have many instances, and recover and discard them soon.
fn hasty() -> Config {
    Config {
        recovery_timeout: Duration::from_millis(80),
        batch_bytes: 1,
        retained_bytes: 0,
        ..Config::default()
    }
}

fn little_memory() -> Config {
    Config { bounds: Bounds { excess_bytes: 1_000, ..BOUNDS }, ..hasty() }
}
