//! What every replica does with a proposal: it checks it, stores the block, and votes.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};
use qlab_keys::{Digest, Signature};

use crate::Jolteon;
use crate::block::{Block, body_bytes_max};
use crate::certificate::{Signable, Tc, Vote};
use crate::intake::is_tick;
use crate::message::{Message, Record};
use crate::rounds::Round;
use crate::verification::{Checked, require};

#[derive(Debug, Default)]
pub(crate) struct Voting {
    /// The first proposal of each recent round. Those of different leaders arrive in any order.
    proposals: BTreeMap<Round, Proposal>,
    /// This replica's last vote. It need not verify that signature in a QC.
    pub(crate) last: Option<(Vote, Signature)>,
    pub(crate) voted_at: Time,
}

#[derive(Debug)]
struct Proposal {
    block: Block,
    tc: Option<Arc<Tc>>,
    /// The requests whose origin is not known yet; `None` until the proofs are checked.
    doubted: Option<Vec<Digest>>,
    /// The peers that have asked for the whole of an own one.
    asked_by: NodeSet,
}

impl Voting {
    /// Puts another form of a block in its place.
    pub(crate) fn replace_block(&mut self, block: &Block) {
        if let Some(proposal) = self.proposals.get_mut(&block.id.round).filter(|it| it.block.id == block.id) {
            proposal.block = block.clone();
        }
    }

    pub(crate) fn has_proposal(&self, round: Round) -> bool {
        self.proposals.contains_key(&round)
    }

    pub(crate) fn add_own(&mut self, block: Block, tc: Option<Arc<Tc>>) {
        self.proposals.insert(
            block.id.round,
            Proposal { block, tc, doubted: Some(Vec::new()), asked_by: NodeSet::EMPTY },
        );
    }
}

impl Jolteon {
    pub(crate) fn on_proposal(&mut self, from: NodeId, block: Block, tc: Option<Arc<Tc>>) -> Checked {
        let round = block.id.round;
        let before = tc.as_ref().map_or(block.qc.round(), |tc| tc.round);
        require(from == self.rotation.leader(round) && round == before.next() && block.qc.round() < round)?;
        require(block.requests.bytes() <= body_bytes_max(self.quorum))?;
        if round <= self.tree.root().round || self.voting.proposals.contains_key(&round) {
            return Ok(());
        }
        self.verify_qc(&block.qc)?;
        self.safety.observe_qc(&block.qc, self.config.commit_rule);
        if let Some(tc) = &tc {
            self.verify_tc(tc)?;
            self.observe_tc(tc);
        }
        self.voting.proposals.insert(round, Proposal { block, tc, doubted: None, asked_by: NodeSet::EMPTY });
        Ok(())
    }

    pub(crate) fn send_proposal(&mut self, now: Time, to: NodeId, round: Round, effects: &mut Effects<Self>) {
        let is_clear = effects.path(to).is_clear(now, self.config.status_interval);
        let own =
            self.voting.proposals.get_mut(&round).filter(|_| self.rotation.leader(round) == self.seat.me);
        match own {
            // The first answer may still be under way.
            Some(Proposal { asked_by, .. }) if asked_by.contains(to) && !is_clear => {}
            Some(Proposal { block, tc, asked_by, .. }) => {
                asked_by.insert(to);
                let proposal = Message::Proposal { block: block.clone(), tc: tc.clone() };
                self.tell(to, proposal, effects);
            }
            None => self.send_certificates(to, effects),
        }
    }

    /// Adds the proposed blocks whose parents are here to the tree. Their records become durable with the next vote.
    pub(crate) fn store_proposals(&mut self, effects: &mut Effects<Self>) {
        let proposals = &mut self.voting.proposals;
        // First, or the leader of a forgotten round could have one block after another stored.
        while proposals.len() > self.config.proposals_max {
            proposals.pop_first();
        }
        for (_, Proposal { block, .. }) in proposals.range(self.tree.root().round.next()..) {
            let is_new = self.tree.add(block, || effects.persist_unawaited(Record::Block(block.clone())));
            if is_new && self.mempool.len() > 0 {
                block.requests.iter().for_each(|request| effects.batches(request.batch()));
            }
        }
    }

    pub(crate) fn vote(&mut self, now: Time, effects: &mut Effects<Self>) {
        let round = self.safety.round();
        let Some(Proposal { block, tc, .. }) = self.voting.proposals.get(&round) else { return };
        let vote = block.vote();
        if !self.safety.may_vote(block, tc.as_deref(), self.config.commit_rule)
            || !self.checkpoints.has_room()
            || self.tree.branch(block.id).is_none()
            || !mutant!(self.authenticate(now, round, effects), FORGED_REQUEST, true)
        {
            return;
        }
        self.safety.voted = vote.block;
        self.persist_state(effects);
        let signature = self.authenticator.sign(&vote.statement());
        (self.voting.last, self.voting.voted_at) = (Some((vote, signature)), now);
        self.send_vote(vote, signature, effects);
    }

    fn send_vote(&mut self, vote: Vote, signature: Signature, effects: &mut Effects<Self>) {
        let next_leader = NodeSet::from_iter([self.rotation.leader(vote.block.round.next())]);
        self.promise(next_leader, &Message::Vote { vote, signature }, effects);
    }

    /// Sends the vote of the current round again, and a leader also its block. A lost message or a restart then need not cost a view.
    pub(crate) fn repeat_round(&mut self, now: Time, effects: &mut Effects<Self>) {
        let is_due = self.safety.voted.round == self.safety.round() && !self.safety.has_timed_out();
        let Some(block) = self.tree.pending(self.safety.voted).filter(|_| is_due).cloned() else { return };
        let vote = block.vote();
        self.send_vote(vote, self.authenticator.sign(&vote.statement()), effects);
        if self.leads() {
            let tc = self.safety.certificates.tc.clone();
            // A late QC may have replaced the TC that the block needs.
            if tc.is_some() || block.qc.round().next() == block.id.round {
                let is_clear = |peer: &NodeId| effects.path(*peer).is_clear(now, self.config.status_interval);
                let peers = self.seat.peers().iter().filter(is_clear).collect();
                self.announce(peers, &block, tc.clone(), effects);
                if !self.voting.has_proposal(block.id.round) {
                    // It has restarted, and its peers may ask for the whole block.
                    self.voting.add_own(block, tc);
                }
            }
        }
    }

    /// Whether all requests in the proposal of this round come from their clients. Each proof is checked at most once.
    fn authenticate(&mut self, now: Time, round: Round, effects: &mut Effects<Self>) -> bool {
        let mut proposal = self.voting.proposals.remove(&round).expect("the round has a proposal");
        let doubted = proposal.doubted.get_or_insert_with(|| {
            let unknown = proposal.block.requests.iter().filter(|it| !self.mempool.contains(it.digest()));
            let unproved = self.authenticator.unproved(unknown);
            if unproved.iter().any(|request| !is_tick(request)) {
                self.become_wary(now);
                self.tell_all(&Message::Doubt, effects);
            }
            unproved.into_iter().map(|request| *request.digest()).collect()
        });
        while doubted.pop_if(|digest| self.is_vouched_for(digest)).is_some() {}
        let is_authentic = doubted.is_empty();
        self.voting.proposals.insert(round, proposal);
        is_authentic
    }
}
