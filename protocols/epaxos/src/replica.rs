//! The state of a replica, and the dispatch of its inputs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use qlab_kernel::readings::Decisions;
use qlab_kernel::{Input, Lsn, NodeId, Protocol, Readings, Seat, Time};
use qlab_parts::{Configuration, Coordinator, Incarnation, Outbox, OwnSessions, Steps};

use crate::attempt::Attempt;
use crate::catch_up::{CatchUp, Start};
use crate::ids::Id;
use crate::instances::Instances;
use crate::journal::Journal;
use crate::peers::Peers;
use crate::proposing::Proposing;
use crate::quorums::Quorums;
use crate::reads::Reads;
use crate::record::Record;
use crate::requests::Replies;
use crate::step::Step;
use crate::store::Store;
use crate::system::Counts;
use crate::{Config, Effects};

/// A replica of EPaxos*.
#[derive(Debug)]
pub struct EPaxos {
    pub(crate) seat: Seat,
    pub(crate) config: Config,
    pub(crate) quorums: Quorums,
    pub(crate) now: Time,
    pub(crate) incarnation: Incarnation,
    pub(crate) journal: Journal,
    pub(crate) instances: Instances,
    pub(crate) store: Store,

    pub(crate) sessions: OwnSessions,
    pub(crate) proposing: Proposing,
    pub(crate) reads: Reads,
    pub(crate) replies: Replies,

    /// The ballots that this replica leads.
    pub(crate) attempts: BTreeMap<Id, Attempt>,
    /// Instances whose recovery may be waiting for other instances.
    pub(crate) waiting: BTreeSet<Id>,
    /// Fast commits whose records are not durable yet.
    pub(crate) fast_commits: VecDeque<(Lsn, Id)>,
    /// Committed instances, by a dependency up to which not all keys are known.
    pub(crate) blocked: BTreeMap<Id, Vec<Id>>,

    pub(crate) peers: Peers,
    pub(crate) catch_up: Option<CatchUp>,
    /// The last answer to each peer's fetches, and when it was sent.
    pub(crate) last_answers: BTreeMap<NodeId, (Start, Time)>,
    pub(crate) next_tick: Time,
    /// Whether the next tick reports no progress.
    pub(crate) skips_report: bool,
    /// The record for which the messages of the last tick wait.
    pub(crate) tick_record: Lsn,
    pub(crate) outbox: Outbox<Step>,
    /// Steps to this replica itself. They are processed before the next step of a peer.
    own_steps: VecDeque<Step>,
    pub(crate) counts: Counts,
}

impl Protocol for EPaxos {
    const NAME: &'static str = "epaxos";
    type Config = Config;
    type Message = Steps<Step>;
    type Record = Record;

    /// Panics if the configuration is not [valid](Config::validate).
    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects,
    ) -> Self {
        if let Err(error) = config.validate(seat.members.len()) {
            panic!("{error}");
        }
        let mut replica = Self::new(seat, config, now);
        replica.journal.durable = effects.last();
        replica.replay(records);
        replica
    }

    fn step(&mut self, now: Time, input: Input<Self::Message>, effects: &mut Effects) {
        self.now = now;
        match input {
            Input::Message { from, message } if self.seat.peers().contains(from) => {
                if self.peers.on_message(from) {
                    self.repeat_recoveries_to(from, effects);
                }
                for step in message.steps {
                    self.peers.on_step(from, &step);
                    self.catch_up.iter_mut().for_each(|catch_up| catch_up.on_step(from, &step));
                    self.on_step(from, step, effects);
                    self.take_own_steps(effects);
                }
            }
            Input::Request { ticket, request, .. } => self.on_request(now, ticket, request, effects),
            Input::Durable(lsn) => self.journal.durable = lsn,
            Input::Timeout => self.tick(effects),
            Input::Message { .. } | Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects) {
        self.now = now;
        self.incarnation.write(Record::Incarnation, effects);
        self.execute_fast_commits();
        self.resume_recoveries(effects);
        self.propose(effects);
        self.advance_reads();
        self.send_replies(effects);
        self.discard();
        self.rewrite(effects);
        self.outbox.emit(self.incarnation.is_durable(self.journal.durable), effects);
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.next_tick)
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        self.counts.by_name()
    }

    fn readings(&self, _: Time) -> Readings {
        let Counts { fast_writes, slow_writes, .. } = self.counts;
        let decisions =
            Decisions { values: fast_writes + slow_writes, round_trips: fast_writes + 2 * slow_writes };
        Readings { decisions: Some(decisions), ..Readings::default() }
    }

    fn backlog(&self) -> usize {
        self.sessions.in_progress()
    }

    fn check(&self) {
        let Instances { floor, committed, known, named, .. } = &self.instances;
        assert!(committed.covers(&floor.discarded), "only committed instances are discarded");
        assert!(known.covers(committed), "the keys of committed instances are known");
        assert!(named.covers(known), "known instances are named");
        assert!(self.own_steps.is_empty(), "a replica votes in the burst in which it asks");
    }
}

