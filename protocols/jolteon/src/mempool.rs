//! Requests that a replica has from their clients or by a relay, and has not executed.
//!
//! A replica *vouches* to all peers for a request that has waited for a status interval, and again in each interval. A request is
//! *confirmed* once 2f + 1 replicas have vouched. A replica forgets one that stays unconfirmed; its client retries. While all is well,
//! no request waits that long. Vouches serve three purposes, and agreement depends on none of them.
//!
//! - **Timers** run only for confirmed requests. So a request that at most f correct replicas have makes none of them time out. Byzantine
//!   vouches can confirm any other at a single replica: see `pacemaker`.
//! - **A MAC may be valid at only some replicas.** A replica also believes a request that f + 1 replicas vouch for. If it cannot
//!   authenticate a proposal, it makes all replicas *wary* for a while. They then vouch at once, and propose only confirmed requests. For
//!   these, f + 1 correct replicas have vouched to all, so all correct replicas vote. Later vouches displace earlier ones at all replicas
//!   alike, so a wary leader counts only those in the newer half of each table. Its peers still have them when they vote, unless a correct replica
//!   vouches for 32,768 requests meanwhile. The oldest requests of each client get new vouches in each interval, which must have fewer than that too.
//! - **Ticks of the lock service** have no client. Each replica makes the same tick when its own clock allows it, and vouches at once. A
//!   leader proposes it when it is confirmed. So a Byzantine leader cannot shorten a lease.
//!
//! **Rotating leaders echo a vouch.** A replica may need confirmations although its peers do not: see `outlines`. So a replica with few
//! requests vouches for one from a client as soon as it also has a peer's vouch of the last interval. An echo says only what the replica
//! would say an interval later. A timer may start sooner, but a leader has a whole timeout from the confirmation. A replica echoes only
//! if it has not yet vouched for its copy, so echoes end. The retry of an executed request gets no echo, for the reason given below.
//!
//! A Byzantine replica can keep rotating leaders wary or echoing, which costs a message delay and messages between all replicas.
//!
//! **A crashed leader stalls every rotation**, and a request to an idle cluster would wait up to two intervals before its timer starts. So
//! for one rotation after a TC, a replica vouches *early* for the request that is first in turn. That costs about one message to each peer
//! for a block. If 2f + 1 replicas choose the same request, their timers start at once, and otherwise after the usual wait. A leader still has a
//! whole timeout from the confirmation. The retry of an executed request gets no early vouch: the vouches for its first copy would confirm
//! it at a single replica. One that has skipped the request with a snapshot cannot tell, and may time out alone in one view.
//!
//! **A stable leader gets a request before it is blamed for it.** A timer starts only if 2f peers have vouched in the last two
//! intervals. The replica then vouches and *relays* the request to all peers, and again in each interval. A peer takes it if f + 1
//! replicas have vouched in the last four, and vouches itself. While a message takes less than an interval, every correct peer has such
//! vouches from f + 1 correct replicas. So all follow and the leader confirms the request, as in Bracha's broadcast. The timeout must
//! cover these two message delays and a commit.
//!
//! Vouches that a fault has delayed look fresh, although their senders may have forgotten the request. So a replica blames a stable leader
//! only if the vouches are still fresh when the timer ends. For a censored request they are, because correct peers answer each relay.
//! That assumes that no replica vouches for 65,536 requests in one interval, which would displace its earlier vouches.
//!
//! A relayed proof may be corrupt, so a leader proposes such a request only when it is confirmed, or when the client's own copy has
//! replaced it. A relayed request needs no room in the client's share, because a replica keeps only the latest one of each peer, and the
//! one for which its own timer runs. It ignores a peer's relays beyond 256 in an interval.
//!
//! None of this is durable. A replica that has restarted lacks the earlier vouches and may refuse a relay, which can cost a view.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use qlab_bft::pool::{Place, Pool};
use qlab_bft::request::{ClientRequest, room_beside};
use qlab_kernel::knob::Knob;
use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_keys::Digest;

/// Number of clients that can use their whole share at the same time.
const FULL_SHARES: Knob = Knob { usual: 8, tiny: 1 };

