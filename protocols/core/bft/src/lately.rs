//! What has happened to requests a short time ago: their execution, or a peer's opinion of their proofs.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use hashbrown::DefaultHashBuilder;
use qlab_kernel::knob::Knob;
use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_keys::Digest;

use crate::request::{ClientRequest, Requests};

/// Maximum number of requests that are remembered, of those that are indexed and of the others.
const REQUESTS_MAX: Knob = Knob { usual: 1 << 16, tiny: 16 };

/// The latest requests of some kind, each with its time. The default hash is for digests that this replica has computed itself.
#[derive(Debug, Default)]
pub struct Lately<S = DefaultHashBuilder> {
    /// Whole entries, oldest first. Their requests are indexed when the set is first asked, which a backup rarely does while all is well.
    entries: VecDeque<(Time, Vec<Digest>)>,
    requests_in_entries: usize,
    /// The indexed requests, oldest first.
    order: VecDeque<(Time, Digest)>,
    /// Nothing may depend on the order of this map: it differs from run to run.
    added_at: HashMap<Digest, Time, S>,
}

impl<S: BuildHasher> Lately<S> {
    /// Adds one request.
    pub fn add(&mut self, now: Time, digest: Digest) {
        self.order.push_back((now, digest));
        self.added_at.insert(digest, now);
        if self.order.len() > REQUESTS_MAX.get()
            && let Some((at, oldest)) = self.order.pop_front()
            && self.added_at.get(&oldest) == Some(&at)
        {
            self.added_at.remove(&oldest);
        }
    }

    /// Adds the requests of an entry, and forgets the entries that were added at least `memory` ago.
    pub fn add_entry(&mut self, now: Time, requests: &Requests, memory: Duration) {
        self.requests_in_entries += requests.len();
        self.entries.push_back((now, requests.iter().map(ClientRequest::digest).copied().collect()));
        while let Some((_, oldest)) = self
            .entries
            .pop_front_if(|(at, _)| *at + memory <= now || self.requests_in_entries > REQUESTS_MAX.get())
        {
            self.requests_in_entries -= oldest.len();
        }
    }

    /// Whether the request was added by itself, at any time, and has not been displaced by later ones.
    pub fn remembers(&self, digest: &Digest) -> bool {
        self.added_at.contains_key(digest)
    }

    /// Whether it also lies in the newer half of the table, so that many more requests must follow before it is displaced.
    fn will_remember(&self, digest: &Digest) -> bool {
        let middle = self.order.len().saturating_sub(REQUESTS_MAX.get() / 2);
        self.added_at.get(digest).is_some_and(|at| *at >= self.order[middle].0)
    }

    /// Whether the request was added less than `memory` ago.
    pub fn contains(&mut self, now: Time, digest: &Digest, memory: Duration) -> bool {
        while let Some((at, requests)) = self.entries.pop_front() {
            requests.into_iter().for_each(|digest| self.add(at, digest));
        }
        self.requests_in_entries = 0;
        self.added_at.get(digest).is_some_and(|at| now < *at + memory)
    }
}

/// The latest copies of requests that each peer has vouched for, or has doubted. No peer displaces the opinions of another.
/// Peers can choose these digests freely, so they are hashed with SipHash.
#[derive(Debug, Default)]
pub struct Opinions(BTreeMap<NodeId, Lately<RandomState>>);

impl Opinions {
    /// Notes that a peer has stated this opinion of a copy.
    pub fn add(&mut self, now: Time, peer: NodeId, copy: Digest) {
        self.0.entry(peer).or_default().add(now, copy);
    }

    /// The peers that have this opinion of a copy.
    pub fn of(&self, copy: &Digest) -> NodeSet {
        self.0.iter().filter(|(_, copies)| copies.remembers(copy)).map(|(peer, _)| *peer).collect()
    }

    /// Those of them whose opinion is in the newer half of their table.
    pub fn lasting(&self, copy: &Digest) -> NodeSet {
        self.0.iter().filter(|(_, copies)| copies.will_remember(copy)).map(|(peer, _)| *peer).collect()
    }

    /// The peers that have stated it less than `memory` ago.
    pub fn within(&mut self, now: Time, copy: &Digest, memory: Duration) -> NodeSet {
        self.0
            .iter_mut()
            .filter_map(|(peer, copies)| copies.contains(now, copy, memory).then_some(*peer))
            .collect()
    }

    /// Whether no peer has stated an opinion yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_opinion_outlives_half_a_table_of_later_ones() {
        let (mut opinions, peer, half) = (Opinions::default(), NodeId(1), REQUESTS_MAX.get() / 2);
        let digest = |number: usize| {
            let mut bytes = [0; 32];
            bytes[..4].copy_from_slice(&(number as u32).to_le_bytes());
            Digest(bytes)
        };
        let add = |opinions: &mut Opinions, numbers: std::ops::Range<usize>| {
            for number in numbers {
                opinions.add(Time(number as u64), peer, digest(number));
            }
        };
        add(&mut opinions, 0..2 * half);
        assert!(opinions.of(&digest(half - 1)).contains(peer));
        assert!(opinions.lasting(&digest(half - 1)).is_empty());
        assert!(opinions.lasting(&digest(half)).contains(peer));
        add(&mut opinions, 2 * half..3 * half);
        assert!(opinions.of(&digest(half)).contains(peer));
    }
}
