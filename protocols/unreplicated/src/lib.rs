//! A single server without replication: the baseline for all other protocols.
//!
//! Requests are packed into entries. An entry is executed and answered once its record is durable on the server's own disk. Every
//! other protocol adds messages and quorums to this, so the difference between its results and these is the cost of replication.
//! The server survives a crash, but not the loss of its disk or its host machine.
//!
//! ```
//! use qlab_driver::Driver;
//! use qlab_kernel::{Batch, Input, Lsn, NodeId, NodeSet, Request, Seat, Sequence, SessionId, Ticket, Time, WallTime};
//! use qlab_unreplicated::{Config, Unreplicated};
//!
//! let seat = Seat { me: NodeId(0), members: NodeSet::first(1), seed: 1 };
//! let mut server = Driver::<Unreplicated>::recover(seat, &Config::default(), Time(0), std::iter::empty(), Lsn::ZERO);
//! let batch = Batch::of(SessionId(1), Sequence(1), &[b"command"]);
//! let (ticket, request) = (Ticket(1), Request::Write(batch));
//!
//! server.burst(Time(0), WallTime(0), Lsn::ZERO, [Input::Request { ticket, request, proof: Default::default() }]);
//! assert_eq!(server.take_commits().len(), 0);
//! // Now the entry's record is durable, and the entry is executed.
//! server.burst(Time(0), WallTime(0), server.last(), []);
//! assert_eq!(server.take_commits().len(), 1);
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | window sizes and snapshot parameters |
//! | [`record`] | records in the journal |
//! | `log` | entries that wait to be packed or to become durable |
//! | `recovery` | restart from the journal |
//! | `system` | what the laboratory must know for a measurement |
//! | `simulation` | configurations and seeded bugs for the simulator; the default feature `simulation` |
//!
//! Why it is safe:
//!
//! 1. Entries are numbered and written in one order. They are executed in that order, each once its record is durable. So a crash
//!    never removes the record of an answered write.
//! 2. A crash leaves a prefix of the records. The entries in it follow each other without a gap, and executing them again gives
//!    the same state.
//! 3. Records are released only below the first entry that a *durable, complete* snapshot does not cover. So recovery always
//!    finds every entry after the last snapshot.
//! 4. A query is answered from executed entries. It therefore sees every write that was answered before the query was sent, and
//!    only writes that are durable.

#![forbid(unsafe_code)]

pub mod config;
mod log;
pub mod record;
mod recovery;
#[cfg(feature = "simulation")]
mod simulation;
mod system;

use std::convert::Infallible;

use qlab_kernel::{
    Batch, Commit, Effects, Input, Lsn, NodeId, Protocol, Refusal, Request, Seat, Term, Ticket, Time, mutant,
};
use qlab_parts::{Configuration, Images, Snapshot};

pub use config::Config;
use log::Log;
pub use record::Record;

/// A server without replication.
#[derive(Debug)]
pub struct Unreplicated {
    me: NodeId,
    config: Config,
    log: Log,
    images: Images,
}

impl Protocol for Unreplicated {
    const NAME: &'static str = "unreplicated";
    type Config = Config;
    type Message = Infallible;
    type Record = Record;

    /// Panics if the configuration is not [valid](Config::validate) or if `records` have a gap that no snapshot covers: a server
    /// that has lost answered writes must not serve.
    fn recover(
        seat: Seat,
        config: &Config,
        _: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        if let Err(error) = config.validate(1) {
            panic!("{error}");
        }
        let (log, images) = recovery::replay(records, effects);
        Self { me: seat.me, config: config.clone(), log, images }
    }

    fn step(&mut self, _: Time, input: Input<Infallible>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { message, .. } => match message {},
            Input::Request { ticket, request: Request::Write(batch), .. } => {
                self.write(ticket, batch, effects)
            }
            // An answered write was executed earlier in the same lane. So the current state contains every write that was
            // answered before this query was sent.
            Input::Request { ticket, request: Request::Read(batch), .. } => {
                effects.commit(Commit::Query { ticket, batch, unordered_in: None });
            }
            Input::Durable(lsn) => self.durable(lsn, effects),
            Input::Captured { index, image } => {
                self.images.captured(&Snapshot { index, term: Term::ZERO, image });
            }
            // There is no other replica to which leadership could be transferred.
            Input::Timeout | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        self.log.persist_waiting(effects);
        self.write_snapshot(effects);
    }

    fn deadline(&self) -> Option<Time> {
        None
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.me)
    }

    fn backlog(&self) -> usize {
        self.log.backlog()
    }

    fn check(&self) {
        self.log.check(&self.config);
        assert!(self.images.index() <= self.log.executed(), "a snapshot must cover only executed entries");
    }
}

impl Unreplicated {
    fn write(&mut self, ticket: Ticket, batch: Batch, effects: &mut Effects<Self>) {
        if self.log.has_room(&batch, &self.config) {
            self.log.enqueue(ticket, batch);
        } else {
            effects.refuse(ticket, batch, Refusal::Busy);
        }
    }

    fn durable(&mut self, lsn: Lsn, effects: &mut Effects<Self>) {
        let executable =
            mutant!(lsn, "unreplicated: entries are executed before they are durable", effects.last());
        self.images.log_grew(self.log.execute_durable(executable, effects));
        self.images.release(lsn, effects);
        let needed_from = || self.log.first_unexecuted().unwrap_or(effects.last().next());
        if self.images.ask(self.log.executed(), self.config.snapshot_log_bytes, false, needed_from) {
            effects.commit(Commit::Capture);
        }
    }

    fn write_snapshot(&mut self, effects: &mut Effects<Self>) {
        while let Some(chunk) = self.images.next_piece(self.config.snapshot_chunk_bytes) {
            if chunk.is_last() {
                self.images.wrote_last(effects.persist(Record::Chunk(chunk)));
            } else {
                effects.persist_unawaited(Record::Chunk(chunk));
            }
        }
    }
}
