//! Whether the operations that were due in a slice were answered as promptly as before a fault.
//!
//! At a low rate, the number of answers in a slice says little: of ten operations a second, none is due in a third of the slices. What
//! became of the operations that were due does not depend on that chance.
//!
//! In an open loop, prompt means within the length of a slice or twice the p99 before the first fault, whichever is longer. In a closed
//! loop, it means within twice the p90.

use hdrhistogram::Histogram;
use qlab_loadgen::recorder::Slice;

/// How operations start.
#[derive(Clone, Copy, Debug)]
pub enum Loop {
    /// By the clock. Slower answers lower the throughput of a slice only if they take longer than the slice.
    Open {
        /// The longest round trip between the sites of the measurement.
        round_trip_ns: u64,
    },
    /// When another ends. Answers that take twice as long halve the throughput.
    Closed,
}

/// The response times before the first fault.
pub(super) struct Usual(Histogram<u32>);

impl Usual {
    /// `None` if the first `undisturbed` slices have no response.
    pub(super) fn of(slices: &[Slice], undisturbed: usize, slice_ns: u64) -> Option<Self> {
        // The fault may have delayed operations that were due before it.
        let has_ended = |(age, slice): &(u64, &Slice)| slice.response.max() <= age * slice_ns;
        let by_age = (1..).zip(slices.iter().take(undisturbed).rev());
        let before = by_age.filter(has_ended).map(|(_, slice)| slice.response.clone());
        before.reduce(|all, slice| all + slice).filter(|all| !all.is_empty()).map(Self)
    }

    pub(super) fn quantile_ns(&self, share: f64) -> u64 {
        self.0.value_at_quantile(share)
    }

    /// The longest time of a prompt answer.
    pub(super) fn limit_ns(&self, slice_ns: u64, kind: Loop) -> u64 {
        match kind {
            Loop::Open { .. } => slice_ns.max(2 * self.quantile_ns(0.99)),
            Loop::Closed => 2 * self.quantile_ns(0.9),
        }
    }
}

/// For each slice, the share of its operations that were answered promptly; none if the first `undisturbed` slices have no response.
pub(super) fn shares(slices: &[Slice], undisturbed: usize, slice_ns: u64, kind: Loop) -> Vec<f64> {
    let usual = Usual::of(slices, undisturbed, slice_ns);
    usual.map(|usual| shares_within(slices, usual.limit_ns(slice_ns, kind))).unwrap_or_default()
}

/// The same for any limit. A slice in which nothing was due has the share of the one before it.
pub(super) fn shares_within(slices: &[Slice], limit_ns: u64) -> Vec<f64> {
    let share = |last: &mut f64, slice: &Slice| {
        if slice.offered > 0 {
            // An operation that was given up at once has a short response time, but no answer.
            let answered = slice.response.len().saturating_sub(slice.unknown);
            *last = slice.response.count_between(0, limit_ns).min(answered) as f64 / slice.offered as f64;
        }
        Some(*last)
    };
    slices.iter().scan(1.0, share).collect()
}
