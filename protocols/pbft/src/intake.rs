//! Requests that wait for execution. Each client's requests are proposed in order of arrival, and clients take turns.

use std::collections::BTreeMap;

use qlab_bft::pool::{Place, Pool};
use qlab_bft::request::{ClientRequest, Room, room_beside};
use qlab_kernel::Time;
use qlab_kernel::knob::Knob;
use qlab_keys::Digest;

use crate::config::Config;

/// Requests of one client that a backup keeps.
const BACKUP_REQUESTS_MAX: Knob = Knob { usual: 64, tiny: 4 };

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
    /// Those in proposals or demands are not queued.
    known: Pool<Known>,
    client_bytes: BTreeMap<u16, usize>,
    client_requests: BTreeMap<u16, usize>,
    bytes: usize,
    /// The client whose request was taken last.
    turn: u16,
    arrivals: u64,
}

#[derive(Debug)]
struct Known {
    request: ClientRequest,
    at: Time,
    /// The number of its arrival.
    arrival: u64,
}

impl AsRef<ClientRequest> for Known {
    fn as_ref(&self) -> &ClientRequest {
        &self.request
    }
}

impl Backlog {
    pub(crate) fn add(&mut self, now: Time, request: ClientRequest, config: &Config) -> Added {
        if self.known.find(request.digest()).is_some() {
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
        *self.client_requests.entry(request.client()).or_default() += request.count();
        self.bytes += bytes;
        self.arrivals += 1;
        self.known.insert(Known { request, at: now, arrival: self.arrivals });
        Added::New
    }

    /// See [`Protocol::request_room`](qlab_kernel::Protocol::request_room).
    pub(crate) fn room(&self, config: &Config) -> usize {
        let fullest = self.client_bytes.values().copied().max().unwrap_or(0);
        room_beside(fullest, config.client_bytes_max).min(room_beside(self.bytes, config.intake_bytes_max))
    }

    /// Whether a backup keeps this request: see `relaying`.
    pub(crate) fn has_place_at_backup(&self, request: &ClientRequest) -> bool {
        self.client_requests.get(&request.client()).is_none_or(|count| *count < BACKUP_REQUESTS_MAX.get())
    }

    /// Discards the newest requests until a backup would keep the rest.
    pub(crate) fn shrink_for_backup(&mut self) {
        for place in self.by_arrival().into_iter().rev() {
            let request = &self.known[place].request;
            if self.client_requests[&request.client()] - request.count() >= BACKUP_REQUESTS_MAX.get() {
                let digest = *request.digest();
                self.remove(&digest);
            }
        }
    }

    fn by_arrival(&self) -> Vec<Place> {
        let mut places = Vec::from_iter(self.known.places());
        places.sort_unstable_by_key(|place| self.known[*place].arrival);
        places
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
        self.waiting() == 0
    }

    /// The bytes of each client's requests.
    #[cfg(feature = "simulation")]
    pub(crate) fn client_bytes(&self) -> impl Iterator<Item = usize> {
        self.client_bytes.values().copied()
    }

    /// Number of requests that wait to be proposed.
    pub(crate) fn waiting(&self) -> usize {
        self.known.queued()
    }

    /// Whether their encodings have at least so many bytes.
    pub(crate) fn fills(&self, bytes: usize) -> bool {
        self.known.queued_bytes() >= bytes
    }

    /// When the oldest of them arrived.
    pub(crate) fn oldest_waiting(&self) -> Option<Time> {
        self.known.fronts().map(|place| self.known[place].at).min()
    }

    /// The requests for the next entry, one from each client in turn: at least one, and as many as the limits allow.
    pub(crate) fn take(&mut self, mut room: Room) -> Vec<ClientRequest> {
        std::iter::from_fn(|| self.take_next_if(|next| room.take(next))).collect()
    }

    /// Takes the oldest queued request of the next client from its queue, if it `fits`.
    pub(crate) fn take_next_if(
        &mut self,
        fits: impl FnOnce(&ClientRequest) -> bool,
    ) -> Option<ClientRequest> {
        let place = self.known.fronts_after(self.turn).next()?;
        let request = Some(&self.known[place].request).filter(|request| fits(request))?.clone();
        self.turn = request.client();
        self.known.unqueue(place);
        Some(request)
    }

    /// Whether a request is in a proposal or demand.
    pub(crate) fn is_taken(&self, digest: &Digest) -> bool {
        self.known.find(digest).is_some_and(|place| !self.known.is_queued(place))
    }

    /// Number of requests in proposals or demands.
    pub(crate) fn in_flight(&self) -> usize {
        self.known.requests() - self.waiting()
    }

    /// The requests in proposals or demands.
    pub(crate) fn taken(&self) -> impl Iterator<Item = &ClientRequest> {
        self.known
            .places()
            .filter(|place| !self.known.is_queued(*place))
            .map(|place| &self.known[place].request)
    }

    /// Removes a request from its queue, because it is in a proposal.
    pub(crate) fn proposed(&mut self, digest: &Digest) {
        if let Some(place) = self.known.find(digest) {
            self.known.unqueue(place);
        }
    }

    /// Removes a request that was executed, or will not be.
    pub(crate) fn remove(&mut self, digest: &Digest) {
        let Some(place) = self.known.find(digest) else { return };
        let Known { request, .. } = self.known.remove(place);
        let client = request.client();
        self.bytes -= request.len();
        self.client_requests.entry(client).and_modify(|count| *count -= request.count());
        if let Some(bytes) = self.client_bytes.get_mut(&client) {
            *bytes -= request.len();
            if *bytes == 0 {
                self.client_bytes.remove(&client);
            }
        }
    }

    /// Removes and returns the queued requests for which `is_match` is true, each client's oldest first.
    pub(crate) fn withdraw(&mut self, is_match: impl Fn(&ClientRequest) -> bool) -> Vec<ClientRequest> {
        let waiting = self.known.fronts().flat_map(|front| self.known.queue_from(front)).map(Known::as_ref);
        let withdrawn: Vec<ClientRequest> = waiting.filter(|request| is_match(request)).cloned().collect();
        withdrawn.iter().for_each(|request| self.remove(request.digest()));
        withdrawn
    }

    /// Queues all requests again, in order of arrival: proposals and demands of the old view no longer count.
    pub(crate) fn requeue(&mut self) {
        self.by_arrival().into_iter().for_each(|place| self.known.enqueue(place));
    }

    pub(crate) fn check(&self) {
        let queued = self.waiting();
        assert!(
            queued <= self.known.requests(),
            "{queued} requests are queued, but only {} are known",
            self.known.requests()
        );
        assert_eq!(
            self.bytes,
            self.client_bytes.values().sum::<usize>(),
            "the total differs from the sum over all clients"
        );
    }
}
