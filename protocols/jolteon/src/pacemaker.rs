//! When a replica gives up a leader, and how replicas reach the same round.
//!
//! A replica waits for two things, each for one timeout in each view. One is the next execution, while a certified block has requests.
//! The other is one confirmed request, of each client in turn. That one deposes a stable leader that censors a client or proposes only
//! empty blocks. A replica that lacks blocks blames no leader, but joins f + 1 replicas that do. Its timers run on, or a leader
//! could restart them by sending blocks out of order.
//!
//! The timeout doubles while views pass without a commit. A faulty client and f Byzantine replicas can end views although no leader has a
//! request: they confirm one at a single correct replica, and join its timeouts. So while the timeout is doubled, leaders propose even empty
//! blocks. On a timely network the next rotation commits one, which resets the timeout before it doubles a third time. Safety does not depend
//! on when a leader proposes. Empty blocks start no timer, so they end with that commit or at a faulty leader.
//!
//! As in PBFT, a replica that gives up a stable leader alone only follows until the view ends. It repeats its timeout meanwhile, and f
//! Byzantine replicas can end the view with it.
//!
//! One replica's timeout ends no view. So while that replica is idle and has no timeout of a peer, it doubles the pause between the copies
//! of its own, up to 32 status intervals. It returns to one interval when it has a request, lacks a block or gets a peer's timeout. A peer
//! that needs the timeout has timed out too, and repeats its own in each interval while it has a request. Safety does not depend on when a
//! copy leaves. Two replicas that hold each other's timeouts repeat them in each interval, because neither knows that its own has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use qlab_kernel::{Effects, Event, Index, NodeId, Term, Time};
use qlab_keys::{Digest, Signature};
use qlab_parts::Resend;

use crate::Jolteon;
use crate::certificate::{Certificates, Signable, Tc, Timeout};
use crate::config::Leader;
use crate::intake::TIMER_INTERVALS;
use crate::message::Message;
use crate::rounds::Round;
use crate::verification::Checked;

/// Maximum number of times that the timeout is doubled.
const DOUBLINGS_MAX: u64 = 10;
/// How often the pause between the copies of a lone timeout is doubled, at most.
const PAUSE_DOUBLINGS_MAX: u32 = 5;
/// Views by which the last commit trails when all is well.
const COMMIT_LAG_VIEWS: u64 = 3;

#[derive(Debug, Default)]
pub(crate) struct Pacemaker {
    /// The view in which the timers run.
    view: Term,
    /// Since when this replica waits for an execution after this entry.
    awaited_entry: Option<(Index, Time)>,
    awaited_request: Option<(Digest, Time)>,
    /// The client whose request was awaited last.
    client: u16,
    /// The latest valid timeout of each replica.
    timeouts: BTreeMap<NodeId, (Timeout, Signature)>,
    /// Times the copies of this replica's timeout while the replica is idle and holds no timeout of a peer.
    idle_copies: Option<Resend>,
    /// The last view whose TC this replica has verified or formed since its start.
    failed_view: Option<Term>,
    /// The round of the last vote at the previous status interval.
    voted: Round,
    /// Selects the next peer to ask for certificates.
    turn: usize,
}

impl Pacemaker {
    pub(crate) fn in_view(view: Term) -> Self {
        Self { view, ..Self::default() }
    }
}

impl Jolteon {
    /// Depends only on certificates, so the timeouts of replicas do not drift apart. Crashed leaders alone never double it.
    pub(crate) fn current_timeout(&self) -> Duration {
        let [committed, current] =
            [self.committed().round, self.safety.round()].map(|round| self.rotation.view(round).0);
        let rotations =
            (current - committed).saturating_sub(COMMIT_LAG_VIEWS) / self.seat.members.len() as u64;
        self.config.round_timeout * (1 << rotations.min(DOUBLINGS_MAX))
    }

    pub(crate) fn view_deadline(&self) -> Option<Time> {
        let Pacemaker { awaited_entry, awaited_request, .. } = self.pacemaker;
        let since =
            awaited_entry.map(|(_, since)| since).into_iter().chain(awaited_request.map(|(_, since)| since));
        since.min().filter(|_| self.may_blame()).map(|since| since + self.current_timeout())
    }

