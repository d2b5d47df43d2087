//! Quorum storage: independent values under keys, without a leader, a log or an order between keys.
//!
//! The replica that receives a request coordinates it: it asks the replicas that hold the key and continues when a quorum of them
//! has answered. The quorum sizes ([`Quorums`]) determine the guarantee.
//!
//! ```
//! use qlab_parts::Configuration;
//! use qlab_quorum::{Quorums, abd, dynamo};
//!
//! // A read that asks one of three replicas sees every acknowledged write only if all three hold it.
//! assert_eq!(Quorums::given(Some(1), None, 3), Quorums { read: 1, write: 3 });
//!
//! // If both quorums have one replica, a read can miss a write. ABD refuses this, Dynamo permits it.
//! let abd = abd::Config { quorum_read: Some(1), quorum_write: Some(1), ..Default::default() };
//! assert!(abd.validate(3).is_err());
//! let dynamo = dynamo::Config { quorum_read: 1, quorum_write: 1, ..Default::default() };
//! assert!(dynamo.validate(3).is_ok());
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`abd`] | linearizable registers: read and write quorums intersect, and reads write back what they return |
//! | [`dynamo`] | highly available, eventually consistent values: quorums need not intersect, concurrent writes become siblings |
//! | [`quorums`] | quorum sizes and their checks |
//! | `system` | what the laboratory must know for a measurement |
//! | `simulation` | configurations, invariants across replicas, and seeded bugs for the simulator; the default feature `simulation` |

#![forbid(unsafe_code)]

pub mod abd;
pub mod dynamo;
pub mod quorums;
#[cfg(feature = "simulation")]
pub mod simulation;
mod system;

#[cfg(feature = "mutants")]
use simulation::mutants;

pub use abd::Abd;
pub use dynamo::Dynamo;
pub use quorums::Quorums;
