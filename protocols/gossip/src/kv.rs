//! A key-value store that gossips: put, get and delete on last-writer-wins registers.
//!
//! # Overview
//!
//! Any replica answers from its own state. It gives a write a timestamp from its hybrid logical clock, and acknowledges the write
//! when it is durable in its own journal. Of two writes of a key, the one with the higher timestamp wins everywhere.
//!
//! Writes spread in the rounds of the replica's [`Node`], to the same peers and in the same direction. Each replica keeps a *feed*:
//! its registers in the order in which they last changed. An *exchange* sends the feed in batches, from the receiver's cursor to
//! the end, so an overwritten version is never sent (the delta intervals of Almeida et al., 2018). It skips the writes that the
//! receiver's *knowledge* covers, a version vector as in Scuttlebutt (van Renesse et al., 2008). So a write reaches a replica about
//! once, however many peers have it.
//!
//! # Guarantee
//!
//! Running replicas converge. An acknowledged write is lost only to a write with a higher timestamp, or with the disk of its
//! replica before it has spread. A write has a higher timestamp than every write that its replica has received. Unless a wall clock
//! is set back, it also has a higher one than every write that was acknowledged earlier by more than the difference between the wall
//! clocks. Reads may be stale, and a client that changes its replica may miss its own writes. A read returns nothing that a crash
//! can undo. Peers do not send a replica its own writes, so it must keep its journal. The host refuses a restart without one.
//!
//! # Why it is safe
//!
//! 1. A write's *dot* is its replica and that replica's count of writes. Every message waits until all earlier changes are
//!    durable. So no dot that a peer has seen is used again, and the knowledge that a replica has reported never decreases.
//! 2. If a replica's knowledge covers a dot, the replica holds that write or a later one of the same key, or has removed a later
//!    tombstone. This holds for its own writes, and for a write that it has just taken in. So that dot is covered if all earlier
//!    ones of its origin are. It holds for the knowledge of a peer once the replica has taken in that peer's feed
//!    without a gap, up to the end that the feed had when the peer read its knowledge. Only then are the two merged. A register
//!    only moves towards the end, so batches leave none out if each was made after those before it in the feed. Therefore a batch
//!    from before the sender last went back does not count. The record of the knowledge follows those of the writes.
//! 3. A sender skips only writes that the receiver's reported knowledge covers, and the receiver's own writes, which were durable
//!    there before they spread. A receiver ignores only those that its own knowledge covers.
//!    By points 1 and 2, neither changes the winner of a register.
//! 4. A cursor is valid for one life of the sender and one of the receiver. After either restarts, the feed is read from its start.
//! 5. A tombstone is removed when it is durable, the knowledge of every replica covers it, and this replica's knowledge covers all
//!    that each replica had written by then. Later writes have higher timestamps, and earlier ones are ignored by point 3.
//! 6. A session belongs to the replica that opened it and expires with its restart, so no write is executed twice.
//!
//! # Modules
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | limits |
//! | [`mod@write`], [`message`], [`record`] | a write, and what carries it |
//! | `registers`, `feed` | the registers, and the order of their changes |
//! | `requests` | client requests |
//! | [`objects`] | sets and counters, whose deltas are registers |
//! | `exchange`, `peer` | sending and receiving feeds |
//! | `pacing` | the part of the exchanges that one burst does |
//! | `pulls` | requests for exchanges that wait for a long one |
//! | `throttle` | client writes that wait for a slow peer |
//! | `tombstones` | removal of tombstones |
//! | `journal` | writing to the journal, compaction, restart |
//!
//! # Trade-offs
//!
//! A write has one copy when it is acknowledged. While a peer answers but cannot keep up with an exchange, clients' writes wait.
//! A peer that does not answer slows no client: it catches up later, and its backlog takes no memory. Tombstones stay as long as
//! any replica is down. The limit of the store applies to clients only, because a replica that refused its peers could not
//! converge. Compare-and-set and append need consensus, and are answered `MALFORMED`.

pub mod config;
mod exchange;
mod feed;
mod journal;
pub mod message;
pub mod objects;
mod pacing;
mod peer;
mod pulls;
pub mod record;
mod registers;
mod requests;
mod throttle;
mod tombstones;
pub mod write;

use std::collections::VecDeque;

use qlab_causality::{HybridClock, VectorClock};
use qlab_kernel::eventual::Content;
use qlab_kernel::{
    Effects, Event, Input, Lsn, NodeId, Outcome, Protocol, Readings, ReplyBody, Seat, Time, WallTime, mutant,
};
use qlab_parts::OwnSessions;
use qlab_parts::own_sessions::Client;

pub use self::config::Config;
pub use self::message::Message;
pub use self::record::Record;
pub use self::write::Write;

use self::feed::Position;
use self::journal::Journal;
use self::objects::Objects;
use self::pacing::{Pacing, WAITS_PER_ROUND};
use self::peer::Peer;
use self::pulls::Pulls;
use self::registers::Registers;
use self::throttle::Throttle;
use self::tombstones::Horizon;
use crate::message::Body;
use crate::{Life, Node, events, node};

/// A replica of the store.
#[derive(Debug)]
pub struct GossipStore {
    seat: Seat,
    config: Config,
    /// Rounds, membership and replicated objects.
    node: Node,
    node_outbox: node::Outbox,
    reported: events::Reported,
    /// The life in which this replica started. Positions of the feed count within it.
    life: Life,

    registers: Registers,
    objects: Objects,
    /// The dots that this replica has taken in: see point 2.
    knowledge: VectorClock,
    clock: HybridClock,
    wall: WallTime,
    journal: Journal,
    horizon: Option<Horizon>,

