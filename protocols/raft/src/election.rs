//! Election timeouts, pre-votes, votes and changes of role (Raft §5.2, §5.4.1; thesis §3.10, §6.2, §9.6).

use qlab_kernel::{Effects, Event, Index, NodeId, NodeSet, Term, Time, mutant};

use crate::message::{Ballot, Message, Place};
use crate::record::Record;
use crate::replication::{Leader, PendingReplies};
use crate::{Raft, Role};

impl Raft {
    /// Adopts the term of a message if it is later than the current one. Returns false if the message must be ignored.
    pub(crate) fn align_term(
        &mut self,
        now: Time,
        from: NodeId,
        message: &Message,
        effects: &mut Effects<Self>,
    ) -> bool {
        let term = message.term();
        if let Message::Vote { last, ballot, .. } = message
            && !self.memberships.latest().has_voter(from)
            && !self.is_up_to_date(*last)
        {
            // A replica that was removed may never learn of it, and asks for votes for ever. It would get none here, and its term
            // must not interrupt the elections of the others. A voter that lacks the removal may have adopted that term, though.
            self.ignored_term = self.ignored_term.max(if *ballot == Ballot::Pre { Term::ZERO } else { term });
            return false;
        }
        if term > self.term {
            let is_pre_vote = matches!(
                message,
                Message::Vote { ballot: Ballot::Pre, .. }
                    | Message::VoteReply { pre: true, granted: true, .. }
            );
            if is_pre_vote {
                return true;
            }
            if matches!(message, Message::Vote { ballot: Ballot::Real, .. }) && self.has_leader(now) {
                // Thesis §4.2.3, §6.2: a replica with a live leader ignores vote requests, even of a later term. Leases depend on this.
                return false;
            }
            self.become_follower(now, term, effects);
        } else if term < self.term {
            match message {
                Message::Append { .. }
                | Message::Configure { .. }
                | Message::Heartbeat { .. }
                | Message::Install { .. }
                | Message::Vote { .. } => {
                    // Gated: the message promises that this replica never returns to an earlier term, and its term may not be durable yet.
                    effects.send(from, Message::Stale { term: self.term });
                }
                _ => {}
            }
            mutant!(STALE_REPLIES, { return matches!(message, Message::HeartbeatReply { .. }) });
            return false;
        }
        true
    }

