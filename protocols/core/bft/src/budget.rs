//! Limits on the work that one peer can ask for.
//!
//! A request of a few bytes can make a replica copy or hash megabytes. So each peer has an allowance for each status interval, and its further
//! requests are ignored. That is safe, because the network may lose any message. A correct peer asks again in each interval, and the first
//! request of an interval is answered whatever its size. Each kind of request has its own budget, so that no kind displaces another.

use std::collections::BTreeMap;

use qlab_kernel::{NodeId, Outgoing, Sink, Wire};

/// The allowance for answers, in pieces of a snapshot: 16 MiB outside of simulations.
const PIECES: usize = 64;
/// Most messages that an allowance pays for, however small they are.
const MESSAGES_MAX: usize = 8192;

/// What each peer has spent of its allowance.
#[derive(Debug)]
pub struct Budget {
    allowance: usize,
    spent: BTreeMap<NodeId, usize>,
}

impl Budget {
    pub const fn new(allowance: usize) -> Self {
        Self { allowance, spent: BTreeMap::new() }
    }

    /// A budget for the bytes of answers.
    pub const fn for_answers(chunk_bytes: usize) -> Self {
        Self::new(PIECES * chunk_bytes)
    }

    pub fn has_room(&self, peer: NodeId) -> bool {
        self.left(peer) > 0
    }

    pub fn is_half_spent(&self, peer: NodeId) -> bool {
        self.left(peer) < self.allowance / 2
    }

    /// What exceeds the allowance is taken from those of the next intervals.
    pub fn charge(&mut self, peer: NodeId, amount: usize) {
        *self.spent.entry(peer).or_default() += amount;
    }

    /// Charges the bytes of one answer, to this interval only.
    pub fn charge_bytes(&mut self, peer: NodeId, bytes: usize) {
        self.charge(peer, bytes.max(self.allowance / MESSAGES_MAX).min(self.left(peer)));
    }

    /// Charges each message to its receiver.
    pub fn charge_sent(&mut self, sent: &[Outgoing<impl Wire>]) {
        for Outgoing { to, message, .. } in sent {
            let mut length = Length(0);
            message.encode(&mut length);
            self.charge_bytes(*to, length.0);
        }
    }

    /// Called in each status interval.
    pub fn renew(&mut self) {
        self.spent.values_mut().for_each(|spent| *spent = spent.saturating_sub(self.allowance));
    }

    fn left(&self, peer: NodeId) -> usize {
        self.allowance.saturating_sub(self.spent.get(&peer).copied().unwrap_or_default())
    }
}

/// Counts bytes without copying them.
struct Length(usize);

impl Sink for Length {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}
