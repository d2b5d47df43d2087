//! The response times of the operations that were due in some slices of a load.

use std::time::Duration;

use hdrhistogram::Histogram;
use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::recorder::Slice;

use crate::stack::runs::Load;

pub(super) struct Responses {
    /// An operation that was given up has the time until then. One that was refused has none.
    times_ns: Histogram<u64>,
    offered: u64,
    given_up: u64,
}

impl Responses {
    pub(super) fn of(slices: &[Slice]) -> Self {
        let mut responses = Self::none();
        slices.iter().for_each(|slice| responses.add(slice, Duration::MAX));
        responses
    }

    /// Those well before the first fault, and after clients have found their leader. An operation that the
    /// fault has still struck counts only until then.
    pub(super) fn before(load: &Load, first_fault: Duration) -> Self {
        let (mut responses, mut start) = (Self::none(), Duration::ZERO);
        for slice in &load.slices {
            if (first_fault / 8..first_fault * 5 / 8).contains(&start) {
                responses.add(slice, first_fault - start);
            }
            start += load.slice;
        }
        responses
    }

    fn none() -> Self {
        Self { times_ns: Histogram::new(2).expect("two digits are valid"), offered: 0, given_up: 0 }
    }

    fn add(&mut self, slice: &Slice, time_max: Duration) {
        self.offered += slice.offered;
        self.given_up += slice.unknown;
        for value in slice.response.iter_recorded() {
            let time_ns = value.value_iterated_to().min(nanoseconds(time_max));
            self.times_ns
                .record_n(time_ns, value.count_at_value().into())
                .expect("the histogram grows by itself");
        }
    }

    pub(super) fn quantile(&self, share: f64) -> Duration {
        Duration::from_nanos(self.times_ns.value_at_quantile(share))
    }

    pub(super) fn slower_than(&self, time: Duration) -> u64 {
        self.times_ns.len() - self.within(time)
    }

    /// The share of all operations that got a result within this time.
    pub(super) fn share_within(&self, time: Duration) -> f64 {
        // A client that loses its session gives up at once.
        let answered = self.times_ns.len().saturating_sub(self.given_up);
        self.within(time).min(answered) as f64 / self.offered.max(1) as f64
    }

    /// The share of all operations that the store did not refuse.
    pub(super) fn share_accepted(&self) -> f64 {
        self.times_ns.len() as f64 / self.offered.max(1) as f64
    }

    fn within(&self, time: Duration) -> u64 {
        self.times_ns.count_between(0, nanoseconds(time))
    }
}
