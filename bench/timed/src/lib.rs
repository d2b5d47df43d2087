//! The parts of the program `qlab` whose own speed enters a figure, or that go through whole histories.
//! Any release may change them.
//!
//! The crate `qlab` is not optimised, which shortens the build. This one is, so a loop belongs into a function that is neither generic nor
//! inline: such a function would be compiled with its caller.

#![forbid(unsafe_code)]

pub mod calibration;
pub mod clock;
pub mod cores;
pub mod echo;
pub mod effort;
pub mod histories;
pub mod lines;
pub mod offsets;
pub mod packed;
pub mod path;
pub mod probes;
pub mod program;
pub mod sample;
pub mod studies;
pub mod transfer;
