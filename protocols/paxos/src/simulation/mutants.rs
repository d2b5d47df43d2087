//! Seeded bugs, each with the invariants that must find it.

pub(super) mod caspaxos;
pub(super) mod multi_paxos;
pub(super) mod paxos;
