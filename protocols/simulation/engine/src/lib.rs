//! Deterministic simulation: replicas of a cluster run in one thread without sockets, and one seed decides everything. This crate
//! knows no protocol: each implements [`Subject`] in its own crate.
//!
//! Replicas and journal are the code that runs over QUIC. Everything around them is simulated in virtual time. One simulated run
//! is called a world; the same seed gives the same world, byte for byte. Messages are lost, duplicated, delayed and reordered.
//! Disks lose unsynced data, tear writes, fail and fill up. Clocks drift and jump. Processes are killed, paused and restarted.
//! Laws are invariants across replicas that no replica can check by itself; they are checked after each burst. The clients'
//! history is checked at the end.
//!
//! | module | holds |
//! |---|---|
//! | [`subject`] | what can be simulated: a protocol, its configurations, its own laws |
//! | `description` | the facts that a protocol has already stated for measurements |
//! | `connectivity` | the links under which a protocol promises progress |
//! | [`draw`] | random choices, and those that several protocols draw for their configurations |
//! | [`faults`] | the kinds of faults, by name |
//! | [`schedule`] | what a seed decides before its world begins, as data |
//! | [`extremes`], `slowness` | rare worlds: large or tiny sizes, and disks and links that stay slow |
//! | `setup` | how a world differs from the usual one |
//! | [`world`] | virtual time, processes, messages, clients; three phases: faults, lasting faults, healing |
//! | [`laws`] | the invariants of every system, and the trait for those of a protocol |
//! | [`worlds`] | the worlds of a system, as a value |
//! | [`mod@campaign`] | many seeds in parallel; failing worlds are reduced |
//! | `mutants` | seeded bugs that the laws must find; compiled only with the feature `mutants` |
//! | [`marks`] | counts notable events: whether a campaign reached the states it was meant to reach |
//! | [`scenario`] | scripted runs: text files, in which nothing happens without a command |
//! | [`pump`] | a cluster without faults or latencies, to measure the cores alone |
//! | `connection` | what a host tells its core about the messages to each peer, in half of the worlds |
//! | `nemesis` | injects the scheduled faults |
//! | `view_partitions` | partitions that change with the view; they separate twins and make replicas lag |
//! | `byzantine_client` | clients that violate the protocol |
//! | `lock_clients` | clients of the lock service, where that is the replicated state machine |
//! | `event_queue`, `network`, `clock`, `process`, `client_answers`, `clients` | the parts of a world |
//! | `shrink`, `trace`, `panics` | reduce a failing world, log its events, catch panics |
//!
//! Trade-offs. Frames are not encrypted, and each message is lost or not by itself. Bursts of a process and syncs of
//! its disk are separate events that never overlap. States are small, so that a world of seconds takes milliseconds.

#![forbid(unsafe_code)]

mod byzantine_client;
pub mod campaign;
mod client_answers;
mod clients;
mod clock;
mod connection;
mod connectivity;
mod description;
pub mod draw;
mod event_queue;
pub mod extremes;
pub mod faults;
pub mod laws;
mod lock_clients;
pub mod marks;
#[cfg(feature = "mutants")]
pub mod mutants;
mod nemesis;
mod network;
mod panics;
pub mod process;
pub mod pump;
pub mod scenario;
pub mod schedule;
mod setup;
mod shrink;
mod slowness;
pub mod subject;
mod trace;
mod view_partitions;
pub mod world;
pub mod worlds;

pub use campaign::{Failure, Summary, attempt, campaign, cut_down};
pub use connection::KnownPaths;
pub use connectivity::Connectivity;
pub use description::Description;
pub use draw::pick;
pub use faults::{Choice, Fault};
pub use pump::Pump;
pub use qlab_checker::Model;
pub use schedule::Schedule;
pub use subject::{Subject, Variant};
pub use world::{Outcome, Setup};
pub use worlds::Worlds;
