//! The simulator with all built-in systems, under the paths of earlier releases.
//!
//! New code uses [`qlab_engine`], and finds the invariants of a protocol in its crate.

mod compat;

pub use compat::*;
