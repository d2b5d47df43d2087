//! The operating system under replicas and load generators: the real one, or a model of a cluster in virtual time. Only the laboratory's
//! own crates use it, and nothing here is promised.
//!
//! Each call goes to Linux, unless the calling thread is inside `model::run`. So a prediction, or a simulation
//! of the whole stack, runs the code of a measurement.
//!
//! | module | holds |
//! |---|---|
//! | [`clock`] | monotonic, wall and processor time |
//! | [`thread`], [`sync`] | threads, and how they wait for each other |
//! | [`process`] | standard input and output |
//! | [`model`] | cores, links and disks in virtual time, with their sockets and processes |

#![forbid(unsafe_code)]

pub mod clock;
pub mod model;
pub mod process;
mod real_clock;
pub mod sync;
pub mod thread;
