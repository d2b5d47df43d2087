//! Multi-Paxos: one instance of Paxos for each slot of a log, under a stable leader (Paxos Made Simple §3; Chandra et al., "Paxos
//! Made Live", 2007; Kirsch and Amir, "Paxos for System Builders", 2008).
//!
//! # What is here
//!
//! Phase 1 runs once for all slots (§3). Promises name the accepted slots and ballots, and a candidate fetches only the values
//! that it lacks. Phase 2 is batched and pipelined, accepts slots in any order, and writes to the leader's disk in parallel with
//! the other acceptors. Quorums are flexible (Howard et al., "Flexible Paxos", 2016). With thrifty sending, a value first goes to
//! just enough acceptors.
//!
//! A replica learns the slots that it missed one by one or through a snapshot. Reads are confirmed by a quorum or use a leader
//! lease (Paxos Made Live §5.2). A canvass precedes each election, like Raft's pre-vote, so that an isolated replica does not
//! disturb the leader. A leader that receives no messages from a quorum steps down. As an option, the election of
//! Omni-Paxos replaces timeouts and canvass. Membership is fixed.
//!
//! # Why it is safe
//!
//! 1. A candidate's own promise is durable before its [`Message::Prepare`] leaves, because every send waits for the records
//!    before it. So after a crash, the replica has still promised every ballot that it sent to others, and its next ballot is
//!    higher. A ballot is therefore used once, by one proposer.
//! 2. An acceptor's promise, and every accept before it, are durable before the promise is sent. Below its promise, the acceptor
//!    accepts nothing.
//! 3. A leader proposes only after a quorum of phase 1 has promised its ballot. In each slot, it proposes the value that this
//!    quorum accepted in the highest ballot, or any value if there is none (P2c). It proposes one value per slot, once, in the
//!    order of the slots.
//! 4. A value is chosen when a quorum of phase 2 has accepted it durably in *one* ballot. Every quorum of phase 1 intersects every
//!    quorum of phase 2, so by 2 and 3 every later ballot proposes the same value. Each slot therefore has one value for ever.
//! 5. A learner takes a slot as chosen in two cases. Either its leader reports all slots up to there as chosen *and* this replica
//!    accepted the slot in the leader's ballot, which has only one value for it. Or a peer sends the chosen value. A leader
//!    relies only on its own count, so that its reports refer to its own ballot. A restarted replica knows
//!    some of what it had learned from its journal: see `decisions`.
//! 6. The journal releases the records of slots only after a snapshot that covers these slots is durable.
//! 7. A message leaves before the records that precede it are durable only if a crash cannot make it false. The comment at each
//!    such send gives the reason.
//! 8. Any replica may begin phase 1 at any time. Only leases need more. An acceptor answers a heartbeat only once its promise of that
//!    ballot is durable. For a while after that answer, and after each restart, it ignores candidates unless they name its promise as the
//!    ballot that hands over. A candidate names a ballot only after a [`Message::TakeOver`] of it, and the leader gives up its lease for
//!    good before it sends one. So a successor may act on the request late: it first learns the slots that were reported as chosen.
//! 9. The election of Omni-Paxos only decides when a replica begins phase 1, and with which of its own ballots. That ballot is above the elected
//!    one, which is never below the replica's promise, and it becomes durable as in 1. Its messages change no promise and no slot. Acceptors
//!    then promise any higher ballot at once, so the configuration excludes leases. A leader that ignores [`Message::Stale`] is like one
//!    to which it was lost.
//!
//! # Where things are
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | timeouts, window sizes, quorums, options |
//! | [`message`], [`record`] | messages between replicas, records in the journal |
//! | `slots` | the accepted values, by slot |
//! | [`election`] | timeouts, the canvass, promises, changes of role |
//! | [`omni`] | the election of Omni-Paxos |
//! | [`phase1`] | what a candidate's quorum has accepted, and which values the candidate lacks |
//! | [`agreement`] | proposing, accepting, acknowledgements, **when a value is chosen** |
//! | `stream` | the leader's state for one acceptor: what to send, and what was lost |
//! | [`learning`] | learning missed slots, one by one or by snapshot |
//! | `catch_up` | the answers to a replica that learns, and their pace |
//! | [`read`] | confirmed reads and leases |
//! | `decisions` | records from which a restarted replica knows how far the log is chosen |
//! | `compaction` | snapshots that replace old slots |
//! | `recovery` | restart from the journal |
//! | `invariant` | invariants of one replica, checked after every flush |
//!
//! # Trade-offs
//!
//! Only about one decision in fifty gets a journal record, which repeats its value and needs no sync. After a
//! restart, a replica learns the later decisions again, or its leader proposes them again.

