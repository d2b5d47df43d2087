//! Dynamo: highly available, eventually consistent storage (DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store", 2007).
//!
//! # Overview
//!
//! Each key is stored on the first N replicas of its preference list, its *homes*. The replica that receives a request
//! coordinates it. A write is acknowledged when W homes hold it durably. A read is answered when R homes have reported their
//! state. R and W are free: if read and write quorums do not intersect, a read may miss an acknowledged write.
//!
//! No update is lost all the same. A value stays until a client that knows it writes the key again, and concurrent values are
//! kept side by side as *siblings*. Dotted version vectors (Preguiça et al. 2010) show which values are concurrent.
//!
//! Replicas converge through the writes of coordinators, read repair, hinted handoff, and anti-entropy with Merkle trees. A
//! deletion is stored as a tombstone, which is removed after a grace period. In a sloppy quorum, the later replicas of the
//! preference list (*stand-ins*) count for homes that cannot be reached.
//!
//! Changes of the membership and virtual nodes are not supported. Compare-and-set and append need consensus and are answered
//! `MALFORMED`. So is a bare delete command, because it does not carry a context: see `envelope`.
//!
//! # Why no update is lost
//!
//! This holds if conflicts are kept as siblings. Each write has a *dot*: its coordinator and a counter of that coordinator.
//!
//! 1. No two writes of a key have the same dot. A home's state of a key covers every dot that the home has given, and a dot is
//!    durable before another replica receives it. A coordinator that is not a home first learns the key's state from a home, and
//!    forgets the key only when every home holds its state. Counters used for forgotten keys are never given again.
//! 2. A state consists of a version vector, which covers the dots of all writes that led to the state, and of the current values
//!    with their dots. When two states are joined, a value is dropped only if the other state covers its dot but does not hold
//!    it: then the other state contains a write that replaced the value.
//! 3. A write replaces the values that its context covers: those that its client has read or written, and some that these had
//!    replaced. So a value is replaced only by a client that knows it, or knows a value that replaced it. A context may name
//!    single dots, of its client's acknowledged writes. One that the coordinator's vector does not cover is kept beside the
//!    vector, and counts in step 2 as covered and not held. By step 1 it never names another write. What the named write had
//!    replaced may stay at a lagging replica until that replica joins the state of the named write.
//! 4. A replica reports only durable states, also to its own coordinator. So an acknowledged write is durable on W replicas.
//! 5. Homes find their differences with Merkle trees and join each other's states. Joining is commutative, associative and
//!    idempotent, so homes converge whatever the order of messages.
//! 6. A home removes a tombstone after two examinations, a grace period apart. In both, every other replica must report that it
//!    durably holds the same tombstone or nothing, and no home may get the tombstone between them. A home loses an older value only
//!    to a tombstone, so none has held one between its answers, and none has passed one on. The second examination asks the
//!    stand-ins before the homes. A hint is forgotten only when all homes have stored it, so one of the answers shows it.
//!    So no stored copy of the deleted value outlives the removal. A stand-in must hold nothing at its second answer. So a hint
//!    that it held between its answers has reached the examining home, which then begins again: it has passed no value on either.
//! 7. Copies in transit do not outlive it either, unless a message or a replica is delayed for over half the grace period. A replica
//!    sends a value only while it holds it, or to repair a read that began less than a quarter of the period ago. A write that is
//!    sent again takes the present state. So a copy from before the first examination arrives before the second, which finds it.
//!
//! Retries use sessions, as in [`abd`](crate::abd): the replica that opened a session executes each of its requests once. After a
//! restart of that replica the session is `EXPIRED`.
//!
//! # Why a forged context harms only its own key
//!
//! A client can name dots that no replica has given, in the vector or singly, for its coordinator or for any other replica. It can
//! so remove values of the key that it writes, and exhaust that key's counters. The forged counts spread with the key's state, by
//! writes, handoff and repair, and return from the journal. Only one number passes from the state of a key to other keys: the
//! counter that a replica remembers for its forgotten keys, in step 1. The replica limits that counter to the number of its last
//! journal record, when it forgets a key and when it restarts.
//!
//! 1. The limit keeps the dots of every key without a forged context unique. Each write adds one to the larger of the key's counter
//!    and the remembered one, and makes one record. So by induction no such dot exceeds the number of its record, and the limit
//!    never lowers it. Durable records keep their numbers through restarts and compaction. A dot whose record a crash has lost was
//!    never sent. A coordinator that is not a home learns from the homes only counters that it has recorded itself.
//! 2. So the counters of these keys grow no faster than the journal, whatever clients send, and are never exhausted.
//!
//! A journal that was written without this limit may have passed a forged count on. The keys that have got it count as forged.
//!
//! # Guarantees
//!
//! | quorums | siblings | last writer wins |
//! |---|---|---|
//! | R + W > N, not sloppy | no lost update; a read reflects every write that was acknowledged before it began | updates may be lost |
//! | others | no lost update | updates may be lost |
//!
//! No configuration is linearizable: a read may return a write that is not acknowledged yet, and a later read may miss it.
//! [`Conflicts::LastWriterWins`] defines which write is the last one, and the effect of a wrong clock.
//!
//! # Modules
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | N, R, W, timeouts, limits |
//! | `envelope` | the encoding of puts and gets; the context of a client |
//! | [`content`], [`digest`] | the state of a key; digests of states, and Merkle trees |
//! | [`message`], [`record`] | messages between replicas, records in the journal |
//! | `ring` | the preference list of each key |
//! | `store` | the keys and states of a replica |
//! | `requests` | client requests |
//! | `coordinator`, `operation` | operations in progress |
//! | `writing`, `reading` | writes; reads and read repair |
//! | `answering` | answers to reads wait while their connection is full |
//! | `deltas` | writes of keys with siblings |
//! | `replica` | answers to coordinators |
//! | `full_homes` | the limit on writes to the ranges of other replicas |
//! | `pacing` | clients wait while the link of their coordinator is full |
//! | `handoff` | hinted handoff |
//! | `anti_entropy` | comparison of Merkle trees |
//! | `tombstones` | removal of tombstones |
//! | `journal`, `recovery` | writing to the journal, compaction, restart |
//! | `prefetch` | the memory that the next steps need |
//! | `invariant` | invariants of one replica, checked after every burst |
//!
//! # Trade-offs
//!
//! With R = W = 1, a home acknowledges a write after its own sync and answers a read without asking other replicas. This costs as
//! little as a single server, but copies lag. The other homes are compared shortly afterwards, once for many reads of a key, so
//! that clients wait neither for these replicas nor for the work of the comparison.
//!
//! W ≥ 2 costs a round trip and a second sync after the first one, because a dot must be durable before it is sent.
//!
//! A home sends only the new value of a write. Reads and repairs carry whole states, siblings included.
//! States are short if clients read before they write, or if each key has one
//! client. They grow with every blind write, up to
//! [`SIBLINGS_MAX`](qlab_causality::dotted::SIBLINGS_MAX) values or [`SIBLINGS_BYTES_MAX`] bytes; then writes are answered `FULL`
//! until a client writes with the context of a new read.

