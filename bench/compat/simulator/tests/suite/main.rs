//! The simulator: its worlds, its laws and its scenarios.

mod adversary;
mod controls;
mod description;
mod laws_document;
#[cfg(feature = "mutants")]
mod mutants;
mod one_line;
mod pump;
mod scenarios;
mod script;
mod swarm;
