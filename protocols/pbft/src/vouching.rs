//! Copies of requests whose MACs are valid at only some replicas.
//!
//! A replica *vouches* for a copy whose MAC is valid there, and *doubts* any other. Both stay true for ever, because the replica would check the
//! same MAC again. A signature is valid at all replicas or at none, and needs neither.
//!
//! # Rules
//!
//! 1. A backup judges each relayed copy, and each copy in a proposal that it cannot authenticate whole. It tells all peers of a doubt. It
//!    sends its vouch to each peer that doubts the copy, earlier or later.
//! 2. It accepts a doubted proposal once each request that it cannot authenticate has f + 1 *supporters*: the primary, backups that have
//!    prepared the proposal, and backups that have vouched for that copy.
//! 3. If a backup relays a doubted copy for which f + 1 replicas have vouched, the doubter *repairs* it. It computes its own MAC, with the
//!    key that it shares with the client, and relays the result back.
//! 4. A backup whose timer runs for a request collects these MACs in one copy, one from each peer, and relays that too.
//!
//! # Why it is safe
//!
//! A correct replica vouches for a request, relays, proposes or prepares it only if its client has made it. By induction: either its own MAC
//! is valid, or it relies on f + 1 replicas, of which one is correct. A valid MAC comes from the client, or from a repair that relied on f + 1.
//!
//! # What follows with a correct primary, on a timely network
//!
//! - **A proposal stalls only if f + 1 correct backups doubt one and the same copy.** Otherwise each copy is valid at f of the 2f correct
//!   backups. Each of those prepares the proposal or vouches for the copy, and with the primary they are f + 1.
//! - **A copy that 2f + 1 backups vouch for becomes one that all correct backups vouch for.** f + 1 of its vouchers are correct, so each correct
//!   doubter repairs it when it is relayed again. A peer can replace only its own MAC.

use qlab_bft::lately::{Lately, Opinions};
use qlab_bft::request::ClientRequest;
use qlab_kernel::{Effects, Index, NodeId, NodeSet, Time};
use qlab_keys::{Authentication, Digest};

use crate::Pbft;
use crate::agreement::Ground;
use crate::message::{Message, PrePrepare};

/// The opinions on copies. Each may arrive before its copy.
#[derive(Debug, Default)]
pub(crate) struct Vouching {
    pub(crate) vouches: Opinions,
    /// Those since the last view ended.
    pub(crate) doubts: Opinions,
    /// The copies that this replica has judged valid.
    valid: Lately,
}

/// A proposal that waits for supporters.
#[derive(Debug)]
pub(crate) struct Doubted {
    pub(crate) proposal: PrePrepare,
    /// The copies in it that still lack some.
    unsupported: Vec<Digest>,
}

impl Pbft {
    pub(crate) fn needs_vouchers(&self) -> bool {
        self.config.authentication == Authentication::Macs
    }

    /// Whether the proof of exactly this copy is valid here. One that is in the backlog has been checked.
    pub(crate) fn is_valid_copy(&self, request: &ClientRequest) -> bool {
        self.backlog.has_copy(request) || self.authenticator.is_proved(request)
    }

    /// Doubts a copy, or vouches for it to its doubters and to the `interested` peers. Returns whether it is valid.
    pub(crate) fn judge(
        &mut self,
        now: Time,
        request: &ClientRequest,
        interested: NodeSet,
        effects: &mut Effects<Self>,
    ) -> bool {
        let (copy, is_valid) = (request.copy_digest(), self.is_valid_copy(request));
        if self.needs_vouchers() && is_valid {
            self.vouching.valid.add(now, copy);
            let asking = interested.union(self.vouching.doubts.of(&copy));
            asking.iter().for_each(|peer| self.vouch(peer, copy, effects));
        } else if self.needs_vouchers() {
            for peer in self.seat.peers().iter() {
                // Early: a doubt is no vote on an entry.
                effects.send_early(peer, Message::Doubt { request: copy });
            }
        }
        is_valid
    }

    pub(crate) fn vouch(&self, to: NodeId, copy: Digest, effects: &mut Effects<Self>) {
        // Early: a vouch is no vote on an entry.
        effects.send_early(to, Message::Vouch { request: copy });
    }

    pub(crate) fn on_doubt(&mut self, now: Time, from: NodeId, copy: Digest, effects: &mut Effects<Self>) {
        self.vouching.doubts.add(now, from, copy);
        if self.vouching.valid.remembers(&copy) {
            self.vouch(from, copy, effects);
        }
        if self.is_primary() && self.vouching.doubts.of(&copy).len() >= self.quorum.weak() {
            self.convict(now, &copy, effects);
        }
    }

    /// Accepts a proposal if the clients' proofs in it are valid here. Otherwise it waits for supporters.
    pub(crate) fn admit(&mut self, now: Time, proposal: PrePrepare, effects: &mut Effects<Self>) {
        let unchecked = proposal.requests.iter().filter(|request| !self.backlog.has_copy(request));
        if self.authenticator.unproved(unchecked).is_empty() {
            return self.accept(now, proposal, Ground::Proofs, effects);
        }
        let unsupported =
            Vec::from_iter(self.doubts(&proposal.requests).into_iter().map(ClientRequest::copy_digest));
        if unsupported.is_empty() {
            return self.accept(now, proposal, Ground::Memory, effects);
        }
        if self.needs_vouchers() {
            self.view_timer.become_wary();
            proposal
                .requests
                .iter()
                .for_each(|request| _ = self.judge(now, request, NodeSet::EMPTY, effects));
        }
        self.burst.touched.insert(proposal.seq);
        let slot = self.slots.at(proposal.seq);
        slot.doubted = Some(Doubted { proposal, unsupported });
    }

    /// **When a backup accepts a request that it cannot authenticate.**
    pub(crate) fn accept_supported(&mut self, now: Time, seq: Index, effects: &mut Effects<Self>) {
        let Some(slot) = self.slots.get_mut(seq) else { return };
        let Some(mut doubted) = slot.doubted.take() else { return };
        let preparers = slot.preparers(doubted.proposal.requests.digest());
        let of_all: NodeSet = preparers.chain([self.quorum.primary(self.view)]).collect();
        let is_supported =
            |copy: &mut Digest| of_all.union(self.vouching.vouches.of(copy)).len() >= self.quorum.weak();
        while doubted.unsupported.pop_if(is_supported).is_some() {}
        if doubted.unsupported.is_empty() {
            self.accept(now, doubted.proposal, Ground::Memory, effects);
        } else {
            slot.doubted = Some(doubted);
        }
    }

    /// Answers a backup that has relayed a copy which is invalid here.
    pub(crate) fn repair(&self, backup: NodeId, request: &ClientRequest, effects: &mut Effects<Self>) {
        if self.needs_vouchers()
            && self.vouching.vouches.of(&request.copy_digest()).len() >= self.quorum.weak()
            && let Some(repaired) = self.authenticator.with_valid_mac(request)
        {
            // Early: the client made the request, and relaying it promises nothing.
            effects.send_early(backup, Message::Relay(repaired));
        }
    }
}
