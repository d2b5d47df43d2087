//! Client authentication that involves several replicas: which requests may be proposed and accepted.
//!
//! A client that shares a key with each replica can send an authenticator that is valid at some replicas and invalid at others
//! (Clement et al., "Making Byzantine Fault Tolerant Systems Tolerate Byzantine Faults", NSDI '09: the "big MAC" attack). Here, a
//! replica accepts a request with an invalid authenticator if f + 1 replicas support it.
//!
//! If fewer do, the entry stalls and the view changes. The client is then in bad standing at every replica where its proof was
//! invalid, and at the primary, which received doubts from f + 1 replicas. As primary, such a replica proposes a request of this
//! client only after f + 1 other replicas have vouched for it. A request that any replica doubts gets an entry of its own. The
//! attack therefore costs at most one view for each primary.
//!
//! While a primary withholds a request, it answers each voucher with a doubt. A backup that holds a doubted request relays it to
//! all peers, and they vouch or doubt. It dismisses the request at f + 1 doubts, the primary's included, and then forgets who
//! doubted. Otherwise the doubt of an earlier, correct primary would let a Byzantine one censor the request for ever.
//!
//! These messages end when clients stop sending. A relay causes only a vouch or a doubt, and a vouch only a doubt. A doubt causes a
//! relay only once while the request is in the backlog, and only its client can bring a dismissed request back. All other relays
//! follow a timer or a view change. None of this depends on the table of withheld requests, which may overflow. A backup remembers
//! the last 65,536 dismissed requests. It has authenticated them, as those in its backlog, so it doubts no copy of either.
//!
//! A Byzantine primary can corrupt the proof of a correct client. Such a client is cleared when the same request is executed.
//!
//! Two attacks remain. A Byzantine replica that doubts every request prevents requests from sharing entries. With MACs and f ≥ 2,
//! Byzantine replicas can vouch for a request and then not support its entry, which costs a view each time. More vouchers would
//! prevent that, but then a request could get neither enough vouchers nor enough doubts.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use qlab_kernel::{Effects, NodeId, NodeSet, Refusal, Request, Ticket, Time};
use qlab_keys::{Authentication, Claim, Digest, SIGNATURE_BYTES, Signature, Signer};
use qlab_parts::SharedTable;

use crate::Pbft;
use crate::intake::Added;
use crate::lately::Lately;
use crate::message::Message;
use crate::request::{ClientRequest, Requests};

/// Maximum bytes of withheld requests. Beyond that, the client that uses the most space loses its oldest request.
const WITHHELD_BYTES_MAX: usize = 16 << 20;
/// Bytes that a withheld request counts for in addition to its own. This limits their number to 1024.
const WITHHELD_OVERHEAD_BYTES: usize = 16 << 10;
/// Maximum bytes of requests that a backup relays to a new primary. Clients retry the rest.
const HAND_OVER_BYTES: usize = 1 << 20;

/// Standing of the clients, and of single requests.
#[derive(Debug)]
pub(crate) struct Standing {
    /// Clients in bad standing, each with a request whose proof was valid at one replica and invalid at another.
    bad: BTreeMap<u16, Digest>,
    /// Clients that were cleared. Each is cleared only once: otherwise a faulty client could stall another view each time.
    cleared: BTreeSet<u16>,
    withheld: SharedTable<Digest, Withheld>,
    /// Requests that this replica, as a backup, has authenticated and does not wait for: f + 1 peers doubted them, or
    /// there was no room.
    dismissed: Lately,
}

/// A request that the primary proposes once enough replicas have vouched for it.
#[derive(Debug)]
struct Withheld {
    request: ClientRequest,
    vouchers: NodeSet,
}

impl Default for Standing {
    fn default() -> Self {
        let withheld = SharedTable::new(WITHHELD_BYTES_MAX);
        Self { bad: BTreeMap::new(), cleared: BTreeSet::new(), withheld, dismissed: Lately::default() }
    }
}

