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
//! all peers at each retransmission, and they vouch or doubt. It removes the request at f + 1 doubts, the primary's included, and
//! then forgets who doubted. Otherwise the doubt of an earlier, correct primary would let a Byzantine one censor the request for ever.
//!
//! A Byzantine primary can corrupt the proof of a correct client. Such a client is cleared when the same request is executed.
//!
//! The disadvantage: a Byzantine replica that doubts every request prevents requests from sharing entries.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use qlab_kernel::{Effects, NodeId, NodeSet, Refusal, Request, Ticket, Time};
use qlab_parts::SharedTable;

use crate::Pbft;
use crate::intake::Added;
use crate::keys::{Authentication, Claim, Digest, SIGNATURE_BYTES, Signature, Signer};
use crate::message::Message;
use crate::request::{ClientRequest, Requests};

/// Maximum bytes of requests with stored opinions. Beyond that, the client that uses the most space loses its oldest request.
const OPINIONS_BYTES_MAX: usize = 16 << 20;
/// Bytes that an opinion counts for in addition to its request. This limits the number of opinions to 1024.
const OPINION_BYTES: usize = 16 << 10;
/// Maximum bytes of requests that a backup relays to a new primary. Clients retry the rest.
const HAND_OVER_BYTES: usize = 1 << 20;

/// Standing of the clients, and the replicas' opinions about single requests.
#[derive(Debug)]
pub(crate) struct Standing {
    /// Clients in bad standing, each with a request whose proof was valid at one replica and invalid at another.
    bad: BTreeMap<u16, Digest>,
    /// Clients that were cleared. Each is cleared only once: otherwise a faulty client could stall another view each time.
    cleared: BTreeSet<u16>,
    opinions: SharedTable<Digest, Opinion>,
}

#[derive(Debug, Default)]
struct Opinion {
    /// The request to propose once enough replicas have vouched for it, unless it is in the backlog.
    request: Option<ClientRequest>,
    vouchers: NodeSet,
    /// The peers that have doubted the request since a backup last removed it for that reason.
    doubters: NodeSet,
    /// Whether any peer has ever doubted it.
    is_doubted: bool,
}

impl Default for Standing {
    fn default() -> Self {
        let opinions = SharedTable::new(OPINIONS_BYTES_MAX);
        Self { bad: BTreeMap::new(), cleared: BTreeSet::new(), opinions }
    }
}

impl Standing {
    /// The opinions about a request, added if missing. The request is stored with them if it `is_withheld` from the backlog.
    fn opinion_on(&mut self, request: &ClientRequest, is_withheld: bool) -> &mut Opinion {
        let digest = *request.digest();
        let is_kept = self.opinions.get(&digest).map(|opinion| opinion.request.is_some());
        if is_kept.is_none_or(|is_kept| is_withheld && !is_kept) {
            let opinion = self.opinions.remove(&digest).unwrap_or_default();
            let kept = is_withheld.then(|| request.clone());
            let weight = OPINION_BYTES + kept.as_ref().map_or(0, ClientRequest::len);
            while self.opinions.make_room(request.client(), weight).is_some() {}
            self.opinions.insert(request.client(), digest, weight, Opinion { request: kept, ..opinion });
        }
        self.opinions.get_mut(&digest).expect("the opinion was inserted above if it was missing")
    }

    fn is_bad(&self, client: u16) -> bool {
        self.bad.contains_key(&client)
    }

    /// Clears the client if it is in bad standing because of this request. The request was executed, so enough replicas have
    /// accepted it: a Byzantine primary may have corrupted the client's proof.
    pub(crate) fn clear(&mut self, request: &ClientRequest) {
        let (client, digest) = (request.client(), request.digest());
        if self.bad.get(&client) == Some(digest) && self.cleared.insert(client) {
            self.bad.remove(&client);
        }
    }

    /// Whether a replica may doubt the request. Such a request gets an entry of its own. If several of them shared an entry, each
    /// replica could doubt a different one, and the entry would stall although enough replicas accept each request.
    pub(crate) fn is_contested(&self, request: &ClientRequest) -> bool {
        self.is_bad(request.client()) || self.is_doubted(request)
    }

    pub(crate) fn is_doubted(&self, request: &ClientRequest) -> bool {
        self.opinions.get(request.digest()).is_some_and(|opinion| opinion.is_doubted)
    }

