//! The lock service: compared with a simple specification, under the laws of lock services, on clocks that drift, and in scenarios.

mod clocks;
mod laws;
mod model;
#[cfg(feature = "mutants")]
mod mutants;
mod properties;
mod scenarios;
mod steps;
