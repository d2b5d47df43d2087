//! Multi-Paxos and single-decree Paxos in scenarios.

mod multi_paxos;
mod paxos;
