//! The laboratory: runs plans, checks every run for correctness, and writes the results as rows.
//!
//! | module | what it holds |
//! |---|---|
//! | `program` | [`main`]: runs the verb of the command line |
//! | `registry` | the systems of the program |
//! | [`cli`] | the command line: verbs, flags, help, completions, the manual page |
//! | [`run`] | `qlab run`: plans, clusters, measurements, verdicts |
//! | [`ab`] | `qlab ab`: whether a version is slower than another |
//! | [`results`] | `qlab report`, `compare`, `results validate`: stored runs |
//! | [`sim`] | `qlab sim`: simulations with faults |
//! | [`study`] | `qlab study`: logical clocks, replicated data types and the spread of gossip, without processes |
//! | [`check`] | `qlab check`: verdicts on history files |
//! | [`journal`] | `qlab journal inspect`: the contents of a replica's journal, and whether it would open |
//! | [`doctor`] | `qlab doctor`: whether this host machine is suitable for measurements, and what to change |
//! | [`agent`] | runs replicas and load generators, here and on other host machines |
//! | `earlier` | spellings of earlier releases |
//! | [`common`] | what several commands use |
//!
//! A program with a protocol of its own needs [`main`], [`builtin`] and [`Registry::with`]. The modules are public for tests and
//! benchmarks, and may change in any release. `qlab book` is in the crate `qlab-report`.

#![forbid(unsafe_code)]

pub mod ab;
pub mod agent;
pub mod check;
pub mod cli;
pub mod common;
pub mod doctor;
mod earlier;
pub mod journal;
mod program;
mod registry;
pub mod results;
pub mod run;
pub mod sim;
pub mod study;

pub use program::main;
pub use registry::{Registry, builtin};
