//! Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014; Ongaro's thesis, 2014).
//!
//! # What is here
//!
//! Leader election with randomised timeouts, pre-vote (thesis §9.6) and check-quorum (§6.2); log replication, batched and
//! pipelined; the leader's disk write in parallel with the followers' (§10.2.1); linearizable reads by batched ReadIndex (§6.4)
//! or leader lease (§6.4.1); snapshots with chunked transfer (§7); leadership transfer (§3.10); membership changes by joint
//! consensus, with learners (§4.2, §4.3); as an option, sending to a majority first.
//!
//! # Example
//!
//! A replica votes for one candidate in a term, and sends its vote only after the vote is durable. The program
//! `examples/three_replicas.rs` shows a whole cluster.
//!
//! ```
//! use qlab_driver::Driver;
//! use qlab_kernel::{Input, Lsn, NodeId, NodeSet, Seat, Term, Time, WallTime};
//! use qlab_raft::{Config, Message, Place, Raft, message::Ballot};
//!
//! let (seat, config) = (Seat { me: NodeId(0), members: NodeSet::first(3), seed: 1 }, Config::default());
//! let mut voter = Driver::<Raft>::recover(seat, &config, Time(0), std::iter::empty(), Lsn::ZERO);
//! // A replica that has just started refuses to vote before this time, because a leader may be active.
//! let now = Time(0) + config.election_timeout_min;
//! let message = Message::Vote { term: Term(1), ballot: Ballot::Real, last: Place::default() };
//! let requests = [1, 2].map(|candidate| Input::Message { from: NodeId(candidate), message: message.clone() });
//!
//! voter.burst(now, WallTime(0), Lsn::ZERO, requests);
//! assert_eq!(voter.take_sends().len(), 0);
//!
//! voter.burst(now, WallTime(0), voter.last(), []);
//! let replies: Vec<_> = voter.take_sends().map(|reply| (reply.to, reply.message)).collect();
//! let reply = |granted| Message::VoteReply { term: Term(1), pre: false, granted };
//! assert_eq!(replies, [(NodeId(1), reply(true)), (NodeId(2), reply(false))]);
//! ```
//!
//! # Why it is safe
//!
//! A quorum is a majority of the voters of the latest configuration in the log of the candidate or leader that counts it. In a joint
//! configuration, it is a majority of the old voters together with a majority of the new ones.
//!
//! 1. A vote and every entry before it are durable before the vote is sent: a reply waits until every earlier record is durable.
//! 2. Therefore a replica votes at most once per term, even across crashes. The quorums of two candidates that could win the same term
//!    intersect (9 to 11), so a term has at most one leader (Election Safety).
//! 3. A follower appends an entry only if its log contains the preceding one. So two logs that hold an entry with the same index
//!    and term are identical up to that entry (Log Matching).
//! 4. A follower acknowledges an entry only after it is durable. A leader counts its own copy only after that copy is durable, and only if
//!    it is a voter.
//! 5. An entry of the leader's own term that is durable on a quorum is committed, with every entry before it (§5.4.2); see
//!    [`replication`].
//! 6. Every later leader received a vote from a replica that held the entry (9 to 11). A voter accepts only a candidate whose log is at least as
//!    up to date as its own (§5.4.1), so the new leader holds the entry (Leader Completeness). A leader never overwrites its own log.
//! 7. A message leaves before the records that precede it are durable only if a crash cannot make it false. The comment at each
//!    such send gives the reason.
//! 8. No point depends on when an entry is sent. A follower from which a thrifty leader holds entries back is like one behind a slow
//!    link: a heartbeat commits nothing there that it has not acknowledged.
//! 9. A replica's configuration is the last one in its log, else that of its snapshot, else the initial one. That follows from the seat and
//!    [`Config::spares`], which must be the same on every replica and at every start.
//! 10. A leader appends a configuration only after the previous one is committed. So in any log, all but the last are committed. A step changes
//!     learners, enters a joint configuration, or leaves it for its new voters. Among a configuration D and all steps from D, any two quorums
//!     intersect: each contains a majority of D's voters, the new ones if D is joint.
//! 11. By induction on T, a winner of term T holds every entry committed in an earlier term. Otherwise let e be the first that it lacks, and D the
//!     last configuration before e. The winner and the leader that first committed e each used D or a step from D (10). So a replica that voted for
//!     the winner had acknowledged e, and an entry of that leader's term at or after it. The winner's log is at least as up to date, so by 3 and
//!     the induction it holds e. Hence all winners of T use the last configuration committed before T or a step from it, and there is only one.
//! 12. None of this depends on who starts an election, or in which later term. A candidate without a vote does not count itself.
//! 13. Nor does it depend on when a leader steps down, how long it waits before a step of a change, or how many successors it asks to take
//!     over. A leader gives up its lease before it asks the first one, and confirms every later read with a quorum.
//!
//! # When it makes progress
//!
//! With pre-vote, clients are answered if a majority of the voters all reach each other, whatever happens to the other links. The disks must
//! work: a replica whose disk stalls still answers heartbeats.
//!
//! 1. A leader stays only while a quorum *answers* its messages. An answer proves that the link works in both directions, so this leader
//!    can commit. A request for a vote proves only one direction, and does not count.
//! 2. While such a leader exists, every quorum contains a replica that follows it and grants no pre-vote. So no new term begins.
//! 3. Without one, the replicas of the majority stop receiving heartbeats. The one with the most up-to-date log can then be elected.
//!
//! One replica that reaches a majority is not enough, because its log may be behind. Without pre-vote, the majority must also be cut off from
//! replicas that cannot follow its leader, because these raise the term.
//!
//! # Where things are
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | timeouts, window sizes, options |
//! | [`message`], [`record`] | messages between replicas, records in the journal |
//! | `log` | the log in memory |
//! | [`membership`] | configurations and their quorums |
//! | [`reconfiguration`] | the steps of a change of the voters |
//! | [`election`] | timeouts, pre-votes, votes, changes of role |
//! | [`replication`] | appending, acknowledgements, **the commit rule** |
//! | `peer` | the leader's state for one follower, and what to send to it |
//! | [`read`] | ReadIndex and leases |
//! | `snapshot` | log compaction and snapshot transfer |
//! | `recovery` | restart from the journal |
//! | `invariant` | invariants of one replica, checked after every flush |
//! | `system` | what the laboratory must know for a measurement |
//! | `simulation` | configurations, invariants across replicas, and seeded bugs for the simulator; the default feature `simulation` |
//!
//! # Trade-offs
//!
//! A message carries at most one entry, and an entry holds a whole batch of client requests. This bounds the size of a message,
//! and a follower catches up through ordinary pipelining. A follower that is too far behind is sent a snapshot of the current
//! state, which shares memory with the state itself.