pub mod agreement;
pub(crate) mod catch_up;
mod compaction;
pub mod config;
mod decisions;
pub mod election;
mod invariant;
pub mod learning;
pub mod message;
pub mod omni;
pub mod phase1;
pub mod read;
pub mod record;
mod recovery;
pub(crate) mod slots;
mod stream;

use std::collections::BTreeMap;

use qlab_kernel::{
    Batch, Commit, Effects, Event, Index, Input, Lsn, NodeId, NodeSet, Protocol, Refusal, Request, Seat,
    Ticket, Time,
};
use qlab_parts::{ElectionTimer, Images};

use crate::Ballot;

pub use config::{Config, Election, Quorums, Reads};
pub use message::{Message, Run, Span};
pub use record::Record;

use agreement::{Following, Leader};
use catch_up::CatchUp;
use decisions::Decisions;
use learning::Learning;
use omni::BallotElection;
use phase1::{Candidacy, SentValue};
use slots::Slots;

/// A Multi-Paxos replica: proposer, acceptor and learner in one.
#[derive(Debug)]
pub struct MultiPaxos {
    seat: Seat,
    pub(crate) config: Config,
    quorums: Quorums,

    /// This replica promises and accepts nothing below this ballot. It is durable before any promise or accept in it is sent.
    promised: Ballot,
    /// The journal record that holds the promise.
    promise_lsn: Lsn,
    /// The highest ballot that other replicas have reported. It only determines how high this replica's next ballot must be.
    seen: Ballot,
    pub(crate) slots: Slots,
    /// Every journal record up to this one is durable.
    durable: Lsn,

    /// The last slot up to which all slots are known to be chosen, and the last slot applied to the state machine.
    chosen: Index,
    applied: Index,
    decisions: Decisions,

    pub(crate) role: Role,
    /// Values fetched in phase 1, with the ballots in which they were accepted. A ballot has one value per slot, so they remain
    /// valid for the next candidacy if this one fails. Each candidacy therefore gets further than the one before.
    fetched: BTreeMap<Index, (Ballot, Batch)>,
    /// The last value that each candidate has fetched from this replica.
    sent_values: BTreeMap<NodeId, SentValue>,
    leader: Option<NodeId>,
    election_timer: ElectionTimer,
    /// Present if the replicas elect as Omni-Paxos does.
    omni: Option<BallotElection>,
    following: Following,
    learning: Learning,
    catch_up: CatchUp,
    images: Images,
}

#[derive(Debug)]
pub(crate) enum Role {
    Follower,
    /// Asks whether the other replicas would promise a ballot.
    Canvassing {
        ballot: Ballot,
        granted: NodeSet,
    },
    /// Phase 1.
    Preparing(Box<Candidacy>),
    /// Phase 2.
    Leader(Box<Leader>),
}

impl Protocol for MultiPaxos {
    const NAME: &'static str = "multi-paxos";
    type Config = Config;
    type Message = Message;
    type Record = Record;

    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        recovery::recover(seat, config, now, records, effects)
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, effects),
            Input::Request { ticket, request, .. } => self.on_request(ticket, request, effects),
            Input::Durable(lsn) => self.on_durable(lsn, effects),
            Input::Captured { index, image } => self.on_captured(now, index, image, effects),
            Input::Timeout => self.on_timeout(now, effects),
            Input::Yield { to } => self.on_yield(now, to),
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.compact_slots();
        self.conclude_phase_1(now, effects);
        self.advance_chosen();
        self.propose(now, effects);
        self.apply(effects);
        self.answer_reads(now, effects);
        self.replicate(now, effects);
        self.request_snapshot(now, effects);
        self.send_replies(effects);
        // Last, so that no message of this flush waits for the snapshot's records.
        self.write_snapshot(effects);
    }

    fn deadline(&self) -> Option<Time> {
        let of_role = match &self.role {
            Role::Leader(leader) => leader.deadline(&self.config),
            Role::Preparing(candidacy) => self.election_timer.deadline().min(candidacy.retry_at),
            Role::Follower | Role::Canvassing { .. } => self.election_timer.deadline(),
        };
        Some(self.omni.as_ref().map_or(of_role, |omni| of_role.min(omni.deadline())))
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn backlog(&self) -> usize {
        if let Role::Leader(leader) = &self.role { leader.requests.backlog() } else { 0 }
    }

    fn check(&self) {
        invariant::check(self);
    }
}

impl MultiPaxos {
    /// This replica promises and accepts nothing below this ballot.
    #[must_use]
    pub const fn promised(&self) -> Ballot {
        self.promised
    }

