//! The entries in flight to one follower, and its progress, which shows whether any of them were lost.
//!
//! A leader sends entries again when heartbeat replies show no progress for a timeout. On a slow link, the
//! replies overtake the entries. So the timeout begins only when the transport has delivered or dropped the
//! first entry that the follower lacks. See [`qlab_kernel::path`].

use std::collections::VecDeque;

use qlab_kernel::path::{Fate, Path};
use qlab_kernel::{Index, Time};

/// Entries that a leader has sent to a follower and that are not acknowledged, in order.
#[derive(Debug)]
pub struct Window {
    /// Each with the time at which it was sent.
    sent: VecDeque<(Sent, Time)>,
    bytes: usize,
    /// The last entry that the follower had received, according to its latest heartbeat reply.
    received: Index,
    /// The last heartbeat to which the follower has replied.
    round: u64,
    /// When the follower last made progress, or when the leader began to send after everything earlier was acknowledged. Progress
    /// is what the follower has received, durable or not, so that a slow disk is not mistaken for a lossy network.
    pub progress_at: Time,
    /// When the leader last sent an entry, a probe or a chunk of a snapshot.
    sent_at: Time,
}

/// An entry in flight.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    /// Index of the entry.
    pub index: Index,
    /// Bytes of its commands.
    pub bytes: usize,
    /// The last heartbeat sent before it.
    pub round: u64,
}

impl Window {
    /// An empty window.
    #[must_use]
    pub const fn new(now: Time) -> Self {
        Self {
            sent: VecDeque::new(),
            bytes: 0,
            received: Index::ZERO,
            round: 0,
            progress_at: now,
            sent_at: now,
        }
    }

    /// Whether another entry may be sent. An empty window has room for an entry of any size.
    #[must_use]
    pub fn has_room(&self, entries_max: usize, bytes_max: usize) -> bool {
        self.sent.len() < entries_max && (self.sent.is_empty() || self.bytes < bytes_max)
    }

    /// Notes that an entry was sent.
    pub fn push(&mut self, now: Time, sent: Sent) {
        if self.sent.is_empty() {
            self.progress_at = now;
        }
        self.bytes += sent.bytes;
        self.sent.push_back((sent, now));
        self.sent_at = now;
    }

    /// Notes that a probe or a chunk of a snapshot was sent.
    pub const fn note_sent(&mut self, now: Time) {
        self.sent_at = now;
    }

    /// Whether the leader must wait for the transport before it repeats anything. That counts as progress.
    pub fn waits_for_transport(&mut self, now: Time, path: Path) -> bool {
        let lacked = self.sent.iter().find(|(sent, _)| sent.index > self.received);
        let sent_at = lacked.map_or(self.sent_at, |(_, at)| *at);
        let waits = matches!(path.fate(sent_at), Fate::UnderWay | Fate::Unreachable);
        if waits {
            self.progress_at = now;
        }
        waits
    }

    /// Whether this entry was sent, and the transport is still delivering it.
    #[must_use]
    pub fn is_under_way(&self, index: Index, path: Path) -> bool {
        self.sent.iter().any(|(sent, at)| sent.index == index && path.fate(*at) == Fate::UnderWay)
    }

    /// The entries in flight, oldest first.
    pub fn sent(&self) -> impl DoubleEndedIterator<Item = &Sent> {
        self.sent.iter().map(|(sent, _)| sent)
    }

    /// The oldest entry in flight.
    #[must_use]
    pub fn first(&self) -> Option<Index> {
        self.sent.front().map(|(sent, _)| sent.index)
    }

    /// Keeps only the entries that are still in flight.
    pub fn retain(&mut self, is_in_flight: impl Fn(Index) -> bool) {
        self.sent.retain(|(sent, _)| {
            let stays = is_in_flight(sent.index);
            if !stays {
                self.bytes -= sent.bytes;
            }
            stays
        });
    }

    /// The last heartbeat to which the follower has replied.
    #[must_use]
    pub const fn round(&self) -> u64 {
        self.round
    }

    /// Notes a heartbeat reply. Returns false if it is older than another one, and would look like progress.
    pub fn hear(&mut self, now: Time, round: u64, received: Index) -> bool {
        if round < self.round {
            return false;
        }
        self.round = round;
        if received != std::mem::replace(&mut self.received, received) {
            self.progress_at = now;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_entries_that_are_under_way_do_not_hide_a_lost_one() {
        let mut window = Window::new(Time(0));
        for index in 1..=3 {
            window.push(Time(10 * index), Sent { index: Index(index), bytes: 1, round: 0 });
        }
        let path = Path { under_way_since: Some(Time(25)), ..Path::UNKNOWN };
        let waits = [1, 2].map(|received| {
            window.hear(Time(40), 1, Index(received));
            window.waits_for_transport(Time(40), path)
        });
        assert_eq!(waits, [false, true]);
    }
}
