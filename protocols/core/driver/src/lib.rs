//! The code that runs a replica, for every protocol and every host.
//!
//! A [`Driver`] fulfils the host's side of [`Protocol`](qlab_kernel::Protocol): it passes a burst of inputs to the core and
//! returns the core's outputs. A [`Replica`] is a driver with a state machine. Neither does any I/O, reads a clock or blocks. The
//! process that serves clients, the simulator, the benchmarks and the tests all run replicas with this code.
//!
//! | module | holds |
//! |---|---|
//! | [`driver`] | one burst after the other, and the outputs that wait for the journal |
//! | [`replica`] | the state machine, and the requests that a replica makes itself |
//! | [`cluster`] | replicas in memory, for tests of protocols |

#![forbid(unsafe_code)]

pub mod cluster;
pub mod driver;
pub mod replica;

pub use driver::Driver;
pub use replica::{Clients, News, Replica};