    /// Whether leaders rotate, and a view of the last rotation has ended by a TC.
    pub(crate) fn expects_timeouts(&self) -> bool {
        let (current, replicas) = (self.rotation.view(self.safety.round()), self.seat.members.len() as u64);
        self.config.leader == Leader::Rotating
            && self.pacemaker.failed_view.is_some_and(|failed| current.0 <= failed.0 + replicas)
    }

    fn may_blame(&self) -> bool {
        !self.safety.has_timed_out() && self.uncommitted_requests().is_some()
    }

    /// Starts and stops the timers after the inputs of a burst, and times out if one has expired.
    pub(crate) fn keep_pace(&mut self, now: Time, effects: &mut Effects<Self>) {
        let (view, uncommitted) = (self.rotation.view(self.safety.round()), self.uncommitted_requests());
        let before = std::mem::replace(&mut self.pacemaker.view, view);
        if view != before && self.config.leader == Leader::Stable {
            self.report_view(before, view, effects);
        }
        let (timeout, memory) = (self.current_timeout(), self.config.status_interval * TIMER_INTERVALS);
        let Pacemaker { awaited_entry, awaited_request, client, .. } = &mut self.pacemaker;
        if view != before {
            (*awaited_entry, *awaited_request) = (None, None);
        }
        let Some(uncommitted) = uncommitted else { return };
        let awaited_before = *awaited_request;
        let running = awaited_entry.filter(|(index, _)| *index == self.applied);
        *awaited_entry = (uncommitted > 0).then(|| running.unwrap_or((self.applied, now)));
        let mut is_fresh = |digest: &Digest| {
            self.intake.vouchers(now, digest, memory).without(self.seat.me).len() >= 2 * self.quorum.faulty()
        };
        if self.config.leader == Leader::Stable {
            awaited_request.take_if(|(digest, since)| *since + timeout <= now && !is_fresh(digest));
        }
        *awaited_request =
            awaited_request.filter(|(digest, _)| self.mempool.is_confirmed(digest)).or_else(|| {
                let request = self.mempool.next_to_await(*client, is_fresh)?;
                *client = request.client();
                Some((*request.digest(), now))
            });
        if let Some((digest, _)) = *awaited_request
            && *awaited_request != awaited_before
        {
            self.mempool.keep_for(self.seat.me, digest);
            self.relay_awaited(effects);
        }
        if self.view_deadline().is_some_and(|deadline| deadline <= now) {
            self.time_out(effects);
        }
    }

    fn relay_awaited(&mut self, effects: &mut Effects<Self>) {
        let awaited = self.pacemaker.awaited_request.and_then(|(digest, _)| self.mempool.get(&digest));
        if let Some(request) =
            awaited.filter(|_| self.config.leader == Leader::Stable && !self.leads()).cloned()
        {
            // The request may not be among the oldest, for which this replica vouches anyway.
            self.tell_all(&Message::Vouch { requests: vec![*request.digest()] }, effects);
            self.tell_all(&Message::Relay(request), effects);
        }
    }

    fn report_view(&self, before: Term, view: Term, effects: &mut Effects<Self>) {
        if self.quorum.primary(before) == self.seat.me {
            effects.event(Event::Deposed(before));
        }
        effects.event(Event::ViewEntered(view));
        if self.leads() {
            effects.event(Event::Elected(view));
        }
    }

    fn time_out(&mut self, effects: &mut Effects<Self>) {
        self.safety.timed_out = self.rotation.last_of_view(self.safety.round());
        self.persist_state(effects);
        self.pacemaker.idle_copies = None;
        self.counts.timeouts += 1;
        effects.event(Event::Campaigned(self.rotation.view(self.safety.timed_out).next()));
        self.send_timeout(effects);
    }

    fn send_timeout(&mut self, effects: &mut Effects<Self>) {
        let (round, certificates) = (self.safety.timed_out, self.safety.certificates.clone());
        let signature =
            self.authenticator.sign(&Timeout { round, high_round: certificates.high.round() }.statement());
        self.promise(self.seat.members, &Message::Timeout { round, certificates, signature }, effects);
    }