mod answering;
mod anti_entropy;
pub mod config;
pub mod content;
mod coordinator;
mod deltas;
pub mod digest;
mod envelope;
mod full_homes;
mod handoff;
mod invariant;
mod journal;
pub mod message;
mod operation;
mod pacing;
mod prefetch;
mod reading;
pub mod record;
mod recovery;
mod replica;
mod requests;
mod ring;
pub(crate) mod store;
pub(crate) mod tombstones;
mod writing;

use std::collections::{BTreeMap, HashMap, VecDeque};

use bytes::Bytes;
use qlab_kernel::{
    Effects, Event, Input, Lsn, NodeId, NodeSet, Protocol, Readings, Refusal, Request, Seat, Time, WallTime,
};
use qlab_parts::copies::{Scratch, ShortKey};
use qlab_parts::hash_maps::HashSet;
use qlab_parts::prefetch::{AHEAD, next_group};
use qlab_parts::rounds::Rounds;

pub use config::{Config, Conflicts, Guarantee};
pub use content::{Content, State};
pub use digest::Digest;
pub use message::{Message, Step};
pub use record::{Forgotten, Record};

use crate::quorums::Quorums;
use operation::{Operation, Task};
use qlab_parts::rewriting::Rewriting;
use qlab_parts::{Alarms, Coordinator, Incarnation, Outbox, OwnSessions};
use ring::Ring;
use store::Store;

/// Maximum size of all siblings of a key in bytes: a state must fit into a frame and a record. Each coordinator may fill an equal share.
pub const SIBLINGS_BYTES_MAX: usize = 768 << 10;
/// The same for values that replace all others at their coordinators. These leave out the dots of many siblings.
const LONE_VALUES_BYTES_MAX: usize = 896 << 10;

