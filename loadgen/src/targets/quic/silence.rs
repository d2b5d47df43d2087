//! Notices soon that a silent replica has restarted.
//!
//! A restarted replica resets a connection only when it gets a datagram of it. QUIC's probes and the client's
//! retries both back off, so the next datagram could take as long again as the outage. So after a timeout, each
//! replica is pinged at a fixed interval, on one connection, until it is heard. A connection whose congestion
//! window is full sends no ping, and is left to QUIC's probes.

use std::collections::BTreeMap;

const INTERVAL_NS: u64 = 50_000_000;

/// An established connection, and the datagrams that have arrived on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Heard {
    pub(super) link: usize,
    pub(super) datagrams: u64,
}

#[derive(Debug, Default)]
pub(super) struct Silence {
    /// The places of the replicas to ping, each with what was heard before its last ping.
    replicas: BTreeMap<usize, Option<Heard>>,
    next_ns: u64,
}

impl Silence {
    pub(super) fn suspect(&mut self, place: usize) {
        self.replicas.entry(place).or_default();
    }

    /// When [`take_pings`](Self::take_pings) is due.
    pub(super) fn deadline_ns(&self) -> Option<u64> {
        (!self.replicas.is_empty()).then_some(self.next_ns)
    }

    /// The links to ping now. `heard` finds a connection to the replica at a place, if there is one.
    pub(super) fn take_pings(
        &mut self,
        now_ns: u64,
        mut heard: impl FnMut(usize) -> Option<Heard>,
    ) -> Vec<usize> {
        let mut links = Vec::new();
        if now_ns < self.next_ns {
            return links;
        }
        self.next_ns = now_ns + INTERVAL_NS;
        self.replicas.retain(|place, before| {
            let Some(heard) = heard(*place) else { return false };
            let is_silent = before.replace(heard).is_none_or(|it| it == heard || it.link != heard.link);
            if is_silent {
                links.push(heard.link);
            }
            is_silent
        });
        links
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_pinged_in_each_interval_until_it_is_heard_or_has_no_connection() {
        let (alive, dead) = (0, 1);
        let (mut silence, mut pings) = (Silence::default(), [0, 0]);
        [alive, dead].into_iter().for_each(|place| silence.suspect(place));
        for ms in 0..3000 {
            let heard = |place| {
                let datagrams = if place == alive { 5 + ms } else { 5 };
                (ms < 2000).then_some(Heard { link: place, datagrams })
            };
            silence.take_pings(ms * 1_000_000, heard).into_iter().for_each(|link| pings[link] += 1);
        }
        assert_eq!((pings, silence.deadline_ns()), ([1, 40], None));
    }
}
