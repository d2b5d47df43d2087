//! Corrects and completes the faults of runs before format 12 from their slices.
//!
//! Those runs do not say which times were cut off, and one empty slice made them miss a recovery. Their files
//! stay as they are. The slices lack the promptness of answers, so at a low rate a recovery can stay missed.

use crate::format::{
    faults::milliseconds,
    recovery::{Recovery, State},
};
use crate::{Cell, FaultEffect, OUTAGE, OVERLOAD_KIND, Slice};

const MS: u64 = 1_000_000;

/// Corrects the overloads of a cell of format 1, whose backlog kept the failed operations for ever. The files lack the backlog, but at
/// one rate it is proportional to the response time (Little's law). So it ends with the first slice after the overload whose median
/// is at most twice the largest one before.
pub(super) fn correct_backlogs(cell: &mut Cell, slices: &[Slice]) {
    let is_affected = |fault: &&mut FaultEffect| fault.kind == OVERLOAD_KIND && fault.failed > 0;
    for fault in cell.faults.iter_mut().filter(is_affected) {
        let (Some(at_ns), Some(until_ns), None) = (fault.at_ns, fault.until_ns, fault.recovered_ns) else {
            continue;
        };
        let before = slices.iter().filter(|it| it.at_ms + it.length_ms.cast_signed() <= milliseconds(at_ns));
        let Some(usual_ns) = before.filter_map(|slice| slice.response_p50_ns).max() else { continue };
        let mut after = slices.iter().filter(|slice| slice.at_ms >= milliseconds(until_ns));
        let drained = after.find(|slice| slice.response_p50_ns.is_some_and(|ns| ns <= 2 * usual_ns));
        fault.recovered_ns =
            drained.map(|slice| (slice.at_ms.unsigned_abs() * 1_000_000).saturating_sub(at_ns));
    }
}

/// Whether a planned fault of the cell has no time of recovery.
pub(super) fn is_incomplete(cell: &Cell) -> bool {
    cell.faults.iter().any(lacks_recovery)
}

fn lacks_recovery(fault: &FaultEffect) -> bool {
    fault.can_recover() && fault.recovered_ns.is_none() && ![OUTAGE, OVERLOAD_KIND].contains(&&fault.kind[..])
}

/// `slices` are those of the cell.
pub(super) fn complete(cell: &mut Cell, slices: &[Slice]) {
    let strikes_ns = Vec::from_iter(cell.faults.iter().filter_map(|fault| fault.at_ns));
    let first_ns = strikes_ns.iter().copied().min().unwrap_or_default();
    let before = &slices[..whole_before(slices, first_ns)];
    let usual = before.iter().map(|slice| slice.operations as f64).sum::<f64>() / before.len().max(1) as f64;
    // With a lost site, the effects were those on the other sites, whose slices are not stored.

    if usual == 0.0 || cell.by_site.iter().any(|site| !site.losses.is_empty()) {
        return;
    }
    let window_ns = cell.measure_ms.saturating_mul(MS);
    for fault in &mut cell.faults {
        let Some(at_ns) = fault.at_ns.filter(|_| lacks_recovery(fault)) else { continue };
        let next_ns = strikes_ns.iter().copied().filter(|other_ns| *other_ns > at_ns).min();
        // Whether such a fault has ended the span depends on the plan.
        let may_overlap = next_ns.is_some_and(|next_ns| fault.until_ns.is_none_or(|ns| next_ns < ns));
        if !may_overlap {
            let span = whole_before(slices, at_ns)..whole_before(slices, next_ns.unwrap_or(window_ns));
            complete_fault(fault, slices.get(span).unwrap_or_default(), usual);
        }
    }
}