/// A Dynamo replica: home of some key ranges, stand-in for the others, and coordinator of the requests that it receives.
#[derive(Clone, Debug)]
pub struct Dynamo {
    pub(crate) seat: Seat,
    config: Config,
    ring: Ring,
    quorums: Quorums,
    incarnation: Incarnation,
    /// What this replica may have used for keys that it has forgotten.
    forgotten: Forgotten,

    store: Store,
    /// Last reading of the host's wall clock.
    wall: WallTime,
    /// Every journal record up to this one is durable.
    durable: Lsn,
    /// Rounds that wait for the answer of this replica itself, each with the record that must be durable first.
    own: VecDeque<(Lsn, u64)>,
    outbox: Outbox<Step>,
    rewriting: Rewriting,

    sessions: OwnSessions,
    /// Operations in progress, by round.
    operations: Rounds<Operation>,
    scratch: Scratch,
    alarms: Alarms,
    answers: answering::Answers,
    /// Keys that were read from this replica alone, in order and as a set, and the time at which they are compared with the other homes.
    uncompared: Vec<ShortKey>,
    uncompared_set: HashSet<ShortKey>,
    uncompared_at: Time,
    /// Keys whose state is being learnt from a home, with the number of writes that wait for it. Only looked up, never iterated.
    learning: HashMap<Bytes, u32>,
    pacing: pacing::Pacing,
    /// By range.
    spent: BTreeMap<u16, full_homes::Spent>,

    /// Hinted handoff: the keys that each replica may lack, by its number.
    hints: Vec<handoff::Hints>,
    /// Hints that a crash would restore, each with the record that forgets it.
    forgetting: BTreeMap<Bytes, Lsn>,
    /// The tombstones held, by the ends of their grace periods. A key that was deleted again has a new
    /// tombstone, which has a grace period of its own.
    pub(crate) tombstones: VecDeque<tombstones::Timer>,

    /// Anti-entropy: the other homes of each range of this replica, which are compared in turn; the number of turns so far;
    /// and the time of the next one.
    pairs: Vec<(NodeId, u16)>,
    compared: usize,
    compare_at: Time,
    /// Further turns in which all ranges are compared with all their homes.
    thorough_turns: u32,
    /// The peers that are compared again as soon as their differences are repaired.
    lagging: NodeSet,
    /// The peers that have listed another digest for an old state, since the last turn or repeat.
    differing: NodeSet,
    /// The last journal record at the turn before the last one, and at the last one.
    last_records: [Lsn; 2],
    counts: Counts,
}

/// Counters since the start.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    reads: u64,
    writes: u64,
    /// Values returned by reads.
    siblings: u64,
    repairs: u64,
    handoffs: u64,
    comparisons: u64,
    /// States sent because Merkle trees differed.
    exchanged: u64,
    buried: u64,
    repeats: u64,
}

impl Protocol for Dynamo {
    const NAME: &'static str = "dynamo";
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

