//! Whether an open loop is served in a slice as it was before the first fault.
//!
//! Its throughput cannot show that: it is highest while a backlog drains. So a slice counts by the operations that were due in it, and by
//! those that still wait when it ends.

use qlab_loadgen::recorder::Slice;
use qlab_report::format::recovery::{NORMAL_SHARE, NORMAL_SLICES, State};

use super::promptness::{Loop, Usual};

/// The state of each slice; none if the first `undisturbed` ones have no response.
pub(super) fn states(slices: &[Slice], undisturbed: usize, slice_ns: u64, kind: Loop) -> Vec<State> {
    let (Loop::Open { round_trip_ns }, Some(usual)) = (kind, Usual::of(slices, undisturbed, slice_ns)) else {
        return Vec::new();
    };
    // A new leader may be further from its clients, and from its quorum.
    let further_ns = 2 * round_trip_ns;
    // The median of reads and writes may be that of either, and the p90 is that of the slower kind.
    let median_max_ns = 2 * usual.quantile_ns(0.9) + further_ns;
    let backlogs = backlogs(slices);
    let due_in_slice = slices[..undisturbed].iter().map(|slice| slice.offered).max().unwrap_or(0);
    let backlog_max = backlogs[..undisturbed].iter().copied().max().unwrap_or(0)
        + (due_in_slice * (slice_ns + further_ns) / slice_ns).cast_signed();
    let prompt = super::promptness::shares_within(slices, usual.limit_ns(slice_ns, kind) + further_ns);
    let mut states = Vec::new();
    for (place, slice) in slices.iter().enumerate() {
        let is_normal = prompt[place] >= NORMAL_SHARE
            && slice.response.value_at_quantile(0.5) <= median_max_ns
            && backlogs[place] <= backlog_max;
        states.push(if is_normal { State::Normal } else { State::of(prompt[place]).max(State::Impaired) });
    }
    // So many slices in a row are no hiccup of the host machine.
    for run in states.chunk_by_mut(|a, b| (*a == State::Normal) == (*b == State::Normal)) {
        if run[0] != State::Normal && run.len() >= NORMAL_SLICES {
            run.fill(State::Degraded);
        }
    }
    states
}

/// The operations that wait at the end of each slice. One that is lost is no work for the system, however long its client waits.
fn backlogs(slices: &[Slice]) -> Vec<i64> {
    let add = |waiting: &mut i64, slice: &Slice| {
        *waiting +=
            slice.offered.cast_signed() - (slice.completed + slice.errors + slice.unknown).cast_signed();
        Some(*waiting)
    };
    slices.iter().scan(0, add).collect()
}
