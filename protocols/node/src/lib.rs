//! The built-in systems, and what the laboratory must know of any system. Their replicas run in [`qlab_host`].
//!
//! | module | holds |
//! |---|---|
//! | [`systems`] | the trait that describes a protocol, and the description of each built-in one |
//! | [`entry`] | such a description as a value |
//! | [`formulas`] | what a write costs by a protocol's own formula |
//! | [`keys`] | the keys of PBFT, derived from identities |
//! | [`process`] | the replica process of a system |

#![forbid(unsafe_code)]

pub mod entry;
pub mod formulas;
pub mod keys;
pub mod process;
pub mod systems;

pub use qlab_host::{Tamper, clock, config, control, earlier, trace};
