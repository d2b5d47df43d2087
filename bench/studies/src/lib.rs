//! The studies: experiments in virtual time, without processes.
//!
//! | module | holds |
//! |---|---|
//! | [`epidemic`] | gossip among thousands of simulated nodes |
//! | [`published`] | experiments of papers, repeated with the replicas of Raft and Dynamo |
//! | [`causality`] | logical clocks in random executions |
//! | [`payloads`] | replicated data types in random histories |
//! | [`payload_costs`] | the sizes of their deltas and states, and the time to merge them |
//!
//! The crate `qlab` is not optimised, which shortens the build. This one is, so a loop belongs into a function that is neither generic nor
//! inline: such a function would be compiled with its caller.

#![forbid(unsafe_code)]

pub mod causality;
pub mod epidemic;
pub mod payload_costs;
pub mod payloads;
pub mod published;

use qlab_report::Verdict;

/// The verdict on states that must be equal.
pub const fn converged(holds: bool) -> Verdict {
    if holds { Verdict::Converged } else { Verdict::Violated }
}