#[derive(Debug, Default)]
pub(crate) struct Mempool {
    /// All of them are queued.
    requests: Pool<Waiting>,
    /// The bytes that each client has sent itself, if any.
    client_bytes: BTreeMap<u16, usize>,
    /// Confirmed requests for which a timer may start, by client and arrival.
    awaitable: BTreeMap<(u16, u64), Place>,
    /// The latest relay of each peer, and the request of this replica's latest timer.
    awaited_by: BTreeMap<NodeId, Digest>,
    arrivals: u64,
    bytes: usize,
}

#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) request: ClientRequest,
    pub(crate) since: Time,
    /// The number of its arrival.
    arrival: u64,
    pub(crate) is_relayed: bool,
    pub(crate) is_confirmed: bool,
    /// When this replica first vouched or the request was last confirmed, and the peers that have vouched since.
    vouched: Option<(Time, NodeSet)>,
}

impl AsRef<ClientRequest> for Waiting {
    fn as_ref(&self) -> &ClientRequest {
        &self.request
    }
}

impl Mempool {
    /// The size of its requests.
    pub(crate) const fn bytes(&self) -> usize {
        self.requests.queued_bytes()
    }

    /// Returns false if there is no room. The first request of a client always has room, so faulty clients cannot exclude it.
    pub(crate) fn add(&mut self, now: Time, request: ClientRequest, client_bytes_max: usize) -> bool {
        let of_client = self.client_bytes.entry(request.client()).or_default();
        if *of_client >= client_bytes_max
            || *of_client > 0 && self.bytes >= client_bytes_max.saturating_mul(FULL_SHARES.get())
        {
            return false;
        }
        self.bytes += request.len();
        *of_client += request.len();
        if let Some(waiting) = self.get_mut(request.digest()) {
            assert!(waiting.is_relayed, "a client's copy is added only once");
            (waiting.request, waiting.is_relayed) = (request, false);
        } else {
            self.insert(now, request, false);
        }
        true
    }

    /// See [`Protocol::request_room`](qlab_kernel::Protocol::request_room).
    pub(crate) fn room(&self, client_bytes_max: usize) -> usize {
        let fullest = self.client_bytes.values().copied().max().unwrap_or(0);
        let of_all = room_beside(self.bytes, client_bytes_max.saturating_mul(FULL_SHARES.get()));
        room_beside(fullest, client_bytes_max).min(of_all)
    }

    pub(crate) fn add_relayed(&mut self, now: Time, from: NodeId, request: ClientRequest) {
        self.keep_for(from, *request.digest());
        if !self.contains(request.digest()) {
            self.insert(now, request, true);
        }
    }

    /// Keeps the request that a replica awaits, in place of its previous one.
    pub(crate) fn keep_for(&mut self, replica: NodeId, digest: Digest) {
        if let Some(previous) = self.awaited_by.insert(replica, digest)
            && !self.awaited_by.values().any(|awaited| *awaited == previous)
            && !self.has_from_client(&previous)
        {
            self.remove(&previous);
        }
    }

    fn insert(&mut self, now: Time, request: ClientRequest, is_relayed: bool) {
        self.arrivals += 1;
        let arrival = self.arrivals;
        self.requests.insert(Waiting {
            request,
            since: now,
            arrival,
            is_relayed,
            is_confirmed: false,
            vouched: None,
        });
    }

