//! Notices a dead replica before a request times out.
//!
//! An answer can take many round trips, so the timeout for distant replicas is long. But QUIC acknowledges a ping after one round trip,
//! whatever the protocol does. So a silent replica that owes an answer is pinged, and counts as dead if nothing at all arrives.
//!
//! Its connections take turns, and a datagram on any of them counts. Pings on all would load a replica the
//! more, the more clients already wait for it.
//!
//! A busy replica can be silent too, and new connections add to its work. So one that was taken for dead gets
//! twice the time, until it has been reliable for a while.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::nanoseconds;

/// Interval between pings.
const INTERVAL_NS: u64 = 25_000_000;
/// Silent intervals in a row that end the connections, beside those of one round trip. They are counted and
/// not timed, so a pause of the load generator itself ends no connection.
const SILENT_INTERVALS_MAX: u64 = 10;
/// How often that time is doubled at most, and how long after the last break the doublings last.
const DOUBLINGS_MAX: u32 = 3;
const DOUBLED_NS: u64 = 10_000_000_000;

/// The replicas that owe an answer, by their places.
#[derive(Debug, Default)]
pub(super) struct Keepalive {
    replicas: BTreeMap<usize, Awaited>,
    /// The doublings of a replica's time, and when they end.
    doubled: BTreeMap<usize, (u32, u64)>,
    next_ns: u64,
}

#[derive(Debug, Default)]
struct Awaited {
    /// The connections that wait, each with its datagrams at the last check, if there was one.
    links: BTreeMap<usize, Option<u64>>,
    silent_intervals: u64,
}

/// What a check has found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) to_ping: Vec<usize>,
    pub(super) broken: Vec<usize>,
}

impl Keepalive {
    /// A request was sent to the replica at `place`.
    pub(super) fn watch(&mut self, place: usize, link: usize) {
        self.replicas.entry(place).or_default().links.entry(link).or_default();
    }

    /// An answer has arrived.
    pub(super) fn answered(&mut self, place: usize, link: usize) {
        self.replicas.entry(place).and_modify(|awaited| awaited.silent_intervals = 0);
        self.forget(place, link);
    }

    /// A connection awaits nothing, or has ended.
    pub(super) fn forget(&mut self, place: usize, link: usize) {
        let Some(awaited) = self.replicas.get_mut(&place) else { return };
        awaited.links.remove(&link);
        if awaited.links.is_empty() {
            self.replicas.remove(&place);
        }
    }

    /// When [`check`](Self::check) is due.
    pub(super) fn deadline_ns(&self) -> Option<u64> {
        (!self.replicas.is_empty()).then_some(self.next_ns)
    }

    /// `heard` returns the datagrams of a connection so far, and its round-trip time.
    pub(super) fn check(
        &mut self,
        now_ns: u64,
        mut heard: impl FnMut(usize) -> Option<(u64, Duration)>,
    ) -> Findings {
        let mut findings = Findings::default();
        if now_ns < self.next_ns {
            return findings;
        }
        self.next_ns = now_ns + INTERVAL_NS;
        self.doubled.retain(|_, (_, until_ns)| now_ns < *until_ns);
        for (place, Awaited { links, silent_intervals }) in &mut self.replicas {
            let (mut is_silent, mut longest_trip) = (true, Duration::ZERO);
            for (link, before) in links.iter_mut() {
                let Some((datagrams, round_trip)) = heard(*link) else { continue };
                is_silent &= before.replace(datagrams).is_none_or(|before| before == datagrams);
                longest_trip = longest_trip.max(round_trip);
            }
            *silent_intervals = if is_silent { *silent_intervals + 1 } else { 0 };
            let doublings = self.doubled.get(place).map_or(0, |(doublings, _)| *doublings);
            let allowed =
                (SILENT_INTERVALS_MAX << doublings) + nanoseconds(longest_trip).div_ceil(INTERVAL_NS);
            if *silent_intervals > allowed {
                self.doubled.insert(*place, (DOUBLINGS_MAX.min(doublings + 1), now_ns + DOUBLED_NS));
                findings.broken.extend(links.keys());
            } else if is_silent {
                findings.to_ping.extend(links.keys().nth(*silent_intervals as usize % links.len()));
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(100);

    #[test]
    fn only_a_waiting_connection_without_any_datagram_breaks_after_250_ms_and_a_round_trip() {
        let (dead, slow, answered) = (0, 1, 2);
        let mut keepalive = Keepalive::default();
        [dead, slow, answered].into_iter().for_each(|link| keepalive.watch(link, link));
        keepalive.answered(answered, answered);
        let mut broken = Vec::new();
        for ms in 0..5_000 {
            let heard = |link| Some((if link == slow { 5 + ms / 300 } else { 5 }, ROUND_TRIP));
            for link in keepalive.check(ms * 1_000_000, heard).broken {
                keepalive.forget(link, link);
                broken.push((link, ms));
            }
        }
        assert_eq!(broken, [(dead, 350)]);
    }

    #[test]
    fn a_replica_that_was_taken_for_dead_gets_more_time_for_a_while() {
        let mut keepalive = Keepalive::default();
        let breaks_after_ms = [0, 1_000, 2_000, 20_000].map(|from_ms: u64| {
            keepalive.watch(0, 0);
            let heard = |_| Some((0, ROUND_TRIP));
            let ms = (0..).find(|ms| !keepalive.check((from_ms + ms) * 1_000_000, heard).broken.is_empty());
            keepalive.forget(0, 0);
            ms.unwrap()
        });
        assert_eq!(breaks_after_ms, [350, 600, 1100, 350]);
    }

    #[test]
    fn a_replica_gets_one_ping_at_a_time_and_lives_while_any_connection_hears_it() {
        let mut keepalive = Keepalive::default();
        (0..500).for_each(|link| keepalive.watch(0, link));
        for interval in 0..100 {
            let heard = |link| Some((if link == 7 { interval / 10 } else { 0 }, ROUND_TRIP));
            let Findings { to_ping, broken } = keepalive.check(interval * INTERVAL_NS, heard);
            assert_eq!((to_ping.len(), broken.len()), (usize::from(interval % 10 > 0 || interval == 0), 0));
        }
    }
}
