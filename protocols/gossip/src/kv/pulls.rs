//! When a replica asks its peers for exchanges.
//!
//! Peers that are asked at the same time send the same writes. So after a request for a long exchange, those to other peers wait
//! until it ends: the knowledge that they then carry covers most of these writes. They wait for half a round at most, so that a slow
//! or failed peer delays them little. An exchange is expected to be long if the last one with that peer filled a batch.
//!
//! A request that waits has the effect of a slow message, so safety does not depend on this.

use std::collections::VecDeque;

use qlab_kernel::{NodeId, Time};

use super::GossipStore;

#[derive(Debug, Default)]
pub(super) struct Pulls {
    /// The peer of the long exchange in progress, and until when other requests wait for it.
    long: Option<(NodeId, Time)>,
    /// The peers that are asked afterwards, each once, with the time at which each is asked at the latest.
    waiting: VecDeque<(NodeId, Time)>,
}

impl Pulls {
    pub(super) fn deadline(&self) -> Option<Time> {
        self.waiting.front().map(|(_, until)| *until)
    }

    /// The last batch of an exchange has arrived.
    pub(super) fn note_end(&mut self, from: NodeId) {
        self.long.take_if(|(peer, _)| *peer == from);
    }
}

impl GossipStore {
    /// Returns whether the caller may ask `peer` now. Otherwise the peer is asked later.
    pub(super) fn try_pull(&mut self, now: Time, peer: NodeId) -> bool {
        if self.pulls.waiting.iter().any(|(waiting, _)| *waiting == peer) {
            return false;
        }
        match self.pulls.long.filter(|(_, until)| now < *until) {
            Some((other, until)) if other != peer => {
                self.pulls.waiting.push_back((peer, until));
                return false;
            }
            Some(_) => {}
            None => self.note_pull(now, peer),
        }
        true
    }

    /// Sends the requests that need not wait any longer.
    pub(super) fn continue_pulls(&mut self, now: Time) {
        while let Some((peer, _)) =
            self.pulls.waiting.pop_front_if(|(_, until)| self.pulls.long.is_none() || *until <= now)
        {
            self.note_pull(now, peer);
            self.pull(peer);
        }
    }

    fn note_pull(&mut self, now: Time, peer: NodeId) {
        let is_long = std::mem::take(&mut self.peer(peer).received_bytes) >= self.config.batch_bytes;
        self.pulls.long = is_long.then(|| (peer, now + self.config.node.round_interval / 2));
    }
}
