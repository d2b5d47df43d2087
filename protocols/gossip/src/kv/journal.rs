//! Writing to the journal, and restarting from it.
//!
//! The writes that win in a burst share a record. From time to time all registers are written again, so that the journal can
//! delete older records.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_causality::{HybridClock, HybridTime, Order, VectorClock};
use qlab_kernel::eventual::{Holding, KeyTag};
use qlab_kernel::{Effects, Lsn, Seat, Time, WallTime, mutant};
use qlab_parts::rewriting::{Items, ItemsBuilder, Rewriting, Task};
use qlab_parts::{Configuration, OwnSessions};

use super::feed::Position;
use super::objects::Objects;
use super::pacing::Pacing;
use super::peer::Peer;
use super::pulls::Pulls;
use super::record::Change;
use super::registers::Registers;
use super::throttle::Throttle;
use super::{Config, Counts, GossipStore, Record, Write};
use crate::{Life, Node, events};

/// What is recorded, and what of that is durable.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The last life that was recorded, and its first record.
    life: Option<(Life, Lsn)>,
    /// The writes that have won since the last record.
    unrecorded: ItemsBuilder<Write>,
    /// Whether the knowledge of other origins has grown since the last record.
    has_learned: bool,
    /// Records that are not durable, each with the position up to which the feed is durable with it.
    unsynced: VecDeque<(Lsn, Position)>,
    durable: Lsn,
    durable_position: Position,
    rewriting: Rewriting,
}

impl Journal {
    pub(super) fn note_durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(lsn);
        while let Some((_, position)) = self.unsynced.pop_front_if(|(record, _)| *record <= lsn) {
            self.durable_position = position;
        }
    }

    /// Every change up to this position of the feed is durable.
    pub(super) const fn durable_position(&self) -> Position {
        self.durable_position
    }

    pub(super) fn is_life_durable(&self) -> bool {
        self.life.is_some_and(|(_, lsn)| lsn <= self.durable)
    }

    /// A write wins in its register: it is recorded in this burst, and joins its object or is reported to observers.
    pub(super) fn note_winner(
        &mut self,
        key: &[u8],
        write: &Write,
        objects: &mut Objects,
        config: &Config,
        effects: &mut Effects<GossipStore>,
    ) {
        if self.unrecorded.bytes() >= config.limits.record_bytes() {
            self.record_writes(effects);
        }
        self.unrecorded.push(key, write);
        if !objects.join(key, write) {
            effects.holds(Holding { key: KeyTag::of(key), version: write.version() });
        }
    }

    fn record_writes(&mut self, effects: &mut Effects<GossipStore>) -> Lsn {
        let writes = self.unrecorded.finish();
        self.rewriting.grew(writes.bytes());
        // The next record is probably as long, and should not be copied while it grows.
        self.unrecorded = ItemsBuilder::with_capacity(writes.bytes().next_power_of_two());
        effects.persist(Record::Store(Change::Written { writes }))
    }
}

impl GossipStore {
    /// Merges the knowledge of a peer whose whole feed this replica has taken in.
    pub(super) fn learn(&mut self, knowledge: &VectorClock) {
        if matches!(knowledge.compare(&self.knowledge), Order::After | Order::Concurrent) {
            self.knowledge.merge(knowledge);
            self.journal.has_learned = true;
        }
    }

    /// Covers a write that was taken in, if it is the next one of its origin. Other peers then skip it, although
    /// no exchange has ended. On a full link, none may end for a long time.
    pub(super) fn learn_next(&mut self, write: &Write) {
        if write.count == self.knowledge.get(write.origin) + 1 {
            self.knowledge.raise(write.origin, write.count);
            self.journal.has_learned = true;
        }
    }

    /// Advances the clock beyond a timestamp.
    pub(super) fn observe(&mut self, timestamp: HybridTime) {
        self.clock.receive(self.wall.0, timestamp).expect("the clock accepts timestamps of any distance");
    }

