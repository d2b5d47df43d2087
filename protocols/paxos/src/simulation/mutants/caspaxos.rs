//! CASPaxos.

use qlab_engine::mutants::{Mutant, mutant};

use crate::CasPaxos;

pub(crate) const MUTANTS: &[Mutant<CasPaxos>] = &[
    mutant(super::CAS_SHARED_BALLOT, &["K1"]),
    mutant(super::CAS_EARLY_PROMISE, &["K2"]),
    mutant(super::CAS_EARLY_ACK, &["K2"]),
    mutant("caspaxos: an acceptor accepts a ballot below its promise", &["K2"]),
    mutant(super::NO_NEXT_PROMISE, &["K2"]),
    mutant("caspaxos: half of the promises are enough", &["K3"]),
    mutant("caspaxos: half of the accepts are enough", &["K5"]),
    mutant("caspaxos: a read returns an accepted state without a quorum", &["K4"]),
    mutant(super::STALE_READ_REPLIES, &["K4", "G1"]).within(500),
    mutant("caspaxos: a repeated change is applied twice", &["G1"]),
    mutant(super::FULL_ACCEPTOR, &["L"]),
];
