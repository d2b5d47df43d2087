//! The answers without which a verdict could not fail.
//!
//! A verdict needs evidence. It is `unknown` if the load sent reads, writes, swaps or acquisitions and none of that kind succeeded, if no
//! wrong expectation was answered as a mismatch, or if nothing was ever written. A verdict on the order of operations also needs clocks that
//! show it.

#[cfg(test)]
mod tests;

use qlab_loadgen::audit::{Check, Tally};
use qlab_loadgen::mix::Class;
use qlab_loadgen::recorder::Recorder;
use qlab_report::Verdict;
use qlab_report::format::numbers::nanoseconds;

use crate::plan::Point;
use crate::workloads::verdict::Judgement;

/// A replica that answers stale reads lags by about the latency of a write. Clocks that are uncertain by so many of these would hide it.
const UNCERTAIN_WRITES_MAX: u64 = 2;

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

/// Makes a verdict that promises fresh reads unknown if some `clients` cannot show their order. Each has its measurements, and the distance
/// in nanoseconds below which the order of its operations is unknown.
pub(super) fn require_order<'a>(
    point: &Point,
    clients: impl Iterator<Item = (&'a Recorder, u64)>,
    judgement: &mut Judgement,
) {
    let is_of_order = match judgement.verdict {
        Verdict::Linearizable | Verdict::Exclusive => true,
        Verdict::Converged => point.eventual().is_some_and(|eventual| eventual.reads_see_writes),
        _ => false,
    };
    let usual_ns = |recorder: &Recorder| match &recorder.class(Class::Write).service {
        writes if writes.is_empty() => recorder.total().service.value_at_quantile(0.5),
        writes => writes.value_at_quantile(0.5),
    };
    let mut times = clients
        .filter(|(_, error_ns)| is_of_order && *error_ns > 0)
        .map(|(it, error_ns)| [error_ns, usual_ns(it)]);
    if let Some(times_ns) = times.find(|[error_ns, usual_ns]| *error_ns > UNCERTAIN_WRITES_MAX * usual_ns) {
        let [error, usual] = times_ns.map(|ns| nanoseconds(ns as f64));
        judgement.mark_incomplete(&format!(
            "the clock of a load generator is uncertain by {error}, which could hide stale reads where an operation takes {usual}: \
             put the generators on one host, or nearer to each other"
        ));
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
