//! The operations without which a verdict could not fail: the audit that a load carries, and the answers that it must have had.

#[cfg(test)]
mod tests;

use std::time::Duration;

use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::internal::{Audit, Check, Tally};
use qlab_machines::MachineKind;

use super::verdict::Judgement;
use crate::plan::Point;

/// One write in so many goes to an audit key. A new key may cost more than a known one, so their share stays well below the slowest 1 %.
const WRITES_ONE_IN: u32 = 256;
/// The same where faults may lose a few writes, or where these keys measure visibility.
const WATCHED_WRITES_ONE_IN: u32 = 32;
/// Time before and after the planned start of a kill in which the audit is dense. A fault may strike this late.
const AROUND_KILL: Duration = Duration::from_millis(100);

/// The audit of a point whose window begins after `warmup`.
pub(crate) fn audit(point: &Point, warmup: Duration) -> Audit {
    let kills = point.faults.faults().iter().filter(|fault| fault.kind.kills());
    let around = |at: Duration| nanoseconds(at.saturating_sub(AROUND_KILL))..nanoseconds(at + AROUND_KILL);
    Audit {
        writes_one_in: writes_one_in(point),
        dense_ns: kills.map(|fault| around(warmup + fault.start)).collect(),
        has_wrong_swaps: true,
        has_contest: has_contest(point),
    }
}

fn writes_one_in(point: &Point) -> u32 {
    // Loads without a preload write no key twice, or have no keys. Inserts are not written again either.
    let updates = 1.0 - point.mix.read_fraction() - point.mix.modify_fraction() - point.mix.insert_fraction();
    if !point.preloads() || updates < 1e-9 {
        0
    } else if point.faults.is_overload_only() && point.eventual().is_none() {
        WRITES_ONE_IN
    } else {
        WATCHED_WRITES_ONE_IN
    }
}

fn has_contest(point: &Point) -> bool {
    point.machine.kind == MachineKind::Locks || point.system.writes_once()
}

/// Makes a verdict that holds unknown if operations that decide it have never succeeded.
pub(super) fn require(point: &Point, tally: Tally, judgement: &mut Judgement) {
    let mut missing: Vec<Check> = tally.failures().collect();
    // A store that has got no value cannot have lost one.
    if missing.is_empty() && !point.preloads() && !has_contest(point) && !tally.has_passed(Check::Swap) {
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
