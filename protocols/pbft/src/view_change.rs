//! Leaving a view: votes for the next one (OSDI '99 §4.4, §4.5.2).
//!
//! Verifying votes is charged to their sender. That must not delay a correct primary's view, so the primary that a replica waits for can
//! also send it one named vote of each voter. A correct primary needs no more, and a Byzantine one gets this only once in its own view.
//!
//! A backup that returns after a fault often votes alone, and verifying its certificates would stall all others.
//! So a replica *defers* a vote that could have no effect: fewer than f + 1 replicas have left, the voter is not
//! the primary, and the vote shows no entry that is unexecuted here. That equals a delay in the network, which
//! is safe. The delay ends with the next vote that is not deferred, and when the view changes here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Event, Index, NodeId, NodeSet, Term, Time, mutant};
use qlab_keys::{Digest, SIGNATURE_BYTES, Signature};

use crate::Pbft;
use crate::message::{Message, NewView, Prepared, ViewChange};
use crate::record::Record;
use crate::repeated_votes::Repetition;
use crate::vote_choice::Collected;

/// Maximum number of messages of later views kept for each peer: messages of a view may arrive before it begins here.
const AHEAD_MAX: Knob = Knob { usual: 1024, tiny: 1 };

/// The votes for later views, and the new-view messages of the current view and of the next.
#[derive(Debug, Default)]
pub(crate) struct Views {
    /// The newest valid vote of each replica.
    pub(crate) votes: BTreeMap<NodeId, Arc<ViewChange>>,
    /// When the vote of each peer arrived.
    arrivals: BTreeMap<NodeId, Time>,
    /// The peers whose statuses say that they have entered the view that this replica last voted for, or a later one.
    pub(crate) entered: NodeSet,
    /// The last new-view message that this replica accepted, and the votes that it names.
    pub(crate) begun: Option<(Arc<NewView>, Vec<Arc<ViewChange>>)>,
    /// New-view messages that wait for missing votes: the last one of each sender. If all senders shared one place, a Byzantine
    /// replica could replace the message of every correct primary before its votes arrive.
    pub(crate) pending: BTreeMap<NodeId, Arc<NewView>>,
    /// Votes that the pending new-view messages name. They differ from `votes` if a replica sent conflicting or later votes.
    named: BTreeMap<(NodeId, Digest), Arc<ViewChange>>,
    /// The voters of the named votes that the primary of the current view has sent beyond its budget.
    beyond_budget: BTreeSet<NodeId>,
    /// Requests that this replica has fetched in order to begin its view.
    pub(crate) collected: Collected,
    pub(crate) repetition: Repetition,
    /// The last deferred vote of each peer. It is not verified.
    deferred: BTreeMap<NodeId, Arc<ViewChange>>,
    ahead: BTreeMap<NodeId, VecDeque<Message>>,
}

/// Why a vote is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoteFault {
    /// The vote is malformed, or one of its certificates is invalid.
    Content,
    /// The voter's signature is invalid. The replica that forwarded the vote may have corrupted it.
    Signature,
}

impl Views {
    /// The vote with this voter and digest.
    pub(crate) fn find(&self, voter: NodeId, digest: &Digest) -> Option<Arc<ViewChange>> {
        let newest = || self.votes.get(&voter).filter(|vote| vote.digest() == *digest);
        self.named.get(&(voter, *digest)).or_else(newest).cloned()
    }

    /// Keeps a message of a view that has not begun here.
    pub(crate) fn keep_ahead(&mut self, from: NodeId, message: Message) {
        let ahead = self.ahead.entry(from).or_default();
        if ahead.len() == AHEAD_MAX.get() {
            ahead.pop_front();
        }
        ahead.push_back(message);
    }

    /// Takes out all messages of later views.
    pub(crate) fn take_ahead(&mut self) -> impl Iterator<Item = (NodeId, Message)> + use<> {
        let ahead = std::mem::take(&mut self.ahead);
        ahead
            .into_iter()
            .flat_map(|(from, messages)| messages.into_iter().map(move |message| (from, message)))
    }

    /// Discards the pending new-view messages of views below `view`, and the votes that no other pending message names.
    pub(crate) fn forget_pending_below(&mut self, view: Term) {
        self.pending.retain(|_, new_view| new_view.view >= view);
        self.named.retain(|name, _| self.pending.values().any(|new_view| new_view.votes.contains(name)));
    }