#![forbid(unsafe_code)]

pub mod config;
pub mod election;
mod invariant;
mod log;
pub mod membership;
pub mod message;
mod peer;
pub mod read;
pub mod reconfiguration;
pub mod record;
mod recovery;
pub mod replication;
#[cfg(feature = "simulation")]
pub mod simulation;
mod snapshot;
mod system;

use qlab_kernel::{
    Commit, Effects, Event, Index, Input, Lsn, Members, NodeId, NodeSet, Protocol, Refusal, Request, Seat,
    Term, Ticket, Time,
};
use qlab_parts::{ElectionTimer, Images};

#[cfg(feature = "mutants")]
use simulation::mutants;

pub use config::{Config, LeaderWrite, Reads};
pub use membership::Membership;
pub use message::{Entry, Message, Place};
pub use record::Record;

use log::Log;
use membership::Memberships;
use peer::Peer;
use replication::{Leader, PendingReplies};

/// A Raft replica.
#[derive(Debug)]
pub struct Raft {
    seat: Seat,
    config: Config,

    /// The current term and the vote given in it. Both are durable before any vote or vote request is sent.
    term: Term,
    voted_for: Option<NodeId>,
    /// The journal record that holds `term` and `voted_for`.
    vote_lsn: Lsn,
    log: Log,
    memberships: Memberships,
    /// Every journal record up to this one is durable.
    durable: Lsn,

    /// The last entry known to be committed, and the last entry applied to the state machine.
    commit: Index,
    applied: Index,

    role: Role,
    leader: Option<NodeId>,
    election_timer: ElectionTimer,
    /// The latest term in which a removed replica has asked for a vote in vain. This replica's next election begins above it.
    ignored_term: Term,
    /// This replica has refused a candidate whose log is older. Then it starts an election even if it has no vote itself: under the
    /// candidate's configuration it has one, and the voters may be unable to elect anyone else (thesis §4.2.2).
    blocks_candidate: bool,
    /// Replies that the next flush sends to the leader.
    pending_replies: PendingReplies,
    /// This follower's log is known to match its leader's up to this index.
    received: Index,
    /// As a leader, it streams entries only after an acknowledged probe. Scenarios name each of these messages.
    probes_stepwise: bool,

    images: Images,
}

#[derive(Debug)]
enum Role {
    Follower,
    PreCandidate { votes: NodeSet },
    Candidate { votes: NodeSet },
    Leader(Box<Leader>),
}

impl Protocol for Raft {
    const NAME: &'static str = "raft";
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
            Input::Durable(lsn) => self.on_durable(now, lsn, effects),
            Input::Captured { index, image } => self.on_captured(now, index, image),
            Input::Timeout => self.on_timeout(now, effects),
            Input::Yield { to } => self.on_yield(now, to),
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.compact_log();
        self.advance_commit();
        self.reconfigure(now, effects);
        self.propose(effects);
        self.apply(effects);
        self.answer_reads(now, effects);
        self.replicate(now, effects);
        self.request_snapshot(now, effects);
        self.send_replies(effects);
        // Last, so that no message of this flush waits for the snapshot's records.
        self.write_snapshot(effects);
    }

    fn deadline(&self) -> Option<Time> {
        Some(match &self.role {
            Role::Leader(leader) => leader.deadline(),
            _ => self.election_timer.deadline(),
        })
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn members(&self) -> Option<Members> {
        let latest = self.membership();
        let is_settled =
            latest == Membership::of(latest.voters) && self.memberships.is_committed(self.commit);
        Some(Members { voters: latest.voters, is_changing: !is_settled })
    }

    fn change_members(&mut self, voters: NodeSet) {
        self.on_change_members(voters);
    }

    fn backlog(&self) -> usize {
        if let Role::Leader(leader) = &self.role { leader.requests.backlog() } else { 0 }
    }

    fn check(&self) {
        invariant::check(self);
    }
}

