//! Ballot Leader Election, the election of Omni-Paxos (Ng, Haridi and Carbone, EuroSys 2023, §5), as an option.
//!
//! It elects a replica that reaches a quorum, even if no other replica does, and whatever that replica's log lacks. Time is divided into
//! rounds. In each, a replica asks all others for their own ballots, and whether they are quorum-connected: whether a quorum answered in
//! their last round. If a quorum answers, the highest ballot of a quorum-connected replica is the top one. Then:
//!
//! - If the top ballot is above the elected one, it is elected. Its owner begins phase 1.
//! - If it is below, the leader is gone or has lost its quorum. The replica raises its own ballot above the elected one.
//!
//! An answer names only the replica's own ballot. So two replicas that reach each other only through a third do not outbid each other.
//!
//! # Differences from the authors' rules
//!
//! - In Omni-Paxos, an elected replica remains the leader of its ballot. Here, phase 1 can time out, and a leader without a quorum steps
//!   down so that its clients look for another. Therefore answers say whether the replica has a leader, and an elected replica that does
//!   not lead raises its ballot if a quorum has none.
//! - A promise counts as an election, also after a restart and in a leadership transfer. Nothing else of the election is durable.
//! - A leader whose heartbeats arrive is not gone merely because its answer is missing. Otherwise a ring of one-way links would replace
//!   leaders for ever.
//! - A candidate whose disk has not stored its promise within two of the longest election timeouts does not count as quorum-connected.
//! - A question without an answer is repeated in the middle of its round.
//! - Ballots begin at zero, so no replica is elected in the first round.
//! - With flexible quorums, a replica is quorum-connected if it reaches the larger of the two.

use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};

use super::config::Election;
use super::message::Message;
use super::{MultiPaxos, Role};
use crate::Ballot;

/// A replica's part in the election.
#[derive(Debug, Default)]
pub(crate) struct BallotElection {
    /// This replica's own ballot; zero until it first raises it.
    own: Ballot,
    /// The highest ballot that this replica has elected or promised.
    elected: Ballot,
    is_connected: bool,
    /// When this replica last began phase 1.
    prepared_at: Time,
    round: Round,
    /// When the replicas that have not answered are asked again.
    ask_at: Time,
}

/// A round and its answers so far.
#[derive(Debug, Default)]
struct Round {
    /// Names the round: the time at which it ends, which differs from that of the rounds before a restart.
    end: Time,
    answered: NodeSet,
    /// Those of `answered` that have no leader.
    leaderless: NodeSet,
    /// The highest ballot of another replica that is quorum-connected.
    top: Ballot,
}

impl BallotElection {
    /// The election of a replica that starts with this promise; `None` if the replicas elect in another way.
    pub(crate) fn new(election: Election, promised: Ballot, now: Time) -> Option<Self> {
        let round = Round { end: now, ..Round::default() };
        (election == Election::Omni).then(|| Self {
            elected: promised,
            round,
            ask_at: now,
            ..Self::default()
        })
    }

    pub(crate) fn deadline(&self) -> Time {
        self.round.end.min(self.ask_at)
    }

    pub(crate) const fn elected(&self) -> Ballot {
        self.elected
    }

    /// This replica has promised `ballot`. Its owner may have answered in this round before it took that ballot.
    pub(crate) fn promised(&mut self, now: Time, ballot: Ballot, me: NodeId) {
        self.elected = self.elected.max(ballot);
        if ballot.node == me {
            (self.own, self.is_connected, self.prepared_at) = (ballot, true, now);
        } else {
            self.round.top = self.round.top.max(ballot);
        }
    }
}

impl MultiPaxos {
    /// Ends a round that is over, and asks the replicas that have not answered in the current one.
    pub(super) fn run_ballot_election(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Some(omni) = self.omni.as_mut().filter(|omni| now >= omni.deadline()) else { return };
        // Only once in a round: more questions would keep a replica that is overloaded from ever answering in time.
        omni.ask_at = now + self.config.election_timeout_min / 2;
        let next = Round { end: now + self.config.election_timeout_min, ..Round::default() };
        let ended = (now >= omni.round.end).then(|| std::mem::replace(&mut omni.round, next));
        for peer in self.seat.peers().difference(omni.round.answered).iter() {
            // Early: a question promises nothing.
            effects.send_early(peer, Message::Poll { round: omni.round.end.0 });
        }
        if let Some(round) = ended {
            self.check_leader(now, &round, effects);
        }
    }

    fn check_leader(&mut self, now: Time, round: &Round, effects: &mut Effects<Self>) {
        let (me, higher) = (self.seat.me, self.next_ballot());
        let is_idle = matches!(self.role, Role::Follower) && !self.has_leader(now);
        let is_stalled = matches!(self.role, Role::Preparing(_))
            && self.durable < self.promise_lsn
            && self
                .omni
                .as_ref()
                .is_some_and(|omni| now >= omni.prepared_at + 2 * self.config.election_timeout_max);
        let is_only_heard =
            self.leader.is_some_and(|leader| leader != me && !round.answered.contains(leader))
                && self.has_leader(now);
        let quorum = self.quorums.phase_1.max(self.quorums.phase_2);
        let Some(omni) = &mut self.omni else { return };
        omni.is_connected = round.answered.len() + 1 >= quorum && !is_stalled;
        if !omni.is_connected {
            return;
        }
        let top = round.top.max(omni.own);
        let is_gone = top < omni.elected && !is_only_heard || top == Ballot::ZERO;
        let has_failed = top == omni.own && is_idle && round.leaderless.len() + 1 >= quorum;
        mutant!(NO_SECOND_BALLOT, has_failed = false);
        if top > omni.elected {
            omni.elected = top;
            if top.node == me {
                self.prepare(now, top, Ballot::ZERO, effects);
                mutant!(NO_PHASE_1, { self.lead(now, effects) });
            } else {
                self.stop_proposing(now, effects);
            }
        } else if is_gone || has_failed {
            omni.own = higher;
        }
    }

    pub(super) fn on_poll(&self, now: Time, from: NodeId, round: u64, effects: &mut Effects<Self>) {
        let Some(BallotElection { own, is_connected, .. }) = self.omni else { return };
        let has_leader = self.has_leader(now);
        // Early: it only influences which replica begins phase 1, and any replica may.
        effects
            .send_early(from, Message::PollReply { round, ballot: is_connected.then_some(own), has_leader });
    }

    pub(super) fn on_poll_reply(
        &mut self,
        from: NodeId,
        asked_in: u64,
        ballot: Option<Ballot>,
        has_leader: bool,
    ) {
        let Some(BallotElection { round, .. }) = &mut self.omni else { return };
        if asked_in == round.end.0 && round.answered.insert(from) {
            round.top = round.top.max(ballot.unwrap_or_default());
            if !has_leader {
                round.leaderless.insert(from);
            }
        }
    }
}
