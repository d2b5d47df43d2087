//! What PBFT and Jolteon share, so that a comparison shows the protocols and not two ways to authenticate a client.
//!
//! | module | holds |
//! |---|---|
//! | [`request`] | client requests, and bodies of entries |
//! | [`authentication`] | signatures and proofs, and their count |
//! | [`execution`] | the work that a body gives the state machine |
//! | [`quorum`] | the leader of a view, and quorum sizes |
//! | [`pool`] | requests that wait, by digest and in a queue for each client |
//! | [`lately`] | requests that were executed, vouched for or doubted a short time ago |
//! | [`state_transfer`] | snapshots from peers of which none is trusted |
//! | [`budget`] | limits on the work that one peer can ask for |
//! | [`byzantine`] | misbehaviour that does not depend on the protocol |

#![forbid(unsafe_code)]

pub mod authentication;
pub mod budget;
pub mod byzantine;
pub mod execution;
pub mod lately;
pub mod pool;
pub mod quorum;
pub mod request;
pub mod state_transfer;
