//! What an operation costs in the core of each built-in system: its time in `cargo bench`, and its counts in `results/costs.csv`.
//!
//! The replicas of a system run in one thread, with default options and real keys. The load generator's driver offers a closed loop over
//! 16 connections: values of 256 bytes, and one operation in each request. Time is virtual, so every run does the same work.
//!
//! The cost is that of all replicas together: decoding, protocol, state machine, and the encoding of records, messages and answers. The
//! client, the transport and the journal do not count. The client checks each answer, but not the history.
//!
//! This is a crate of its own because the benchmarks of `qlab` are compiled without optimisation, and so is the generic code that they call.
//!
//! | module | holds |
//! |---|---|
//! | `benchmark` | `cargo bench`: criterion on these closed loops and on bursts of writes, and the final table |
//! | `cluster` | the replicas of any system, and the frames between them |
//! | `harness` | the client and the clock |
//! | `keys` | the keys of systems that tolerate Byzantine replicas |
//! | `steps` | the messages and syncs of one operation, for the diagrams of `docs/protocols.md` |

#![forbid(unsafe_code)]

mod benchmark;
mod cluster;
mod harness;
mod keys;
mod steps;

pub use benchmark::benchmark;
pub use cluster::Counts;
pub use harness::{Cost, Harness, Load, own_systems, systems};
pub use steps::{Party, Sent, Step};