    fn repeat_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        let is_lone = self.pacemaker.timeouts.keys().all(|signer| *signer == self.seat.me);
        let is_idle = self.mempool.len() == 0 && self.uncommitted_requests() == Some(0);
        if !is_lone || !is_idle {
            self.pacemaker.idle_copies = None;
        } else if let Some(resend) = &mut self.pacemaker.idle_copies {
            if now < resend.sent_at() + resend.wait(self.config.status_interval, PAUSE_DOUBLINGS_MAX) {
                return;
            }
            resend.note_repeated(now);
        } else {
            self.pacemaker.idle_copies = Some(Resend::new(now));
        }
        self.send_timeout(effects);
    }

    pub(crate) fn on_timeout(
        &mut self,
        from: NodeId,
        round: Round,
        certificates: Certificates,
        signature: Signature,
        effects: &mut Effects<Self>,
    ) -> Checked {
        let timeout = Timeout { round, high_round: certificates.high.round() };
        self.on_certificates(certificates, effects)?;
        if round != self.rotation.last_of_view(self.safety.round()) {
            self.answer_lagging(from, effects);
            return Ok(());
        }
        self.pacemaker.timeouts.retain(|_, (held, _)| held.round == round);
        if self.pacemaker.timeouts.contains_key(&from) {
            return Ok(());
        }
        self.verify_signature(from, &timeout, signature)?;
        let timeouts = &mut self.pacemaker.timeouts;
        timeouts.insert(from, (timeout, signature));
        if timeouts.len() == self.quorum.certificate() {
            let signatures = timeouts
                .iter()
                .map(|(signer, (it, signature))| (*signer, (it.high_round, *signature)))
                .collect();
            self.enter_after(&Arc::new(Tc { round, signatures }), effects);
        } else if timeouts.len() >= self.quorum.weak() && !self.safety.has_timed_out() {
            self.time_out(effects);
        }
        Ok(())
    }

    fn enter_after(&mut self, tc: &Arc<Tc>, effects: &mut Effects<Self>) {
        if self.observe_tc(tc) {
            self.send_certificates(self.round_leader(), effects);
        }
    }

    /// Returns whether this valid TC has advanced the round.
    pub(crate) fn observe_tc(&mut self, tc: &Arc<Tc>) -> bool {
        self.pacemaker.failed_view = self.pacemaker.failed_view.max(Some(self.rotation.view(tc.round)));
        self.safety.observe_tc(tc)
    }

    /// Verifies and adopts the certificates that are news here.
    pub(crate) fn on_certificates(
        &mut self,
        certificates: Certificates,
        effects: &mut Effects<Self>,
    ) -> Checked {
        let (Certificates { high, commit, tc, stable }, rule) = (certificates, self.config.commit_rule);
        for qc in [high, commit] {
            if qc.round() > self.safety.certificates.high.round()
                || rule.commits(&qc.of).round > self.committed().round
            {
                self.verify_qc(&qc)?;
                self.safety.observe_qc(&qc, rule);
            }
        }
        if let Some(tc) = tc.filter(|tc| tc.round >= self.safety.round()) {
            self.verify_tc(&tc)?;
            self.enter_after(&tc, effects);
        }
        if stable.of.index > self.stable().index {
            self.verify_certificate(&stable, None)?;
            self.stabilize(stable, effects);
        }
        Ok(())
    }

    /// Sends the certificates to a peer whose message shows that it lacks some, within the budget of that peer.
    pub(crate) fn answer_lagging(&mut self, peer: NodeId, effects: &mut Effects<Self>) {
        if self.sent_certificates.has_room(peer) {
            let sent = effects.sends().len();
            self.send_certificates(peer, effects);
            self.sent_certificates.charge_sent(peer, &effects.sends()[sent..]);
        }
    }

    pub(crate) fn send_certificates(&mut self, to: NodeId, effects: &mut Effects<Self>) {
        if to != self.seat.me {
            self.tell(to, Message::Certificates(self.safety.certificates.clone()), effects);
        }
    }

    /// Called in each status interval. A replica that has not voted asks one peer, so an idle cluster sends a linear number of messages.
    pub(crate) fn repeat_and_ask(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.relay_awaited(effects);
        if self.safety.has_timed_out() {
            self.repeat_timeout(now, effects);
        }
        if std::mem::replace(&mut self.pacemaker.voted, self.safety.voted.round) != self.safety.voted.round {
            return;
        }
        self.repeat_round(now, effects);
        self.pacemaker.turn += 1;
        let (round, high_round) = (self.safety.round(), self.safety.certificates.high.round());
        let status = Message::Status {
            round,
            high_round,
            committed: self.committed().round,
            stable: self.stable().index,
        };
        self.tell(self.peer_in_turn(self.seat.members, self.pacemaker.turn), status, effects);
    }
}
