//! Requests that wait for execution. Each client's requests are proposed in order of arrival, and clients take turns.

use std::collections::{BTreeMap, HashMap, VecDeque};

use qlab_kernel::Time;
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

/// Requests that this replica has from their clients and has not executed yet, with a limit in bytes for each client and in total.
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
    /// Whether it is in its client's queue, and not in a proposal or demand.
    queued: bool,
}

impl Backlog {
    pub(crate) fn add(&mut self, now: Time, request: ClientRequest, config: &Config) -> Added {
        if self.known.contains_key(request.digest()) {
            return Added::Known;
        }
        let bytes = request.len();
        let of_client = self.client_bytes.entry(request.client()).or_default();
        // The first request of a client always has room. Otherwise faulty clients could hide from a backup that the primary censors it.
        let is_full =
            self.bytes + bytes > config.intake_bytes_max || *of_client + bytes > config.client_bytes_max;
        if is_full && *of_client > 0 {
            return Added::Full;
        }
        *of_client += bytes;
        self.bytes += bytes;
        self.arrivals.push_back((now, *request.digest()));
        self.queues.entry(request.client()).or_default().push_back(*request.digest());
        let known = Known { request, at: now, queued: true };
        self.known.insert(*known.request.digest(), known);
        Added::New
    }

    /// Discards all requests: they were executed elsewhere, or their clients will retry.
    pub(crate) fn forget_all(&mut self) {
        *self = Self { turn: self.turn, ..Self::default() };
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<&ClientRequest> {
        self.known.get(digest).map(|known| &known.request)
    }

    /// Whether the request is here with the same proof.
    pub(crate) fn has_copy(&self, request: &ClientRequest) -> bool {
        self.get(request.digest()).is_some_and(|known| known.proof() == request.proof())
    }

    /// Whether no request waits to be proposed.
    pub(crate) fn is_idle(&self) -> bool {
        self.queues.is_empty()
    }

    /// The bytes of each client's requests.
    #[cfg(feature = "simulation")]
    pub(crate) fn client_bytes(&self) -> impl Iterator<Item = usize> {
        self.client_bytes.values().copied()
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

    /// The requests for the next entry, one from each client in turn: at least one, and as many as fit into `bytes_max`.
    pub(crate) fn take(&mut self, bytes_max: usize) -> Vec<ClientRequest> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while taken.len() < REQUESTS_MAX
            && let Some(request) = self.take_next_if(|next| bytes == 0 || bytes + next.len() <= bytes_max)
        {
            bytes += request.len();
            taken.push(request);
        }
        taken
    }

    /// Takes the oldest queued request of the next client from its queue, if it `fits`.
    pub(crate) fn take_next_if(&mut self, fits: impl Fn(&ClientRequest) -> bool) -> Option<ClientRequest> {
        let (client, digest) = self.front()?;
        let known = self.known.get_mut(&digest).expect("every queued request is known");
        let request = fits(&known.request).then(|| known.request.clone())?;
        known.queued = false;
        self.turn = client;
        self.unqueue(client, &digest);
        Some(request)
    }

    /// Whether a request is in a proposal or demand.
    pub(crate) fn is_taken(&self, digest: &Digest) -> bool {
        self.known.get(digest).is_some_and(|known| !known.queued)
    }

    /// The requests in proposals or demands, oldest first.
    pub(crate) fn taken(&self) -> impl Iterator<Item = &ClientRequest> {
        let known = self.arrivals.iter().filter_map(|(_, digest)| self.known.get(digest));
        known.filter(|known| !known.queued).map(|known| &known.request)
    }

    /// The oldest queued request of the next client.
    fn front(&self) -> Option<(u16, Digest)> {
        let after = self.turn.checked_add(1).and_then(|next| self.queues.range(next..).next());
        let (client, queue) = after.or_else(|| self.queues.iter().next())?;
        Some((*client, *queue.front().expect("empty queues are removed")))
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
            // Mostly the oldest one.
            queue.iter().position(|waiting| waiting == digest).and_then(|place| queue.remove(place));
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

    /// Queues all requests again, in order of arrival: proposals and demands of the old view no longer count.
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

    pub(crate) fn check(&self) {
        let queued = self.waiting();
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
