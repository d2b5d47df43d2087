//! Requests that wait for execution. Each client's requests are proposed in order of arrival, and clients take turns.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_keys::Digest;

use crate::config::Config;
use crate::request::{ClientRequest, REQUESTS_MAX};

/// The result of adding a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    /// The request was added.
    New,
    /// The request was already here.
    Known,
    /// There is no space for it, in total or for its client.
    Full,
}

/// Requests that are not executed yet, with a limit in bytes for each client and in total.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Nothing may depend on the order of this map: it differs from run to run.
    known: HashMap<Digest, Known>,
    /// Requests to propose, by client.
    queues: BTreeMap<u16, VecDeque<Digest>>,
    client_bytes: BTreeMap<u16, usize>,
    bytes: usize,
    /// The client whose request was taken last.
    turn: u16,
    /// Oldest first. Executed requests may remain here, and are skipped.
    arrivals: VecDeque<(Time, Digest)>,
}

#[derive(Debug)]
struct Known {
    request: ClientRequest,
    at: Time,
    /// Whether it is in its client's queue, and not in a proposal.
    queued: bool,
    /// Whether this replica has relayed it to all peers.
    is_relayed: bool,
    /// The peers that have doubted it.
    doubters: NodeSet,
}

impl Backlog {
    pub(crate) fn add(&mut self, now: Time, request: ClientRequest, config: &Config) -> Added {
        if self.known.contains_key(request.digest()) {
            return Added::Known;
        }
        let bytes = request.len();
        let of_client = self.client_bytes.entry(request.client()).or_default();
        if self.bytes + bytes > config.intake_bytes_max || *of_client + bytes > config.client_bytes_max {
            return Added::Full;
        }
        *of_client += bytes;
        self.bytes += bytes;
        self.arrivals.push_back((now, *request.digest()));
        self.queues.entry(request.client()).or_default().push_back(*request.digest());
        let known = Known { request, at: now, queued: true, is_relayed: false, doubters: NodeSet::EMPTY };
        self.known.insert(*known.request.digest(), known);
        Added::New
    }

    /// Notes that a request is relayed to all peers. Returns it unless it has been before.
    pub(crate) fn relay_once(&mut self, digest: &Digest) -> Option<ClientRequest> {
        let known = self.known.get_mut(digest)?;
        (!std::mem::replace(&mut known.is_relayed, true)).then(|| known.request.clone())
    }

    /// Notes a peer's doubt. Returns the request's client and the number of peers that doubt it; `None` if it is not here.
    pub(crate) fn doubt(&mut self, digest: &Digest, peer: NodeId) -> Option<(u16, usize)> {
        let known = self.known.get_mut(digest)?;
        known.doubters.insert(peer);
        Some((known.request.client(), known.doubters.len()))
    }

    pub(crate) fn is_doubted(&self, digest: &Digest) -> bool {
        self.known.get(digest).is_some_and(|known| !known.doubters.is_empty())
    }

    /// Discards all requests: they were executed elsewhere, or their clients will retry.
    pub(crate) fn forget_all(&mut self) {
        *self = Self { turn: self.turn, ..Self::default() };
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<&ClientRequest> {
        self.known.get(digest).map(|known| &known.request)
    }

    /// Whether no request waits to be proposed.
    pub(crate) fn is_idle(&self) -> bool {
        self.queues.is_empty()
    }

    /// Number of requests that wait to be proposed.
    pub(crate) fn waiting(&self) -> usize {
        self.queues.values().map(VecDeque::len).sum()
    }

    /// When the oldest of them arrived.
    pub(crate) fn oldest_waiting(&self) -> Option<Time> {
        let fronts = self.queues.values().filter_map(VecDeque::front);
        fronts.filter_map(|digest| self.known.get(digest)).map(|known| known.at).min()
    }

    /// The requests for the next entry, one from each client in turn: at least one, and as many as fit into `bytes_max`. A
    /// request that a peer doubts, or whose client `is_bad`, gets an entry of its own. If several of them shared an entry, each replica
    /// could doubt a different one, and the entry would stall although enough replicas accept each request.
    pub(crate) fn take(&mut self, bytes_max: usize, is_bad: impl Fn(u16) -> bool) -> Vec<ClientRequest> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while taken.len() < REQUESTS_MAX
            && let Some((client, digest)) = self.front()
        {
            let known = self.known.get_mut(&digest).expect("every queued request is known");
            let is_alone = !known.doubters.is_empty() || is_bad(client);
            if !taken.is_empty() && (is_alone || bytes + known.request.len() > bytes_max) {
                break;
            }
            bytes += known.request.len();
            known.queued = false;
            taken.push(known.request.clone());
            self.turn = client;
            self.drop_front(client);
            if is_alone {
                break;
            }
        }
        taken
    }

