//! Paxos, single decree.

use std::time::Duration;

use qlab_engine::mutants::{Mutant, mutant};
use qlab_parts::Limits;

use crate::Paxos;
use crate::single::{Config, FirstBallot};

pub(crate) const MUTANTS: &[Mutant<Paxos>] = &[
    mutant(super::EARLY_PROMISE, &["P3"]),
    mutant(super::EARLY_ACK, &["P3"]),
    mutant(super::REJECTS_PROMISED, &["L"]).with(prepared),
    mutant("paxos: an acceptor accepts a ballot below its promise", &["P3"]),
    mutant("paxos: half of the promises are enough", &["P5"]),
    mutant("paxos: half of the accepts are enough", &["P6"]),
    mutant("paxos: a proposer overwrites an accepted value", &["P5"]),
    mutant(super::SHARED_BALLOT, &["P4", "P5"]),
    mutant(super::SAME_INCARNATION, &["P4"]).under("power-loss,disk-stall").with(prepared).within(800),
    mutant(super::EARLY_FIRST_BALLOT, &["P5", "P1"])
        .under("power-loss,disk-stall")
        .with(promised)
        .within(1_500),
    mutant(super::MIXED_BALLOTS, &["P6"]).within(800),
    mutant("paxos: a read returns an accepted value without a quorum", &["P6"]),
    mutant("paxos: a read uses replies to requests sent before it", &["G1"])
        .under("delay,loss,partial")
        .within(1_500),
    mutant(super::FULL_PROPOSER, &["P5", "P1"]).under("blackout,power-loss").with(full).within(1_500),
];

/// Every ballot begins with phase 1, and the registers are often rewritten.
fn prepared() -> Config {
    let limits = Limits { rewrite_log_bytes: 3_000, ..Limits::default() };
    Config { limits, ..Config::default() }
}

/// One replica can skip phase 1, and the other replicas learn the chosen value late.
fn promised() -> Config {
    Config {
        first_ballot: FirstBallot::Promised,
        decision_interval: Duration::from_millis(100),
        ..prepared()
    }
}

/// Replicas soon have no space for more registers.
fn full() -> Config {
    let promised = promised();
    Config { limits: Limits { store_bytes_max: 1 << 10, ..promised.limits }, ..promised }
}
