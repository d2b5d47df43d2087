//! Tests that need several built-in systems. The scenarios and campaigns of a protocol are in its own crate.

mod description;
mod laws_document;
mod long_campaigns;
#[cfg(feature = "mutants")]
mod mutants;
mod one_line;
mod pump;
mod schedules;
mod script;
mod systems;