impl EPaxos {
    fn new(seat: Seat, config: &Config, now: Time) -> Self {
        Self {
            seat,
            config: config.clone(),
            quorums: Quorums::of(seat.members.len()),
            now,
            incarnation: Incarnation::default(),
            journal: Journal::default(),
            instances: Instances::new(seat.members.len(), config.bounds.ahead_instances),
            store: Store::default(),
            sessions: OwnSessions::new(config.limits.sessions_max),
            proposing: Proposing::default(),
            reads: Reads::default(),
            replies: Replies::new(),
            attempts: BTreeMap::new(),
            waiting: BTreeSet::new(),
            fast_commits: VecDeque::new(),
            blocked: BTreeMap::new(),
            peers: Peers::new(seat.peers()),
            catch_up: None,
            last_answers: BTreeMap::new(),
            next_tick: now,
            skips_report: false,
            tick_record: Lsn::ZERO,
            outbox: Outbox::new(seat.peers()),
            own_steps: VecDeque::new(),
            counts: Counts::default(),
        }
    }

    fn on_step(&mut self, from: NodeId, step: Step, effects: &mut Effects) {
        if step.id().is_some_and(|id| !self.instances.admits(id) || !self.has_room_for(from, id)) {
            return;
        }
        match step {
            Step::Proposal { id, proposal } => self.on_proposal(id, proposal, effects),
            Step::Ask { id, ballot, question } => self.on_question(from, id, ballot, question, effects),
            Step::Answer { id, ballot, answer } => self.on_answer(from, id, ballot, answer, effects),
            Step::Rejected { id, ballot } => self.promise(id, ballot, effects),
            Step::Commit { id, decision } => self.on_commit(id, decision, effects),
            Step::Waiting { id } => self.instances.entry(id).has_many_votes = true,
            Step::Read { round, keys } => self.on_read(from, round, &keys),
            Step::ReadOk { round, dependencies } => self.on_read_ok(from, round, &dependencies),
            Step::Progress { committed, discarded, receives, has_majority } => {
                self.peers.on_progress(from, &committed, &discarded, receives, has_majority)
            }
            Step::Fetch { round, ids } => self.on_fetch(from, round, &ids, effects),
            Step::FetchRegisters { round, place } => self.on_fetch_registers(from, round, place, effects),
            Step::Registers { piece } => self.on_registers(from, piece, effects),
            Step::Fetched { round } => self.on_fetched(round),
        }
    }

    /// Sends a step once all records of this burst are durable. A step to this replica itself does not wait.
    pub(crate) fn send(&mut self, to: NodeId, step: Step) {
        if to == self.seat.me { self.own_steps.push_back(step) } else { self.outbox.gated(to, step) }
    }

    /// Sends a step to all peers at once. Each caller gives the reason why that is safe.
    pub(crate) fn broadcast_early(&mut self, step: &Step) {
        self.seat.peers().iter().for_each(|peer| self.outbox.early(peer, step.clone()));
    }

    pub(crate) fn take_own_steps(&mut self, effects: &mut Effects) {
        while let Some(step) = self.own_steps.pop_front() {
            self.on_step(self.seat.me, step, effects);
        }
    }
}