impl Standing {
    /// Withholds a request. Returns false if it is withheld already; then it keeps its vouchers.
    fn withhold(&mut self, request: &ClientRequest) -> bool {
        let (client, digest) = (request.client(), *request.digest());
        if self.withheld.get(&digest).is_some() {
            return false;
        }
        let weight = WITHHELD_OVERHEAD_BYTES + request.len();
        while self.withheld.make_room(client, weight).is_some() {}
        let withheld = Withheld { request: request.clone(), vouchers: NodeSet::EMPTY };
        self.withheld.insert(client, digest, weight, withheld);
        true
    }

    pub(crate) fn is_bad(&self, client: u16) -> bool {
        self.bad.contains_key(&client)
    }

    /// The request was executed, so enough replicas have accepted it. If its client is in bad standing because of it, the client is
    /// cleared: a Byzantine primary may have corrupted its proof.
    pub(crate) fn clear(&mut self, request: &ClientRequest) {
        let (client, digest) = (request.client(), request.digest());
        self.withheld.remove(digest);
        if self.bad.get(&client) == Some(digest) && self.cleared.insert(client) {
            self.bad.remove(&client);
        }
    }

    /// The request, if it is withheld and `enough` replicas have vouched for it.
    fn vouched(&self, digest: &Digest, enough: usize) -> Option<&ClientRequest> {
        let withheld = self.withheld.get(digest)?;
        (withheld.vouchers.len() >= enough).then_some(&withheld.request)
    }
}

impl Pbft {
    /// Whether this replica, as primary, proposes the client's requests only after other replicas have vouched for them.
    #[must_use]
    pub fn is_in_bad_standing(&self, client: u16) -> bool {
        self.standing.is_bad(client)
    }

    pub(crate) fn on_request(
        &mut self,
        now: Time,
        ticket: Ticket,
        request: Request,
        proof: Bytes,
        effects: &mut Effects<Self>,
    ) {
        let (Request::Write(batch) | Request::Read(batch)) = request.clone();
        if self.config.unordered_reads && proof.is_empty() && matches!(request, Request::Read(_)) {
            // Only requests that other replicas see need a proof. The connection has authenticated the client to this one.
            self.answer_unordered(ticket, batch, effects);
            return;
        }
        let request = ClientRequest::new(request, proof);
        // A request with an invalid proof is not answered, because its client is unknown.
        let Some(request) = request.filter(|request| self.is_proved(request)) else { return };
        if self.is_primary() {
            if self.take_as_primary(now, request, None, effects) == Added::Full {
                effects.refuse(ticket, batch, Refusal::Busy);
            }
            return;
        }
        let primary = self.active.then(|| self.quorum.primary(self.view));
        if self.done.contains(now, request.digest(), self.config.view_timeout) {
            // The request was executed, and its reply was lost or is on its way. The client retries at the primary, which has it
            // executed again.
            effects.refuse(ticket, batch, Refusal::NotLeader(primary));
            return;
        }
        let added = self.backlog.add(now, request.clone(), &self.config);
        if added == Added::Full {
            effects.refuse(ticket, batch, Refusal::Busy);
            return;
        }
        // The client's copy is relayed each time: the proof of the one in the backlog may have been corrupted.
        self.backlog.relay_once(request.digest());
        self.relay_to_all(&request, effects);
        effects.refuse(ticket, batch, Refusal::NotLeader(primary));
    }

    /// Relays a request to all peers, so that they check its proof.
    pub(crate) fn relay_to_all(&self, request: &ClientRequest, effects: &mut Effects<Self>) {
        for peer in self.seat.peers().iter() {
            // Early: the client made the request, and relaying it promises nothing.
            effects.send_early(peer, Message::Relay(request.clone()));
        }
    }

