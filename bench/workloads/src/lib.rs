//! Maelstrom's workloads, and the loops over whole histories.
//!
//! | module | holds |
//! |---|---|
//! | [`program`] | Maelstrom's workloads without keys: requests, checks and baselines |
//! | [`histories`] | the conversion of histories for the checker |
//! | [`packed`] | histories on their way from other hosts |
//! | [`lines`] | the long lines of JSON between processes |
//! | [`sample`] | a sample of a history, for the chart of operations |
//!
//! The crate `qlab` is not optimised, which shortens the build. This one is, so a loop belongs into a function that is neither generic nor
//! inline: such a function would be compiled with its caller.

#![forbid(unsafe_code)]

pub mod histories;
pub mod lines;
pub mod packed;
pub mod program;
pub mod sample;
