//! ABD: linearizable registers without a leader (Attiya, Bar-Noy, Dolev, "Sharing Memory Robustly in Message-Passing Systems", 1995;
//! with many writers as in Lynch, Shvartsman, "Robust emulation of shared memory using dynamic quorum-acknowledged broadcasts", 1997).
//!
//! # Overview
//!
//! Each key is an independent register. Every replica holds every register, serves clients, and coordinates the requests that it
//! receives. Operations share messages. Only reads of one large value wait for each other (point 9).
//!
//! - A write asks a read quorum for the highest [`Tag`], then stores its value with a higher tag at a write quorum.
//! - A read asks a read quorum for its versions and selects the highest. Unless a write quorum already holds that version, the
//!   read stores it at a write quorum before it answers (write-back).
//! - A deletion is a write without a value.
//!
//! Membership changes are not supported. Compare-and-set and append are answered `MALFORMED`: registers cannot implement them
//! without consensus (Herlihy 1991).
//!
//! # Why it is safe
//!
//! 1. A tag identifies one value. It contains the writer's number, the writer's incarnation and a timestamp. The incarnation is
//!    durable before any tag with it is sent. The timestamp is higher than all that this incarnation has used for the key,
//!    because the writer's own replica stores each version before other replicas receive it.
//! 2. The version that a replica holds never goes back to a lower tag. It is durable before the replica reports it (`Stored`,
//!    `Told`), also to its own coordinator.
//! 3. A write is acknowledged when a write quorum holds its tag or a higher one. A read is answered when a write quorum holds the
//!    tag that it returns or a higher one. Every later operation asks a read quorum, which shares a replica with that write
//!    quorum (R + W > N, checked). So a later read returns that tag or a higher one, and a later write chooses a higher tag.
//!    Order the operations by tag, with each read after the write of its tag: this order agrees with real time.
//! 4. The answers of a read show whether a write quorum already holds the version. They report durable versions only, so the read
//!    can then be answered without a write-back.
//! 5. If a read quorum holds no tag, no write of the key had been acknowledged when the read began. The key is absent.
//! 6. Messages may be lost, delayed or duplicated: unanswered requests are sent again, round numbers are never reused, and
//!    stores are idempotent by tag.
//! 7. A read whose coordinator holds a large version durably asks only for tags. A replica reports at least its durable tag, and that of a
//!    large value only once it is durable. If a tag is higher, the read begins again, and asks for versions. Otherwise the coordinator's
//!    version is the highest of a read quorum, and an equal tag shows as much as the version would (point 1), so point 4 applies. The
//!    coordinator also remembers the large version with which an operation has ended. A write quorum holds that *settled* one or a
//!    higher one, so a read of it needs no write-back, and the coordinator's own copy need not be durable.
//! 8. A read need not write back a large version that its coordinator is already storing. It ends with that operation, when a write
//!    quorum holds the version, as point 3 requires. It keeps its own timer, and sends the version itself if requests may be lost.
//! 9. While a read asks for the versions of a large value, further ones of that key wait, and then share one operation. It begins
//!    after all of them and answers all of them, so point 3 holds for each. A read waits for at most one phase of another.
//!
//! # Retries
//!
//! A write that is retried through a second coordinator would get a second tag. Reads could then return its value, another value,
//! and its value again, which is not linearizable. Therefore a session belongs to the replica that opened it, and only in that
//! incarnation. That replica gives each request one tag, however often the client retries. At every other replica, and after a
//! restart, the session is `EXPIRED`: the request was not executed now, and whether it ever was is unknown.
//!
//! The opening of a session is durable before the client is answered, so that a late copy of the opening does not open the
//! session again after a restart. A client opens a session at one replica only, and draws a new session for another replica.
//! Reads need no session and may be sent to any replica.
//!
//! # Modules
//!
//! | module | holds |
//! |---|---|
//! | [`tag`] | tags, and versions: values with their tags |
//! | [`config`] | quorums, timeouts, limits |
//! | [`message`], [`record`] | messages between replicas, records in the journal |
//! | `registers` | the registers of a replica |
//! | `requests` | client requests |
//! | `coordinator` | the two phases of a write, the one or two of a read |
//! | `shared_reads` | reads that share an operation |
//! | `operation` | the state of an operation in progress |
//! | `replica` | answers to coordinators |
//! | `journal` | writing to the journal, and compaction |
//! | `recovery` | restart from the journal |
//! | `prefetch` | the memory that the next steps need |
//! | `invariant` | invariants of one replica, checked after every burst |
//!
//! # Trade-offs
//!
//! A write costs two round trips and one sync; a stable leader needs one round trip and one sync. A read without contention costs
//! one round trip and no sync, and relies on no leader and no clock. With majority quorums, a slow or failed minority interrupts
//! nothing, because there is no leader to elect. A read fetches a value from each replica. From 4 KiB on, it compares
//! tags instead. It still fetches while its coordinator's copy is not durable, and a write that its coordinator lacks costs it a further
//! round trip. A write that closely follows a large one of the same key waits for that one's sync, too.
//!
//! Deleted keys keep their tags for ever, in memory and on disk, because another replica may still hold an older value. A restart
//! of a replica expires its sessions. A replica remembers at most [`SESSIONS_MAX`](qlab_kernel::limits::SESSIONS_MAX) sessions,
//! shared fairly among clients.