    pub(crate) fn on_relay(
        &mut self,
        now: Time,
        from: NodeId,
        request: ClientRequest,
        effects: &mut Effects<Self>,
    ) {
        let digest = *request.digest();
        if self.done.contains(now, &digest, self.config.view_timeout) {
            return;
        }
        if self.is_primary() {
            self.take_as_primary(now, request, Some(from), effects);
        } else if !self.is_authenticated(&digest) && !self.is_proved(&request) {
            effects.send_early(from, Message::Doubt { request: digest });
        } else {
            // The proof is valid even if the request is not kept.
            if !self.standing.dismissed.remembers(&digest)
                && self.backlog.add(now, request, &self.config) == Added::Full
            {
                self.standing.dismissed.add(now, digest);
            }
            if self.active {
                // Early, like the doubt above: an opinion about a request is no vote on an entry.
                effects.send_early(self.quorum.primary(self.view), Message::Vouch { request: digest });
            }
        }
    }

    /// Queues a request for proposal. If its proof is invalid here or its client is in bad standing, other replicas must vouch
    /// for it first. `voucher` relayed the request; without one, it came from the client, and its proof has been found valid.
    fn take_as_primary(
        &mut self,
        now: Time,
        request: ClientRequest,
        voucher: Option<NodeId>,
        effects: &mut Effects<Self>,
    ) -> Added {
        let is_proved = voucher.is_none() || self.is_proved(&request);
        if is_proved && !self.standing.is_bad(request.client()) {
            return self.backlog.add(now, request, &self.config);
        }
        let digest = *request.digest();
        let is_new = self.standing.withhold(&request);
        match voucher {
            Some(voucher) => self.on_vouch(now, voucher, digest, effects),
            None if is_new => self.relay_to_all(&request, effects),
            None => _ = self.take_if_vouched(now, &digest),
        }
        Added::Known
    }

    /// Queues a withheld request if enough replicas have vouched for it, and returns whether they have.
    fn take_if_vouched(&mut self, now: Time, digest: &Digest) -> bool {
        let vouched = self.standing.vouched(digest, self.quorum.weak());
        vouched.map(|request| self.backlog.add(now, request.clone(), &self.config)).is_some()
    }

    pub(crate) fn on_vouch(&mut self, now: Time, from: NodeId, digest: Digest, effects: &mut Effects<Self>) {
        if !self.is_primary() {
            return;
        }
        let Some(withheld) = self.standing.withheld.get_mut(&digest) else { return };
        withheld.vouchers.insert(from);
        if !self.take_if_vouched(now, &digest) {
            // Early: an opinion about a request is no vote on an entry.
            effects.send_early(from, Message::Doubt { request: digest });
        }
    }

    /// A peer finds the proof of a request invalid. If f + 1 peers do, one of them is correct: the fault lies with the client or
    /// with the replica that relayed the request.
    pub(crate) fn on_doubt(&mut self, now: Time, from: NodeId, digest: Digest, effects: &mut Effects<Self>) {
        let Some((client, doubters)) = self.backlog.doubt(&digest, from) else { return };
        let is_refuted = doubters >= self.quorum.weak();
        if self.is_primary() {
            // Only the first time: otherwise each further doubt would ask all peers again.
            if is_refuted && self.standing.bad.insert(client, digest).is_none() {
                self.withhold(effects);
            }
        } else if is_refuted {
            self.backlog.remove(&digest);
            self.standing.dismissed.add(now, digest);
        } else if let Some(request) = self.backlog.relay_once(&digest) {
            self.relay_to_all(&request, effects);
        }
    }

    /// Withdraws all queued requests of clients in bad standing until other replicas have vouched for them.
    fn withhold(&mut self, effects: &mut Effects<Self>) {
        let (standing, enough) = (&self.standing, self.quorum.weak());
        let is_open = |request: &ClientRequest| {
            standing.is_bad(request.client()) && standing.vouched(request.digest(), enough).is_none()
        };
        for request in self.backlog.withdraw(is_open) {
            self.relay_to_all(&request, effects);
            self.standing.withhold(&request);
        }
    }

