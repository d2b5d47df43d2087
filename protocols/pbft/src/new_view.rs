//! Entering a view: what its primary must propose, and how a backup verifies this (OSDI '99 §4.4).

use std::borrow::Borrow;
use std::sync::Arc;

use qlab_bft::quorum::Quorum;
use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Event, Index, Lsn, NodeId, Term, Time, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, NewView, PrePrepare, Proposal, StableCheckpoint, ViewChange};
use crate::record::Record;

/// The checkpoint and the proposals with which a view begins. All replicas compute the same plan from the same votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The latest stable checkpoint that any vote proves: the paper's *min-s*.
    pub stable: StableCheckpoint,
    /// The digest proposed for each sequence number after `stable`, up to the last one with a certificate in any vote.
    pub proposals: Vec<(Index, Digest)>,
}

impl Plan {
    /// The last entry that the plan decides: the paper's *max-s*.
    #[must_use]
    pub fn last(&self) -> Index {
        self.proposals.last().map_or(self.stable.seq, |(seq, _)| *seq)
    }
}

/// Why a new-view message is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NewViewFault {
    /// The view has already begun here, or has ended.
    #[error("its view has already begun, or has ended")]
    Outdated,
    /// The message is not signed by the view's primary.
    #[error("it is not signed by the view's primary")]
    NotFromPrimary,
    /// A voter is not a member, or is named twice.
    #[error("its voters are not distinct replicas of the cluster")]
    Voters,
    /// The message names fewer than 2f + 1 votes.
    #[error("it names fewer than 2f + 1 votes")]
    TooFewVotes,
    /// A vote is for another view, or does not have the voter and digest that the message names.
    #[error("a vote has another view, voter or digest than the message names")]
    WrongVote,
    /// The votes are too few to decide which proposals the view begins with.
    #[error("its votes do not decide which proposals it begins with")]
    Undecided,
    /// The proposals differ from those that the votes require.
    #[error("its proposals differ from those that its votes require")]
    Proposals,
}

/// Computes the paper's *O* from valid votes. `None` if there are fewer than `certificate` (2f + 1) votes.
#[must_use]
pub fn plan<V: Borrow<ViewChange>>(votes: &[V], certificate: usize) -> Option<Plan> {
    if votes.len() < certificate {
        return None;
    }
    let votes: Vec<&ViewChange> = votes.iter().map(Borrow::borrow).collect();
    let stable = votes.iter().map(|vote| &vote.stable).max_by_key(|stable| stable.seq).cloned();
    let stable = stable.unwrap_or_default();
    let last = votes.iter().filter_map(|vote| vote.prepared.last()).map(|prepared| prepared.seq).max();
    let open = stable.seq.0 + 1..=last.map_or(0, |last| last.0);
    let proposals: Vec<_> = open.map(Index).map(|seq| (seq, decide(&votes, seq))).collect();
    mutant!(SKIPPED_GAPS, proposals = crate::mutants::without_gaps(proposals));
    Some(Plan { stable, proposals })
}

/// **What a new view proposes for an entry**: the digest of the certificate with the highest view in any vote, or a null request if
/// no vote has a certificate.
fn decide(votes: &[&ViewChange], seq: Index) -> Digest {
    let certificates = votes.iter().filter_map(|vote| vote.prepared_at(seq));
    let chosen = certificates.clone().max_by_key(|prepared| prepared.view);
    mutant!(LOWEST_VIEW, chosen = certificates.min_by_key(|prepared| prepared.view));
    chosen.map_or_else(|| *Requests::null().digest(), |prepared| prepared.digest)
}

/// Checks a new-view message against its votes and returns the plan that they require. Each vote has been found valid before.
pub(crate) fn judge(
    new_view: &NewView,
    votes: &[Arc<ViewChange>],
    quorum: Quorum,
) -> Result<Plan, NewViewFault> {
    let fits = |(vote, (voter, digest)): (&Arc<ViewChange>, &(NodeId, Digest))| {
        vote.view == new_view.view && vote.voter == *voter && vote.digest() == *digest
    };
    if votes.len() != new_view.votes.len() || !votes.iter().zip(&new_view.votes).all(fits) {
        return Err(NewViewFault::WrongVote);
    }
    let plan = plan(votes, quorum.certificate()).ok_or(NewViewFault::Undecided)?;
    let proposed: Vec<_> =
        new_view.proposals.iter().map(|proposal| (proposal.seq, proposal.digest)).collect();
    mutant!(UNVERIFIED_PROPOSALS, { return Ok(Plan { proposals: proposed, ..plan }) });
    // The signature of a proposal is verified when a certificate needs it, like that of a pre-prepare.
    if proposed == plan.proposals { Ok(plan) } else { Err(NewViewFault::Proposals) }
}

