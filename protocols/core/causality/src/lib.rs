//! Logical clocks. They count events and need no time: they travel with messages, and therefore respect causality.
//!
//! | module | provides | cost |
//! |---|---|---|
//! | [`lamport`] | an order that respects causality | a number |
//! | [`vector`] | exactly which events happened before which | a number for each process |
//! | [`dotted`] | which written values are still current | a vector clock for each key, a dot for each value |
//! | [`hybrid`] | an order that respects causality, close to the physical time | a time and a counter |
//! | [`context`] | which values a client's write replaces | a vector clock in each request |
//!
//! A vector clock detects concurrent events, a Lamport clock does not:
//!
//! ```
//! use qlab_causality::{LamportClock, Order, VectorClock};
//! use qlab_kernel::NodeId;
//!
//! let [mut alice, mut bob] = [VectorClock::new(), VectorClock::new()];
//! alice.tick(NodeId(0));
//! bob.tick(NodeId(1));
//! assert_eq!(alice.compare(&bob), Order::Concurrent);
//!
//! // Bob receives a message that Alice sent with her clock.
//! bob.merge(&alice);
//! bob.tick(NodeId(1));
//! assert_eq!(alice.compare(&bob), Order::Before);
//!
//! let [mut alice, mut bob] = [LamportClock::default(); 2];
//! assert_eq!([alice.tick(), bob.tick(), bob.tick()], [1, 1, 2]);
//! ```
//!
//! Trade-offs. Processes are numbered densely by [`NodeId`](qlab_kernel::NodeId), so a vector clock is an array. Comparing a
//! thousand entries takes less than a microsecond. A process without events costs nothing unless a process with a higher number
//! has events. A process that loses its memory must come back under another number, and entries of departed processes are never
//! pruned.

#![forbid(unsafe_code)]

pub mod context;
pub mod dotted;
pub mod hybrid;
pub mod lamport;
#[cfg(feature = "mutants")]
mod mutants;
mod varint;
pub mod vector;

pub use dotted::{Dot, Siblings, TooManySiblings};
pub use hybrid::{HybridClock, HybridTime, TooFarAhead};
pub use lamport::LamportClock;
pub use vector::{Order, VectorClock};