    /// Whether this replica is the leader of the ballot that it has promised.
    #[must_use]
    pub const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The current role: `follower`, `canvassing`, `preparing` or `leader`.
    #[must_use]
    pub const fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::Canvassing { .. } => "canvassing",
            Role::Preparing(_) => "preparing",
            Role::Leader(_) => "leader",
        }
    }

    /// The last slot that is no longer in memory.
    #[must_use]
    pub const fn base(&self) -> Index {
        self.slots.base()
    }

    /// The last slot that holds a value; `base` if none does.
    #[must_use]
    #[cfg(feature = "simulation")]
    pub(crate) fn last_slot(&self) -> Index {
        self.slots.last()
    }

    /// The ballot in which the value of a slot was last accepted; [`Ballot::CHOSEN`] if a peer sent it as chosen.
    #[must_use]
    pub fn accepted_in(&self, index: Index) -> Option<Ballot> {
        self.slots.get(index).map(|slot| slot.ballot)
    }

    /// The last slot up to which this replica knows all slots to be chosen.
    #[must_use]
    pub const fn chosen(&self) -> Index {
        self.chosen
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects<Self>) {
        if !self.seat.peers().contains(from) || !message.is_sound(from, self.seat.me) {
            effects.event(Event::Misbehaved(from));
            return;
        }
        match message {
            Message::Canvass { ballot, chosen } => self.on_canvass(now, from, ballot, chosen, effects),
            Message::Prepare { ballot, first, handover } => {
                self.on_prepare(now, from, ballot, first, handover, effects)
            }
            Message::Fetch { ballot, index, accepted_in } => {
                self.on_fetch(now, from, ballot, index, accepted_in, effects)
            }
            Message::Accept { ballot, index, commit, batch } => {
                if self.follow(now, from, ballot, effects) {
                    self.on_accept(index, commit, batch, effects);
                }
            }
            Message::Heartbeat { ballot, round, commit, oldest } => {
                if self.follow(now, from, ballot, effects) {
                    self.on_heartbeat(now, from, round, commit, oldest, effects);
                }
            }
            Message::TakeOver { ballot } => {
                if self.follow(now, from, ballot, effects) {
                    self.on_take_over(now, from, effects);
                }
            }
            Message::Learn { first, image, have_bytes } => {
                self.on_learn(now, from, first, (image, have_bytes), effects)
            }
            Message::Chosen { index, batch, last } => self.on_chosen(now, index, batch, last, effects),
            Message::Image { chunk, last } => self.on_image(now, &chunk, last, effects),
            Message::Poll { round } => self.on_poll(now, from, round, effects),
            Message::PollReply { round, ballot, has_leader } => {
                self.on_poll_reply(from, round, ballot, has_leader)
            }
            answer => self.on_answer(now, from, answer, effects),
        }
    }

    /// Handles replies to this replica's messages as a candidate or leader. Replies to its earlier ballots are ignored.
    fn on_answer(&mut self, now: Time, from: NodeId, answer: Message, effects: &mut Effects<Self>) {
        match answer {
            Message::CanvassReply { ballot, granted, promised, chosen } => {
                self.seen = self.seen.max(promised);
                self.on_canvass_reply(now, from, ballot, granted, chosen, effects);
            }
            Message::Stale { promised } => self.on_stale(now, promised, effects),
            Message::Promise { ballot, first, until, chosen, runs } if ballot == self.promised => {
                self.on_promise(now, from, (first, until), chosen, runs, effects)
            }
            Message::Value { ballot, index, accepted_in, batch } if ballot == self.promised => {
                self.on_value(now, index, accepted_in, batch)
            }
            Message::Accepted { ballot, spans } if ballot == self.promised => {
                self.on_accepted(now, from, &spans);
            }
            Message::HeartbeatReply { ballot, round, received } if ballot == self.promised => {
                self.on_heartbeat_reply(now, from, round, received, effects.path(from));
            }
            _ => {}
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else {
            let (Request::Write(batch) | Request::Read(batch)) = request;
            effects.refuse(ticket, batch, Refusal::NotLeader(self.leader));
            return;
        };
        let limits = (self.config.intake_bytes_max, self.config.waiting_reads_max);
        leader.requests.push(ticket, request, limits, effects);
    }

    fn on_durable(&mut self, lsn: Lsn, effects: &mut Effects<Self>) {
        self.durable = self.durable.max(lsn);
        self.images.release(self.durable, effects);
        self.count_own_accepts();
    }

    /// Passes every newly chosen value to the state machine, once and in the order of the slots.
    fn apply(&mut self, effects: &mut Effects<Self>) {
        while self.applied < self.chosen {
            self.applied = self.applied.next();
            let slot = self.slots.get(self.applied).expect("a chosen value must be in memory");
            self.decisions.record(self.applied, slot, effects);
            self.images.log_grew(slot.batch.len());
            effects.commit(Commit::Apply { index: self.applied, batch: slot.batch.clone() });
        }
    }
}