    fn is_vouched(&self, request: &Digest, enough: usize) -> bool {
        self.opinions.get(request).is_some_and(|opinion| opinion.vouchers.len() >= enough)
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
        if self.backlog.is_done(now, request.digest(), self.config.view_timeout) {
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
        self.standing.opinion_on(&request, false);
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
        if self.backlog.is_done(now, &digest, self.config.view_timeout) {
            return;
        }
        if self.is_primary() {
            self.take_as_primary(now, request, Some(from), effects);
        } else if !self.is_proved(&request) {
            effects.send_early(from, Message::Doubt { request: digest });
        } else {
            // The proof is valid even if there is no room for the request.
            self.backlog.add(now, request, &self.config);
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
        let is_new = self.standing.opinions.get(&digest).is_none();
        if is_proved && is_new {
            self.relay_to_all(&request, effects);
        }
        self.standing.opinion_on(&request, true);
        match voucher {
            Some(voucher) => self.on_vouch(now, voucher, digest, effects),
            None => self.take_if_vouched(now, &digest),
        }
        Added::Known
    }

    fn take_if_vouched(&mut self, now: Time, digest: &Digest) {
        if !self.standing.is_vouched(digest, self.quorum.weak()) {
            return;
        }
        if let Some(request) = self.standing.opinions.get(digest).and_then(|opinion| opinion.request.clone())
        {
            self.backlog.add(now, request, &self.config);
        }
    }

    pub(crate) fn on_vouch(&mut self, now: Time, from: NodeId, digest: Digest, effects: &mut Effects<Self>) {
        if !self.is_primary() {
            return;
        }
        let Some(opinion) = self.standing.opinions.get_mut(&digest) else { return };
        opinion.vouchers.insert(from);
        if opinion.request.is_some() && opinion.vouchers.len() < self.quorum.weak() {
            // Early: an opinion about a request is no vote on an entry.
            effects.send_early(from, Message::Doubt { request: digest });
        }
        self.take_if_vouched(now, &digest);
    }

    /// A peer finds the proof of a request invalid. If f + 1 peers do, one of them is correct: the fault lies with the client or
    /// with the replica that relayed the request.
    pub(crate) fn on_doubt(&mut self, from: NodeId, digest: Digest, effects: &mut Effects<Self>) {
        let Some(request) = self.backlog.get(&digest).cloned() else { return };
        if !self.is_primary() && self.standing.opinions.get(&digest).is_none() {
            self.relay_to_all(&request, effects);
        }
        let opinion = self.standing.opinion_on(&request, false);
        opinion.is_doubted = true;
        opinion.doubters.insert(from);
        if opinion.doubters.len() < self.quorum.weak() {
            return;
        }
        if self.is_primary() {
            // Only the first time: otherwise each further doubt would ask all peers again.
            if self.standing.bad.insert(request.client(), digest).is_none() {
                self.withhold(effects);
            }
        } else {
            self.standing.opinion_on(&request, false).doubters = NodeSet::EMPTY;
            self.backlog.remove(&digest);
        }
    }

    /// Withdraws all queued requests of clients in bad standing until other replicas have vouched for them.
    fn withhold(&mut self, effects: &mut Effects<Self>) {
        let (standing, enough) = (&self.standing, self.quorum.weak());
        let is_open = |request: &ClientRequest| {
            standing.is_bad(request.client()) && !standing.is_vouched(request.digest(), enough)
        };
        for request in self.backlog.withdraw(is_open) {
            self.relay_to_all(&request, effects);
            self.standing.opinion_on(&request, true);
        }
    }

    /// The requests of a proposal whose proofs are invalid here.
    pub(crate) fn doubts(&self, requests: &Requests) -> Vec<Digest> {
        // A request in the backlog is not checked again: its proof was valid here, or f + 1 replicas vouched for it. The proof in
        // the proposal may have been corrupted since.
        let is_unknown = |request: &&ClientRequest| self.backlog.get(request.digest()).is_none();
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
    fn requests_of_one_client_do_not_displace_opinions_about_another() {
        let mut standing = Standing::default();
        let contested = request(1, 1);
        standing.opinion_on(&contested, true).vouchers.insert(NodeId(2));
        for number in 0..2_000 {
            standing.opinion_on(&request(2, number), number % 2 == 0);
        }
        assert!(standing.is_vouched(contested.digest(), 1));
        assert!(standing.opinions.len() <= OPINIONS_BYTES_MAX / OPINION_BYTES);
        // Storing the request later keeps the earlier opinions.
        standing.opinion_on(&request(3, 1), false).is_doubted = true;
        assert!(standing.opinion_on(&request(3, 1), true).is_doubted);
        assert!(standing.is_contested(&request(3, 1)));
    }
}
