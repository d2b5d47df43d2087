//! The simulator with all built-in systems. The tests of this package run their campaigns, scenarios and seeded bugs.
//!
//! The library has the paths of earlier releases. New code uses [`qlab_engine`], and finds the invariants of a protocol in its crate.

mod compat;

pub use compat::*;
