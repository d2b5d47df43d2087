//! Clock synchronisation: physical clocks that know the time within a bound.
//!
//! A synchronised clock needs no messages between its readers: it knows the time within an interval, and orders events whose
//! intervals do not overlap. Logical clocks are in `qlab-causality`.
//!
//! | module | holds |
//! |---|---|
//! | [`sync`] | the protocol, and its parts |
//! | `system` | what the laboratory must know to measure it |
//! | `simulation` | its configurations, invariants and seeded bugs in the simulator; the default feature `simulation` |
//! | [`byzantine`] | references that report a false time |
//!
//! No module reads a clock or sends a message. The caller passes the readings of an oscillator that never goes back, and carries
//! the messages.
//!
//! Trade-offs. Times are 64-bit nanoseconds that wrap. Intervals of time are sound rather than small.

#![forbid(unsafe_code)]

pub mod byzantine;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod sync;
mod system;

#[cfg(feature = "mutants")]
use simulation::mutants;
