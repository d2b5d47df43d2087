//! Joins the description of a system with the host and the simulator's engine, and lists the built-in systems.
//!
//! | module | holds |
//! |---|---|
//! | [`systems`] | the list of built-in systems |
//! | [`entry`] | a system as a value |
//! | `options` | reads the options of a system |
//! | `process` | the replica process of a system |
//! | [`byzantine`] | a replica process that violates the protocol on order |
//! | [`keys`] | the keys of replicas and clients, derived from identities |

#![forbid(unsafe_code)]

pub mod byzantine;
pub mod entry;
pub mod keys;
mod options;
mod process;
pub mod systems;