    /// When the first vote arrived that has a certificate of `view`, or of a later one, for an entry after `executed`. Certificates
    /// of earlier views do not count: the plan of `view` may have dropped their entries.
    pub(crate) fn oldest_after(&self, executed: Index, view: Term) -> Option<Time> {
        let shows_entry = |vote: &&Arc<ViewChange>| {
            vote.prepared.iter().rev().take_while(|it| it.seq > executed).any(|it| it.view >= view)
        };
        self.votes
            .values()
            .filter(shows_entry)
            .filter_map(|vote| self.arrivals.get(&vote.voter))
            .min()
            .copied()
    }

    /// Number of votes for exactly this view.
    fn count(&self, view: Term) -> usize {
        self.votes.values().filter(|vote| vote.view == view).count()
    }
}

impl Pbft {
    /// Leaves the current view for good and votes for a later one.
    pub(crate) fn change_view(&mut self, now: Time, view: Term, effects: &mut Effects<Self>) {
        assert!(
            view > self.view || !self.active && view == self.view,
            "a replica does not return to an earlier view"
        );
        if self.active && self.is_primary() {
            effects.event(Event::Deposed(self.view));
        }
        (self.view, self.active, self.resigns) = (view, false, false);
        self.view_timer.leave(now);
        self.mark_bad_clients(now);
        self.slots.leave_view();
        self.burst = Default::default();
        self.certified.clear();
        self.tentative = None;
        self.silent_until = Index::ZERO;
        self.views.forget_pending_below(view);
        self.views.collected = Collected::default();
        self.views.beyond_budget.clear();
        self.views.entered = NodeSet::EMPTY;
        let vote = Arc::new(self.vote_for(view));
        self.view_lsn = effects.persist(Record::Voted(Arc::clone(&vote)));
        self.views.votes.insert(self.seat.me, vote);
        effects.event(Event::Campaigned(view));
        self.send_first_vote(now, effects);
        self.consider_votes(now, effects);
        self.take_deferred_votes(now, effects);
    }

    pub(crate) fn vote_for(&self, view: Term) -> ViewChange {
        let stable = self.stable.clone();
        let prepared = self.slots.prepared_after(stable.seq);
        mutant!("pbft: a view-change message omits the prepared requests", prepared = Vec::new());
        let unsigned = Signature([0; SIGNATURE_BYTES]);
        let mut vote = ViewChange { view, voter: self.seat.me, stable, prepared, signature: unsigned };
        vote.signature = self.authenticator.sign(&vote.digest());
        vote
    }

    pub(crate) fn on_view_change(
        &mut self,
        now: Time,
        from: NodeId,
        vote: Arc<ViewChange>,
        effects: &mut Effects<Self>,
    ) {
        if self.may_defer(from, &vote) {
            self.views.deferred.insert(from, vote);
            return;
        }
        self.take_deferred_votes(now, effects);
        self.take_vote(now, from, vote, effects);
    }

    fn may_defer(&self, from: NodeId, vote: &ViewChange) -> bool {
        let Views { votes, deferred, pending, .. } = &self.views;
        let later = votes.values().filter(|held| held.view > self.view).map(|held| held.voter);
        let voters: NodeSet = later.chain(deferred.keys().copied()).chain([from]).collect();
        self.active
            && vote.voter == from
            && vote.view > self.view
            && from != self.quorum.primary(self.view)
            && voters.len() < self.quorum.weak()
            && vote.prepared.iter().all(|prepared| prepared.seq <= self.executed)
            && pending.is_empty()
    }

    pub(crate) fn take_deferred_votes(&mut self, now: Time, effects: &mut Effects<Self>) {
        for (from, vote) in std::mem::take(&mut self.views.deferred) {
            self.take_vote(now, from, vote, effects);
        }
    }

