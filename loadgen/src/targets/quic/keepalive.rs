//! Notices a dead replica before a request times out.
//!
//! An answer can take many round trips, so the timeout for distant replicas is long. But QUIC acknowledges a ping after one round trip,
//! whatever the protocol does. So a connection that awaits an answer is pinged, and counts as broken if nothing at all arrives.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::nanoseconds;

/// Interval between pings.
const INTERVAL_NS: u64 = 25_000_000;
/// Pings in a row without a reply that end a connection, beside those of one round trip. They are counted and not timed, so a pause of the
/// load generator itself ends no connection.
const UNANSWERED_MAX: u64 = 10;

/// The connections that await an answer.
#[derive(Debug, Default)]
pub(super) struct Keepalive {
    waiting: BTreeMap<usize, Silence>,
    next_ns: u64,
}

#[derive(Debug, Default)]
struct Silence {
    /// The datagrams that had arrived when it began.
    datagrams: u64,
    /// The intervals that it has lasted.
    intervals: u64,
}

impl Keepalive {
    /// A request was sent.
    pub(super) fn watch(&mut self, link: usize) {
        self.waiting.entry(link).or_default();
    }

    /// An answer has arrived, or the connection has ended.
    pub(super) fn forget(&mut self, link: usize) {
        self.waiting.remove(&link);
    }

    /// When [`check`](Self::check) is due.
    pub(super) fn deadline_ns(&self) -> Option<u64> {
        (!self.waiting.is_empty()).then_some(self.next_ns)
    }

    /// Pings the connections if that is due, and returns the broken ones. `ping` returns the datagrams so far and the round-trip time.
    pub(super) fn check(
        &mut self,
        now_ns: u64,
        mut ping: impl FnMut(usize) -> Option<(u64, Duration)>,
    ) -> Vec<usize> {
        if now_ns < self.next_ns {
            return Vec::new();
        }
        self.next_ns = now_ns + INTERVAL_NS;
        let is_broken = |link: &usize, silence: &mut Silence| {
            let Some((datagrams, round_trip)) = ping(*link) else { return false };
            let intervals = if datagrams == silence.datagrams { silence.intervals + 1 } else { 0 };
            *silence = Silence { datagrams, intervals };
            intervals >= UNANSWERED_MAX + nanoseconds(round_trip).div_ceil(INTERVAL_NS)
        };
        self.waiting.extract_if(.., is_broken).map(|(link, _)| link).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_waiting_connection_without_any_datagram_breaks_after_250_ms_and_a_round_trip() {
        let (dead, slow, answered) = (0, 1, 2);
        let mut keepalive = Keepalive::default();
        [dead, slow, answered].into_iter().for_each(|link| keepalive.watch(link));
        keepalive.forget(answered);
        let broken = (0..5_000).flat_map(|ms| {
            let ping = |link| Some((if link == slow { 5 + ms / 300 } else { 5 }, Duration::from_millis(100)));
            keepalive.check(ms * 1_000_000, ping).into_iter().map(move |link| (link, ms))
        });
        assert_eq!(Vec::from_iter(broken), [(dead, 350)]);
    }
}
