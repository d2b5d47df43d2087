//! ABD.

use qlab_engine::mutants::{Mutant, mutant};

use crate::Abd;
use crate::abd::Config;

pub(crate) const MUTANTS: &[Mutant<Abd>] = &[
    mutant("abd: two writers use the same tag", &["A1"]),
    mutant("abd: a replica keeps its incarnation after a restart", &["A1"])
        .under("power-loss,disk-stall,kill")
        .within(800),
    mutant("abd: an expired session can be opened again after a restart", &["A1", "G1"])
        .under("kill,delay,duplicate,loss")
        .with(Config::default)
        .within(6_000),
    mutant("abd: an older version replaces a later one", &["A2"]),
    mutant("abd: a replica reports a version before it is durable", &["A2"]),
    mutant("abd: a write quorum lacks one replica", &["A3"]),
    mutant("abd: reads do not write back", &["A4", "G1"]),
    mutant("abd: a read skips the write-back although the write quorum lacks one replica", &["A4", "G1"]),
    mutant("abd: a write chooses its tag without asking other replicas", &["A5", "G1"]),
];