/// `span` has the slices from the strike to the next one, and `usual` is the mean of those before all faults.
fn complete_fault(fault: &mut FaultEffect, span: &[Slice], usual: f64) {
    let (Some(first), Some(at_ns)) = (span.first(), fault.at_ns) else { return };
    let slice_ns = first.length_ms.saturating_mul(MS);
    let since_strike = |slice: usize| {
        start_ns(first).saturating_add(slice_ns.saturating_mul(slice as u64)).saturating_sub(at_ns)
    };
    match Recovery::of(&Vec::from_iter(span.iter().map(|slice| State::of(slice.operations as f64 / usual)))) {
        Recovery::At(slice) => fault.recovered_ns = Some(since_strike(slice)),
        Recovery::NotBefore(slice) => {
            fault.recovered_min_ns = Some(since_strike(slice));
            // The last silence may reach into a slice on either side of the empty ones.
            let empty = span.iter().rev().take_while(|slice| slice.operations == 0).count() as u64;
            fault.is_cut_off = empty > 0 && fault.unavailable_ns < Some(slice_ns.saturating_mul(empty + 2));
        }
    }
}

/// The number of slices that end by this time.
fn whole_before(slices: &[Slice], at_ns: u64) -> usize {
    let end_ns = |slice: &Slice| start_ns(slice).saturating_add(slice.length_ms.saturating_mul(MS));
    slices.iter().take_while(|slice| end_ns(slice) <= at_ns).count()
}

fn start_ns(slice: &Slice) -> u64 {
    slice.at_ms.unsigned_abs().saturating_mul(MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::faults::tests::slices;
    use crate::testing::{cell, fault, fault_run};

    /// The recovery, its lower bound and whether the silence was cut off, for a strike at 200 ms.
    fn completed(operations: &[u64], unavailable_ms: u64, next_ms: u64) -> (Option<u64>, Option<u64>, bool) {
        let slice = |(number, operations): (i64, &u64)| Slice {
            at_ms: 100 * number,
            length_ms: 100,
            operations: *operations,
            ..fault_run().1.remove(0)
        };
        let (at_ns, until_ns, unavailable_ns) = (Some(200 * MS), Some(400 * MS), Some(unavailable_ms * MS));
        let first = FaultEffect { at_ns, until_ns, unavailable_ns, recovered_ns: None, ..fault() };
        let faults = vec![first, FaultEffect { at_ns: Some(next_ms * MS), ..fault() }];
        let mut cell = Cell { faults, measure_ms: 2_000, ..cell() };
        complete(&mut cell, &Vec::from_iter((0..).zip(operations).map(slice)));
        let (fault, ms) = (&cell.faults[0], |ns: Option<u64>| ns.map(|ns| ns / MS));
        (ms(fault.recovered_ns), ms(fault.recovered_min_ns), fault.is_cut_off)
    }

    #[test]
    fn a_recovery_that_one_empty_slice_has_hidden_is_found() {
        assert_eq!(completed(&[9, 9, 0, 0, 27, 9, 9, 0, 0, 0], 200, 800), (Some(200), None, false));
    }

    #[test]
    fn times_that_the_next_fault_has_cut_off_get_lower_bounds() {
        assert_eq!(completed(&[9, 9, 1, 0, 0, 0, 9, 9, 9], 398, 600), (None, Some(400), true));
        assert_eq!(completed(&[9, 9, 0, 0, 0, 36, 9, 9, 9], 300, 600), (None, Some(300), false));
    }

    #[test]
    fn an_overload_of_format_1_with_failed_operations_ends_when_the_latency_is_usual() {
        let drained = |last_ms| {
            let (kind, at_ns, until_ns) = (OVERLOAD_KIND.into(), Some(100_000_000), Some(200_000_000));
            let overload = FaultEffect { kind, at_ns, until_ns, recovered_ns: None, failed: 9, ..fault() };
            let mut cell = Cell { faults: vec![overload], ..cell() };
            correct_backlogs(&mut cell, &slices(&[(5, 0), (900, 9), (300, 0), (last_ms, 0)]));
            cell.faults[0].recovered_ns
        };
        assert_eq!([drained(10), drained(11)], [Some(200_000_000), None]);
    }

    #[test]
    fn faults_that_may_overlap_stay_as_they_are() {
        assert_eq!(completed(&[9, 9, 0, 0, 27, 9, 9, 0], 200, 300), (None, None, false));
    }
}
