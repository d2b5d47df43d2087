//! The answers without which a verdict could not fail.
//!
//! A verdict needs evidence. It is `unknown` if the load sent reads, writes, swaps or acquisitions and none of that kind succeeded, if no
//! wrong expectation was answered as a mismatch, or if nothing was ever written.

#[cfg(test)]
mod tests;

use qlab_loadgen::internal::{Check, Tally};

use crate::plan::Point;
use crate::workloads::verdict::Judgement;

/// Makes a verdict that holds unknown if operations that decide it have never succeeded.
pub(super) fn require(point: &Point, tally: Tally, judgement: &mut Judgement) {
    let mut missing: Vec<Check> = tally.failures().collect();
    // A store that has got no value cannot have lost one.
    if missing.is_empty()
        && !point.preloads()
        && !point.workload().operations().are_contested
        && !tally.has_passed(Check::Swap)
    {
        missing.extend(Some(Check::Write).filter(|write| !tally.has_passed(*write)));
    }
    if judgement.verdict.holds() && !missing.is_empty() {
        let missing: Vec<&str> = missing.into_iter().map(lack).collect();
        judgement.mark_incomplete(&format!("the verdict has no evidence: {}", missing.join("; ")));
    }
}

const fn lack(check: Check) -> &'static str {
    match check {
        Check::Read => "no read of the load was answered",
        Check::Write => "no write of the load was acknowledged",
        Check::Swap => "no compare-and-set succeeded",
        Check::StaleSwap => "no compare-and-set that expected a stale value was answered as a mismatch",
        Check::AbsentSwap => "no compare-and-set of an absent key was answered as a mismatch",
        Check::Grant => "no lock of the load was granted",
        Check::Contest => "no client had to wait for a lock, or found a register taken",
    }
}