    /// Returns whether the request was here.
    pub(crate) fn remove(&mut self, digest: &Digest) -> bool {
        let Some(place) = self.requests.find(digest) else { return false };
        let Waiting { request, arrival, is_relayed, .. } = self.requests.remove(place);
        if !is_relayed {
            let of_client = self.client_bytes.get_mut(&request.client()).expect("a client's copy is counted");
            self.bytes -= request.len();
            *of_client -= request.len();
            if *of_client == 0 {
                self.client_bytes.remove(&request.client());
            }
        }
        self.awaitable.remove(&(request.client(), arrival));
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    /// The requests that they count as.
    pub(crate) const fn requests(&self) -> usize {
        self.requests.requests()
    }

    /// The bytes that each client has sent itself.
    #[cfg(feature = "simulation")]
    pub(crate) fn client_bytes(&self) -> impl Iterator<Item = usize> {
        self.client_bytes.values().copied()
    }

    pub(crate) fn contains(&self, digest: &Digest) -> bool {
        self.requests.find(digest).is_some()
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<&ClientRequest> {
        self.requests.get(digest).map(|waiting| &waiting.request)
    }

    pub(crate) fn is_confirmed(&self, digest: &Digest) -> bool {
        self.requests.get(digest).is_some_and(|waiting| waiting.is_confirmed)
    }

    pub(crate) fn has_from_client(&self, digest: &Digest) -> bool {
        self.requests.get(digest).is_some_and(|waiting| !waiting.is_relayed)
    }

    /// Whether the request is here from its client, and this replica has not vouched for it since.
    pub(crate) fn lacks_own_vouch(&self, digest: &Digest) -> bool {
        self.requests.get(digest).is_some_and(|waiting| !waiting.is_relayed && waiting.vouched.is_none())
    }

    /// The requests that `qualify`, one of each client in turn, beginning after client `last`. A client's oldest comes first.
    pub(crate) fn in_turn(
        &self,
        last: u16,
        qualify: impl Fn(&Waiting) -> bool,
    ) -> impl Iterator<Item = &ClientRequest> {
        let mut turns: VecDeque<_> =
            self.requests.fronts_after(last).map(|front| self.requests.queue_from(front)).collect();
        std::iter::from_fn(move || {
            loop {
                let mut queue = turns.pop_front()?;
                if let Some(waiting) = queue.find(|waiting| qualify(waiting)) {
                    turns.push_back(queue);
                    return Some(&waiting.request);
                }
            }
        })
    }

    /// The request with which the vouches of each interval begin.
    pub(crate) fn first(&self) -> Option<&ClientRequest> {
        self.requests.fronts_after(0).next().map(|front| &self.requests[front].request)
    }

    /// The oldest confirmed request of the next client after `last`. One that is not fresh is left out until it is confirmed again.
    pub(crate) fn next_to_await(
        &mut self,
        last: u16,
        mut is_fresh: impl FnMut(&Digest) -> bool,
    ) -> Option<&ClientRequest> {
        loop {
            let (&(client, arrival), &place) =
                self.awaitable.range((last, u64::MAX)..).next().or(self.awaitable.first_key_value())?;
            let request = &self.requests[place].request;
            if is_fresh(request.digest()) {
                return Some(request);
            }
            self.awaitable.remove(&(client, arrival));
        }
    }

    /// Notes that this replica vouches for a request. Returns whether it does so for the first time.
    pub(crate) fn vouch(&mut self, now: Time, digest: &Digest) -> bool {
        let first = self.get_mut(digest).filter(|waiting| waiting.vouched.is_none());
        first.map(|waiting| waiting.vouched = Some((now, NodeSet::EMPTY))).is_some()
    }

    /// Counts the vouches of peers, if this replica has vouched itself. `needed` of them confirm the request.
    pub(crate) fn count(&mut self, now: Time, digest: &Digest, peers: NodeSet, needed: usize) {
        let Some(place) = self.requests.find(digest) else { return };
        let Waiting { request, arrival, vouched: Some((at, vouchers)), is_confirmed, .. } =
            &mut self.requests[place]
        else {
            return;
        };
        *vouchers = vouchers.union(peers);
        if vouchers.len() >= needed {
            (*at, *vouchers, *is_confirmed) = (now, NodeSet::EMPTY, true);
            self.awaitable.insert((request.client(), *arrival), place);
        }
    }

    /// Forgets the requests that have not been confirmed for this long.
    pub(crate) fn expire(&mut self, now: Time, age: Duration) {
        let is_old = |waiting: &Waiting| waiting.vouched.is_some_and(|(at, _)| at + age <= now);
        let old: Vec<Digest> = self.in_turn(0, is_old).map(|request| *request.digest()).collect();
        old.iter().for_each(|digest| _ = self.remove(digest));
    }

    fn get_mut(&mut self, digest: &Digest) -> Option<&mut Waiting> {
        self.requests.find(digest).map(|place| &mut self.requests[place])
    }
}
