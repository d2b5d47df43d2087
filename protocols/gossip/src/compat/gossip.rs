//! The protocol that earlier releases ran as `gossip`: a node without a store.
//!
//! A put adds its value to the grow-only set that its key names.
//!
//! Adding a value twice has the effect of adding it once, so sessions need no state. A client without a reply repeats the
//! request, on the same node or another. The number in a reply is the version under which the write spreads.

use bytes::Bytes;
use qlab_kernel::command::{FULL, STORED, TOO_LARGE};
use qlab_kernel::{
    Batch, Command, Effects, Event, Input, Lsn, Outcome, Protocol, Readings, Refusal, ReplyBody, Request,
    Seat, Sequence, SessionId, Time,
};
use qlab_parts::Configuration;
use qlab_system::{About, Keys, System};

use crate::{Config, GossipStore, Life, Message, Node, Operation, Record, WriteError, events, node};

/// A `Node` alone behind the interface that hosts drive. Its clients add elements to grow-only sets. The laboratory's replicas are
/// of the type [`GossipStore`].
#[derive(Debug)]
pub struct Gossip {
    node: Node,
    outbox: node::Outbox,
    /// The life in the last record.
    recorded: Option<Life>,
    /// The state that observers were last notified of.
    reported: events::Reported,
    /// Replies to clients that the next flush sends.
    replies: Vec<(SessionId, Sequence, Outcome)>,
}

impl Protocol for Gossip {
    const NAME: &'static str = "gossip";
    type Config = Config;
    type Message = Message;
    type Record = Record;

    /// Panics if the configuration is not [valid](Config::validate).
    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        _: &mut Effects<Self>,
    ) -> Self {
        if let Err(error) = config.validate(seat.members.len()) {
            panic!("{error}");
        }
        let life = records.last().map_or(Life::FIRST, |(_, Record(last))| last.next());
        let node = Node::seated(seat, life, config, now);
        Self {
            node,
            outbox: Vec::new(),
            recorded: None,
            reported: events::Reported::default(),
            replies: Vec::new(),
        }
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message } => {
                if !self.node.receive(now, from, message, &mut self.outbox) {
                    effects.event(Event::Misbehaved(from));
                }
            }
            Input::Timeout => self.node.tick(now, &mut self.outbox),
            Input::Request { request: Request::Write(batch), .. } => self.execute_writes(&batch),
            // Reads are refused: this node may know entries that no other node knows, and lack entries that others know.
            Input::Request { ticket, request: Request::Read(batch), .. } => {
                effects.refuse(ticket, batch, Refusal::Busy);
            }
            Input::Durable(_) | Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    /// Every message and reply waits until the life is durable; there is no other record.
    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        let life = self.node.actor().life;
        if self.recorded != Some(life) {
            self.recorded = Some(life);
            let lsn = effects.persist(Record(life));
            effects.release_below(lsn);
        }
        for (to, message) in self.outbox.drain(..) {
            effects.send(to, message);
        }
        for (session, sequence, outcome) in self.replies.drain(..) {
            effects.reply(session, sequence, ReplyBody::Written(outcome));
        }
        self.reported.update(&self.node, effects);
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.node.deadline())
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        let mut counters = self.node.counters();
        counters.push(("content", self.node.content()));
        counters
    }

    fn readings(&self, _: Time) -> Readings {
        self.node.readings()
    }

    fn check(&self) {
        self.node.check();
    }
}

impl Gossip {
    /// The wrapped node.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// The wrapped node, for local writes. They spread in the rounds that follow.
    pub const fn node_mut(&mut self) -> &mut Node {
        &mut self.node
    }

    fn execute_writes(&mut self, batch: &Batch) {
        for burst in batch.bursts() {
            if burst.opens_session() {
                self.replies.push((burst.session, Sequence::ZERO, Outcome::of(Outcome::OPENED)));
                continue;
            }
            for (sequence, command) in burst.commands() {
                let outcome = self.execute_write(command);
                self.replies.push((burst.session, sequence, outcome));
            }
        }
    }

    fn execute_write(&mut self, command: &[u8]) -> Outcome {
        let Ok(Command::Put { key, value }) = Command::parse(command) else {
            return Outcome::of(Outcome::MALFORMED);
        };
        let (name, element) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        match self.node.operate(&name, Operation::Grow(element)) {
            Ok(()) => {
                let version = self.node.store().summary(self.node.actor()).version;
                Outcome { status: STORED, number: version }
            }
            Err(WriteError::TooLarge { .. }) => Outcome::of(TOO_LARGE),
            Err(WriteError::Full { .. }) => Outcome::of(FULL),
        }
    }
}

impl System for Gossip {
    const ABOUT: About = About { keys: Keys::Nothing, ..GossipStore::ABOUT };
}
