//! Consensus libraries of others as systems: `raft-rs`, `omnipaxos` and `openraft`, from their unchanged crates.
//!
//! A library implements [`Library`], and [`Adapter`] makes a protocol of it. The library decides who leads, what is sent and what is
//! committed. Everything around that is the same for all three, and is made of the parts of the built-in Raft.
//!
//! | module | holds |
//! |---|---|
//! | [`library`] | what the adapter needs from a library |
//! | `adapter` | requests, entries for the state machine, events |
//! | [`store`] | the log, the library's own durable state and the snapshot, in memory and in the journal |
//! | [`links`] | messages of any length, in frames |
//! | `config` | the options |
//! | `system` | what the laboratory and the simulator must know |
//! | `raft_rs`, `omnipaxos`, `openraft` | the libraries; the feature `libraries` |

#![forbid(unsafe_code)]

mod adapter;
mod config;
pub mod library;
pub mod links;
#[cfg(feature = "libraries")]
mod omnipaxos;
#[cfg(feature = "libraries")]
mod openraft;
#[cfg(feature = "libraries")]
mod raft_rs;
pub mod store;
mod system;

#[cfg(feature = "libraries")]
pub use self::{omnipaxos::OmniPaxos, openraft::Openraft, raft_rs::RaftRs};
pub use adapter::Adapter;
pub use config::Config;
pub use library::Library;
