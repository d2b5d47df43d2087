//! Deterministic state machines that run on a replicated log.
//!
//! A [`Machine`] is deterministic: the same commands in the same order give the same state and the same outcomes on every
//! replica. It does not deal with logs, clients or retries. A [`Service`] puts it on a log: it executes committed entries, each
//! numbered command of a session exactly once, and packs the answers for the clients of this replica.
//!
//! | module | holds |
//! |---|---|
//! | [`machine`] | the trait of all state machines, and its limits |
//! | [`service`] | a state machine with its sessions and its hash chain, as a host drives it |
//! | [`answers`] | the frames that a service writes its answers to |
//! | [`application`] | the state machine that a replica runs, and its calls from the host |
//! | [`parked`] | queries that wait until their answer changes |
//! | [`kv`] | the key-value store |
//! | [`lock`] | the lock service |
//!
//! Trade-offs. All state is in memory, bounded so that a snapshot never exceeds
//! [`SNAPSHOT_BYTES_MAX`](qlab_kernel::limits::SNAPSHOT_BYTES_MAX). A snapshot of the key-value store shares the store's memory
//! and takes almost no time; one of the lock service is a copy, as its locks are few. Invalid commands have outcomes like valid
//! ones, because replicas must agree on those, too.

#![forbid(unsafe_code)]

pub mod answers;
pub mod application;
pub mod kv;
pub mod lock;
mod lookahead;
pub mod machine;
mod pages;
pub mod parked;
pub mod service;

#[cfg(feature = "mutants")]
use lock::mutants;

pub use answers::Answers;
pub use application::{Application, MachineKind};
pub use kv::Kv;
pub use lock::Locks;
pub use machine::{Machine, Value};
pub use service::{RestoreError, Service};
