//! ABD.

use qlab_engine::mutants::{Mutant, mutant};

use crate::Abd;
use crate::abd::Config;

pub(crate) const MUTANTS: &[Mutant<Abd>] = &[
    mutant("abd: two writers use the same tag", &["A1"]),
    mutant(super::SAME_INCARNATION, &["A1"]).under("power-loss,disk-stall,kill").within(800),
    mutant(super::REOPENED_SESSION, &["A1", "G1"])
        .under("kill,delay,duplicate,loss")
        .with(Config::default)
        .within(6_000),
    mutant(super::OLDER_REPLACES, &["A2"]),
    mutant("abd: a replica reports a version before it is durable", &["A2"]),
    mutant("abd: a write quorum lacks one replica", &["A3"]),
    mutant("abd: reads do not write back", &["A4", "G1"]),
    mutant(super::SHORT_WRITE_QUORUM, &["A4", "G1"]),
    mutant(super::OWN_TAG, &["A5", "G1"]),
    mutant("abd: a read ignores a higher tag than its settled one", &["A4", "G1"]).within(2_000),
    mutant(super::EARLY_SHARING, &["A4", "G1"]).within(30_000),
];
