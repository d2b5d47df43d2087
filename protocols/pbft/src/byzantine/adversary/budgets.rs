//! How many old requests the adversary proposes and relays.
//!
//! Old requests are ordered again like new ones. Without limits, a cluster would never be idle, and its replicas could not be compared. A
//! fixed limit would hide every attack that needs more, so each adversary draws its own.

use qlab_kernel::{Effects, NodeSet, Time};
use qlab_keys::MAC_BYTES;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::{Adversary, pick};
use crate::Pbft;
use crate::message::Message;

/// The limits of one adversary.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budgets {
    /// Entries that it proposes in one view.
    pub(super) entries: usize,
    /// Whether each of them repeats the latest request.
    pub(super) repeats: bool,
    /// Requests that it may still relay as arbitrary messages.
    pub(super) relays: usize,
    /// Requests that it relays at once, in a *flood*.
    flood_requests: usize,
    /// View timeouts between two floods.
    flood_pause: u32,
    /// The earliest time of the next flood.
    flood_at: Time,
    /// Requests that it knew at the last flood. The next one waits for a new request, so floods go on for as long as clients do.
    known_requests: usize,
}

impl Budgets {
    /// For an adversary with fixed tactics.
    pub(super) const FIXED: Self = Self {
        entries: 16,
        repeats: false,
        relays: 16,
        flood_requests: 0,
        flood_pause: 0,
        flood_at: Time(0),
        known_requests: 0,
    };

    pub(super) fn drawn(chance: &mut Pcg32) -> Self {
        Self {
            entries: pick(chance, &[4, 4, 16, 16, 16, 64, 64, 512]),
            repeats: chance.random_ratio(1, 4),
            relays: pick(chance, &[0, 16, 64, 256]),
            flood_requests: pick(chance, &[0, 0, 0, 2, 8, 32, 128]),
            flood_pause: pick(chance, &[2, 4, 8]),
            ..Self::FIXED
        }
    }
}

impl Adversary {
    /// Relays many known requests to some replicas. Their proofs may be invalid at some replicas.
    pub(super) fn flood(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        let (budgets, requests) = (&mut self.budgets, &self.knowledge.requests);
        if budgets.flood_requests == 0 || now < budgets.flood_at || requests.len() == budgets.known_requests {
            return;
        }
        budgets.flood_at = now + self.forger.config.view_timeout * budgets.flood_pause;
        budgets.known_requests = requests.len();
        let mut some_peers = |shares: &[f64]| -> NodeSet {
            let share = pick(chance, shares);
            self.forger.peers().iter().filter(|_| chance.random_bool(share)).collect()
        };
        let (receivers, invalid_at) = (some_peers(&[0.5, 1.0]), some_peers(&[0.0, 0.0, 0.3, 0.7]));
        let skipped = chance.random_range(0..=requests.len().saturating_sub(budgets.flood_requests));
        for request in requests.values().skip(skipped).take(budgets.flood_requests) {
            let mut proof = request.proof().to_vec();
            for node in invalid_at.iter() {
                proof.get_mut(usize::from(node.0) * MAC_BYTES).into_iter().for_each(|byte| *byte ^= 1);
            }
            let copy = request.with_proof(proof.into());
            receivers.iter().for_each(|to| effects.send_early(to, Message::Relay(copy.clone())));
        }
    }
}
