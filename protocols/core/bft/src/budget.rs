//! Limits on the work that one peer can ask for.
//!
//! A request of a few bytes can make a replica copy or hash megabytes. So each peer has an allowance for each status interval, and its further
//! requests are ignored. That is safe, because the network may lose any message. A correct peer asks again in each interval, and the first
//! request of an interval is answered whatever its size. Each kind of request has its own budget, so that no kind displaces another.
//!
//! An allowance grows in proportion to an interval above 100 ms. So each kind of answer is capped at 160 MiB/s for a peer, or at 16 MiB in
//! each shorter interval.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::wire::encoded_len;
use qlab_kernel::{NodeId, Outgoing, Wire};

/// The longest interval that gets only the base allowance.
const BASE_INTERVAL: Duration = Duration::from_millis(100);
/// The base allowance for answers, in pieces of a snapshot: 16 MiB outside of simulations.
const PIECES: usize = 64;
/// Most messages that the base allowance pays for, however small they are.
const MESSAGES_MAX: Knob = Knob { usual: 8192, tiny: 16 };

/// What each peer has spent of its allowance.
#[derive(Debug)]
pub struct Budget {
    base: usize,
    allowance: usize,
    spent: BTreeMap<NodeId, usize>,
}

impl Budget {
    /// Each peer begins with an allowance of `base`.
    pub const fn new(base: usize) -> Self {
        Self { base, allowance: base, spent: BTreeMap::new() }
    }

    /// A budget for the bytes of answers.
    pub const fn for_answers(chunk_bytes: usize) -> Self {
        Self::new(PIECES * chunk_bytes)
    }

    /// Whether the peer has any allowance left in this interval.
    pub fn has_room(&self, peer: NodeId) -> bool {
        self.left(peer) > 0
    }

    /// Whether the peer has less than half of its allowance left.
    pub fn is_half_spent(&self, peer: NodeId) -> bool {
        self.left(peer) < self.allowance / 2
    }

    /// What exceeds the allowance is taken from those of the next intervals.
    pub fn charge(&mut self, peer: NodeId, amount: usize) {
        *self.spent.entry(peer).or_default() += amount;
    }

    /// Charges the bytes of one answer, to this interval only.
    pub fn charge_bytes(&mut self, peer: NodeId, bytes: usize) {
        self.charge(peer, bytes.max(self.base / MESSAGES_MAX.get()).min(self.left(peer)));
    }

    /// Charges the sender of a request for the messages that it has caused, also for those to other replicas. A request without an
    /// answer costs as much as a small message.
    pub fn charge_sent(&mut self, peer: NodeId, sent: &[Outgoing<impl Wire>]) {
        if sent.is_empty() {
            self.charge_bytes(peer, 0);
        }
        for Outgoing { message, .. } in sent {
            self.charge_bytes(peer, encoded_len(message));
        }
    }

    /// Called in each status interval.
    pub fn renew(&mut self, interval: Duration) {
        let scaled = self.base as u128 * interval.as_millis() / BASE_INTERVAL.as_millis();
        self.allowance = usize::try_from(scaled).unwrap_or(usize::MAX).max(self.base);
        self.spent.values_mut().for_each(|spent| *spent = spent.saturating_sub(self.allowance));
    }

    fn left(&self, peer: NodeId) -> usize {
        self.allowance.saturating_sub(self.spent.get(&peer).copied().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_interval_allows_the_same_bytes_and_messages_per_second() {
        for (millis, bytes, expected) in
            [(20, 1 << 20, 16), (250, 1 << 20, 40), (1_000, 1 << 20, 160), (1_000, 1, 81_920)]
        {
            let (mut budget, peer) = (Budget::for_answers(256 << 10), NodeId(1));
            for _ in 0..2 {
                budget.renew(Duration::from_millis(millis));
                let answers =
                    std::iter::from_fn(|| budget.has_room(peer).then(|| budget.charge_bytes(peer, bytes)));
                assert_eq!(answers.count(), expected, "{millis} ms");
            }
        }
    }
}