    fn take_vote(&mut self, now: Time, from: NodeId, vote: Arc<ViewChange>, effects: &mut Effects<Self>) {
        let is_newer = self.views.votes.get(&vote.voter).is_none_or(|held| held.view < vote.view);
        let is_open = vote.view > self.view || vote.view == self.view && !self.active;
        let is_named = self.is_named(&vote);
        if !is_open || vote.voter == self.seat.me {
            return;
        }
        if !is_newer && !is_named {
            // Counted again: the vote may have arrived before this view began here, when it had no effect.
            // That may plan the view from all certificates again, so its sender pays for them. A correct sender repeats it later.
            if self.budgets.statuses.has_room(from) {
                let certificates: usize = self.views.votes.values().map(|held| held.prepared.len()).sum();
                self.budgets.statuses.charge_bytes(from, certificates * size_of::<Prepared>());
                self.consider_votes(now, effects);
            }
            return;
        }
        let is_awaited = is_named && vote.view == self.view && from == self.quorum.primary(self.view);
        let has_room = self.budgets.signatures.has_room(from)
            || is_awaited && self.views.beyond_budget.insert(vote.voter);
        // A vote that is ignored is sent or fetched again.
        if !has_room {
            return;
        }
        if let Err(fault) = self.examine(from, &vote) {
            effects.event(Event::Misbehaved(from));
            if is_named && fault == VoteFault::Content {
                self.reject_pending(&vote, effects);
            }
            return;
        }
        if is_named {
            self.views.named.insert((vote.voter, vote.digest()), Arc::clone(&vote));
        }
        if is_newer {
            self.views.arrivals.insert(vote.voter, now);
            self.views.votes.insert(vote.voter, vote);
        }
        self.consider_votes(now, effects);
        self.retry_new_view(now, effects);
    }

    /// Whether a vote is valid.
    fn examine(&mut self, from: NodeId, vote: &ViewChange) -> Result<(), VoteFault> {
        if !vote.is_formed(self.quorum, self.config.log_window) {
            return Err(VoteFault::Content);
        }
        let known = |seq| self.certificates(seq);
        let claims = mutant!(vote.claims(known), ONLY_OWN_SIGNATURE, vec![vote.claims(known)[0]]);
        self.budgets.signatures.charge(from, claims.len());
        match self.authenticator.verify_all(&claims).iter().position(|good| !good) {
            None => Ok(()),
            Some(0) => Err(VoteFault::Signature),
            Some(_) => Err(VoteFault::Content),
        }
    }

    /// The certificates of an entry in the valid votes held here, and this replica's own.
    fn certificates(&self, seq: Index) -> impl Iterator<Item = &Prepared> {
        let votes = self.views.votes.values().chain(self.views.named.values());
        let own = self.slots.get(seq).and_then(|slot| slot.prepared.as_ref()).map(|(prepared, _)| prepared);
        votes.filter_map(move |vote| vote.prepared_at(seq)).chain(own)
    }

    /// Rejects the pending new-view messages that name an invalid vote. No correct primary does that.
    fn reject_pending(&mut self, invalid: &ViewChange, effects: &mut Effects<Self>) {
        let name = (invalid.voter, invalid.digest());
        for (_, new_view) in self.views.pending.extract_if(.., |_, new_view| new_view.votes.contains(&name)) {
            effects.event(Event::Misbehaved(self.quorum.primary(new_view.view)));
        }
    }

    /// Whether a pending new-view message names this vote and still waits for it.
    fn is_named(&self, vote: &ViewChange) -> bool {
        if self.views.pending.is_empty() {
            return false;
        }
        let name = (vote.voter, vote.digest());
        let is_named = self.views.pending.values().any(|new_view| new_view.votes.contains(&name));
        is_named && !self.views.named.contains_key(&name)
    }

    /// Votes for a later view if f + 1 replicas or the primary have done so. Begins the next view once 2f + 1
    /// replicas have voted for it.
    fn consider_votes(&mut self, now: Time, effects: &mut Effects<Self>) {
        let mut later: Vec<Term> =
            self.views.votes.values().map(|vote| vote.view).filter(|view| *view > self.view).collect();
        later.sort_unstable();
        if later.len() >= self.quorum.weak() {
            // At least one of them is correct and has a reason to leave. The smallest of their views is sufficient (§4.5.2).
            self.change_view(now, later[0], effects);
            return;
        }
        let primary_vote = self.views.votes.get(&self.quorum.primary(self.view));
        if self.active && primary_vote.is_some_and(|vote| vote.view > self.view) {
            // Only to the next view: a Byzantine primary must not choose its successor.
            self.change_view(now, self.view.next(), effects);
            return;
        }
        // Votes for later views count, too: those replicas have left the same view and will not return for this one. If the timer
        // needed 2f + 1 votes for exactly this view, the remaining replicas could wait forever.
        let votes = self.views.votes.values().filter(|vote| vote.view >= self.view);
        let voters: NodeSet = votes.map(|vote| vote.voter).collect();
        let left = voters.union(self.views.entered).len();
        if !self.active && voters.len() >= self.quorum.weak() && left >= self.quorum.certificate() {
            self.view_timer.expect_view(now, self.config.view_timeout);
        }
        if !self.active && self.views.count(self.view) >= self.quorum.certificate() {
            self.begin_view(now, effects);
        }
    }
}
