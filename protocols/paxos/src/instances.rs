//! A replica with an instance of Paxos for each register: what single-decree Paxos and CASPaxos have in common.
//!
//! The protocols define the phases: which values acceptors accept, which values proposers propose, and when a value is chosen. This
//! module sends their steps, collects the answers, repeats steps without enough answers, and backs off after rejections.
//!
//! A step is repeated only to the peers for which [`qlab_kernel::path`] allows it. To the others, that equals
//! a lost message, so it is safe. The wait grows until it is long enough for a step that has arrived, so
//! every silent peer is asked again.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::readings::{Decisions, Readings};
use qlab_kernel::{Effects, Event, Input, Lsn, NodeId, NodeSet, Protocol, Seat, Time};
use qlab_parts::copies::Scratch;
use qlab_parts::prefetch::{AHEAD, next_group};
use qlab_parts::{Coordinator, Limits, Outbox};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::Ballot;
use crate::attempts::{Attempts, Phase};
use crate::back_off::{REPEATS_DOUBLED_MAX, back_off_max, first_back_off};
use crate::journal::Journal;
use crate::message::{KeyedStep, Message, Step};
use crate::own::OwnReplies;
use crate::record::{Change, Record, Stored};
use crate::registers::{Place, Registers};

/// The instances of a replica, as acceptor and as proposer.
#[derive(Clone, Debug)]
pub(crate) struct Instances<V, C> {
    pub(crate) seat: Seat,
    pub(crate) quorum: usize,
    chance: Pcg32,
    retry_interval: Duration,
    back_off: Duration,

    pub(crate) registers: Registers<V>,
    pub(crate) journal: Journal<V>,
    pub(crate) own: OwnReplies<Step<V>>,
    outbox: Outbox<KeyedStep<V>>,
    pub(crate) scratch: Scratch,

    pub(crate) attempts: Attempts<V, C>,
    /// Number of decisions that this proposer has reached, and the round trips that they took.
    pub(crate) decisions: u64,
    pub(crate) round_trips: u64,
}

/// Queues a step for a peer: [`Outbox::early`] or [`Outbox::gated`].
pub(crate) type SendStep<V> = fn(&mut Outbox<KeyedStep<V>>, NodeId, KeyedStep<V>);

impl<V: Stored, C> Instances<V, C> {
    /// Restarts from the `records` of earlier incarnations, of which `durable` is the last.
    pub(crate) fn recover(
        seat: Seat,
        (retry_interval, back_off): (Duration, Duration),
        limits: &Limits,
        records: impl Iterator<Item = Record<V>>,
        durable: Lsn,
    ) -> Self {
        let (journal, registers) = Journal::recover(records, durable, limits.record_bytes());
        Self {
            seat,
            quorum: seat.members.majority(),
            chance: Pcg32::new(seat.seed, u64::from(seat.me.0)),
            retry_interval,
            back_off,
            registers,
            journal,
            own: OwnReplies::default(),
            outbox: Outbox::new(seat.peers()),
            scratch: Scratch::default(),
            attempts: Attempts::default(),
            decisions: 0,
            round_trips: 0,
        }
    }

    /// The next ballot of this replica: above `floor`, and above every ballot that it knows to be promised in this instance.
    pub(crate) fn next_ballot(&self, place: Place, floor: Ballot) -> Ballot {
        let seen = self.attempts.get(place).map_or(Ballot::ZERO, |attempt| attempt.seen);
        let highest = self.registers.get(place).promised.max(seen).max(floor);
        highest.next_of(self.seat.me).of_incarnation(self.journal.incarnation.number())
    }

    /// The register of `key` and its value, if that is known to be chosen for ever.
    pub(crate) fn decided(&self, key: &[u8]) -> Option<(Place, &V)> {
        let place = self.registers.place(key)?;
        Some((place, self.registers.get(place).decided()?))
    }

    /// Whether `value` would take the registers above their limit.
    #[allow(dead_code, reason = "seeded bugs use it, whenever any crate turns those on")]
    pub(crate) fn lacks_space(&self, value: &V, limits: &Limits) -> bool {
        self.registers.weight_bytes() + value.size_bytes() > limits.store_bytes_max
    }

    /// Sends a step without waiting for the disk. The callers state why that is safe.
    pub(crate) fn send_early(&mut self, to: NodeId, place: Place, step: Step<V>) {
        self.send(to, place, step, Outbox::early);
    }

