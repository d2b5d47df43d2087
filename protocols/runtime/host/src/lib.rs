//! The host: one replica process around a pure core. It knows no protocol.
//!
//! One thread runs the replica and its QUIC endpoint, another one the journal. The parent process controls the replica with lines
//! of JSON on its standard input, and reads reports in the same form from its standard output. When standard input closes, the
//! replica ends, so that no replica outlives the laboratory.
//!
//! | module | holds |
//! |---|---|
//! | [`control`] | the orders and reports between a replica and its parent process |
//! | [`config`] | the configuration of a replica |
//! | [`earlier`] | whether a replica can continue a journal of format 1 |
//! | [`keys`] | signing keys, derived from identities |
//! | [`process`] | a replica process from start to end |
//! | `records` | decodes the records of a journal |
//! | `host` | the main loop: wait for inputs, step the replica, carry out its effects |
//! | `hosted` | the part of it that depends on the protocol |
//! | `clients` | the connections of clients, their sessions, and answers to be sent |
//! | `back_pressure` | how much it reads from clients |
//! | `taken` | retries of writes that it has taken already |
//! | `paths` | what the core is told about its messages |
//! | `tamper` | changes a correct replica into a Byzantine one |
//! | [`clock`] | the only place that reads clocks, and clock errors for experiments |
//! | `core_clock` | the time that a core sees, which stands still between turns |
//! | `observed` | observations of a replica that wait to be requested |
//! | [`trace`] | the way of sampled commands through the replica, and its stalls |
//! | `counted` | its work and its traffic, for a simulation of the whole stack |
//! | `usage` | processor time and memory |
//! | `waker` | wakes the main loop from other threads |

#![forbid(unsafe_code)]

mod back_pressure;
mod clients;
pub mod clock;
pub mod config;
pub mod control;
mod core_clock;
mod counted;
mod disk;
pub mod earlier;
mod host;
mod hosted;
pub mod keys;
mod observed;
mod paths;
pub mod process;
mod records;
mod taken;
mod tamper;
pub mod trace;
mod usage;
mod waits;
mod waker;

pub use tamper::{Honest, Tamper};
pub use usage::touch_memory;
