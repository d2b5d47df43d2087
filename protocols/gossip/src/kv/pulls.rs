//! When a replica asks its peers for exchanges.
//!
//! Peers that are asked at the same time send the same writes. So after a request for a long exchange, those to other peers wait
//! until it ends: the knowledge that they then carry covers most of these writes. An exchange is expected to be long if any peer
//! has lately sent as much as a burst may, and this peer has answered the last request.
//!
//! They wait only while its batches keep arriving, so a failed peer delays them little. They also wait for at most
//! ten rounds, because a peer throttles its clients only during an exchange. A request that waits has the effect
//! of a slow message, so safety does not depend on this.

use std::collections::VecDeque;

use qlab_kernel::{NodeId, Time};

use super::GossipStore;
use super::pacing::BURST_BYTES_MIN;

/// Rounds for which requests wait for one exchange, at most.
const ROUNDS_MAX: u32 = 10;
/// Rounds for which exchanges are expected to be long after a large batch.
const BUSY_ROUNDS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Pulls {
    busy_until: Time,
    long: Option<LongExchange>,
    /// The peers that are asked afterwards, each once.
    waiting: VecDeque<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct LongExchange {
    peer: NodeId,
    asked_at: Time,
    /// Until when other requests wait for its next batch.
    until: Time,
}

impl Pulls {
    pub(super) fn deadline(&self) -> Option<Time> {
        self.long.filter(|_| !self.waiting.is_empty()).map(|long| long.until)
    }

    /// The last batch of an exchange has arrived.
    pub(super) fn note_end(&mut self, from: NodeId) {
        self.long.take_if(|long| long.peer == from);
    }
}

impl GossipStore {
    /// Returns whether the caller may ask `peer` now. Otherwise the peer is asked later.
    pub(super) fn try_pull(&mut self, now: Time, peer: NodeId) -> bool {
        if self.pulls.waiting.contains(&peer) {
            return false;
        }
        match self.pulls.long.filter(|long| now < long.until) {
            Some(long) if long.peer == peer => return true,
            None if self.pulls.waiting.is_empty() => {
                self.note_pull(now, peer);
                return true;
            }
            _ => self.pulls.waiting.push_back(peer),
        }
        false
    }

    /// A batch with so many bytes of writes has arrived.
    pub(super) fn note_arrival(&mut self, now: Time, from: NodeId, bytes: usize) {
        let round = self.config.node.round_interval;
        self.peer(from).has_answered = true;
        if bytes >= BURST_BYTES_MIN.get().min(self.config.batch_bytes.div_ceil(2)) {
            self.pulls.busy_until = now + round * BUSY_ROUNDS;
        }
        if let Some(long) = self.pulls.long.as_mut().filter(|long| long.peer == from && bytes > 0) {
            long.until = (now + round).min(long.asked_at + round * ROUNDS_MAX);
        }
    }

    /// Sends the requests that need not wait any longer.
    pub(super) fn continue_pulls(&mut self, now: Time) {
        while self.pulls.long.is_none_or(|long| long.until <= now)
            && let Some(peer) = self.pulls.waiting.pop_front()
        {
            self.note_pull(now, peer);
            self.pull(peer);
        }
    }

    fn note_pull(&mut self, now: Time, peer: NodeId) {
        let is_long = std::mem::take(&mut self.peer(peer).has_answered) && now < self.pulls.busy_until;
        let until = now + self.config.node.round_interval;
        self.pulls.long = is_long.then_some(LongExchange { peer, asked_at: now, until });
    }
}
