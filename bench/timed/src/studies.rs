//! The studies of logical clocks and of replicated data types.

pub mod causality;
pub mod payload_costs;
pub mod payloads;

use qlab_report::Verdict;

/// The verdict on states that must be equal.
pub const fn converged(holds: bool) -> Verdict {
    if holds { Verdict::Converged } else { Verdict::Violated }
}
