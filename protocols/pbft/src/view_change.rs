//! Leaving a view: votes for the next one (TOCS 2002 §4.5; OSDI '99 §4.5.2).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Event, Index, NodeId, NodeSet, Term, Time, mutant};
use qlab_keys::Digest;

use crate::forgotten::Inquiries;
use crate::message::{Message, NewView, ViewChange};
use crate::record::Record;
use crate::repeated_votes::Repetition;
use crate::vote_choice::Collected;
use crate::{Begun, Pbft};

/// Maximum number of messages of later views kept for each peer: messages of a view may arrive before it begins here.
const AHEAD_MAX: Knob = Knob { usual: 1024, tiny: 1 };

/// The votes for later views, and the new-view messages of the current view and of the next.
#[derive(Debug, Default)]
pub(crate) struct Views {
    /// The newest valid vote of each replica.
    pub(crate) votes: BTreeMap<NodeId, Arc<ViewChange>>,
    /// Since when f + 1 peers show an entry that is not executed here.
    pub(crate) shown_since: Option<Time>,
    /// The peers whose statuses say that they have entered the view that this replica last voted for, or a later one.
    pub(crate) entered: NodeSet,
    pub(crate) begun: Option<Begun>,
    /// Whether a primary has new votes or requests in this burst, with which it may be able to begin its view.
    pub(crate) may_begin: bool,
    /// New-view messages that wait for missing votes: the last one of each sender. If all senders shared one place, a Byzantine
    /// replica could replace the message of every correct primary before its votes arrive.
    pub(crate) pending: BTreeMap<NodeId, Arc<NewView>>,
    /// Votes that the pending new-view messages name. They differ from `votes` if a replica sent conflicting or later votes.
    pub(crate) named: BTreeMap<(NodeId, Digest), Arc<ViewChange>>,
    /// Requests that this replica has fetched in order to begin its view.
    pub(crate) collected: Collected,
    pub(crate) repetition: Repetition,
    pub(crate) inquiries: Inquiries,
    ahead: BTreeMap<NodeId, VecDeque<Message>>,
}

/// Why a vote is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoteFault {
    /// The vote is malformed, or the proof of its checkpoint is invalid.
    Content,
    /// The voter's signature is invalid. The replica that forwarded the vote may have corrupted it.
    Signature,
}

impl Views {
    /// Keeps a new-view message, and those of its votes that are here.
    pub(crate) fn add_pending(&mut self, from: NodeId, new_view: Arc<NewView>) {
        for &(voter, digest) in &new_view.votes {
            if let Some(vote) = self.votes.get(&voter).filter(|vote| vote.digest() == digest) {
                self.named.insert((voter, digest), Arc::clone(vote));
            }
        }
        self.pending.insert(from, new_view);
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
        self.views.inquiries = Inquiries::default();
        self.views.may_begin = true;
        self.views.entered = NodeSet::EMPTY;
        let vote = Arc::new(self.vote_for(view));
        self.gate = effects.persist(Record::Voted(Arc::clone(&vote)));
        self.views.votes.insert(self.seat.me, vote);
        effects.event(Event::Campaigned(view));
        self.send_first_vote(now, effects);
        self.consider_votes(now, effects);
    }

    pub(crate) fn vote_for(&self, view: Term) -> ViewChange {
        let reports = self.reports();
        mutant!("pbft: a view-change message omits the prepared requests", reports = Vec::new());
        ViewChange::signed(view, self.seat.me, self.stable.clone(), reports, |it| self.authenticator.sign(it))
    }

    pub(crate) fn on_view_change(
        &mut self,
        now: Time,
        from: NodeId,
        vote: Arc<ViewChange>,
        effects: &mut Effects<Self>,
    ) {
        // A new view may name another vote of this replica than it holds: see `Record::SignedVote`.
        let is_newer = vote.voter != self.seat.me
            && self.views.votes.get(&vote.voter).is_none_or(|held| held.view < vote.view);
        let is_open = vote.view > self.view || vote.view == self.view && !self.active;
        let is_named = self.is_named(&vote);
        if !is_open {
            return;
        }
        if !is_newer && !is_named {
            // Counted again: the vote may have arrived before this view began here, when it had no effect.
            return self.consider_votes(now, effects);
        }
        // A vote that is ignored is sent or fetched again.
        if !self.budgets.signatures.has_room(from) {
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
            self.views.may_begin |= vote.view == self.view;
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
        let claims = mutant!(vote.claims(), ONLY_OWN_SIGNATURE, vec![vote.claims()[0]]);
        self.budgets.signatures.charge(from, claims.len());
        match self.authenticator.verify_all(&claims).iter().position(|good| !good) {
            None => Ok(()),
            Some(0) => Err(VoteFault::Signature),
            Some(_) => Err(VoteFault::Content),
        }
    }

    /// Notes whether f + 1 peers show an entry that is not executed here, so that one of them is correct. A peer does so by a vote in which
    /// the entry is prepared, or by its status. Earlier views do not count: the plan of this one may have dropped their entries. Statuses alone
    /// do not count either, because their senders report the entry.
    pub(crate) fn note_shown_entries(&mut self, now: Time) {
        let shows_entry = |vote: &&Arc<ViewChange>| {
            vote.prepared()
                .rev()
                .take_while(|(seq, _)| *seq > self.executed)
                .any(|(_, it)| it.view >= self.view)
        };
        let voters: NodeSet = self.views.votes.values().filter(shows_entry).map(|vote| vote.voter).collect();
        let needed = mutant!(self.quorum.weak(), BELIEVED_VOTE, 1);
        let is_shown = !voters.is_empty() && voters.union(self.peers_ahead()).len() >= needed;
        self.views.shown_since = is_shown.then(|| self.views.shown_since.unwrap_or(now));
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

    /// Votes for a later view if f + 1 replicas or the primary have done so. Expects the next view once 2f + 1
    /// replicas have left.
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
    }
}