    fn send(&mut self, to: NodeId, place: Place, step: Step<V>, send: SendStep<V>) {
        let key = self.scratch.copy(&self.registers.get(place).key);
        send(&mut self.outbox, to, KeyedStep { key, step });
    }

    /// The acceptor promises `ballot`.
    pub(crate) fn promise(&mut self, place: Place, ballot: Ballot) {
        self.registers.promise(place, ballot);
        self.journal.change(self.scratch.copy(&self.registers.get(place).key), Change::Promise { ballot });
    }

    /// The acceptor accepts `value`.
    pub(crate) fn accept(&mut self, place: Place, ballot: Ballot, value: V) {
        self.registers.accept(place, ballot, &value);
        let change = Change::Accept { ballot, value };
        let number = self.journal.change(self.scratch.copy(&self.registers.get(place).key), change);
        self.registers.set_accept_number(place, number);
    }

    /// Sends a reply of the acceptor once the records that it depends on are durable. This includes replies to this replica's own
    /// proposer.
    pub(crate) fn answer(&mut self, to: NodeId, place: Place, step: Step<V>) {
        if to == self.seat.me {
            self.own.add(place, step);
        } else {
            self.send(to, place, step, Outbox::gated);
        }
    }

    /// Answers a reader with what the acceptor has accepted.
    pub(crate) fn answer_reader(&mut self, to: NodeId, key: &Bytes, round: u64) {
        match self.registers.place(key) {
            Some(place) => {
                let accepted = self.registers.get(place).accepted.clone();
                self.answer(to, place, Step::Told { round, accepted });
            }
            None => {
                let step = Step::Told { round, accepted: None };
                self.outbox.gated(to, KeyedStep { key: key.clone(), step });
            }
        }
    }

    /// Sends the question of the current phase to those of `peers` that have not agreed yet.
    fn ask(&mut self, peers: NodeSet, place: Place, send: SendStep<V>) {
        for peer in peers.iter() {
            if let Some(step) = self.attempts.get(place).and_then(|attempt| attempt.phase.question(peer)) {
                self.send(peer, place, step, send);
            }
        }
    }

    /// Prefetches the registers and attempts of a group of steps.
    fn prefetch_steps(&self, steps: &[KeyedStep<V>]) {
        let needs_value = |step: &Step<V>| !matches!(step, Step::Accepted { .. } | Step::Told { .. });
        self.registers.prefetch(steps.iter().map(|KeyedStep { key, step }| (&key[..], needs_value(step))));
        let answers = steps.iter().filter(|keyed| !keyed.step.is_question());
        answers
            .filter_map(|keyed| self.registers.place(&keyed.key))
            .for_each(|place| self.attempts.prefetch(place));
    }

    /// Sends a question again that has not enough answers.
    fn ask_again<P: Protocol>(&mut self, now: Time, place: Place, effects: &Effects<P>) {
        let Some(attempt) = self.attempts.get_mut(place) else { return };
        let mut due = NodeSet::EMPTY;
        for peer in self.seat.peers().iter() {
            if attempt.resend.is_due(now, effects.path(peer), self.retry_interval)
                && attempt.phase.question(peer).is_some()
            {
                due.insert(peer);
            }
        }
        if due.is_empty() {
            return self.attempts.set_alarm(place, now + self.retry_interval);
        }
        let wait = attempt.resend.wait(self.retry_interval, REPEATS_DOUBLED_MAX);
        attempt.resend.note_repeated(now);
        self.attempts.set_alarm(place, now + wait);
        // Gated, because a repeated message is not urgent.
        self.ask(due, place, Outbox::gated);
    }

    /// Backs off once so many acceptors have rejected the ballot that the others are no quorum.
    fn on_rejected(&mut self, now: Time, from: NodeId, place: Place, (asked, higher): (Ballot, Ballot)) {
        let Some(attempt) = self.attempts.get_mut(place) else { return };
        attempt.seen = attempt.seen.max(higher);
        if let Some((ballot, rejected)) = attempt.phase.rejected()
            && ballot == asked
        {
            rejected.insert(from);
            if self.seat.members.len() - rejected.len() < self.quorum {
                self.back_off(now, place);
            }
        }
    }

