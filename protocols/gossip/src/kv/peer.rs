//! The exchanges with one peer, in both directions.
//!
//! No timer repeats a lost batch. Every request for an exchange is answered by a batch, if only by an empty one. The receiver
//! reports a gap before that batch, and the sender goes back to the receiver's cursor.

use std::collections::VecDeque;

use qlab_causality::VectorClock;
use qlab_kernel::Time;
use qlab_parts::stream_window::StreamWindow;

use super::Config;
use super::feed::Position;
use super::message::Cursor;
use crate::Life;

/// A replica may accept at least one byte for so many of its own writes that it sends to a peer.
const OWN_BYTES_PER_CREDIT: usize = 3;

/// The bytes of a batch, and the bytes of client writes that the sender may accept for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    bytes: usize,
    credit_bytes: usize,
}

impl Size {
    /// Each of the `replicas` may accept an equal share of what a peer takes in. The feed has the writes of all of them but the peer,
    /// so it then grows more slowly than it is sent, and the exchange ends.
    ///
    /// One of few writers in a large cluster gets more, or its clients would wait for a timeout. That share falls once its batches
    /// have the writes of others.
    pub(super) fn new(bytes: usize, own_bytes: usize, replicas: usize) -> Self {
        Self { bytes, credit_bytes: bytes.div_ceil(replicas).max(own_bytes / OWN_BYTES_PER_CREDIT) }
    }
}

#[derive(Debug)]
pub(super) struct Peer {
    /// How far this replica has taken in the peer's feed without a gap.
    pub(super) cursor: Cursor,
    /// The highest attempt among the batches of the cursor's life.
    cursor_attempt: u32,
    /// The peer's knowledge, as far as it has reported it.
    pub(super) knowledge: VectorClock,
    /// Whether the peer has sent a batch since it was last asked for an exchange.
    pub(super) has_answered: bool,

    /// The last position of this replica's feed that was sent.
    pub(super) sent: Position,
    pub(super) attempt: u32,
    /// Whether an exchange is in progress. It ends when it reaches the end of the feed.
    is_open: bool,
    /// Whether the peer has asked for an exchange and has not got a batch since.
    has_asked: bool,
    /// The last position and the size of each batch that is not acknowledged, and the sum of their bytes.
    in_flight: VecDeque<(Position, Size)>,
    in_flight_bytes: usize,
    window: StreamWindow,

    /// Bytes of client writes that may be accepted; `None` unless the present exchange has filled its window.
    credit_bytes: Option<usize>,
    /// When the peer last acknowledged a batch.
    acknowledged_at: Option<Time>,
}

impl Default for Peer {
    fn default() -> Self {
        Self {
            cursor: Cursor { life: Life::FIRST, position: 0 },
            cursor_attempt: 0,
            knowledge: VectorClock::new(),
            has_answered: false,
            sent: 0,
            attempt: 0,
            is_open: false,
            has_asked: false,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            window: StreamWindow::default(),
            credit_bytes: None,
            acknowledged_at: None,
        }
    }
}

impl Peer {
    /// A batch arrives. Returns false if the peer has restarted or gone back since it made the batch.
    pub(super) fn note_batch(&mut self, life: Life, attempt: u32) -> bool {
        if life > self.cursor.life {
            (self.cursor, self.cursor_attempt) = (Cursor { life, position: 0 }, attempt);
        }
        if life == self.cursor.life {
            self.cursor_attempt = self.cursor_attempt.max(attempt);
        }
        (life, attempt) == (self.cursor.life, self.cursor_attempt)
    }

    /// The peer asks for an exchange.
    pub(super) const fn open(&mut self) {
        (self.is_open, self.has_asked) = (true, true);
    }

    /// Whether a batch is due.
    pub(super) fn may_send(&self, config: &Config) -> bool {
        self.has_asked || self.is_open && self.has_room(config)
    }

    pub(super) fn has_room(&self, config: &Config) -> bool {
        self.in_flight_bytes < self.window.bytes().min(config.window_bytes)
    }

    /// A batch up to `until` is sent. Its credit counts at once, because slow disks delay the acknowledgement although the peer keeps up.
    pub(super) fn note_sent(&mut self, until: Position, size: Size, ends_feed: bool, config: &Config) {
        (self.sent, self.has_asked) = (until, false);
        if size.bytes > 0 {
            self.in_flight.push_back((until, size));
            self.in_flight_bytes += size.bytes;
        }
        if ends_feed {
            (self.is_open, self.credit_bytes) = (false, None);
        } else if let Some(credit_bytes) = &mut self.credit_bytes {
            *credit_bytes += size.credit_bytes;
        } else if !self.has_room(config) {
            self.credit_bytes = Some(self.in_flight.iter().map(|(_, size)| size.credit_bytes).sum());
        }
    }

    /// The peer has taken in the feed up to `position`.
    pub(super) fn note_received(&mut self, now: Time, position: Position, config: &Config) {
        self.sent = self.sent.max(position);
        while let Some((_, size)) = self.in_flight.pop_front_if(|(until, _)| *until <= position) {
            self.in_flight_bytes -= size.bytes;
            // The peer may be silent for two such periods before it no longer slows clients.
            self.window.acknowledge(now, size.bytes, config.node.probe_interval / 2);
            self.acknowledged_at = Some(now);
        }
        if self.credit_bytes.is_none() {
            self.window.note_room();
        }
    }

    /// A batch was lost, or the peer has restarted: the exchange goes on after `position`.
    pub(super) fn go_back(&mut self, position: Position) {
        self.in_flight.clear();
        (self.sent, self.in_flight_bytes, self.is_open) = (position, 0, true);
        self.attempt = self.attempt.saturating_add(1);
    }

    /// Until when client writes of `bytes` wait for this peer, unless it acknowledges more; `None` if they do not wait.
    pub(super) fn throttles_until(&self, bytes: usize, config: &Config) -> Option<Time> {
        self.credit_bytes.filter(|credit_bytes| *credit_bytes < bytes)?;
        Some(self.acknowledged_at? + config.node.probe_interval)
    }

    /// Client writes of `bytes` are accepted.
    pub(super) fn charge(&mut self, bytes: usize) {
        self.credit_bytes = self.credit_bytes.map(|credit_bytes| credit_bytes.saturating_sub(bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_writer_may_accept_a_third_of_what_a_peer_takes_in_and_one_of_nine_a_ninth() {
        let config = Config { window_bytes: 900, ..Config::default() };
        let credits = [900, 100].map(|own_bytes| {
            let mut peer = Peer::default();
            peer.note_sent(1, Size::new(900, own_bytes, 9), false, &config);
            peer.credit_bytes
        });
        assert_eq!(credits, [Some(300), Some(100)]);
    }
}