    /// The requests of a proposal whose proofs are invalid here.
    pub(crate) fn doubts(&self, requests: &Requests) -> Vec<Digest> {
        let is_unknown = |request: &&ClientRequest| !self.is_authenticated(request.digest());
        let unknown: Vec<&ClientRequest> = requests.iter().filter(is_unknown).collect();
        let verdicts = match self.config.authentication {
            Authentication::Macs => unknown.iter().map(|request| self.is_proved(request)).collect(),
            Authentication::Signatures => {
                self.verify_all(&unknown.iter().map(|request| signed(request)).collect::<Vec<_>>())
            }
        };
        let doubted = unknown.into_iter().zip(verdicts).filter(|(_, good)| !good);
        doubted.map(|(request, _)| *request.digest()).collect()
    }

    /// Whether the request is in the backlog or dismissed. Then it is not checked again: its proof was valid here, or f + 1 replicas
    /// vouched for it. The proof of another copy may have been corrupted since.
    fn is_authenticated(&self, digest: &Digest) -> bool {
        self.backlog.get(digest).is_some() || self.standing.dismissed.remembers(digest)
    }

    fn is_proved(&self, request: &ClientRequest) -> bool {
        self.count_proof();
        let Self { seat, config, .. } = self;
        let (client, digest, proof) = (request.client(), request.digest(), request.proof());
        config.keys.proves(seat.me, config.authentication, client, digest, proof)
    }

    /// Puts clients in bad standing whose invalid proofs stalled the view that ends.
    pub(crate) fn mark_bad_clients(&mut self) {
        let doubted = self.slots.after(self.executed).filter_map(|(_, slot)| slot.doubted.as_ref());
        let mut blamed = Vec::new();
        for doubted in doubted {
            let doubts = self.doubts(&doubted.requests);
            let requests = doubted.requests.iter().filter(|request| doubts.contains(request.digest()));
            blamed.extend(requests.map(|request| (request.client(), *request.digest())));
        }
        self.standing.bad.extend(blamed);
    }

    /// After a view change, the new primary queues its waiting requests again; a backup relays its own to the new primary.
    pub(crate) fn hand_over_backlog(&mut self, effects: &mut Effects<Self>) {
        if self.is_primary() {
            self.backlog.requeue();
            for (_, slot) in self.slots.after(self.executed) {
                let body = slot.accepted_digest().and_then(|digest| slot.body(&digest));
                body.into_iter().flat_map(Requests::iter).for_each(|r| self.backlog.proposed(r.digest()));
            }
            self.withhold(effects);
            return;
        }
        let primary = self.quorum.primary(self.view);
        for request in self.backlog.keep_oldest(HAND_OVER_BYTES) {
            // Early: the client made the request, and relaying it promises nothing.
            effects.send_early(primary, Message::Relay(request));
        }
    }
}

/// A signed request as a claim to verify. A proof of the wrong length becomes an invalid signature.
fn signed(request: &ClientRequest) -> Claim {
    let signature =
        <[u8; SIGNATURE_BYTES]>::try_from(&request.proof()[..]).unwrap_or([0xff; SIGNATURE_BYTES]);
    Claim {
        signer: Signer::Client(request.client()),
        statement: *request.digest(),
        signature: Signature(signature),
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::{Batch, Sequence, SessionId};

    use super::*;

    fn request(client: u16, number: u64) -> ClientRequest {
        let batch = Batch::of(SessionId::owned(client, number), Sequence(1), &[&[7; 10_000]]);
        ClientRequest::new(Request::Write(batch), Bytes::new()).expect("all sessions belong to one client")
    }

    #[test]
    fn withheld_requests_of_one_client_do_not_displace_those_of_another() {
        let mut standing = Standing::default();
        let contested = request(1, 1);
        assert!(standing.withhold(&contested));
        standing.withheld.get_mut(contested.digest()).unwrap().vouchers.insert(NodeId(2));
        for number in 0..2_000 {
            standing.withhold(&request(2, number));
        }
        assert!(!standing.withhold(&contested));
        assert_eq!(standing.vouched(contested.digest(), 1), Some(&contested));
        assert!(standing.withheld.len() <= WITHHELD_BYTES_MAX / WITHHELD_OVERHEAD_BYTES);
    }
}
