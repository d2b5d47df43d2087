//! Measurements of hosts and of the paths between them. The speed of this code enters its results.
//!
//! | module | holds |
//! |---|---|
//! | [`calibration`] | the times of CPU, kernel and disk, for predictions |
//! | [`checks`] | the measurements behind the checks of `qlab doctor` |
//! | [`echo`] | a request and its answer without any protocol |
//! | [`effort`] | the CPU time of processes, and their waits for a core |
//! | [`pauses`] | the times in which a host stands still |
//! | [`sampler`] | the stacks in which processes spend their CPU time |
//! | [`cores`] | the cores on which programs run |
//! | [`path`] | round trips and clock readings between hosts |
//! | [`offsets`] | the offset of a host's clock, with a bound on the error |
//! | [`transfer`] | the bandwidth between two hosts |
//! | [`clock`] | the stopwatch of the laboratory's own process |
//!
//! The crate `qlab` is not optimised, which shortens the build. This one is, so a loop belongs into a function that is neither generic nor
//! inline: such a function would be compiled with its caller.

#![forbid(unsafe_code)]

pub mod calibration;
pub mod checks;
pub mod clock;
pub mod cores;
pub mod echo;
pub mod effort;
pub mod offsets;
pub mod path;
pub mod pauses;
pub mod sampler;
pub mod transfer;