impl Raft {
    /// The current term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.term
    }

    /// The candidate that received this replica's vote in the current term.
    #[must_use]
    pub const fn voted_for(&self) -> Option<NodeId> {
        self.voted_for
    }

    /// Whether this replica leads.
    #[must_use]
    pub const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The current role: `follower`, `pre-candidate`, `candidate` or `leader`.
    #[must_use]
    pub const fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::PreCandidate { .. } => "pre-candidate",
            Role::Candidate { .. } => "candidate",
            Role::Leader(_) => "leader",
        }
    }

    /// The configuration in use: the latest one in the log.
    #[must_use]
    pub fn membership(&self) -> Membership {
        self.memberships.latest()
    }

    /// The last index that this replica knows to be committed.
    #[must_use]
    pub const fn commit_index(&self) -> Index {
        self.commit
    }

    /// Index and term of the last log entry.
    #[must_use]
    pub fn last(&self) -> Place {
        self.log.last()
    }

    /// The term of the entry at `index`; `None` if the entry is not in memory.
    #[must_use]
    #[cfg(feature = "simulation")]
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term_at(index)
    }

    /// For each follower, the index up to which its log is known to be durable and to match the leader's (`matchIndex`, Raft
    /// §5.3). Empty if this replica is not the leader.
    pub fn matched(&self) -> impl Iterator<Item = (NodeId, Index)> {
        self.peers().iter().map(|peer| (peer.node, peer.matched))
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects<Self>) {
        if !self.seat.peers().contains(from) || !message.is_sound(self.seat.members) {
            effects.event(Event::Misbehaved(from));
            return;
        }
        if !self.align_term(now, from, &message, effects) {
            return;
        }
        if message.answers_leader()
            && let Some(peer) = self.peer_mut(from)
        {
            peer.last_message_at = now;
        }
        match message {
            Message::Vote { term, ballot, last } => self.on_vote(now, from, term, ballot, last, effects),
            Message::VoteReply { term, pre, granted } => {
                self.on_vote_reply(now, from, term, pre, granted, effects)
            }
            Message::Append { previous, commit, entry, .. } => {
                self.follow(now, from);
                self.on_append(from, previous, commit, entry, None, effects);
            }
            Message::Configure { previous, commit, entry, membership, .. } => {
                self.follow(now, from);
                self.on_append(from, previous, commit, Some(entry), Some(membership), effects);
            }
            Message::Matched { matched, .. } => self.on_matched(from, matched),
            Message::Conflict { previous, hint, .. } => self.on_conflict(from, previous, hint),
            Message::Heartbeat { round, commit, .. } => {
                self.follow(now, from);
                self.on_heartbeat(from, round, commit, effects);
            }
            Message::HeartbeatReply { round, received, .. } => {
                self.on_heartbeat_reply(now, from, round, received, effects.path(from))
            }
            Message::Install { chunk, membership, .. } => {
                self.follow(now, from);
                self.on_install(from, &chunk, membership, effects);
            }
            Message::InstallReply { index, have_bytes, .. } => {
                self.on_install_reply(now, from, index, have_bytes)
            }
            Message::TakeOver { .. } => self.on_take_over(now, from, effects),
            Message::Stale { .. } => {}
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

    fn on_durable(&mut self, now: Time, lsn: Lsn, effects: &mut Effects<Self>) {
        self.durable = self.durable.max(lsn);
        self.log.mark_durable(lsn);
        self.images.release(self.durable, effects);
        self.count_own_vote(now, effects);
    }

    /// Passes every newly committed entry to the state machine, once and in log order.
    fn apply(&mut self, effects: &mut Effects<Self>) {
        while self.applied < self.commit {
            self.applied = self.applied.next();
            let batch = self.log.batch(self.applied);
            self.images.log_grew(batch.len());
            effects.commit(Commit::Apply { index: self.applied, batch });
        }
    }

    /// Removes applied entries from memory beyond `retained_log_bytes`, except those that a follower needs after a snapshot.
    fn compact_log(&mut self) {
        let retained_bytes = self.config.retained_log_bytes;
        let log_bytes = self.log.bytes().saturating_sub(retained_bytes);
        let needed =
            self.peers().iter().filter_map(|peer| peer.needs_log_after(self.log.base().index, log_bytes));
        self.log.compact(needed.fold(self.applied, Ord::min), retained_bytes);
    }

    /// The followers; empty if this replica is not the leader.
    fn peers(&self) -> &[Peer] {
        if let Role::Leader(leader) = &self.role { leader.peers() } else { &[] }
    }
}
