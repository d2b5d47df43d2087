//! Chain replication on a fixed chain. The last replica is the head, and replica 0 is the tail.
//!
//! Clients talk to the tail. It answers reads, and submits writes to the head. The head numbers them as entries. Each replica persists
//! an entry, and then passes it on. The tail executes and answers it, and its acknowledgement travels back up the chain.
//!
//! Why it is safe:
//!
//! 1. Only the head numbers entries, and an entry leaves a replica only when it is durable there. So no crash gives a number a second
//!    entry, and each replica's entries are a prefix of its predecessor's: the paper's Update Propagation Invariant.
//! 2. The tail executes an entry when it is durable there, and therefore on all replicas. It executes all its entries again before it
//!    serves after a restart. The others execute what the tail has acknowledged.
//! 3. Only the tail answers reads, and no write is answered before the tail has executed it. So a read sees every answered write.
//!
//! Left out: the paper's master, which repairs the chain, so the chain waits while a replica is down. There are no snapshots either, so
//! journals only grow.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::{
    Batch, Commit, Effects, Index, Input, Lane, Lsn, NodeId, Protocol, Refusal, Request, Seat, Ticket, Time,
    mutant, wire,
};
use qlab_parts::Intake;
use schemars::JsonSchema;
use serde::Deserialize;

const TAIL: NodeId = NodeId(0);
/// Bytes of an entry that holds several requests.
const ENTRY_BYTES: usize = 256 << 10;
/// Bytes of writes that may wait at a replica. Further ones are dropped, and their clients send them again.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The options of the protocol.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Entries that the head may have in flight.
    pub window_entries: usize,
    /// Time without an acknowledgement after which a replica sends its entries and its own acknowledgement again.
    #[serde(rename = "retry_interval_ms", deserialize_with = "qlab_parts::config::millis")]
    pub retry_interval: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self { window_entries: 8, retry_interval: Duration::from_millis(100) }
    }
}

/// Commands at their place in the log. Entries are the only records, so record N of each journal is entry N.
#[derive(Clone, Debug)]
pub struct Entry {
    index: Index,
    batch: Batch,
}

#[derive(Clone, Debug)]
pub enum Message {
    /// Writes of clients, from the tail to the head. If they are lost, the clients send them again.
    Submit(Batch),
    /// To the successor.
    Pass(Entry),
    /// To the predecessor: the tail has executed all entries up to this one.
    Acknowledge(Index),
}

wire!(struct Entry { index, batch });
wire!(enum Message {
    0 => Submit(batch),
    1 => Pass(entry),
    2 => Acknowledge(index),
});

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        if matches!(self, Self::Acknowledge(_)) { Lane::Control } else { Lane::Bulk }
    }
}

/// One replica.
#[derive(Debug)]
pub struct Chain {
    config: Config,
    head: NodeId,
    predecessor: Option<NodeId>,
    successor: Option<NodeId>,
    /// Writes that are in no entry yet.
    waiting: Intake,
    /// The entries after `executed`.
    pending: VecDeque<Entry>,
    executed: Index,
    /// When the first pending entry and the last acknowledgement are sent again.
    retry_at: Time,
    /// Whether the other pending entries are sent again with the next acknowledgement.
    is_repairing: bool,
    /// Entries sent to the successor since the start.
    passed: u64,
}

