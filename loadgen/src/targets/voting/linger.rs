//! How long a request waits for others to share its proof.
//!
//! A closed loop sends many requests at once, but those of an open loop arrive one by one. If each of them left alone, an overloaded
//! cluster would have more proofs to check than one that is just saturated, and would complete fewer operations. So behind a long queue,
//! a request waits for a small part of the time that it will spend in that queue anyway.

use std::collections::BTreeSet;
use std::time::Duration;

use qlab_kernel::{Request, Sequence, Time};
use qlab_parts::parcel::{Limits, Outbox};

/// With fewer commands of its session in flight, a request leaves at once.
const IN_FLIGHT_MIN: u64 = 64;
/// Otherwise it waits for the age of an unanswered command, divided by this.
const AGE_DIVISOR: u32 = 16;
/// Far below the timeouts of clients.
const LINGER_MAX: Duration = Duration::from_millis(25);
/// A parcel with so many requests waits no longer.
const REQUESTS_ENOUGH: usize = 8;

/// Times one command of a session after the other.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Linger {
    /// Its number, and when it was sent.
    timed: Option<(Sequence, Time)>,
}

impl Linger {
    /// The wait of a new command. All numbers below `settled` are answered or given up.
    pub(super) fn of(&mut self, now: Time, number: Sequence, settled: Sequence) -> Duration {
        self.timed.take_if(|(timed, _)| *timed < settled);
        let (_, sent) = *self.timed.get_or_insert((number, now));
        if number.0.saturating_sub(settled.0) < IN_FLIGHT_MIN {
            return Duration::ZERO;
        }
        (now.since(sent) / AGE_DIVISOR).min(LINGER_MAX)
    }
}

/// The parcel that each bundle is filling.
#[derive(Debug)]
pub(super) struct Parcels<To> {
    by_bundle: Vec<Parcel<To>>,
    /// The bundles whose parcels are not empty, by the time at which these leave.
    due: BTreeSet<(Time, usize)>,
}

#[derive(Debug)]
struct Parcel<To> {
    outbox: Outbox<To>,
    requests: usize,
    /// `None` while it is empty.
    due: Option<Time>,
}

impl<To: Copy + PartialEq> Parcels<To> {
    pub(super) fn new(bundles: usize, limits: Limits) -> Self {
        let empty = |_| Parcel { outbox: Outbox::new(limits), requests: 0, due: None };
        Self { by_bundle: (0..bundles).map(empty).collect(), due: BTreeSet::new() }
    }

    pub(super) fn has_room(&self, bundle: usize, to: To, request: &Request) -> bool {
        self.by_bundle[bundle].outbox.has_room(to, request)
    }

    /// Adds a request for which there is room. It waits at most for `linger`, and only if another one like it could join.
    pub(super) fn push(&mut self, bundle: usize, to: To, request: Request, now: Time, linger: Duration) {
        let parcel = &mut self.by_bundle[bundle];
        parcel.requests += 1;
        let another = (!linger.is_zero() && parcel.requests < REQUESTS_ENOUGH).then(|| request.clone());
        parcel.outbox.push(to, request);
        let due = if another.is_some_and(|it| parcel.outbox.has_room(to, &it)) { now + linger } else { now };
        if parcel.due.is_none_or(|before| due < before) {
            if let Some(before) = parcel.due.replace(due) {
                self.due.remove(&(before, bundle));
            }
            self.due.insert((due, bundle));
        }
    }

    /// When the next parcel leaves, and its bundle.
    pub(super) fn next(&self) -> Option<(Time, usize)> {
        self.due.first().copied()
    }

    /// The parcel of a bundle, which the caller must seal.
    pub(super) fn take(&mut self, bundle: usize) -> &mut Outbox<To> {
        let parcel = &mut self.by_bundle[bundle];
        if let Some(due) = parcel.due.take() {
            self.due.remove(&(due, bundle));
        }
        parcel.requests = 0;
        &mut parcel.outbox
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::{Batch, SessionId};

    use super::*;

    /// The longest wait if a command is sent every millisecond, and each is answered after so many.
    fn longest(linger: &mut Linger, numbers: std::ops::Range<u64>, latency_ms: u64) -> Duration {
        let wait = |number: u64| {
            linger.of(Time(number * 1_000_000), Sequence(number), Sequence(number.saturating_sub(latency_ms)))
        };
        numbers.map(wait).max().unwrap()
    }

    #[test]
    fn a_request_waits_only_behind_a_long_queue_and_for_a_sixteenth_of_its_latency_at_most() {
        let waits = [63, 160, 2_000].map(|latency_ms| longest(&mut Linger::default(), 1..5_000, latency_ms));
        assert_eq!(waits, [0, 10, 25].map(Duration::from_millis));
    }

    /// When a parcel leaves after each of these requests, which arrive at time 0 and may wait for 5 ns.
    fn departures(limits: Limits, requests: usize, bytes: usize) -> Vec<u64> {
        let mut parcels = Parcels::new(2, limits);
        let mut due = Vec::new();
        for _ in 0..requests {
            let request = Request::Write(Batch::of(SessionId(1), Sequence(1), &[&vec![7; bytes]]));
            parcels.push(1, (), request, Time(0), Duration::from_nanos(5));
            due.push(parcels.next().unwrap().0.0);
        }
        parcels.take(1);
        assert_eq!(parcels.next(), None);
        due
    }

    #[test]
    fn a_parcel_waits_only_while_it_is_small_and_has_room() {
        let wide = Limits { requests: 100, bytes: 2_500 };
        assert_eq!(departures(wide, 9, 10), [5, 5, 5, 5, 5, 5, 5, 0, 0]);
        assert_eq!(departures(wide, 2, 1_000), [5, 0]);
        assert_eq!(departures(Limits::NONE, 1, 10), [0]);
    }

    #[test]
    fn no_request_waits_once_the_queue_is_gone() {
        let mut linger = Linger::default();
        longest(&mut linger, 1..1_000, 500);
        assert_eq!(longest(&mut linger, 1_000..2_000, 1), Duration::ZERO);
    }
}
