//! Requests from clients, and the vouches for them. The reasons are in `mempool`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use qlab_bft::lately::{Lately, Opinions};
use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Refusal, Request, Ticket, Time};
use qlab_keys::{Authentication, Digest};
use qlab_machines::service::INTERNAL_SESSION;

use crate::Jolteon;
use crate::block::body_bytes_max;
use crate::config::{KEPT_TIMEOUTS, Leader};
use crate::message::{ITEMS_MAX, Message};
use crate::outlines::Lateness;

const ITEMS_KNOB: Knob = Knob { usual: ITEMS_MAX, tiny: 8 };

/// Round timeouts for which a replica stays wary, for each replica of the cluster. Crashed leaders cost less than one.
const WARY_TIMEOUTS: u32 = 4;
/// Status intervals for which a vouch supports a timer.
pub(crate) const TIMER_INTERVALS: u32 = 2;
/// Status intervals for which a vouch supports a relay. The vouch and the relay may each take one to arrive.
const RELAY_INTERVALS: u32 = TIMER_INTERVALS + 2;

#[derive(Debug, Default)]
pub(crate) struct Intake {
    /// A request may arrive after the block that contains it.
    executed: Lately,
    /// All requests that were executed lately, if leaders rotate.
    retired: Lately,
    vouches: Opinions,
    /// The requests for which this replica vouches at the end of the burst.
    to_vouch: Vec<Digest>,
    /// When a peer last vouched for any request.
    peer_vouched_at: Option<Time>,
    wary_until: Option<Time>,
    /// The relays of each peer in this status interval.
    relays: BTreeMap<NodeId, usize>,
    pub(crate) lateness: Lateness,
}

impl Intake {
    pub(crate) const fn is_wary(&self) -> bool {
        self.wary_until.is_some()
    }

    /// The replicas that have vouched less than `memory` ago.
    pub(crate) fn vouchers(&mut self, now: Time, digest: &Digest, memory: Duration) -> NodeSet {
        self.vouches.within(now, digest, memory)
    }

    /// Whether a leader proposes this request only when it is confirmed.
    pub(crate) const fn needs_vouches(&self, request: &ClientRequest) -> bool {
        self.is_wary() || self.lateness.is_high || is_tick(request)
    }
}

/// Whether a request is in the session of the replicas. Hosts accept no such request from a client.
pub(crate) const fn is_tick(request: &ClientRequest) -> bool {
    request.client() == INTERNAL_SESSION.owner()
}

impl Jolteon {
    pub(crate) fn on_request(
        &mut self,
        now: Time,
        ticket: Ticket,
        request: Request,
        proof: Bytes,
        effects: &mut Effects<Self>,
    ) {
        // A request with an invalid proof is not answered, because its client is unknown.
        let is_authentic =
            |request: &ClientRequest| is_tick(request) || self.authenticator.is_proved(request);
        let Some(request) = ClientRequest::new(request, proof).filter(is_authentic) else { return };
        self.intake.lateness.note_arrival(now, request.digest(), self.config.round_timeout);
        let batch = request.batch().clone();
        if !self.admit(now, request) {
            effects.refuse(ticket, batch, Refusal::Busy);
        } else if self.config.leader == Leader::Stable && !self.leads() && !self.intake.is_wary() {
            // A client that is told no leader sends its requests to all replicas.
            effects.refuse(ticket, batch, Refusal::NotLeader(Some(self.round_leader())));
        }
    }

    /// Returns false if there is no room for the request.
    fn admit(&mut self, now: Time, request: ClientRequest) -> bool {
        let digest = *request.digest();
        // A retry is executed again, for its answer. A stable leader must not ignore one for which its peers would blame it.
        if !self.is_stable_leader() && self.is_late(now, &digest) || self.mempool.has_from_client(&digest) {
            return true;
        }
        let is_urgent = self.intake.is_wary() || is_tick(&request);
        let is_added = request.len() <= body_bytes_max(self.quorum)
            && self.mempool.add(now, request, self.config.client_bytes_max);
        if !is_added {
            return false;
        }
        if is_urgent
            || self.intake.lateness.is_high && !self.is_retired(now, &digest)
            || self.must_echo(now, &digest)
        {
            self.intake.to_vouch.push(digest);
        }
        true
    }

    /// Whether this replica joins a peer's vouch. A vouch lets a request expire, and a replica renews only so many.
    /// If the mempool outgrows that number after an echo, the request may expire, and its client sends it again.
    fn must_echo(&mut self, now: Time, digest: &Digest) -> bool {
        let interval = self.config.status_interval;
        self.config.leader == Leader::Rotating
            && self.intake.peer_vouched_at.is_some_and(|at| now < at + interval)
            && self.mempool.len() <= ITEMS_KNOB.get()
            && self.mempool.lacks_own_vouch(digest)
            && !self.intake.vouchers(now, digest, interval).is_empty()
            && !self.is_retired(now, digest)
    }

    /// Whether a request was executed lately. The vouches for its first copy would confirm a retry at a single replica.
    fn is_retired(&mut self, now: Time, digest: &Digest) -> bool {
        self.intake.retired.contains(now, digest, self.late_for())
    }