    /// If a quorum has answered and is split, the outcome depends on the slowest acceptors, which may have failed. They get as long
    /// again as the quorum took, and then the proposer backs off. Safety does not depend on that time: a proposer may always give a
    /// ballot up.
    fn limit_wait_if_split(&mut self, now: Time, place: Place) {
        let Some(attempt) = self.attempts.get(place) else { return };
        let (Phase::Preparing { promised: agreed, rejected, .. }
        | Phase::Accepting { accepted: agreed, rejected, .. }) = attempt.phase
        else {
            return;
        };
        if !rejected.is_empty() && agreed.union(rejected).len() >= self.quorum {
            let sent_at = attempt.resend.sent_at();
            let until = now + now.since(sent_at).max(self.back_off);
            self.attempts.set_alarm(place, until.min(sent_at + self.retry_interval));
        }
    }

    /// Waits for a random time that grows with each rejection, so that one of the competing proposers succeeds.
    pub(crate) fn back_off(&mut self, now: Time, place: Place) {
        let Some(attempt) = self.attempts.get_mut(place) else { return };
        attempt.phase = Phase::BackingOff;
        attempt.rejections += 1;
        let accepted = self.registers.get(place).accepted.as_ref();
        let attempt_bytes = 2 * self.seat.peers().len() * accepted.map_or(0, |it| it.value.size_bytes());
        let first = first_back_off(self.back_off, attempt_bytes, now.since(attempt.resend.sent_at()));
        let longest = back_off_max(first, self.retry_interval, attempt.rejections);
        let wait = self.chance.random_range(longest / 8..=longest);
        self.attempts.set_alarm(place, now + wait);
    }

    /// Sends the steps of this burst.
    pub(crate) fn emit<P: Protocol<Message = Message<V>>>(&mut self, effects: &mut Effects<P>) {
        self.outbox.emit(self.journal.is_incarnation_durable(), effects);
    }

    /// Rewrites some registers in the journal if that is due. Returns whether a rewrite has begun.
    pub(crate) fn rewrite<P: Protocol<Record: From<Record<V>>>>(
        &mut self,
        rewrite_log_bytes: usize,
        effects: &mut Effects<P>,
    ) -> bool {
        self.journal.rewrite(&self.registers, rewrite_log_bytes, effects)
    }

    /// Panics if an invariant is violated.
    pub(crate) fn check(&self) {
        self.own.check(self.journal.durable());
    }

    pub(crate) fn readings(&self) -> Readings {
        let decisions = Decisions { values: self.decisions, round_trips: self.round_trips };
        Readings { decisions: Some(decisions), ..Readings::default() }
    }

    pub(crate) fn counters(&self) -> Vec<(&'static str, u64)> {
        vec![("decisions", self.decisions), ("round_trips", self.round_trips)]
    }
}