impl Pbft {
    /// Begins the view if this replica is its primary and has 2f + 1 usable votes.
    pub(crate) fn begin_view(&mut self, now: Time, effects: &mut Effects<Self>) {
        let view = self.view;
        if self.quorum.primary(view) != self.seat.me || self.active {
            return;
        }
        let votes = self.usable_votes(effects);
        let Some(plan) = plan(&votes, self.quorum.certificate()) else { return };
        let named = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        let new_view =
            Arc::new(NewView::signed(view, named, &plan.proposals, |it| self.authenticator.sign(it)));
        self.enter(now, &new_view, votes, &plan, effects);
        for peer in self.seat.peers().iter() {
            // Gated: after a crash, this primary must know that it has begun this view, so that it does not begin it again.
            effects.send(peer, Message::NewView(Arc::clone(&new_view)));
        }
        effects.event(Event::Elected(view));
    }

    pub(crate) fn on_new_view(
        &mut self,
        now: Time,
        from: NodeId,
        new_view: Arc<NewView>,
        effects: &mut Effects<Self>,
    ) {
        match self.is_acceptable(&new_view) {
            // No fault: replicas forward the message to peers that are behind.
            Err(NewViewFault::Outdated) => {}
            Err(_) => effects.event(Event::Misbehaved(from)),
            Ok(()) => {
                self.views.pending.insert(from, new_view);
                self.views.forget_pending_below(self.view);
                self.retry_new_view(now, effects);
                if let Some(new_view) = self.views.pending.get(&from) {
                    // Early: the message only asks for data.
                    effects.send_early(from, Message::FetchVotes { view: new_view.view });
                }
            }
        }
    }

    /// Checks everything that can be checked without the votes themselves.
    pub(crate) fn is_acceptable(&self, new_view: &NewView) -> Result<(), NewViewFault> {
        let view = new_view.view;
        if view < self.view || view == self.view && self.active {
            return Err(NewViewFault::Outdated);
        }
        if !self.quorum.are_distinct(new_view.votes.iter().map(|(voter, _)| *voter)) {
            return Err(NewViewFault::Voters);
        }
        if new_view.votes.len() < self.quorum.certificate() {
            return Err(NewViewFault::TooFewVotes);
        }
        let signed = (self.quorum.primary(view), new_view.signature);
        let claim = crate::message::claim(signed, new_view.statement());
        if self.authenticator.are_valid(&[claim]) { Ok(()) } else { Err(NewViewFault::NotFromPrimary) }
    }

    /// Enters the view of a pending new-view message once all its votes are here.
    pub(crate) fn retry_new_view(&mut self, now: Time, effects: &mut Effects<Self>) {
        for from in self.seat.peers().iter() {
            let Some(new_view) = self.views.pending.get(&from).cloned() else { continue };
            let held = |(voter, digest): &(NodeId, Digest)| self.views.find(*voter, digest);
            let Some(votes) = new_view.votes.iter().map(held).collect::<Option<Vec<_>>>() else { continue };
            self.views.pending.remove(&from);
            match judge(&new_view, &votes, self.quorum) {
                Ok(plan) => self.enter(now, &new_view, votes, &plan, effects),
                Err(_) => effects.event(Event::Misbehaved(from)),
            }
        }
    }

    fn enter(
        &mut self,
        now: Time,
        new_view: &Arc<NewView>,
        votes: Vec<Arc<ViewChange>>,
        plan: &Plan,
        effects: &mut Effects<Self>,
    ) {
        let view = new_view.view;
        (self.view, self.active, self.resigns) = (view, true, false);
        self.planned = Some(plan.last());
        self.view_lsn = self.persist_view(effects);
        self.silent_until = Index::ZERO;
        self.view_timer.enter(now);
        self.slots.leave_view();
        self.views.begun = Some((Arc::clone(new_view), votes));
        self.views.votes.retain(|_, vote| vote.view > view);
        // A replica enters a view only once: another message for it may have another plan.
        self.views.forget_pending_below(view.next());
        self.learn_stable(plan.stable.clone(), effects);
        self.next = plan.last().next();
        self.accept_planned(now, effects);
        effects.event(Event::ViewEntered(view));
        self.hand_over_backlog(now, effects);
        self.replay_ahead(now, effects);
    }

    /// Persists that the current view has begun, and where its plan ends.
    pub(crate) fn persist_view(&self, effects: &mut Effects<Self>) -> Lsn {
        let view = self.view;
        if let Some(last) = self.planned.filter(|_| view > Term::ZERO) {
            effects.persist(Record::Planned { view, last });
        }
        effects.persist(Record::Entered { view })
    }

