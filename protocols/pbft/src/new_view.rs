//! Entering a view: how its primary begins it, and how a backup verifies this (TOCS 2002 §4.5).

use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Event, Index, NodeId, Term, Time};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, NewView, PrePrepare, ViewChange, claim};
use crate::plan::{Plan, plan};
use crate::record::Record;
use crate::slots::Accepted;

/// How a view has begun.
#[derive(Debug)]
pub struct Begun {
    /// The message of its primary.
    pub new_view: Arc<NewView>,
    /// The votes that the message names.
    pub votes: Vec<Arc<ViewChange>>,
    /// What they decide.
    pub plan: Plan,
}

impl Pbft {
    /// Begins the view if this replica is its primary, and its usable votes give a plan.
    pub(crate) fn begin_view(&mut self, now: Time, effects: &mut Effects<Self>) {
        let view = self.view;
        if self.quorum.primary(view) != self.seat.me || self.active {
            return;
        }
        let votes = self.usable_votes(effects);
        let Some(plan) = plan(&votes, self.quorum) else { return };
        let named = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        let new_view = Arc::new(NewView::signed(view, named, |it| self.authenticator.sign(it)));
        self.enter(now, Begun { new_view: Arc::clone(&new_view), votes, plan }, effects);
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
        // No fault: replicas forward the message to peers that are behind, and do so again.
        if !self.is_ahead(new_view.view) || !self.budgets.new_views.has_room(from) {
            return;
        }
        self.budgets.new_views.charge(from, 1);
        let signed = (self.quorum.primary(new_view.view), new_view.signature);
        if !self.quorum.are_distinct(new_view.votes.iter().map(|(voter, _)| *voter))
            || !self.authenticator.are_valid(&[claim(signed, new_view.statement())])
        {
            return effects.event(Event::Misbehaved(from));
        }
        self.views.add_pending(from, new_view);
        self.views.forget_pending_below(self.view);
        self.retry_new_view(now, effects);
        if let Some(new_view) = self.views.pending.get(&from) {
            // Early: the message only asks for data.
            effects.send_early(from, Message::FetchVotes { view: new_view.view });
        }
    }

    /// Enters the view of a pending new-view message once all its votes are here.
    pub(crate) fn retry_new_view(&mut self, now: Time, effects: &mut Effects<Self>) {
        for from in self.seat.peers().iter() {
            let Some(new_view) = self.views.pending.get(&from).cloned() else { continue };
            let held = |name| self.views.named.get(name).cloned();
            let Some(votes) = new_view.votes.iter().map(held).collect::<Option<Vec<_>>>() else { continue };
            self.views.pending.remove(&from);
            let are_for_view = votes.iter().all(|vote| vote.view == new_view.view);
            match are_for_view.then(|| plan(&votes, self.quorum)).flatten() {
                Some(plan) => self.enter(now, Begun { new_view, votes, plan }, effects),
                None => effects.event(Event::Misbehaved(from)),
            }
        }
    }

    fn enter(&mut self, now: Time, begun: Begun, effects: &mut Effects<Self>) {
        let (view, plan) = (begun.new_view.view, &begun.plan);
        (self.view, self.active, self.resigns) = (view, true, false);
        self.planned = Some(plan.last());
        // The whole plan counts as pre-prepared: the new-view message is the primary's pre-prepare even for entries beyond its window.
        let (after, digests) = (plan.stable.seq, plan.digests.clone());
        self.gate = effects.persist(Record::Began { view, after, digests });
        self.pre_prepared.add_plan(view, after, &plan.digests, self.gate);
        self.reads.note_plan(plan.last(), self.executed);
        self.silent_until = Index::ZERO;
        self.view_timer.enter(now);
        self.slots.leave_view();
        self.views.votes.retain(|_, vote| vote.view > view);
        // A replica enters a view only once: another message for it may have another plan.
        self.views.forget_pending_below(view.next());
        self.learn_stable(plan.stable.clone(), effects);
        self.next = plan.last().next();
        self.views.begun = Some(begun);
        self.accept_planned(now, effects);
        effects.event(Event::ViewEntered(view));
        self.hand_over_backlog(now, effects);
        self.replay_ahead(now, effects);
    }

    /// The plan of the current view; `None` in the first view and after a restart.
    pub(crate) fn plan(&self) -> Option<&Plan> {
        let begun = self.views.begun.as_ref();
        begun.filter(|begun| self.active && begun.new_view.view == self.view).map(|begun| &begun.plan)
    }

    /// Accepts the proposals of the plan that are in the window. At a replica that lags, the others follow when the
    /// window moves. Entries that all replicas have executed wait until a status shows that a peer lacks them.
    pub(crate) fn accept_planned(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Some(plan) = self.plan() else { return };
        let first = self.executed_by_all().max(plan.stable.seq).next();
        for seq in (first.0..=plan.last().0).map(Index) {
            if self.is_in_window(seq)
                && self.accepted_at(seq).is_none()
                && let Some(digest) = self.plan().and_then(|plan| plan.digest_at(seq))
            {
                self.accept_proposal(now, seq, digest, effects);
            }
        }
    }

    /// Accepts a proposal of the plan. Fetches its requests if they are missing.
    fn accept_proposal(&mut self, now: Time, seq: Index, digest: Digest, effects: &mut Effects<Self>) {
        let slot = self.slots.at(seq);
        slot.accepted = Some(Accepted { digest, at: now });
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
        let requests = slot.body(&slot.accepted_digest()?)?.clone();
        Some(PrePrepare { view: self.view, seq, requests })
    }

    /// Whether a view has not begun here yet.
    pub(crate) fn is_ahead(&self, view: Term) -> bool {
        view > self.view || view == self.view && !self.active
    }
}