/// A protocol that decides each register by an instance of Paxos. It defines the phases; the provided methods drive them.
pub(crate) trait RegisterProtocol:
    Coordinator<
        Message = Message<<Self as RegisterProtocol>::Value>,
        Record: From<Record<<Self as RegisterProtocol>::Value>>,
    >
{
    /// What a register holds.
    type Value: Stored;
    /// The commands that wait for the same register.
    type Commands;

    fn instances(&mut self) -> &mut Instances<Self::Value, Self::Commands>;

    /// The acceptor's part: a proposer or reader has sent `Prepare`, `Accept` or `Ask`.
    fn on_question(&mut self, from: NodeId, key: &Bytes, question: Step<Self::Value>);

    /// Begins a proposal, without phase 1 if this replica may skip it.
    fn propose(&mut self, now: Time, place: Place);

    /// Begins phase 1.
    fn prepare(&mut self, now: Time, place: Place);

    /// Another acceptor has answered the reader.
    fn on_told(&mut self, now: Time, place: Place, effects: &mut Effects<Self>);

    /// Another acceptor has promised the ballot.
    fn on_promise(&mut self, now: Time, place: Place, effects: &mut Effects<Self>);

    /// Another acceptor has accepted the value.
    fn on_accepted(&mut self, now: Time, place: Place, effects: &mut Effects<Self>);

    /// A peer reports a decision. Only values that never change are reported.
    fn on_decision(&mut self, _place: Place, _decision: Step<Self::Value>, _effects: &mut Effects<Self>) {}

    fn on_input(&mut self, now: Time, input: Input<Message<Self::Value>>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, effects),
            Input::Request { ticket, request, .. } => self.on_request(now, ticket, request, effects),
            Input::Durable(lsn) => self.instances().journal.set_durable(lsn),
            Input::Timeout => {
                while let Some(place) = self.instances().attempts.due(now) {
                    self.on_timeout(now, place, effects);
                }
            }
            // There is no state machine to take a snapshot of, and no leadership to transfer.
            Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn on_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: Message<Self::Value>,
        effects: &mut Effects<Self>,
    ) {
        let seat = self.instances().seat;
        let is_sound = message.steps.iter().all(|KeyedStep { step, .. }| step.is_sound(from, seat.me));
        if !seat.peers().contains(from) || !is_sound {
            effects.event(Event::Misbehaved(from));
            return;
        }
        let mut steps = message.steps.into_iter();
        while let Some(group) = next_group(&steps) {
            self.instances().prefetch_steps(group);
            for KeyedStep { key, step } in steps.by_ref().take(AHEAD) {
                if step.is_question() {
                    self.on_question(from, &key, step);
                } else if let Some(place) = self.instances().registers.place(&key) {
                    self.on_answer(now, from, place, step, effects);
                }
            }
        }
    }

    /// Handles a reply to this replica's proposer or reader. A reply that is too late has no effect.
    fn on_answer(
        &mut self,
        now: Time,
        from: NodeId,
        place: Place,
        answer: Step<Self::Value>,
        effects: &mut Effects<Self>,
    ) {
        match answer {
            Step::Rejected { ballot, promised } => {
                self.instances().on_rejected(now, from, place, (ballot, promised));
            }
            Step::Chosen { .. } | Step::Decided { .. } => self.on_decision(place, answer, effects),
            answer => {
                let Some(attempt) = self.instances().attempts.get_mut(place) else { return };
                if !attempt.phase.add(from, answer) {
                    return;
                }
                match attempt.phase {
                    Phase::Reading { .. } => self.on_told(now, place, effects),
                    Phase::Preparing { .. } => self.on_promise(now, place, effects),
                    Phase::Accepting { .. } => self.on_accepted(now, place, effects),
                    Phase::BackingOff => {}
                }
            }
        }
        self.instances().limit_wait_if_split(now, place);
    }

    /// Begins a phase: sends its question to all acceptors, this replica's own one included. The callers state why the question may
    /// leave early.
    fn begin(&mut self, now: Time, place: Place, phase: Phase<Self::Value>, send: SendStep<Self::Value>) {
        let instances = self.instances();
        let Some(attempt) = instances.attempts.get_mut(place) else { return };
        let (me, question) = (instances.seat.me, phase.question(instances.seat.me));
        attempt.phase = phase;
        attempt.round_trips += 1;
        attempt.resend.note_next(now);
        instances.attempts.set_alarm(place, now + instances.retry_interval);
        instances.ask(instances.seat.peers(), place, send);
        if let Some(question) = question {
            let key = instances.scratch.copy(&instances.registers.get(place).key);
            self.on_question(me, &key, question);
        }
    }

    /// Repeats a question without enough answers, or proposes again after a back-off.
    fn on_timeout(&mut self, now: Time, place: Place, effects: &Effects<Self>) {
        let instances = self.instances();
        let Some(attempt) = instances.attempts.get_mut(place) else { return };
        match &mut attempt.phase {
            Phase::BackingOff => self.prepare(now, place),
            // The answers differ, and no further one has arrived.
            Phase::Reading { answers, .. } if answers.len() >= instances.quorum => self.propose(now, place),
            // Some acceptors have rejected the ballot, and the others may have crashed. A higher ballot is needed.
            Phase::Preparing { rejected, .. } | Phase::Accepting { rejected, .. } if !rejected.is_empty() => {
                instances.back_off(now, place);
            }
            _ => instances.ask_again(now, place, effects),
        }
    }

    /// Writes the acceptor's new changes, and handles its replies to this replica's own proposer. They wait until these records
    /// are durable.
    fn write(&mut self, now: Time, effects: &mut Effects<Self>) {
        loop {
            let instances = self.instances();
            instances.journal.write(effects);
            instances.own.wrote(effects.last());
            let (me, durable) = (instances.seat.me, instances.journal.durable());
            if instances.own.written().next().is_none_or(|(lsn, ..)| *lsn > durable) {
                return;
            }
            while let Some((place, step)) = self.instances().own.take(durable) {
                let Instances { own, attempts, .. } = self.instances();
                own.written().nth(AHEAD / 2).inspect(|(_, later, _)| attempts.prefetch(*later));
                self.on_answer(now, me, place, step, effects);
            }
        }
    }
}