    fn is_late(&mut self, now: Time, digest: &Digest) -> bool {
        self.intake.executed.contains(now, digest, self.late_for())
    }

    /// How long an executed request is not taken again. By then the earlier vouches for it support no relay.
    fn late_for(&self) -> Duration {
        self.config.round_timeout.max(self.config.status_interval * (RELAY_INTERVALS + 2))
    }

    pub(crate) fn on_relay(&mut self, now: Time, from: NodeId, request: ClientRequest) {
        let relays = self.intake.relays.entry(from).or_default();
        *relays += 1;
        if *relays > self.config.relays_max {
            return;
        }
        let digest = *request.digest();
        let vouchers = self.intake.vouchers(now, &digest, self.config.status_interval * RELAY_INTERVALS);
        let is_wanted = self.config.leader == Leader::Stable && vouchers.len() >= self.quorum.weak();
        if is_wanted && request.len() <= body_bytes_max(self.quorum) && !self.is_late(now, &digest) {
            self.mempool.add_relayed(now, from, request);
            self.intake.to_vouch.push(digest);
        }
    }

    /// Ends the wait for executed requests. A rotating leader need only remember those that have yet to arrive.
    pub(crate) fn retire(&mut self, now: Time, requests: &Requests) {
        let rotates = self.config.leader == Leader::Rotating;
        for digest in requests.iter().map(ClientRequest::digest) {
            if !self.mempool.remove(digest) && rotates {
                self.intake.executed.add(now, *digest);
            }
        }
        let memory = self.late_for();
        let all = if rotates { &mut self.intake.retired } else { &mut self.intake.executed };
        all.add_entry(now, requests, memory);
    }

    /// Whether a request comes from its client, whatever the proof of a copy says.
    pub(crate) fn is_vouched_for(&self, digest: &Digest) -> bool {
        self.mempool.contains(digest) || self.intake.vouches.of(digest).len() >= self.quorum.weak()
    }

    /// Whether a wary leader has 2f + 1 vouches for a confirmed request that last until its peers vote: see `mempool`.
    pub(crate) fn has_vouches_left(&self, request: &ClientRequest) -> bool {
        !self.intake.is_wary()
            || self.intake.vouches.lasting(request.digest()).len() >= self.quorum.certificate()
    }

    pub(crate) fn on_vouch(&mut self, now: Time, from: NodeId, requests: &[Digest]) {
        self.intake.peer_vouched_at = Some(now);
        for digest in requests {
            self.intake.vouches.add(now, from, *digest);
            if self.must_echo(now, digest) {
                self.intake.to_vouch.push(*digest);
            }
            self.mempool.count(now, digest, NodeSet::from_iter([from]), 2 * self.quorum.faulty());
        }
    }

    /// A signature is valid at all replicas or at none, so only MACs give a reason. A stable leader ignores it: its clients send
    /// to no peer that could vouch, and if its block stalls, its successor is wary.
    pub(crate) fn become_wary(&mut self, now: Time) {
        let until = now + self.current_timeout() * WARY_TIMEOUTS * self.seat.members.len() as u32;
        if self.config.authentication == Authentication::Macs
            && !self.is_stable_leader()
            && self.intake.wary_until.replace(until).is_none()
        {
            self.vouch_for_oldest(|_| true);
        }
    }

    /// Called in each status interval.
    pub(crate) fn review_requests(&mut self, now: Time) {
        self.intake.wary_until.take_if(|until| *until <= now);
        self.intake.relays.clear();
        self.intake.lateness.decay(now, self.mempool.len(), &self.config);
        self.mempool.expire(now, self.config.round_timeout * KEPT_TIMEOUTS);
        let interval = self.config.status_interval;
        self.vouch_for_oldest(|since| since + interval <= now);
    }

    fn vouch_for_oldest(&mut self, is_due: impl Fn(Time) -> bool) {
        let oldest = self.mempool.in_turn(0, |waiting| is_due(waiting.since)).take(ITEMS_KNOB.get());
        self.intake.to_vouch.extend(oldest.map(ClientRequest::digest));
    }

    fn vouch_early(&mut self, now: Time) {
        if let Some(digest) = self.mempool.first().map(|request| *request.digest())
            && !self.intake.vouches.of(&digest).contains(self.seat.me)
            && !self.is_retired(now, &digest)
        {
            self.intake.to_vouch.push(digest);
        }
    }

    pub(crate) fn send_vouches(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.intake.to_vouch.is_empty() && self.expects_timeouts() {
            self.vouch_early(now);
        }
        let mut requests = std::mem::take(&mut self.intake.to_vouch);
        // Several peers may have vouched for one request in this burst.
        requests.sort_unstable();
        requests.dedup();
        for digest in &requests {
            if self.mempool.vouch(now, digest) {
                let earlier = self.intake.vouches.within(now, digest, self.config.status_interval);
                self.mempool.count(now, digest, earlier.without(self.seat.me), 2 * self.quorum.faulty());
            }
            // A leader may count on this vouch after the request has left the mempool.
            self.intake.vouches.add(now, self.seat.me, *digest);
        }
        for requests in requests.chunks(ITEMS_KNOB.get()) {
            self.tell_all(&Message::Vouch { requests: requests.to_vec() }, effects);
        }
    }
}
