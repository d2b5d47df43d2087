//! Single-decree Paxos (Lamport, "Paxos Made Simple", 2001, §2), once for each key: a store of registers that are written once.
//!
//! # What is here
//!
//! Each key is an instance of its own, independent of all others: there is no log, no leader and no order between keys. Every
//! replica is proposer, acceptor and learner, and every replica serves clients.
//!
//! A put *claims* its register: the replica proposes the value of the put, and replies whether this value or another one was
//! chosen. A get asks a quorum what it has accepted. If the replies do not settle the result, the replica completes the instance.
//! A proposer whose ballot is rejected backs off for a random time that grows with each rejection.
//!
//! Steps of many instances share messages and journal records, and decisions are sent to the other replicas in batches. With
//! [`FirstBallot::Promised`], one replica may skip phase 1 in each instance (§3 does this for a leader's whole log). Registers
//! are held in memory and rewritten to the journal from time to time. Membership changes and deletion are not supported.
//!
//! # Why it is safe
//!
//! 1. A ballot is used once, by one proposer. It contains the proposer's number and incarnation, and the incarnation is durable
//!    before any message of it is sent. Within an incarnation, each ballot of an instance is higher than the one before.
//! 2. A promise or accept is durable before any proposer learns of it, including the proposer on the same replica. An acceptor
//!    accepts nothing below its promise.
//! 3. A proposer proposes the value that its quorum of promises accepted in the highest ballot, or any value if there is none
//!    (P2c). If the first ballot of an instance is promised to its owner in advance, there is no lower ballot in which a value
//!    could have been accepted. The owner uses that ballot only if its own durable register shows that it has never done so.
//! 4. A value is chosen when a quorum has accepted it in *one* ballot. Any two quorums intersect, so by 2 and 3 every higher
//!    ballot proposes the same value. Each key therefore has one value for ever.
//! 5. A learner takes a value as chosen in three cases: it counted such a quorum; a peer reports as chosen the ballot in which
//!    this replica accepted the value; or a peer sends the chosen value itself. The learner never changes that decision.
//! 6. A request's identity is part of its value. A retry proposes the same value through any replica, and the chosen value shows
//!    whether the request succeeded. So a put is executed once, without a table of sessions.
//! 7. A read of an absent register is linearizable: see [`read`]. A read of a chosen value, or a put refused because of one, is
//!    linearizable because the value never changes.
//!
//! # Where things are
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | timeouts, limits, options |
//! | [`value`] | what a register holds |
//! | [`requests`], `commands` | client requests; commands that wait for a decision |
//! | [`proposer`] | phase 1, phase 2, **when a value is chosen** |
//! | [`acceptor`] | promises and accepts |
//! | [`learner`] | learning chosen values and sending them to the other replicas |
//! | [`read`] | reads |
//!
//! # Trade-offs
//!
//! A decision gets no journal record of its own, so a restarted replica may have to ask for it again. A put on a new key takes
//! two round trips and two disk writes in sequence, where a log with a stable leader needs one of each. In return, no request
//! waits for a leader, and no key waits for another. A replica answers reads of decisions that it knows without any message.

pub mod acceptor;
mod commands;
pub mod config;
pub mod learner;
pub mod proposer;
pub mod read;
pub mod requests;
pub mod value;

use std::hash::{Hash, Hasher};

use bytes::Bytes;
use qlab_kernel::{Effects, Input, Lsn, NodeId, Protocol, Readings, Seat, Term, Time};

use crate::attempts::Phase;
use crate::instances::{Instances, RegisterProtocol};
use crate::registers::Place;
use crate::{Ballot, message, record};

pub use config::{Config, FirstBallot};
pub use value::Value;

use commands::Commands;

/// Steps of many instances.
pub type Message = message::Message<Value>;
/// A protocol step of one instance.
pub type Step = message::Step<Value>;
/// A value and the ballot it was accepted in.
pub type Accepted = record::Accepted<Value>;
/// A change of an acceptor in one instance.
pub type Change = record::Change<Value>;
/// What an acceptor has promised and accepted in one instance.
pub type Image = record::Image<Value>;
/// A record of the journal.
pub type Record = record::Record<Value>;

/// A Paxos replica: proposer, acceptor and learner of every instance.
#[derive(Clone, Debug)]
pub struct Paxos {
    instances: Instances<Value, Commands>,
    config: Config,
    /// Every ballot in which this replica runs phase 1 is above this one.
    floor: Ballot,
    /// Number of commands that wait in all attempts.
    waiting: usize,
    /// Decisions that were not sent to the other replicas yet, and when they are sent.
    unsent_decisions: Vec<(Place, Ballot)>,
    send_decisions_at: Option<Time>,
}

