//! The invariants across replicas.
//!
//! | laws | of | module |
//! |---|---|---|
//! | P1 … P8 | Paxos | [`paxos`] |
//! | K1 … K5 | CASPaxos | [`caspaxos`] |
//! | P1 … P8, M1 … M8 | Multi-Paxos | [`multi_paxos`] |
//! | P1, P4, K1 | chosen values and ballots of these three | `agreement`, `ballots` |
//! | P3, K2 | acceptors of Paxos and CASPaxos | `registers` |

mod agreement;
mod ballots;
pub mod caspaxos;
pub mod multi_paxos;
pub mod paxos;
mod registers;
