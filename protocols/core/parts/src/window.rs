//! The entries in flight to one follower, and its progress, which shows whether any of them were lost.
//!
//! A leader sends entries again when heartbeat replies show no progress for a timeout. On a slow link, the
//! replies overtake the entries. So the timeout begins only when the transport has delivered or dropped the
//! first entry that the follower lacks. See [`qlab_kernel::path`].

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::path::{Fate, Path};
use qlab_kernel::{Index, Time};

use crate::Handover;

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

/// What a leader knows when a heartbeat reply arrives, beside the reply.
#[derive(Clone, Copy, Debug)]
pub struct LossCheck<'a> {
    /// When the reply arrived.
    pub now: Time,
    /// The time without progress after which a message counts as lost.
    pub timeout: Duration,
    /// The path to the follower.
    pub path: Path,
    /// The leader's last committed entry.
    pub committed: Index,
    /// During a transfer of leadership, some losses need no timeout.
    pub handover: &'a Handover,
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

    /// The first entry in flight that the follower lacks, according to its latest heartbeat reply.
    #[must_use]
    pub fn first_missing(&self) -> Option<Sent> {
        self.sent().find(|sent| sent.index > self.received).copied()
    }

    /// Whether the latest heartbeat reply, which [`hear`](Self::hear) has taken, shows a loss. The transport must not have the
    /// first missing entry any more, and one of two rules must hold:
    ///
    /// - The follower has made no progress for the timeout, and has answered a heartbeat after `sent_round`. That is the last
    ///   heartbeat before the message that the leader waits for.
    /// - A [handover](crate::handover) waits for an entry that is not committed.
    pub fn shows_loss(&mut self, check: &LossCheck<'_>, sent_round: u64) -> bool {
        if self.waits_for_transport(check.now, check.path) {
            return false;
        }
        let (held, missing_round) = match self.first_missing() {
            Some(sent) => (sent.index.previous(), sent.round),
            None => (self.received, sent_round),
        };
        let is_late = self.round > sent_round && check.now >= self.progress_at + check.timeout;
        let is_urgent = held >= check.committed && check.handover.hurries(missing_round, self.round);
        is_late || is_urgent
    }

    /// Whether the leader must wait for the transport before it repeats anything. That counts as progress.
    fn waits_for_transport(&mut self, now: Time, path: Path) -> bool {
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

    #[test]
    fn a_loss_shows_after_a_later_heartbeat_and_the_timeout_or_at_once_in_a_handover() {
        let shows_loss = |now, round, committed, handover: &Handover| {
            let mut window = Window::new(Time(0));
            window.push(Time(0), Sent { index: Index(1), bytes: 1, round: 4 });
            window.hear(Time(now), round, Index::ZERO);
            let (timeout, committed) = (Duration::from_nanos(10), Index(committed));
            window.shows_loss(
                &LossCheck { now: Time(now), timeout, path: Path::UNKNOWN, committed, handover },
                4,
            )
        };
        let mut handover = Handover::default();
        let lost = [(9, 5), (10, 4), (10, 5)].map(|(now, round)| shows_loss(now, round, 0, &handover));
        assert_eq!(lost, [false, false, true]);
        handover.begin(4, None, qlab_kernel::NodeSet::first(3), Time(99));
        assert_eq!([0, 1].map(|committed| shows_loss(1, 5, committed, &handover)), [true, false]);
    }
}