    pub(crate) fn on_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        if let Role::Leader(leader) = &mut self.role {
            if leader.heartbeat_at > now {
                return;
            }
            if leader.has_lost_quorum(now, self.memberships.latest(), self.config.election_timeout_max) {
                self.become_follower(now, self.term, effects);
                return;
            }
            leader.tick(now, &self.config);
        } else if now < self.election_timer.deadline() {
            // A message from a leader or a candidate has postponed the election.
        } else if self.awaits_own_vote() {
            // The vote requests have not been sent yet, because they wait for the disk. A new election would wait for the disk
            // again. If the disk is slower than the election timeout, no election would ever succeed.
            self.election_timer.restart(now);
        } else if self.is_outside() && !std::mem::take(&mut self.blocks_candidate) {
            // It only stops naming a leader that may be gone.
            self.leader = None;
            self.election_timer.restart(now);
        } else if self.config.pre_vote {
            self.request_pre_votes(now, effects);
        } else {
            self.campaign(now, Ballot::Real, effects);
        }
    }

    /// Pre-vote (thesis §9.6): first asks whether an election could be won, so that an isolated replica does not increase the term.
    fn request_pre_votes(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.leader = None;
        self.election_timer.restart(now);
        let votes: NodeSet = [self.seat.me].into_iter().collect();
        self.role = Role::PreCandidate { votes };
        if self.memberships.latest().is_quorum(votes) {
            self.campaign(now, Ballot::Real, effects);
            return;
        }
        self.request_votes(self.term.next(), Ballot::Pre, effects);
    }

    fn campaign(&mut self, now: Time, ballot: Ballot, effects: &mut Effects<Self>) {
        self.leader = None;
        self.received = Index::ZERO;
        self.pending_replies = PendingReplies::default();
        self.election_timer.restart(now);
        self.vote(self.term.max(self.ignored_term).next(), Some(self.seat.me), effects);
        let votes = mutant!(NodeSet::EMPTY, "raft: a candidate counts pre-votes as votes", self.votes());
        self.role = Role::Candidate { votes };
        effects.event(Event::Campaigned(self.term));
        self.request_votes(self.term, ballot, effects);
    }

    fn request_votes(&self, term: Term, ballot: Ballot, effects: &mut Effects<Self>) {
        let membership = self.memberships.latest();
        for peer in self.seat.peers().iter().filter(|peer| membership.has_voter(*peer)) {
            effects.send(peer, Message::Vote { term, ballot, last: self.log.last() });
        }
    }

    pub(crate) fn on_vote(
        &mut self,
        now: Time,
        from: NodeId,
        term: Term,
        ballot: Ballot,
        last: Place,
        effects: &mut Effects<Self>,
    ) {
        // Whether this replica or the candidate is a voter does not matter here: the candidate's configuration may be the later one.
        let up_to_date = self.is_up_to_date(last);
        mutant!("raft: a voter accepts a candidate whose log is not up to date", up_to_date = true);
        self.blocks_candidate |=
            mutant!(!up_to_date, "raft: a replica without a vote never becomes a candidate", false);
        if ballot == Ballot::Pre {
            let granted = up_to_date && term > self.term && !self.has_leader(now);
            let term = if granted { term } else { self.term };
            effects.send(from, Message::VoteReply { term, pre: true, granted });
            return;
        }
        // This also holds if the replica reached the term through another message: the vote must not shorten the lease of a
        // leader that was active just before.
        let may_replace_leader = ballot == Ballot::Transfer || !self.has_leader(now);
        let has_free_vote = self.voted_for.is_none_or(|voted| voted == from);
        mutant!("raft: a replica votes for several candidates in one term", has_free_vote = true);
        let granted = up_to_date && may_replace_leader && has_free_vote;
        if granted {
            if self.voted_for.is_none() {
                self.vote(self.term, Some(from), effects);
            }
            self.election_timer.restart(now);
        }
        let reply = Message::VoteReply { term: self.term, pre: false, granted };
        mutant!(EARLY_VOTE, { return effects.send_early(from, reply) });
        effects.send(from, reply);
    }

    /// Raft §5.4.1: a voter accepts only a log at least as up to date as its own, so that an elected leader holds every committed entry.
    fn is_up_to_date(&self, last: Place) -> bool {
        let ours = self.log.last();
        (last.term, last.index) >= (ours.term, ours.index)
    }

    pub(crate) fn on_vote_reply(
        &mut self,
        now: Time,
        from: NodeId,
        term: Term,
        pre: bool,
        granted: bool,
        effects: &mut Effects<Self>,
    ) {
        if !granted {
            return;
        }
        match &mut self.role {
            Role::PreCandidate { votes } if pre && term == self.term.next() => {
                votes.insert(from);
                if self.memberships.latest().is_quorum(*votes) {
                    self.campaign(now, Ballot::Real, effects);
                }
            }
            Role::Candidate { votes } if !pre && term == self.term => {
                votes.insert(from);
                self.lead_if_elected(now, effects);
            }
            _ => {}
        }
    }

    fn awaits_own_vote(&self) -> bool {
        matches!(self.role, Role::Candidate { .. }) && self.durable < self.vote_lsn
    }

    /// A candidate counts its own vote only once it is durable, like any other vote.
    pub(crate) fn count_own_vote(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.durable < self.vote_lsn {
            return;
        }
        if let Role::Candidate { votes } = &mut self.role {
            votes.insert(self.seat.me);
            self.lead_if_elected(now, effects);
        }
    }

    fn lead_if_elected(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Candidate { votes } = self.role else { return };
        let membership = self.memberships.latest();
        let elected = membership.is_quorum(votes);
        mutant!(NEW_VOTERS_ELECT, elected = membership.voters.has_majority_in(votes));
        if !mutant!(elected, "raft: half the votes are enough", votes.len() >= membership.voters.len() / 2) {
            return;
        }
        self.leader = Some(self.seat.me);
        self.role = Role::Leader(Box::new(Leader::new(now, self.seat.me, membership, self.log.last_index())));
        effects.event(Event::Elected(self.term));
    }

    /// Becomes a follower in `term`, which is the current term or a later one.
    pub(crate) fn become_follower(&mut self, now: Time, term: Term, effects: &mut Effects<Self>) {
        let before = self.term;
        if term > self.term {
            self.vote(term, None, effects);
        }
        mutant!(NO_STEP_DOWN if self.is_leader(), { return });
        self.leader = None;
        self.received = mutant!(Index::ZERO, RECEIVED_STAYS, self.received);
        self.pending_replies = PendingReplies::default();
        if let Role::Leader(mut leader) = std::mem::replace(&mut self.role, Role::Follower) {
            leader.requests.refuse_all(effects);
            effects.event(Event::Deposed(before));
            self.election_timer.restart(now);
        }
    }

    /// Follows `from`, which has sent a message that only the leader of this term can send.
    pub(crate) fn follow(&mut self, now: Time, from: NodeId) {
        assert!(!self.is_leader(), "two leaders in term {}: {} and {from}", self.term, self.seat.me);
        self.role = Role::Follower;
        self.leader = Some(from);
        self.blocks_candidate = false;
        self.election_timer.hear_leader(now);
    }

    /// Starts an election at once, as the leader requests. This follower holds the leader's whole log (thesis §3.10).
    pub(crate) fn on_take_over(&mut self, now: Time, from: NodeId, effects: &mut Effects<Self>) {
        if self.is_leader() || self.is_outside() {
            return;
        }
        self.campaign(now, Ballot::Transfer, effects);
        if !self.memberships.latest().has_voter(from) {
            // A leader that is removed gets no request for its vote. This makes it step down.
            effects.send(from, Message::Stale { term: self.term });
        }
    }

    /// Whether this replica leads, or a message from a leader arrived less than `election_timeout_min` ago. Other candidates then
    /// get no vote.
    fn has_leader(&self, now: Time) -> bool {
        let leader_is_active = self.election_timer.has_heard_leader(now);
        self.is_leader() || mutant!(leader_is_active, "raft: voters ignore that a leader is active", false)
    }

    /// The votes or pre-votes counted so far.
    #[allow(dead_code, reason = "a seeded bug uses it, whenever any crate turns those on")]
    fn votes(&self) -> NodeSet {
        match self.role {
            Role::PreCandidate { votes } | Role::Candidate { votes } => votes,
            Role::Follower | Role::Leader(_) => NodeSet::EMPTY,
        }
    }

    fn vote(&mut self, term: Term, voted_for: Option<NodeId>, effects: &mut Effects<Self>) {
        assert!(term >= self.term, "terms never decrease");
        self.term = term;
        self.voted_for = voted_for;
        mutant!(VOLATILE_VOTE if voted_for.is_some(), { return });
        self.vote_lsn = effects.persist(Record::Vote { term, voted_for });
    }
}
