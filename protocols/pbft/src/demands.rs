//! The requests that one replica has relayed and that are not executed yet. See `relaying`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use qlab_bft::request::ClientRequest;
use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_keys::Digest;

/// A relayed copy of a request.
#[derive(Debug)]
pub(crate) struct Demand {
    pub(crate) request: ClientRequest,
    /// See [`ClientRequest::copy_digest`].
    pub(crate) copy: Digest,
    /// Whether this replica has the copy from its client.
    pub(crate) is_direct: bool,
    /// The copy with the MACs that peers have repaired: see `vouching`.
    pub(crate) repaired: Option<ClientRequest>,
    /// The peers that have vouched for the copy or repaired it.
    pub(crate) vouchers: NodeSet,
    pub(crate) at: Time,
    /// When a backup has last repeated its own demand. A confirmation sets it back to `at`.
    pub(crate) relayed_at: Time,
}

#[derive(Debug)]
struct Entry {
    demand: Demand,
    confirmed_at: Option<Time>,
}

/// Demands in order of arrival, with at most one copy of each request.
#[derive(Debug, Default)]
pub(crate) struct Demands {
    entries: BTreeMap<u64, Entry>,
    last: u64,
    by_request: BTreeMap<Digest, u64>,
    by_copy: BTreeMap<Digest, u64>,
    /// The confirmed demands, in order of confirmation.
    confirmed: BTreeSet<(Time, u64)>,
    bytes: usize,
    /// The requests that they count as.
    count: usize,
}

impl Demands {
    /// Adds a demand in place of any other for the same request. If that one is confirmed, it stays instead.
    pub(crate) fn insert(&mut self, demand: Demand) {
        let digest = *demand.request.digest();
        if self.is_confirmed(&digest) {
            return;
        }
        self.remove(&digest);
        self.last += 1;
        self.bytes += demand.request.len();
        self.count += demand.request.count();
        self.by_request.insert(digest, self.last);
        self.by_copy.insert(demand.copy, self.last);
        self.entries.insert(self.last, Entry { demand, confirmed_at: None });
    }

    pub(crate) fn remove(&mut self, request: &Digest) -> Option<Demand> {
        let number = self.by_request.remove(request)?;
        let Entry { demand, confirmed_at } = self.entries.remove(&number)?;
        self.by_copy.remove(&demand.copy);
        self.bytes -= demand.request.len();
        self.count -= demand.request.count();
        if let Some(at) = confirmed_at {
            self.confirmed.remove(&(at, number));
        }
        Some(demand)
    }

    pub(crate) fn remove_oldest(&mut self) -> Option<Demand> {
        let oldest = *self.iter().next()?.request.digest();
        self.remove(&oldest)
    }

    /// Removes the demands that have this age and are not confirmed.
    pub(crate) fn remove_unconfirmed(&mut self, now: Time, age: Duration) -> Vec<Demand> {
        let old = self.entries.values().take_while(|entry| entry.demand.at + age <= now);
        let late: Vec<Digest> = old
            .filter(|entry| entry.confirmed_at.is_none())
            .map(|entry| *entry.demand.request.digest())
            .collect();
        late.iter().filter_map(|request| self.remove(request)).collect()
    }

    pub(crate) fn get(&self, request: &Digest) -> Option<&Demand> {
        Some(&self.entries.get(self.by_request.get(request)?)?.demand)
    }

    pub(crate) fn of_copy(&self, copy: &Digest) -> Option<&Demand> {
        Some(&self.entries.get(self.by_copy.get(copy)?)?.demand)
    }

    /// Adds vouchers to a copy, and confirms it if `is_enough` then holds. Returns whether this call has confirmed it.
    pub(crate) fn vouch(
        &mut self,
        now: Time,
        copy: &Digest,
        vouchers: NodeSet,
        is_enough: impl Fn(&Demand) -> bool,
    ) -> bool {
        let Some(&number) = self.by_copy.get(copy) else { return false };
        let entry = self.entries.get_mut(&number).expect("every indexed demand has an entry");
        entry.demand.vouchers = entry.demand.vouchers.union(vouchers);
        let confirms = entry.confirmed_at.is_none() && is_enough(&entry.demand);
        if confirms {
            entry.confirmed_at = Some(now);
            // Only now do repairs count, so the next repetition must not wait.
            entry.demand.relayed_at = entry.demand.at;
            self.confirmed.insert((now, number));
        }
        confirms
    }

    /// Takes a peer's own MAC from its copy of a confirmed request, unless it has vouched. Returns the copy with all such MACs.
    pub(crate) fn take_mac(&mut self, peer: NodeId, theirs: &ClientRequest) -> Option<ClientRequest> {
        let Entry { demand, confirmed_at } = self.entries.get_mut(self.by_request.get(theirs.digest())?)?;
        let mac = theirs.mac(peer).filter(|mac| Some(*mac) != demand.request.mac(peer))?;
        if confirmed_at.is_none() || !demand.vouchers.insert(peer) {
            return None;
        }
        demand.repaired = Some(demand.repaired.as_ref().unwrap_or(&demand.request).with_mac(peer, mac)?);
        demand.repaired.clone()
    }

    pub(crate) fn is_confirmed(&self, request: &Digest) -> bool {
        let entry = self.by_request.get(request).and_then(|number| self.entries.get(number));
        entry.is_some_and(|entry| entry.confirmed_at.is_some())
    }

    /// When the first of the confirmed demands was confirmed.
    pub(crate) fn confirmed_since(&self) -> Option<Time> {
        self.confirmed.first().map(|(at, _)| *at)
    }

    /// The confirmed demands, in order of confirmation.
    pub(crate) fn confirmed(&self) -> impl Iterator<Item = &Demand> {
        self.confirmed.iter().map(|(_, number)| &self.entries[number].demand)
    }

    /// All demands, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Demand> {
        self.entries.values().map(|entry| &entry.demand)
    }

    /// Notes that a demand is relayed again.
    pub(crate) fn note_relayed(&mut self, request: &Digest, now: Time) {
        if let Some(entry) = self.by_request.get(request).and_then(|number| self.entries.get_mut(number)) {
            entry.demand.relayed_at = now;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}