    /// Records the changes of this burst. The knowledge comes after the writes that it covers.
    pub(super) fn record_changes(&mut self, effects: &mut Effects<Self>) {
        let life = self.node.actor().life;
        if self.journal.life.is_none_or(|(recorded, _)| recorded != life) {
            self.journal.life = Some((life, effects.persist(Record::Life(life))));
        }
        if self.journal.unrecorded.bytes() > 0 {
            let lsn = self.journal.record_writes(effects);
            self.journal.unsynced.push_back((lsn, self.registers.end()));
        }
        if std::mem::take(&mut self.journal.has_learned) {
            self.record_knowledge(effects);
        }
        self.objects.take_holdings(&self.knowledge).for_each(|holding| effects.holds(holding));
    }

    fn record_knowledge(&mut self, effects: &mut Effects<Self>) {
        let (knowledge, clock) = (self.knowledge.clone(), self.clock.tick(self.wall.0));
        self.journal.rewriting.grew(size_of::<u64>() * knowledge.len());
        // The next message waits for this record, and nothing else needs it.
        effects.persist_unawaited(Record::Store(Change::Known { knowledge, clock }));
    }

    /// Writes the next registers again, if that is due.
    pub(super) fn rewrite(&mut self, effects: &mut Effects<Self>) {
        let due_bytes = self.config.limits.rewrite_log_bytes.max(self.registers.weight_bytes());
        match self.journal.rewriting.task(due_bytes, self.journal.durable, effects) {
            None => {}
            Some(Task::Begin) => {
                let from = effects.persist(Record::Life(self.node.actor().life));
                for sessions in self.sessions.all() {
                    effects.persist(Record::Store(Change::Opened { sessions }));
                }
                mutant!(self.record_knowledge(effects), "gossip: a rewrite leaves out the knowledge", ());
                self.journal.rewriting.begun(from);
            }
            Some(Task::Write { next }) => {
                let record = |writes| Record::Store(Change::Rewritten { writes });
                self.journal.rewriting.write(
                    self.config.limits.record_bytes(),
                    self.registers.from(next),
                    self.registers.places(),
                    record,
                    effects,
                );
            }
        }
    }

    fn replay(&mut self, change: Change) {
        match change {
            Change::Opened { sessions } => self.sessions.expire(sessions),
            Change::Written { writes } => {
                self.journal.rewriting.grew(writes.bytes());
                self.replay_writes(&writes);
            }
            Change::Rewritten { writes } => {
                mutant!("gossip: a restart forgets the rewritten registers", { return });
                self.replay_writes(&writes);
            }
            Change::Known { knowledge, clock } => {
                self.knowledge.merge(&knowledge);
                self.observe(clock);
            }
        }
    }

    fn replay_writes(&mut self, writes: &Items<Write>) {
        for (key, write) in writes.iter() {
            self.registers.join(&key, &write);
            self.objects.join(&key, &write);
            self.observe(write.written_at);
            if write.origin == self.seat.me {
                self.knowledge.raise(write.origin, write.count);
            }
        }
    }
}

pub(super) fn recover(
    seat: Seat,
    config: &Config,
    now: Time,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &Effects<GossipStore>,
) -> GossipStore {
    if let Err(error) = config.validate(seat.members.len()) {
        panic!("{error}");
    }
    let mut store = GossipStore {
        seat,
        config: config.clone(),
        node: Node::seated(seat, Life::FIRST, &config.node, now),
        node_outbox: Vec::new(),
        reported: events::Reported::default(),
        life: Life::FIRST,
        registers: Registers::default(),
        objects: Objects::default(),
        knowledge: VectorClock::new(),
        // A timestamp is never refused: replicas with wrong clocks must converge, too.
        clock: HybridClock::new(Duration::MAX),
        wall: WallTime::default(),
        journal: Journal { durable: effects.last(), ..Journal::default() },
        horizon: None,
        peers: seat.members.iter().map(|_| Peer::default()).collect(),
        pulls: Pulls::default(),
        pacing: Pacing::default(),
        outbox: Vec::new(),
        sessions: OwnSessions::new(config.limits.sessions_max),
        unacknowledged: VecDeque::new(),
        late_reads: Vec::new(),
        throttle: Throttle::default(),
        counts: Counts::default(),
    };
    for (_, record) in records {
        match record {
            Record::Life(last) => store.life = last.next(),
            Record::Store(change) => store.replay(change),
        }
    }
    store.node = Node::seated(seat, store.life, &config.node, now);
    store.journal.durable_position = store.registers.end();
    store
}