    /// By replica number; the place of this replica is not used.
    peers: Vec<Peer>,
    pulls: Pulls,
    pacing: Pacing,
    /// Messages that wait for the records of this burst.
    outbox: Vec<(NodeId, Message)>,

    sessions: OwnSessions,
    /// Writes that are acknowledged once the feed is durable up to their positions.
    unacknowledged: VecDeque<(Position, Client, Outcome)>,
    /// Answers to reads that wait for the records of this burst.
    late_reads: Vec<(Client, ReplyBody)>,
    throttle: Throttle,
    counts: Counts,
}

/// Counters since the start.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    /// Writes sent to peers.
    exchanged: u64,
    /// Writes received that changed nothing.
    redundant: u64,
    /// Requests that waited for a slow peer.
    throttled: u64,
}

impl Protocol for GossipStore {
    const NAME: &'static str = "gossip";
    type Config = Config;
    type Message = Message;
    type Record = Record;

    /// Panics if the configuration is not valid.
    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        journal::recover(seat, config, now, records, effects)
    }

    fn set_wall_clock(&mut self, wall: WallTime) {
        self.wall = wall;
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message } => {
                if !self.seat.peers().contains(from) || !self.on_message(now, from, message, effects) {
                    effects.event(Event::Misbehaved(from));
                }
            }
            Input::Request { ticket, request, .. } => self.admit(now, ticket, request, effects),
            Input::Durable(lsn) => {
                self.journal.note_durable(lsn);
                self.acknowledge(effects);
            }
            Input::Timeout => self.on_timeout(now, effects),
            // There is no state machine to take a snapshot of, and no leadership to hand over.
            Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.release_throttled(now, effects);
        let peers = self.seat.peers().len();
        while let Some((from, deltas)) = self.pacing.next_batch(now, peers) {
            self.on_deltas(now, from, &deltas, effects);
        }
        self.continue_pulls(now);
        let burst_bytes = self.pacing.end_burst(peers);
        self.continue_exchanges(burst_bytes);
        self.record_changes(effects);
        for ((session, sequence), body) in self.late_reads.drain(..) {
            effects.reply(session, sequence, body);
        }
        self.send_all(effects);
        // Last, so that no output above waits for these records.
        self.rewrite(effects);
    }

    fn deadline(&self) -> Option<Time> {
        if self.pacing.waiting() > 0 || self.peers.iter().any(|peer| peer.may_send(&self.config)) {
            return Some(Time::default());
        }
        Some(
            self.throttle_deadline()
                .into_iter()
                .chain(self.pulls.deadline())
                .fold(self.node.deadline(), Time::min),
        )
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        let Counts { exchanged, redundant, throttled } = self.counts;
        let mut counters = self.node.counters();
        counters.extend([
            ("exchanged", exchanged),
            ("redundant", redundant),
            ("throttled", throttled),
            ("tombstones", self.registers.tombstones() as u64),
            ("content", self.registers.content()),
        ]);
        counters
    }

    fn readings(&self, _: Time) -> Readings {
        Readings { repairs: Some(self.counts.exchanged), ..self.node.readings() }
    }

    fn content(&self) -> Option<Content> {
        Some(Content {
            ranges: vec![(0, self.registers.content() ^ self.objects.content())],
            in_transit: (self.throttle.len() + self.pacing.waiting()) as u64,
        })
    }

    fn backlog(&self) -> usize {
        self.sessions.in_progress() + self.throttle.len()
    }

    fn check(&self) {
        self.node.check();
        self.registers.check();
    }
}

impl GossipStore {
    /// The node whose rounds spread the writes. It also detects failures, and holds the replicated objects.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// The node, for local operations on objects. Those are not durable, and spread in the rounds that follow.
    pub const fn node_mut(&mut self) -> &mut Node {
        &mut self.node
    }

    /// Every key with its winning write, tombstones included.
    pub fn registers(&self) -> impl Iterator<Item = (&[u8], &Write)> {
        self.registers.from(0).map(|(_, key, write)| (key, write))
    }

    /// Returns false if the sender violates the protocol.
    fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects<Self>) -> bool {
        if !message.is_sound(self.seat.members) {
            return false;
        }
        match message {
            Message::Node(message) => {
                let is_valid = self.node.receive(now, from, message, &mut self.node_outbox);
                self.reported.update(&self.node, effects);
                return is_valid;
            }
            Message::Round { digest, pulls, offer } => self.on_round(now, from, &digest, pulls, offer),
            Message::Deltas(deltas) => {
                self.pacing.add(now + self.config.node.round_interval / WAITS_PER_ROUND, from, deltas)
            }
            Message::Received { digest, gap } => self.on_received(now, from, &digest, gap),
        }
        true
    }

    fn on_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        let (rounds, first) = (self.node.rounds(), self.node_outbox.len());
        self.node.tick(now, &mut self.node_outbox);
        self.reported.update(&self.node, effects);
        if self.node.rounds() > rounds {
            self.remove_tombstones();
            let digests =
                self.node_outbox[first..].iter().filter(|(_, it)| matches!(it.body, Body::Digest(_)));
            let chosen: Vec<NodeId> = digests.map(|(peer, _)| *peer).collect();
            chosen.into_iter().for_each(|peer| self.begin_round(now, peer));
        }
    }

    fn send_all(&mut self, effects: &mut Effects<Self>) {
        for (to, message) in self.node_outbox.drain(..) {
            if self.journal.is_life_durable() {
                // Early: the node's messages depend on no other record. A slow disk must not make this replica look dead.
                effects.send_early(to, Message::Node(message));
            } else {
                effects.send(to, Message::Node(message));
            }
        }
        for (to, message) in self.outbox.drain(..) {
            mutant!(SPREAD if self.journal.is_life_durable(), { effects.send_early(to, message); continue });
            effects.send(to, message);
        }
    }
}
