//! The laboratory: runs plans, checks every run for correctness, and writes the results as rows.
//!
//! | module | what it holds |
//! |---|---|
//! | `program` | [`main`]: runs the verb of the command line |
//! | `registry` | the systems of the program |
//! | [`cli`] | the command line: verbs, flags, help, completions, the manual page |
//! | [`plan`], [`trial`] | experiments as data; one measurement of a plan |
//! | [`run`] | `qlab run`: measures every point of a plan in every round |
//! | `predict`, `model` | `qlab predict`: the same in virtual time; its cluster |
//! | [`measure`] | one measurement: load, faults, probes, verdict, row |
//! | [`workloads`] | operations, last reads, check and probe of each workload |
//! | [`cluster`] | the processes under test, and what they use |
//! | [`hosts`] | other host machines, for replicas and load generators |
//! | `list` | `qlab list`: the names of systems, plans, options, faults and metrics |
//! | [`clean`] | `qlab clean`: removes the keys that a killed run has left in a cluster |
//! | [`ab`] | `qlab ab`: whether a version is slower than another |
//! | [`results`] | `qlab report`, `compare`, `trend`, `results validate`: stored runs |
//! | [`sim`] | `qlab sim`: simulations with faults |
//! | `stack` | `qlab sim --stack`: the whole stack in virtual time, and its laws of performance |
//! | [`study`] | `qlab study`: logical clocks, replicated data types and the spread of gossip, without processes |
//! | [`check`] | `qlab check`: verdicts on history files |
//! | [`journal`] | `qlab journal inspect`: the contents of a replica's journal, and whether it would open |
//! | [`doctor`] | `qlab doctor`: whether this host machine is suitable for measurements, and what to change |
//! | [`agent`] | runs replicas and load generators, here and on other host machines |
//! | [`common`] | what several commands use |
//!
//! A program with a protocol of its own needs [`main`], [`builtin`] and [`Registry::with`]. The modules are public for tests and
//! benchmarks, and may change in any release. `qlab book` is in the crate `qlab-report`.

#![forbid(unsafe_code)]

pub mod agent;
pub mod cluster;
mod commands;
pub mod common;
pub mod hosts;
pub mod measure;
mod model;
pub mod plan;
mod program;
mod registry;
pub mod run;
mod stack;
pub mod trial;
pub mod workloads;

pub use commands::{ab, check, clean, cli, journal, results, sim, study};
pub use common::doctor;
pub use program::main;
pub use registry::{Registry, builtin};
