//! Multi-Paxos.

use qlab_engine::mutants::{LEADERS_CHANGE, Mutant, mutant};

use crate::MultiPaxos;
use crate::simulation::OMNI;

pub(crate) const MUTANTS: &[Mutant<MultiPaxos>] = &[
    // Phase 1.
    mutant(super::MULTI_EARLY_PROMISE, &["P3"]),
    mutant(super::MULTI_BROKEN_PROMISE, &["P3", "panic"]),
    mutant("multi-paxos: two proposers use the same ballot", &["P4", "panic"]),
    mutant("multi-paxos: a quorum of phase 1 lacks one promise", &["P5", "M8", "panic"])
        .under(LEADERS_CHANGE),
    mutant("multi-paxos: a new leader does not fetch accepted values", &["P5"]).under(LEADERS_CHANGE),
    // The election of Omni-Paxos.
    mutant(super::NO_PHASE_1, &["P5", "panic"]).of_variant(OMNI),
    mutant(super::NO_SECOND_BALLOT, &["L"]).of_variant(OMNI).within(1_000),
    // Phase 2.
    mutant(super::MULTI_EARLY_ACK, &["P3"]),
    mutant(super::OVERWRITES, &["P5"]).under(LEADERS_CHANGE),
    mutant(super::CHOSEN_GAPS, &["P6"]).under(LEADERS_CHANGE).within(500),
    mutant("multi-paxos: a quorum of phase 2 lacks one accept", &["P6"]),
    mutant(super::OWN_ACCEPT_COUNTS, &["P6"]),
    mutant(super::EARLIER_IS_CHOSEN, &["P6", "G5"]).under(LEADERS_CHANGE),
    // Reads.
    mutant("multi-paxos: a leader answers reads without confirming its leadership", &["M8"])
        .under("partition,pause"),
    mutant(super::READS_BEFORE_CHOSEN, &["M8"]),
    // Restarts and snapshots.
    mutant("multi-paxos: a restarted replica forgets its promise", &["P3", "P4"]),
    mutant("multi-paxos: a restarted replica forgets accepted values", &["P3", "P5"]),
    mutant(super::RELEASED_PROMISE, &["P3", "P4"]),
    mutant("multi-paxos: the journal releases accepted values above the snapshot", &["P3", "P5"]),
];