    /// Accepts the proposals of the new-view message that are in the window. At a replica that lags, the others follow when the
    /// window moves. Entries that all replicas have executed wait until a status shows that a peer lacks them.
    pub(crate) fn accept_planned(&mut self, now: Time, effects: &mut Effects<Self>) {
        let begun =
            self.views.begun.as_ref().filter(|(new_view, _)| self.active && new_view.view == self.view);
        let Some(new_view) = begun.map(|(new_view, _)| Arc::clone(new_view)) else { return };
        let executed_by_all = self.executed_by_all();
        for proposal in new_view.proposals.iter().filter(|proposal| proposal.seq > executed_by_all) {
            if self.is_in_window(proposal.seq) && self.accepted_at(proposal.seq).is_none() {
                self.accept_proposal(now, proposal, effects);
            }
        }
    }

    /// Accepts a proposal of the new-view message. Fetches its requests if they are missing.
    fn accept_proposal(&mut self, now: Time, proposal: &Proposal, effects: &mut Effects<Self>) {
        let Proposal { seq, digest, signature } = *proposal;
        let accepted = self.accepted(now, digest, signature);
        let slot = self.slots.at(seq);
        slot.accepted = Some(accepted);
        if digest == *Requests::null().digest() {
            slot.keep_body(Requests::null());
        }
        if slot.body(&digest).is_some() {
            self.prepare(seq, effects);
        } else if let Some(requests) = self.views.collected.get(seq, &digest) {
            self.on_body(seq, requests.clone(), effects);
        } else {
            self.fetch_body(seq, digest, effects);
        }
    }

    /// Handles the messages that arrived before their view began here.
    fn replay_ahead(&mut self, now: Time, effects: &mut Effects<Self>) {
        for (from, message) in self.views.take_ahead() {
            self.on_message(now, from, message, effects);
        }
    }

    /// The pre-prepare of an accepted entry, for peers that have missed it.
    pub(crate) fn pre_prepare_of(&self, seq: Index) -> Option<PrePrepare> {
        let slot = self.slots.get(seq)?;
        let accepted = slot.accepted?.pre_prepare;
        let requests = slot.body(&accepted.digest)?.clone();
        Some(PrePrepare { view: self.view, seq, requests, signature: accepted.signature })
    }

    /// Whether a view has not begun here yet.
    pub(crate) fn is_ahead(&self, view: Term) -> bool {
        view > self.view || view == self.view && !self.active
    }
}

#[cfg(test)]
mod tests {
    use qlab_keys::{SIGNATURE_BYTES, Signature};

    use super::*;
    use crate::message::Prepared;

    const UNSIGNED: Signature = Signature([0; SIGNATURE_BYTES]);

    fn digest(name: u8) -> Digest {
        Digest([name; 32])
    }

    /// A vote with these certificates: sequence number, view, digest.
    fn vote(stable: u64, prepared: &[(u64, u64, u8)]) -> ViewChange {
        let stable = StableCheckpoint { seq: Index(stable), ..StableCheckpoint::default() };
        let certificate = |&(seq, view, name): &(u64, u64, u8)| Prepared {
            view: Term(view),
            seq: Index(seq),
            digest: digest(name),
            signatures: Vec::new(),
        };
        let prepared = prepared.iter().map(certificate).collect();
        ViewChange { view: Term(9), voter: NodeId(0), stable, prepared, signature: UNSIGNED }
    }

    fn planned(votes: &[ViewChange]) -> (u64, Vec<(u64, Digest)>) {
        let plan = plan(votes, 3).expect("the votes decide all proposals");
        (plan.stable.seq.0, plan.proposals.iter().map(|(seq, digest)| (seq.0, *digest)).collect())
    }

    #[test]
    fn votes_without_certificates_require_no_proposals() {
        assert_eq!(planned(&[vote(0, &[]), vote(4, &[]), vote(2, &[])]), (4, vec![]));
    }

    #[test]
    fn the_digest_of_the_highest_view_is_proposed_in_any_order_of_votes() {
        let votes = [vote(0, &[(1, 0, 1)]), vote(0, &[(1, 3, 2)]), vote(0, &[(1, 2, 3)])];
        for turn in 0..3 {
            let mut votes = votes.to_vec();
            votes.rotate_left(turn);
            assert_eq!(planned(&votes), (0, vec![(1, digest(2))]));
        }
    }

    #[test]
    fn gaps_become_null_requests_and_stable_entries_are_not_proposed() {
        let null = *Requests::null().digest();
        let votes = [vote(2, &[(4, 1, 4), (6, 1, 6)]), vote(0, &[(1, 5, 1), (2, 5, 2)]), vote(2, &[])];
        assert_eq!(planned(&votes), (2, vec![(3, null), (4, digest(4)), (5, null), (6, digest(6))]));
        let stable_beyond = [vote(8, &[]), vote(2, &[(4, 1, 4)]), vote(2, &[])];
        assert_eq!(planned(&stable_beyond), (8, vec![]));
    }

    #[test]
    fn fewer_votes_than_a_certificate_give_no_plan() {
        assert_eq!(plan(&[vote(0, &[(1, 0, 1)]), vote(0, &[(1, 0, 1)])], 3), None);
    }
}
