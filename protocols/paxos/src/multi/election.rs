//! Election timeouts, the canvass before an election, promises and changes of role (Paxos Made Simple §2.2 and §3; Paxos for
//! System Builders §3.2).

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Event, Index, NodeId, NodeSet, Time, mutant};

use super::agreement::{Following, Leader};
use super::message::{Message, RUNS_MAX};
use super::omni::BallotElection;
use super::phase1::Candidacy;
use super::record::Record;
use super::{MultiPaxos, Role};
use crate::Ballot;

const RUNS_KNOB: Knob = Knob { usual: RUNS_MAX, tiny: 1 };

impl MultiPaxos {
    pub(super) fn on_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.run_ballot_election(now, effects);
        let election_is_due = now >= self.election_timer.deadline();
        match &mut self.role {
            Role::Leader(leader) if now >= leader.heartbeat_at => self.tick(now, effects),
            // The prepare messages have not been sent yet, because they wait for the disk. A new election would wait for the disk
            // again. If the disk is slower than the election timeout, no election would ever succeed.
            Role::Preparing(_) if election_is_due && self.durable < self.promise_lsn => {
                self.election_timer.restart(now);
            }
            Role::Preparing(candidacy) if !election_is_due && now >= candidacy.retry_at => {
                candidacy.retry_at = now + self.config.heartbeat_interval;
                self.retry_phase_1(now, effects);
            }
            Role::Follower | Role::Preparing(_) if election_is_due && self.omni.is_some() => {
                (self.role, self.leader) = (Role::Follower, None);
                self.election_timer.restart(now);
            }
            Role::Follower | Role::Canvassing { .. } | Role::Preparing(_) if election_is_due => {
                self.canvass(now, effects);
            }
            // A message from a leader or a candidate has postponed the election.
            _ => {}
        }
    }

    fn tick(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.has_lost_quorum(now, self.quorums.phase_2, self.config.election_timeout_max) {
            self.stop_proposing(now, effects);
            // This replica may be too far behind with its messages to hear its successor. If two quorums of phase 1 need not meet, no
            // canvass keeps it from deposing that one, and it falls behind again. So it waits longer. Safety depends on no such wait.
            if 2 * self.quorums.phase_1 <= self.seat.members.len() {
                self.election_timer.restart(now + self.config.election_timeout_max);
            }
        } else {
            leader.tick(now, self.quorums.phase_2, &self.config);
        }
    }

    /// First asks whether an election could be won, so that an isolated replica does not increase the ballot.
    fn canvass(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.leader = None;
        self.election_timer.restart(now);
        let ballot = self.next_ballot();
        let granted: NodeSet = [self.seat.me].into_iter().collect();
        self.role = Role::Canvassing { ballot, granted };
        if granted.len() >= self.quorums.phase_1 {
            self.campaign(now, Ballot::ZERO, effects);
            return;
        }
        for peer in self.seat.peers().iter() {
            effects.send(peer, Message::Canvass { ballot, chosen: self.chosen });
        }
    }

    pub(super) fn on_canvass(
        &mut self,
        now: Time,
        from: NodeId,
        ballot: Ballot,
        chosen: Index,
        effects: &mut Effects<Self>,
    ) {
        // A replica that lacks slots no longer in memory here needs a snapshot, and could not lead for a long time. It must learn first.
        let has_recent_slots = chosen >= self.slots.base();
        let granted = ballot > self.promised && has_recent_slots && !self.has_leader(now);
        let (promised, chosen) = (self.promised, self.chosen);
        effects.send(from, Message::CanvassReply { ballot, granted, promised, chosen });
    }

    pub(super) fn on_canvass_reply(
        &mut self,
        now: Time,
        from: NodeId,
        asked: Ballot,
        is_granted: bool,
        chosen: Index,
        effects: &mut Effects<Self>,
    ) {
        let Role::Canvassing { ballot, granted } = &mut self.role else { return };
        if *ballot != asked {
            return;
        }
        if is_granted {
            granted.insert(from);
            if granted.len() >= self.quorums.phase_1 {
                self.campaign(now, Ballot::ZERO, effects);
            }
        } else {
            self.record_source(now, from, chosen);
            self.learn_if_stalled(now, effects);
        }
    }

    /// Begins phase 1 with a ballot above all that this replica knows.
    pub(super) fn campaign(&mut self, now: Time, handover: Ballot, effects: &mut Effects<Self>) {
        self.prepare(now, self.next_ballot(), handover, effects);
    }

    /// Phase 1a, once for all slots that are not known to be chosen. `ballot` is this replica's own, and above its promise.
    pub(super) fn prepare(
        &mut self,
        now: Time,
        ballot: Ballot,
        handover: Ballot,
        effects: &mut Effects<Self>,
    ) {
        self.promise(now, ballot, effects);
        let retry_at = now + self.config.heartbeat_interval;
        let candidacy = Candidacy::new(self.chosen.next(), handover, retry_at);
        effects.event(Event::Campaigned(ballot.round));
        for peer in self.seat.peers().iter() {
            // Gated: this replica's own promise is durable before another replica learns of the ballot, so the ballot is never used twice.
            effects.send(peer, candidacy.prepare_message(peer, ballot));
        }
        self.role = Role::Preparing(Box::new(candidacy));
    }

    /// Phase 1b.
    pub(super) fn on_prepare(
        &mut self,
        now: Time,
        from: NodeId,
        ballot: Ballot,
        first: Index,
        handover: Ballot,
        effects: &mut Effects<Self>,
    ) {
        if ballot < self.promised {
            self.refuse_stale(from, effects);
            return;
        }
        if ballot > self.promised {
            // A replica with a live leader ignores other candidates, unless that leader requested the election. Leases depend on this.
            if self.omni.is_none() && self.has_leader(now) && handover != self.promised {
                return;
            }
            self.promise(now, ballot, effects);
        }
        let (runs, until) = self.slots.runs(first.max(self.chosen.next()), RUNS_KNOB.get());
        if until.is_some() {
            // The candidate needs another round trip: see `phase1`.
            self.role = Role::Follower;
            self.election_timer.hear_leader(now);
        }
        let promise = Message::Promise { ballot, first, until, chosen: self.chosen, runs };
        mutant!(MULTI_EARLY_PROMISE, { return effects.send_early(from, promise) });
        // Gated: when this message leaves, the promise and every accept before it are durable.
        effects.send(from, promise);
    }

    /// Follows `from`, which has sent a message that only the leader of `ballot` can send. Returns false if the message must be ignored.
    pub(super) fn follow(
        &mut self,
        now: Time,
        from: NodeId,
        ballot: Ballot,
        effects: &mut Effects<Self>,
    ) -> bool {
        mutant!(MULTI_BROKEN_PROMISE, { self.promised = self.promised.min(ballot) });
        if ballot < self.promised {
            self.refuse_stale(from, effects);
            return false;
        }
        if ballot > self.promised {
            // An acceptor may promise any higher ballot. It always does so for a ballot that already has a leader.
            self.promise(now, ballot, effects);
        }
        assert!(!self.is_leader(), "{from} sent a leader's message in a ballot of {}", self.seat.me);
        self.role = Role::Follower;
        self.leader = Some(from);
        self.fetched.clear();
        self.election_timer.hear_leader(now);
        true
    }

    pub(super) fn on_stale(&mut self, now: Time, promised: Ballot, effects: &mut Effects<Self>) {
        self.seen = self.seen.max(promised);
        // Under Omni-Paxos's election, this replica continues: the owner of the higher ballot may lack a quorum and never lead.
        if self.omni.is_none()
            && promised > self.promised
            && matches!(self.role, Role::Preparing(_) | Role::Leader(_))
        {
            self.stop_proposing(now, effects);
        }
    }

    /// Becomes leader at the end of phase 1.
    pub(super) fn lead(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Preparing(candidacy) = std::mem::replace(&mut self.role, Role::Follower) else {
            unreachable!("only a candidate can become leader")
        };
        self.leader = Some(self.seat.me);
        let last = self.slots.last().max(candidacy.last()).max(self.chosen);
        let mut fetched = std::mem::take(&mut self.fetched).split_off(&self.chosen.next());
        // Drop values for which this replica has accepted one in the same or a higher ballot since it fetched them.
        fetched.retain(|index, (ballot, _)| *ballot > self.slots.ballot(*index));
        let inherited = fetched.into_iter().map(|(index, (_, batch))| (index, batch)).collect();
        let leader = Leader::new(now, self.seat, self.chosen, last, inherited);
        self.role = Role::Leader(Box::new(leader));
        effects.event(Event::Elected(self.promised.round));
    }

    /// Promises a higher ballot. This ends the replica's role in the previous ballot, and drops the acknowledgements not yet sent in it.
    fn promise(&mut self, now: Time, ballot: Ballot, effects: &mut Effects<Self>) {
        assert!(
            ballot > self.promised,
            "a promise must be higher than the last one: {ballot} after {}",
            self.promised
        );
        self.stop_proposing(now, effects);
        self.promised = ballot;
        if let Some(omni) = &mut self.omni {
            omni.promised(now, ballot, self.seat.me);
        }
        self.promise_lsn = effects.persist(Record::Promise { ballot });
        self.following = Following::default();
        self.leader = None;
        self.election_timer.restart(now);
    }

    /// Becomes a follower that does not know its leader yet.
    pub(super) fn stop_proposing(&mut self, now: Time, effects: &mut Effects<Self>) {
        if let Role::Leader(mut leader) = std::mem::replace(&mut self.role, Role::Follower) {
            self.leader = None;
            leader.requests.refuse_all(effects);
            effects.event(Event::Deposed(self.promised.round));
            self.election_timer.restart(now);
        }
    }

    fn refuse_stale(&self, to: NodeId, effects: &mut Effects<Self>) {
        // Gated: the promise may not be durable yet.
        effects.send(to, Message::Stale { promised: self.promised });
    }

    pub(super) fn next_ballot(&self) -> Ballot {
        let me = mutant!(self.seat.me, "multi-paxos: two proposers use the same ballot", NodeId(0));
        let elected = self.omni.as_ref().map_or(Ballot::ZERO, BallotElection::elected);
        self.promised.max(self.seen).max(elected).next_of(me)
    }

    /// Whether this replica leads, or a message from a leader arrived less than `election_timeout_min` ago. A candidate that reads a long
    /// report counts as a leader. Other candidates then get no promise, except in the election of Omni-Paxos.
    pub(super) fn has_leader(&self, now: Time) -> bool {
        self.is_leader() || self.election_timer.has_heard_leader(now)
    }
}