impl Protocol for Paxos {
    const NAME: &'static str = "paxos";
    type Config = Config;
    type Message = Message;
    type Record = Record;

    fn recover(
        seat: Seat,
        config: &Config,
        _: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        let (waits, records) = ((config.retry_interval, config.back_off), records.map(|(_, record)| record));
        Self {
            instances: Instances::recover(seat, waits, &config.limits, records, effects.last()),
            config: config.clone(),
            floor: match config.first_ballot {
                FirstBallot::Prepare => Ballot::ZERO,
                // Above every replica's ballot of the first round.
                FirstBallot::Promised => {
                    Ballot { round: Term(1), node: NodeId(u16::MAX), incarnation: u32::MAX }
                }
            },
            waiting: 0,
            unsent_decisions: Vec::new(),
            send_decisions_at: None,
        }
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        self.on_input(now, input, effects);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.write(now, effects);
        self.send_decisions(now);
        self.instances.emit(effects);
        self.instances.rewrite(self.config.limits.rewrite_log_bytes, effects);
    }

    fn deadline(&self) -> Option<Time> {
        [self.instances.attempts.deadline(), self.send_decisions_at].into_iter().flatten().min()
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        self.instances.counters()
    }

    fn readings(&self, _: Time) -> Readings {
        self.instances.readings()
    }

    fn backlog(&self) -> usize {
        self.waiting
    }

    fn check(&self) {
        self.instances.check();
        let attempts = &self.instances.attempts;
        assert!(
            self.waiting >= attempts.count(),
            "every attempt must have a waiting command that is counted"
        );
        assert!(
            self.waiting > 0 || attempts.deadline().is_none(),
            "there is an attempt without a waiting command"
        );
        assert!(
            self.unsent_decisions.is_empty() == self.send_decisions_at.is_none(),
            "unsent decisions must have a time at which they are sent"
        );
    }
}

impl Paxos {
    /// Number of registers whose chosen value this replica knows.
    #[must_use]
    #[cfg(feature = "simulation")]
    pub(crate) fn decided_count(&self) -> usize {
        self.instances.registers.decided()
    }

    /// The keys and chosen values that this replica knows.
    pub fn decided(&self) -> impl Iterator<Item = (&Bytes, &Value)> {
        self.instances
            .registers
            .from(0)
            .filter_map(|(_, register)| Some((&register.key, register.decided()?)))
    }

    /// What the acceptor has promised and accepted for `key`; `None` if this replica does not know the key.
    #[must_use]
    pub fn acceptor(&self, key: &[u8]) -> Option<Image> {
        Some(self.instances.registers.get(self.instances.registers.place(key)?).image())
    }

    /// What the acceptor has promised and accepted for each key, in order of appearance.
    pub fn acceptors(&self) -> impl Iterator<Item = (&Bytes, Image)> {
        self.instances.registers.from(0).map(|(_, register)| (&register.key, register.image()))
    }

    /// The phase of the first pending attempt, as a word; `idle` if there is none.
    #[must_use]
    pub fn role(&self) -> &'static str {
        self.instances.attempts.iter().next().map_or("idle", |(_, attempt)| match attempt.phase {
            Phase::Reading { .. } => "asking",
            Phase::Preparing { .. } => "preparing",
            Phase::Accepting { .. } => "proposing",
            Phase::BackingOff => "backing-off",
        })
    }

    /// Whether any attempt is backing off.
    #[must_use]
    pub fn is_backing_off(&self) -> bool {
        self.instances.attempts.iter().any(|(_, attempt)| attempt.phase == Phase::BackingOff)
    }

    /// Hashes everything that determines future behaviour, except times and randomness. For tests that explore all states.
    pub fn hash_state(&self, hasher: &mut impl Hasher) {
        for (_, register) in self.instances.registers.from(0) {
            (&register.key, register.promised, &register.accepted).hash(hasher);
        }
        for (place, attempt) in self.instances.attempts.iter() {
            (place, &attempt.phase, &attempt.commands, attempt.seen).hash(hasher);
        }
        let journal = &self.instances.journal;
        for (lsn, place, step) in self.instances.own.written() {
            (lsn.0 - journal.durable().0, place, step).hash(hasher);
        }
        (journal.is_incarnation_durable(), &self.unsent_decisions).hash(hasher);
    }
}