    /// The oldest queued request of the next client.
    fn front(&self) -> Option<(u16, Digest)> {
        let after = self.turn.checked_add(1).and_then(|next| self.queues.range(next..).next());
        let (client, queue) = after.or_else(|| self.queues.iter().next())?;
        Some((*client, *queue.front().expect("empty queues are removed")))
    }

    fn drop_front(&mut self, client: u16) {
        if let Some(queue) = self.queues.get_mut(&client) {
            queue.pop_front();
            if queue.is_empty() {
                self.queues.remove(&client);
            }
        }
    }

    /// Removes a request from its queue, because it is in a proposal.
    pub(crate) fn proposed(&mut self, digest: &Digest) {
        let Some(known) = self.known.get_mut(digest).filter(|known| known.queued) else { return };
        known.queued = false;
        let client = known.request.client();
        self.unqueue(client, digest);
    }

    fn unqueue(&mut self, client: u16, digest: &Digest) {
        if let Some(queue) = self.queues.get_mut(&client) {
            queue.retain(|waiting| waiting != digest);
            if queue.is_empty() {
                self.queues.remove(&client);
            }
        }
    }

    /// Removes a request that was executed, or will not be.
    pub(crate) fn remove(&mut self, digest: &Digest) {
        if self.known.is_empty() {
            // A backup usually holds no request, and need not hash the digest.
            return;
        }
        let Some(Known { request, queued, .. }) = self.known.remove(digest) else { return };
        let client = request.client();
        if queued {
            self.unqueue(client, digest);
        }
        self.bytes -= request.len();
        if let Some(bytes) = self.client_bytes.get_mut(&client) {
            *bytes -= request.len();
            if *bytes == 0 {
                self.client_bytes.remove(&client);
            }
        }
        let known = &self.known;
        while self
            .arrivals
            .pop_front_if(|(at, digest)| known.get(digest).is_none_or(|k| k.at != *at))
            .is_some()
        {}
    }

    /// Removes and returns the queued requests for which `is_match` is true, each client's oldest first.
    pub(crate) fn withdraw(&mut self, is_match: impl Fn(&ClientRequest) -> bool) -> Vec<ClientRequest> {
        let waiting = self.queues.values().flatten().filter_map(|digest| self.get(digest));
        let withdrawn: Vec<ClientRequest> = waiting.filter(|request| is_match(request)).cloned().collect();
        withdrawn.iter().for_each(|request| self.remove(request.digest()));
        withdrawn
    }

    /// The requests that have waited for at least `waits`, oldest first.
    pub(crate) fn waiting_since(&self, now: Time, waits: Duration) -> impl Iterator<Item = &ClientRequest> {
        let arrived = self.arrivals.iter().take_while(move |(at, _)| *at + waits <= now);
        let known = arrived.filter_map(|(at, digest)| self.known.get(digest).filter(|known| known.at == *at));
        known.map(|known| &known.request)
    }

    /// When the oldest request arrived.
    pub(crate) fn oldest(&self) -> Option<Time> {
        self.arrivals.front().map(|(at, _)| *at)
    }

    /// Queues all requests again, in order of arrival: proposals of the old view no longer count.
    pub(crate) fn requeue(&mut self) {
        self.queues.clear();
        self.known.values_mut().for_each(|known| known.queued = false);
        for (at, digest) in &self.arrivals {
            // A request that was removed and added again in the same burst is in `arrivals` twice.
            let is_open = |known: &&mut Known| known.at == *at && !known.queued;
            if let Some(known) = self.known.get_mut(digest).filter(is_open) {
                known.queued = true;
                self.queues.entry(known.request.client()).or_default().push_back(*digest);
            }
        }
    }

    /// Keeps the oldest requests that fit into `bytes_max`, and discards the others. Returns those that are kept.
    pub(crate) fn keep_oldest(&mut self, bytes_max: usize) -> Vec<ClientRequest> {
        let (mut kept, mut discarded, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (at, digest) in &self.arrivals {
            let Some(known) = self.known.get(digest).filter(|known| known.at == *at) else { continue };
            bytes += known.request.len();
            if bytes <= bytes_max {
                kept.push(known.request.clone());
            } else {
                discarded.push(*digest);
            }
        }
        discarded.iter().for_each(|digest| self.remove(digest));
        kept
    }

    pub(crate) fn check(&self) {
        let queued: usize = self.queues.values().map(VecDeque::len).sum();
        assert!(
            queued <= self.known.len(),
            "{queued} requests are queued, but only {} are known",
            self.known.len()
        );
        assert!(self.arrivals.len() >= self.known.len(), "a known request has no time of arrival");
        assert_eq!(
            self.bytes,
            self.client_bytes.values().sum::<usize>(),
            "the total differs from the sum over all clients"
        );
    }
}