impl Protocol for Chain {
    const NAME: &'static str = "chain";
    type Config = Config;
    type Message = Message;
    type Record = Entry;

    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Entry)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        let head = NodeId(seat.members.len() as u16 - 1);
        let mut replica = Self {
            config: config.clone(),
            head,
            predecessor: (seat.me != head).then(|| NodeId(seat.me.0 + 1)),
            successor: seat.me.0.checked_sub(1).map(NodeId),
            waiting: Intake::default(),
            pending: records.map(|(_, entry)| entry).collect(),
            executed: Index::ZERO,
            // The successor's answer says how much of the journal is acknowledged.
            retry_at: now,
            is_repairing: false,
            passed: 0,
        };
        if replica.is_tail() {
            replica.execute(replica.last(), effects);
        }
        replica
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Request { ticket, request, .. } => self.on_request(ticket, request, effects),
            Input::Message { message: Message::Submit(batch), .. } => self.enqueue(Ticket(0), batch),
            Input::Message { message: Message::Pass(entry), .. } => self.on_entry(entry, effects),
            Input::Message { message: Message::Acknowledge(index), .. } => {
                self.on_acknowledged(now, index, effects)
            }
            Input::Durable(lsn) if self.is_tail() => self.on_acknowledged(now, Index(lsn.0), effects),
            Input::Timeout => {
                self.retry_at = now + self.config.retry_interval;
                // Also a heartbeat, with which the transport notices that the predecessor has restarted.
                self.acknowledge(effects);
                // Only one entry, because a whole window each time could keep a slow link full.
                self.is_repairing = !self.pending.is_empty();
                self.pass_again(1, effects);
            }
            Input::Durable(_) | Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        if self.predecessor.is_some() {
            while let Some(batch) = self.waiting.pack(ENTRY_BYTES) {
                // Safe before any sync: a submission promises nothing.
                effects.send_early(self.head, Message::Submit(batch));
            }
        }
        while self.pending.len() < self.config.window_entries
            && let Some(batch) = self.waiting.pack(ENTRY_BYTES)
        {
            self.append(Entry { index: self.last().next(), batch }, effects);
        }
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.retry_at)
    }

    fn leader(&self) -> Option<NodeId> {
        Some(TAIL)
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        vec![("passed", self.passed)]
    }

    fn check(&self) {
        assert!(self.pending.back().is_none_or(|entry| entry.index == self.last()), "entries have no gaps");
    }
}

impl Chain {
    /// The last entry that this replica has executed.
    pub const fn executed(&self) -> Index {
        self.executed
    }

    const fn is_tail(&self) -> bool {
        self.successor.is_none()
    }

    fn last(&self) -> Index {
        Index(self.executed.0 + self.pending.len() as u64)
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, effects: &mut Effects<Self>) {
        match request {
            Request::Read(batch) | Request::Write(batch) if !self.is_tail() => {
                effects.refuse(ticket, batch, Refusal::NotLeader(Some(TAIL)));
            }
            Request::Read(batch) => effects.commit(Commit::Query { ticket, batch, unordered_in: None }),
            Request::Write(batch) => self.enqueue(ticket, batch),
        }
    }

    fn enqueue(&mut self, ticket: Ticket, batch: Batch) {
        if self.waiting.bytes() < WAITING_BYTES_MAX {
            self.waiting.push(ticket, batch);
        }
    }

    /// An entry after a gap is dropped: the predecessor sends it again.
    fn on_entry(&mut self, entry: Entry, effects: &mut Effects<Self>) {
        if entry.index == self.last().next() {
            self.append(entry, effects);
        } else if entry.index <= self.executed {
            self.acknowledge(effects);
        }
    }

    fn append(&mut self, entry: Entry, effects: &mut Effects<Self>) {
        let lsn = effects.persist(entry.clone());
        assert_eq!(lsn.0, entry.index.0, "entries are the only records");
        self.pass(entry.clone(), effects);
        self.pending.push_back(entry);
    }

    /// `send` holds the message back until the entry is durable.
    fn pass(&mut self, entry: Entry, effects: &mut Effects<Self>) {
        let Some(successor) = self.successor else { return };
        self.passed += 1;
        let message = Message::Pass(entry);
        mutant!("chain: an entry is sent early", { return effects.send_early(successor, message) });
        effects.send(successor, message);
    }

    fn on_acknowledged(&mut self, now: Time, index: Index, effects: &mut Effects<Self>) {
        if index > self.executed {
            self.execute(index, effects);
            self.acknowledge(effects);
            self.retry_at = now + self.config.retry_interval;
            if std::mem::take(&mut self.is_repairing) {
                self.pass_again(self.config.window_entries, effects);
            }
        }
    }

    fn pass_again(&mut self, entries: usize, effects: &mut Effects<Self>) {
        for place in 0..self.pending.len().min(entries) {
            self.pass(self.pending[place].clone(), effects);
        }
    }

    fn execute(&mut self, up_to: Index, effects: &mut Effects<Self>) {
        while let Some(Entry { index, batch }) = self.pending.pop_front_if(|entry| entry.index <= up_to) {
            effects.commit(Commit::Apply { index, batch });
            self.executed = index;
        }
    }

    fn acknowledge(&self, effects: &mut Effects<Self>) {
        if let Some(predecessor) = self.predecessor {
            effects.send(predecessor, Message::Acknowledge(self.executed));
        }
    }
}
