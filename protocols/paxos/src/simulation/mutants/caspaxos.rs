//! CASPaxos.

use qlab_engine::mutants::{Mutant, mutant};

use crate::CasPaxos;

pub(crate) const MUTANTS: &[Mutant<CasPaxos>] = &[
    mutant("caspaxos: two proposers use the same ballot", &["K1"]),
    mutant("caspaxos: a promise is sent before it is durable", &["K2"]),
    mutant("caspaxos: an accepted state is acknowledged before it is durable", &["K2"]),
    mutant("caspaxos: an acceptor accepts a ballot below its promise", &["K2"]),
    mutant("caspaxos: an acceptor accepts a state without promising the next ballot", &["K2"]),
    mutant("caspaxos: half of the promises are enough", &["K3"]),
    mutant("caspaxos: half of the accepts are enough", &["K5"]),
    mutant("caspaxos: a read returns an accepted state without a quorum", &["K4"]),
    mutant("caspaxos: a read uses replies to requests sent before it", &["K4", "G1"]).within(500),
    mutant("caspaxos: a repeated change is applied twice", &["G1"]),
    mutant("caspaxos: a full acceptor ignores proposals", &["L"]),
];