    fn set_wall_clock(&mut self, wall: WallTime) {
        self.wall = wall;
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        self.write_incarnation(effects);
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, effects),
            Input::Request { ticket, request: Request::Write(batch), .. } if !self.check_credit(&batch) => {
                effects.refuse(ticket, batch, Refusal::Busy);
            }
            Input::Request { ticket, request, .. } => self.on_request(now, ticket, request, effects),
            Input::Durable(lsn) => {
                self.durable = self.durable.max(lsn);
                self.forgetting.retain(|_, record| *record > lsn);
                self.process_own_answers(now, effects);
            }
            Input::Timeout => self.on_timeout(now, effects),
            // Dynamo has no state machine to take a snapshot of, and no leadership to hand over.
            Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.send_waiting_answers(now, effects);
        self.write_incarnation(effects);
        self.send_handoffs(now, effects);
        self.compare_lagging(now, effects);
        let paths = self.seat.peers().iter().map(|peer| effects.path(peer));
        self.pacing.update(now, self.config.retry_interval, paths);
        self.outbox.emit(self.incarnation.is_durable(self.durable), effects);
        self.rewrite(effects);
        self.alarms.forget_ended(|round| self.operations.contains(round));
    }

    fn deadline(&self) -> Option<Time> {
        let alarm = self.alarms.next();
        let uncompared = (!self.uncompared.is_empty()).then_some(self.uncompared_at);
        let handoff = self.hints.iter().filter_map(|hints| hints.check_at).min();
        let tombstone = self.tombstones.front().map(|timer| timer.at);
        let compare = (!self.pairs.is_empty()).then_some(self.compare_at);
        [alarm, uncompared, handoff, tombstone, compare, self.pacing.check_at, self.answers.due_at]
            .into_iter()
            .flatten()
            .min()
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        let Counts { reads, writes, siblings, repairs, handoffs, comparisons, exchanged, buried, repeats } =
            self.counts;
        let mut counters = vec![
            ("reads", reads),
            ("writes", writes),
            ("siblings", siblings),
            ("repairs", repairs),
            ("handoffs", handoffs),
            ("comparisons", comparisons),
            ("exchanged", exchanged),
            ("buried", buried),
            ("repeats", repeats),
        ];
        if self.config.copies(self.seat.members.len()) == self.seat.members.len() {
            // Equal on replicas with equal content.
            let content = self.roots().fold(0, |content, (_, root)| content ^ root.0 as u64);
            counters.push(("content", content));
        }
        counters
    }

    fn readings(&self, _: Time) -> Readings {
        let Counts { repairs, handoffs, exchanged, .. } = self.counts;
        Readings { repairs: Some(repairs + handoffs + exchanged), ..Readings::default() }
    }

    fn content(&self) -> Option<qlab_kernel::eventual::Content> {
        let ranges = self.roots().map(|(range, root)| (range, root.0 as u64)).collect();
        // A write that learns the state of its key from a home is stored nowhere yet.
        let in_transit = (self.store.hints() + self.learning.len()) as u64;
        Some(qlab_kernel::eventual::Content { ranges, in_transit })
    }

    fn backlog(&self) -> usize {
        self.sessions.in_progress() - self.answers.backed_up
    }

    fn request_room(&self) -> usize {
        self.pacing.room
    }

    fn check(&self) {
        invariant::check(self);
    }
}

impl Dynamo {
    /// The state that this replica holds for `key`; empty without one.
    #[must_use]
    pub fn state(&self, key: &[u8]) -> State {
        self.held(key).0
    }

    /// The keys that this replica holds, deleted ones included until their tombstones are removed.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.store.iter().map(|entry| &*entry.key)
    }

    /// The homes of a key: the replicas that store it permanently.
    #[must_use]
    pub fn homes_of(&self, key: &[u8]) -> NodeSet {
        self.ring.homes_of(key)
    }

    /// Number of writes that this replica coordinates, including acknowledged ones that some home still lacks.
    #[must_use]
    pub fn writes_under_way(&self) -> usize {
        let is_write = |operation: &&Operation| matches!(operation.task, Task::Learn(_) | Task::Store { .. });
        self.operations.values().filter(is_write).count()
    }

    /// The roots of the Merkle trees of this replica's ranges, by range. They are equal on homes with equal content.
    pub fn roots(&self) -> impl Iterator<Item = (u16, Digest)> {
        (0..self.ring.ranges() as u16)
            .filter_map(|range| self.store.tree(range).map(|tree| (range, tree.root())))
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects<Self>) {
        if !self.seat.peers().contains(from) {
            effects.event(Event::Misbehaved(from));
            return;
        }
        let mut steps = message.steps.into_iter();
        while let Some(group) = next_group(&steps) {
            self.prefetch_steps(group);
            steps.by_ref().take(AHEAD).for_each(|step| self.on_step(now, from, step, effects));
        }
    }

    fn on_step(&mut self, now: Time, from: NodeId, step: Step, effects: &mut Effects<Self>) {
        match step {
            Step::Ask { round, key, known } => self.on_ask(from, round, &key, known),
            Step::Same { round } => self.on_same(now, from, round, effects),
            Step::Told { round, state } => self.on_state(now, from, round, &state, effects),
            Step::Store { round, key, state } => self.on_store(now, from, (round, key), state, effects),
            Step::Stored { round, key } => self.on_stored(now, from, round, &key, effects),
            Step::Root { range, root } => self.on_root(from, range, root),
            Step::Branch { range, level, index, children } => {
                self.on_branch(from, range, (level, index), &children);
            }
            Step::Bucket { range, bucket, is_answer, keys } => {
                self.on_bucket(now, from, (range, bucket), is_answer, &keys);
            }
        }
    }

    fn on_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.check_timeouts(now, effects);
        self.compare_reads(now, effects);
        self.examine_tombstones(now, effects);
        self.compare(now, effects.last());
    }
}
