//! The checker, on histories from files, written by hand, simulated and random.

#[path = "../common/mod.rs"]
mod common;
mod dialects;
mod differential;
mod effort;
mod eventual;
mod eventual_oracle;
mod failures;
mod files;
mod golden;
#[cfg(feature = "mutants")]
mod mutants;
mod pieces;
mod tampering;
