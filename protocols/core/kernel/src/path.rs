//! What became of the messages to a peer, and when to send one again.
//!
//! A stream loses nothing while its connection lives. So silence mostly means that a message or its answer
//! waits in a queue, and another copy would only lengthen that queue. A host knows what its transport has
//! delivered and what it has dropped, and tells the core before each burst.
//!
//! This decides only when a message is sent again, so no safety argument depends on it. Progress holds,
//! because no message stays under way: its connection either delivers it or ends. From then on, it is sent
//! again after a bounded time. Nothing here applies to datagrams.

use std::time::Duration;

use crate::Time;

/// Intervals for which the answer to a message that has arrived may take. It is lost only if the peer's own
/// queue was full, or if the peer has ignored the message.
const ANSWER_INTERVALS: u32 = 8;
/// More than the votes and statuses of a long round trip, and 21 ms on a link of 100 Mbit/s.
const CLEAR_BYTES_MAX: usize = 256 << 10;

/// The way to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Path {
    /// Whether there is a connection.
    pub is_connected: bool,
    /// Messages that were sent at this time or later may be under way; `None` if none is.
    pub under_way_since: Option<Time>,
    /// Messages that were sent up to this time may be lost, or their answers.
    pub lost_until: Time,
    /// The bytes that are under way.
    pub unacknowledged_bytes: usize,
    /// The bytes that the present connection has delivered.
    pub acknowledged_bytes: u64,
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It may still wait in a queue, or travel.
    UnderWay,
    /// The peer's transport has it.
    Arrived,
    /// It may be lost: a connection was replaced, or a queue was full.
    Lost,
    /// There is no connection, so another copy would be lost too.
    Unreachable,
}

impl Path {
    /// What a core assumes if its host tells it nothing: any message may be lost.
    pub const UNKNOWN: Self = Self {
        is_connected: true,
        under_way_since: None,
        lost_until: Time(u64::MAX),
        unacknowledged_bytes: 0,
        acknowledged_bytes: 0,
    };

    /// The fate of a message that the core sent at this time. One that waited for the disk has left later, so
    /// it may count as arrived too early.
    #[must_use]
    pub fn fate(&self, sent_at: Time) -> Fate {
        if !self.is_connected {
            Fate::Unreachable
        } else if self.under_way_since.is_some_and(|since| since <= sent_at) {
            Fate::UnderWay
        } else if sent_at <= self.lost_until {
            Fate::Lost
        } else {
            Fate::Arrived
        }
    }

    /// Whether a message that is sent now waits behind little, or behind nothing that is older than `interval`.
    /// The first case keeps a path clear whose round trip exceeds the interval.
    #[must_use]
    pub fn is_clear(&self, now: Time, interval: Duration) -> bool {
        match self.fate(now - interval) {
            Fate::Arrived | Fate::Lost => true,
            Fate::UnderWay => self.unacknowledged_bytes <= CLEAR_BYTES_MAX,
            Fate::Unreachable => false,
        }
    }

    /// Whether to repeat an unanswered message. `interval` is the wait for one that may be lost.
    #[must_use]
    pub fn is_resend_due(&self, now: Time, sent_at: Time, interval: Duration) -> bool {
        match self.fate(sent_at) {
            Fate::UnderWay | Fate::Unreachable => false,
            Fate::Lost => sent_at + interval <= now,
            Fate::Arrived => sent_at + interval * ANSWER_INTERVALS <= now,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_repeated_soon_if_lost_late_if_arrived_and_never_while_under_way() {
        let path = Path { under_way_since: Some(Time(30)), lost_until: Time(10), ..Path::UNKNOWN };
        let first_due = |path: Path, sent_at| {
            (0..1000).find(|now| path.is_resend_due(Time(*now), Time(sent_at), Duration::from_nanos(5)))
        };
        assert_eq!([10, 11, 29, 30].map(|at| first_due(path, at)), [Some(15), Some(51), Some(69), None]);
        assert_eq!(first_due(Path { is_connected: false, ..path }, 10), None);
        assert_eq!(first_due(Path::UNKNOWN, 30), Some(35));
    }

    #[test]
    fn a_path_is_backed_up_only_by_many_bytes_that_are_old() {
        let is_clear = |since, unacknowledged_bytes| {
            let path = Path { under_way_since: Some(Time(since)), unacknowledged_bytes, ..Path::UNKNOWN };
            path.is_clear(Time(100), Duration::from_nanos(10))
        };
        assert_eq!([is_clear(0, 1000), is_clear(95, 1 << 20), is_clear(0, 1 << 20)], [true, true, false]);
    }
}
