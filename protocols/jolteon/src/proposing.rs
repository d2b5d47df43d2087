//! What a leader does: it makes a QC from votes, and proposes the next block.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;
use qlab_bft::request::{ClientRequest, Requests, Room};
use qlab_kernel::{Effects, Event, NodeId, NodeSet, Time};
use qlab_keys::{Digest, Signature};

use crate::Jolteon;
use crate::block::{Block, body_bytes_max};
use crate::certificate::{Certificate, Signable, Tc, Vote};
use crate::config::Leader;
use crate::mempool::Waiting;
use crate::message::Message;
use crate::message::Outline;
use crate::rounds::Round;

#[derive(Debug, Default)]
pub(crate) struct Proposing {
    /// The latest vote of each replica.
    votes: BTreeMap<NodeId, Received>,
    /// The client whose request this replica proposed last. Each leader keeps its own turn, which no Byzantine one can reset.
    last_client: u16,
    /// The round of the highest QC when requests were last executed. Peers may lack that QC until a block carries it.
    pub(crate) unannounced: Option<Round>,
}

#[derive(Debug)]
struct Received {
    vote: Vote,
    signature: Signature,
    is_verified: bool,
}

impl Jolteon {
    /// Signatures are verified together, once they are enough for a QC.
    pub(crate) fn on_vote(
        &mut self,
        from: NodeId,
        vote: Vote,
        signature: Signature,
        effects: &mut Effects<Self>,
    ) {
        let (round, votes) = (vote.block.round, &mut self.proposing.votes);
        let is_latest = votes.get(&from).is_none_or(|held| held.vote.block.round < round);
        if round <= self.safety.certificates.high.round() || !is_latest {
            return;
        }
        votes.insert(from, Received { vote, signature, is_verified: from == self.seat.me });
        if votes.values().filter(|held| held.vote == vote).count() < self.quorum.certificate() {
            return;
        }
        let unverified = votes.iter().filter(|(_, held)| held.vote == vote && !held.is_verified);
        let (voters, claims): (Vec<_>, Vec<_>) =
            unverified.map(|(voter, held)| (*voter, vote.claim(*voter, held.signature))).unzip();
        for (voter, is_valid) in voters.into_iter().zip(self.authenticator.verify_all(&claims)) {
            if is_valid {
                votes.entry(voter).and_modify(|held| held.is_verified = true);
            } else {
                votes.remove(&voter);
                effects.event(Event::Misbehaved(voter));
            }
        }
        let matching = votes.iter().filter(|(_, held)| held.vote == vote);
        let signatures: Vec<_> = matching.map(|(voter, held)| (*voter, held.signature)).collect();
        if signatures.len() == self.quorum.certificate() {
            self.safety.observe_qc(&Arc::new(Certificate { of: vote, signatures }), self.config.commit_rule);
        }
    }

    /// Proposes waiting requests. Proposes an empty block if earlier requests need it for their commit, or for their answers. It also does
    /// while the timeout is doubled: see `pacemaker`.
    pub(crate) fn propose(&mut self, now: Time, effects: &mut Effects<Self>) {
        if !self.leads() || !self.safety.is_open() || !self.checkpoints.has_room() {
            return;
        }
        let qc = Arc::clone(&self.safety.certificates.high);
        let Some(branch) = self.tree.branch(qc.block()) else { return };
        let taken = self.requests_after(&branch);
        let is_settled = branch.iter().all(|block| block.requests.is_empty())
            && self.current_timeout() == self.config.round_timeout;
        if taken.is_empty() && is_settled && self.proposing.unannounced != Some(qc.round()) {
            return;
        }
        self.proposing.last_client = taken.last().map_or(self.proposing.last_client, ClientRequest::client);
        let block = Block::new(self.safety.round(), qc, Requests::new(taken));
        let tc = self.safety.certificates.tc.clone();
        self.counts.blocks += 1;
        self.announce(self.seat.peers(), &block, tc.clone(), effects);
        self.voting.add_own(block, tc);
        self.store_proposals(effects);
        self.vote(now, effects);
    }

    /// Sends an own block to these peers, as an outline if they have its requests from the clients.
    pub(crate) fn announce(
        &mut self,
        peers: NodeSet,
        block: &Block,
        tc: Option<Arc<Tc>>,
        effects: &mut Effects<Self>,
    ) {
        let proposal = match self.config.leader {
            Leader::Rotating if !block.requests.is_empty() => {
                Message::Outline(Arc::new(Outline::of(block, tc)))
            }
            _ => Message::Proposal { block: block.clone(), tc },
        };
        peers.iter().for_each(|peer| self.tell(peer, proposal.clone(), effects));
    }

    /// The requests for a block that extends `branch`.
    fn requests_after(&self, branch: &[&Block]) -> Vec<ClientRequest> {
        let earlier = branch.iter().flat_map(|block| block.requests.iter());
        let mut ordered: HashSet<&Digest> =
            HashSet::with_capacity(branch.iter().map(|block| block.requests.len()).sum());
        ordered.extend(earlier.map(ClientRequest::digest));
        let qualifies = |Waiting { request, is_relayed, is_confirmed, .. }: &Waiting| {
            !ordered.contains(request.digest())
                && (!is_relayed && !self.intake.needs_vouches(request)
                    || *is_confirmed && self.has_vouches_left(request))
        };
        let requests_max = if self.config.batching { self.config.entry_requests } else { 1 };
        let mut room = Room::of(requests_max, self.config.block_bytes.min(body_bytes_max(self.quorum)));
        let waiting = self.mempool.in_turn(self.proposing.last_client, qualifies);
        waiting.take_while(|request| room.take(request)).cloned().collect()
    }
}
