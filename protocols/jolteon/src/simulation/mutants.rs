//! The seeded bugs.

use qlab_engine::mutants::{Mutant, mutant};

use crate::Jolteon;

pub(crate) const GAP: &str = "jolteon: a block is committed across rounds that are not consecutive";
pub(crate) const FORGOTTEN_VOTE: &str = "jolteon: a restart forgets the last vote";
pub(crate) const IGNORED_QC: &str = "jolteon: a proposal may ignore the highest certificate of a timeout";
pub(crate) const IGNORED_LOCK: &str = "jolteon: a vote under the three-chain rule ignores the lock";
pub(crate) const VOTE_AFTER_TIMEOUT: &str = "jolteon: a replica votes in a round that it has timed out";
pub(crate) const EARLY_VOTE: &str = "jolteon: a vote leaves before it is durable";
pub(crate) const COUNTED_TWICE: &str = "jolteon: a signer counts twice in a certificate";
pub(crate) const UNLINKED: &str = "jolteon: fetched blocks need not form a chain";
pub(crate) const FORGED_REQUEST: &str = "jolteon: a replica votes for requests that it cannot authenticate";

pub(crate) const MUTANTS: &[Mutant<Jolteon>] = &[
    mutant(GAP, &["J5"]),
    mutant(FORGOTTEN_VOTE, &["J2"]).under("kill,power-loss,blackout,replay").within(1_000),
    mutant(IGNORED_QC, &["J4"]).within(2_000),
    mutant(IGNORED_LOCK, &["J4"]).within(3_000),
    mutant(VOTE_AFTER_TIMEOUT, &["J2", "J3"]),
    mutant(EARLY_VOTE, &["J2"]),
    mutant(COUNTED_TWICE, &["J1"]).within(1_000),
    mutant(UNLINKED, &["J1", "J5"]).within(1_000),
    mutant(FORGED_REQUEST, &["J6"]).within(1_000),
];