pub mod config;
mod coordinator;
mod invariant;
mod journal;
pub mod message;
mod operation;
mod prefetch;
pub mod record;
mod recovery;
mod registers;
mod replica;
mod requests;
mod shared_reads;
pub mod tag;

use std::collections::VecDeque;

use bytes::Bytes;
use qlab_kernel::{Effects, Event, Input, Lsn, NodeId, Protocol, Seat, Time};
use qlab_parts::copies::{Scratch, ShortKey};
use qlab_parts::hash_maps::HashMap;
use qlab_parts::prefetch::{AHEAD, next_group};
use qlab_parts::rounds::Rounds;

pub use config::Config;
pub use message::{Message, Step};
pub use record::Record;
pub use tag::{Tag, Version};

use crate::quorums::Quorums;
use operation::Operation;
use qlab_parts::rewriting::Rewriting;
use qlab_parts::{Alarms, Coordinator, Incarnation, Outbox, OwnSessions};
use registers::Registers;
use shared_reads::SharedReads;

/// An ABD replica. It holds every register and coordinates the requests that it receives.
#[derive(Clone, Debug)]
pub struct Abd {
    seat: Seat,
    config: Config,
    quorums: Quorums,
    incarnation: Incarnation,

    registers: Registers,
    /// For large values, the tag of the last one that a write quorum is known to hold. Never iterated.
    settled: HashMap<ShortKey, Tag>,
    /// For each large version that is being stored, the rounds of its operations. Never iterated.
    storing: HashMap<(Bytes, Tag), Vec<u64>>,
    shared_reads: SharedReads,
    /// Every journal record up to this one is durable.
    durable: Lsn,
    /// Answers of this replica to its own coordinator, each with the record that must be durable first.
    own: VecDeque<(Lsn, Step)>,
    outbox: Outbox<Step>,
    rewriting: Rewriting,

    sessions: OwnSessions,
    /// Operations in progress, by their current round.
    operations: Rounds<Operation>,
    scratch: Scratch,
    alarms: Alarms,
    /// Number of round trips, and of reads that had to write back.
    round_trips: u64,
    write_backs: u64,
}

impl Protocol for Abd {
    const NAME: &'static str = "abd";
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
        recovery::recover(seat, config, records, effects)
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        self.incarnation.write(|incarnation| Record::Life { incarnation }, effects);
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, effects),
            Input::Request { ticket, request, .. } => self.on_request(now, ticket, request, effects),
            Input::Durable(lsn) => {
                self.durable = self.durable.max(lsn);
                self.process_own_answers(now, effects);
            }
            Input::Timeout => self.on_timeout(now, effects),
            // ABD has no state machine to take a snapshot of, and no leadership to hand over.
            Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        self.incarnation.write(|incarnation| Record::Life { incarnation }, effects);
        self.outbox.emit(self.incarnation.is_durable(self.durable), effects);
        self.rewrite(effects);
        self.alarms.forget_ended(|round| self.operations.contains(round));
    }

    fn deadline(&self) -> Option<Time> {
        self.alarms.next()
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        vec![("round_trips", self.round_trips), ("write_backs", self.write_backs)]
    }

    fn backlog(&self) -> usize {
        self.sessions.in_progress()
    }

    fn check(&self) {
        invariant::check(self);
    }
}

impl Abd {
    /// The version that this replica holds for `key`. Without one, tag zero and no value.
    #[must_use]
    pub fn version(&self, key: &[u8]) -> Version {
        self.registers.get(key).map_or_else(Version::default, |register| register.version.clone())
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects<Self>) {
        if !self.seat.peers().contains(from) || !message.steps.iter().all(Step::is_sound) {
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
            Step::AskTag { round, key } => self.on_ask_tag(from, round, &key),
            Step::Ask { round, key } => self.on_ask(from, round, &key),
            Step::Store { round, key, version } => self.on_store(from, round, key, version, effects),
            Step::ToldTag { round, tag } => self.on_tag(now, from, round, tag, effects),
            Step::Told { round, version } => self.on_version(now, from, round, version, effects),
            Step::Stored { round, .. } => self.on_stored(from, round, effects),
        }
    }

    /// Passes this replica's own answers to its coordinator once their records are durable.
    fn process_own_answers(&mut self, now: Time, effects: &mut Effects<Self>) {
        while let Some((_, step)) = self.own.pop_front_if(|(lsn, _)| *lsn <= self.durable) {
            self.on_step(now, self.seat.me, step, effects);
        }
    }
}
