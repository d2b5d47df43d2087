//! What PBFT and Jolteon share, so that a comparison shows the protocols and not two ways to authenticate a client.
//!
//! Only what those crates re-export is promised to other programs.
//!
//! | module | holds |
//! |---|---|
//! | [`request`] | client requests, and bodies of entries |
//! | [`authentication`] | signatures and proofs, and their count |
//! | `execution` | the work that a body gives the state machine |
//! | `quorum` | the leader of a view, and quorum sizes |
//! | `pool` | requests that wait, by digest and in a queue for each client |
//! | `lately` | requests that were executed, vouched for or doubted a short time ago |
//! | `state_transfer` | snapshots from peers of which none is trusted |
//! | `budget` | limits on the work that one peer can ask for |
//! | `byzantine` | misbehaviour that does not depend on the protocol |

#![forbid(unsafe_code)]

pub mod authentication;
#[doc(hidden)]
pub mod budget;
#[doc(hidden)]
pub mod byzantine;
#[doc(hidden)]
pub mod execution;
#[doc(hidden)]
pub mod lately;
#[doc(hidden)]
pub mod pool;
#[doc(hidden)]
pub mod quorum;
pub mod request;
#[doc(hidden)]
pub mod state_transfer;
