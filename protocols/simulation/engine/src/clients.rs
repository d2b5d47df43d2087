//! Simulated clients. Each has several requests in flight, retries them with the same sequence numbers at any replica, and
//! records what it saw. Operations with an unknown outcome stay in the history for ever.
//!
//! Where a client needs matching answers of several replicas, it asks the leader that enough replicas name. After a timeout it
//! asks all replicas, until enough of them name a leader again.

mod appends;
mod pending_request;
mod results;
mod shared_state;

use std::time::Duration;

use bytes::Bytes;
use qlab_causality::context::ClientContext;
use qlab_checker::{ABSENT, Function, Model, Operation};
use qlab_kernel::client::{Answer, AnswerBody};
use qlab_kernel::ids::Generation;
use qlab_kernel::{NodeId, Refusal, Request, Sequence, SessionId, Time};
use qlab_parts::Votes;
use qlab_parts::votes::unordered::Readers;
use rand::RngExt;
use rand_pcg::Pcg32;

use self::pending_request::{PendingRequest, Writing};
use crate::client_answers::ClientNumber;
use crate::draw::percent;

pub(crate) use self::shared_state::{Service, SharedClientState};

/// Shortest timeout of an attempt. The next attempt goes to another replica, or to all.
const TIMEOUT: Duration = Duration::from_millis(120);
/// Attempts after which a client gives up a request in the fault phase.
const ATTEMPTS_MAX: u32 = 12;
/// Requests in a session that was never opened, in percent of those made before an opening.
const UNOPENED_SESSION_PERCENT: u32 = 5;
/// Requests sent to a random replica instead of the presumed leader, in percent: they find replicas that wrongly take themselves
/// for the leader.
const RANDOM_REPLICA_PERCENT: u32 = 25;
/// Read-only requests, in percent.
const READING_PERCENT: u32 = 40;

#[derive(Debug)]
pub(crate) struct Client {
    number: ClientNumber,
    nodes: usize,
    session: SessionId,
    generation: Generation,
    /// Sessions opened, or tried to open, so far.
    sessions: usize,
    is_open: bool,
    /// The replica that opened the session.
    home: NodeId,
    next: Sequence,
    /// Requests in flight, by place.
    pending: Vec<Option<PendingRequest>>,
    /// The replica that is asked next.
    next_replica: NodeId,
    /// Counts matching answers, where the answer of one replica is not enough.
    votes: Option<Votes>,
    /// No leader is known: requests go to all replicas.
    asks_all: bool,
    /// The value last seen under each key, so that some comparisons succeed.
    seen: Vec<u64>,
    /// The causal context of each key.
    contexts: Vec<ClientContext<Time>>,
}

/// What to do next for the request in one place.
#[derive(Debug)]
pub(crate) enum NextStep {
    /// Send this request, and call [`Client::on_timeout`] with the number if no answer arrives in time.
    Ask { to: Receivers, request: Request, timeout: Duration, attempt_number: u64 },
    /// Wait a moment, then call [`Client::ask`].
    Pause,
}

/// What to do next, by place.
pub(crate) type NextSteps = Vec<(usize, NextStep)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receivers {
    One(NodeId),
    All,
    /// Those that are to answer a read without ordering it.
    Readers(Readers),
}

impl Client {
    /// A client of `nodes` replicas. `votes` decides which answers it accepts, if that of one replica is not enough.
    pub(crate) fn new(
        number: ClientNumber,
        nodes: usize,
        votes: Option<Votes>,
        shared: &mut SharedClientState,
    ) -> Self {
        Self {
            number,
            nodes,
            session: shared.session(number),
            generation: Generation::ZERO,
            sessions: 1,
            is_open: false,
            home: NodeId(0),
            next: Sequence(1),
            pending: (0..shared.traffic.in_flight).map(|_| None).collect(),
            next_replica: NodeId((number % nodes as u64) as u16),
            votes,
            asks_all: false,
            seen: vec![ABSENT; shared.keys as usize],
            contexts: vec![ClientContext::default(); shared.keys as usize],
        }
    }

    /// Whether any request is unanswered.
    pub(crate) fn is_waiting(&self) -> bool {
        self.pending.iter().any(Option::is_some)
    }

    /// Whether a request that was made before this time is unanswered.
    pub(crate) fn waits_since(&self, time: Time) -> bool {
        self.pending.iter().flatten().any(|pending| pending.invoked < time)
    }

    /// Whether the request in this place is unanswered.
    pub(crate) fn is_waiting_in(&self, place: usize) -> bool {
        self.pending[place].is_some()
    }

    /// Makes a new request, or opens the session first.
    pub(crate) fn ask(
        &mut self,
        place: usize,
        now: Time,
        shared: &mut SharedClientState,
        chance: &mut Pcg32,
    ) -> NextStep {
        // Requests without an open session must be refused.
        let skips_opening = !self.is_open && percent(chance, UNOPENED_SESSION_PERCENT);
        if !self.is_open && !skips_opening {
            let is_opening = self.pending.iter().flatten().any(PendingRequest::is_opening);
            return if is_opening { NextStep::Pause } else { self.open(place, now, shared) };
        }
        if percent(chance, RANDOM_REPLICA_PERCENT) {
            self.next_replica = NodeId(chance.random_range(0..self.nodes) as u16);
        } else if let Some(leader) = self.named_leader() {
            self.next_replica = leader;
        }
        let reads = self.only_reads() || percent(chance, READING_PERCENT);
        let count = chance.random_range(1..=shared.traffic.commands_max);
        let operations = (0..count).map(|_| self.operation(reads, now, shared, chance)).collect();
        if skips_opening {
            return self.begin(place, now, shared.session(self.number), operations, shared);
        }
        self.begin(place, now, self.session, operations, shared)
    }

    /// Reads a key, at the end of a world.
    pub(crate) fn read(&mut self, now: Time, key: u64, shared: &mut SharedClientState) -> NextStep {
        let operation = Operation::get(shared.process(), key, ABSENT);
        self.begin(0, now, self.session, vec![operation], shared)
    }

    /// A third of the clients only read. They may stay with a deposed leader as long as it answers.
    const fn only_reads(&self) -> bool {
        self.number % 3 == 1
    }

    fn operation(
        &self,
        reads: bool,
        now: Time,
        shared: &mut SharedClientState,
        chance: &mut Pcg32,
    ) -> Operation {
        let (process, key) = (shared.process(), shared.key(now, chance));
        if let Some(operation) = shared.appends.as_mut().and_then(|it| it.draw(process, reads, now, chance)) {
            return operation;
        }
        if reads {
            return Operation::get(process, key, ABSENT);
        }
        shared.values += 1;
        let value = shared.values;
        match chance.random_range(0..6) {
            0..4 => Operation::put(process, key, value),
            _ if shared.service.model == Model::WriteOnce => Operation::put(process, key, value),
            4 if !shared.service.compares => Operation::put(process, key, value),
            4 => Operation::cas(process, key, self.seen[key as usize], value),
            _ => Operation::delete(process, key),
        }
    }

    fn open(&mut self, place: usize, now: Time, shared: &mut SharedClientState) -> NextStep {
        self.pending[place] = Some(PendingRequest::opening(now, self.session, self.generation));
        self.attempt(place, shared)
    }

    fn begin(
        &mut self,
        place: usize,
        now: Time,
        session: SessionId,
        operations: Vec<Operation>,
        shared: &mut SharedClientState,
    ) -> NextStep {
        let first = self.next;
        self.next = Sequence(first.0 + operations.len() as u64);
        let was_open = self.is_open && session == self.session;
        let home = (shared.service.local_sessions && was_open).then_some(self.home);
        let writing = Writing {
            value_bytes: shared.traffic.value_bytes,
            contexts: shared.service.contexts.then_some(&self.contexts[..]),
        };
        let pending = PendingRequest::new(now, session, (first, self.settled(first)), operations, writing);
        if let (Request::Write(_), Some(home)) = (&pending.request, home) {
            self.next_replica = home;
        }
        self.pending[place] = Some(PendingRequest { home, was_open, ..pending });
        self.attempt(place, shared)
    }

    /// The lowest sequence number of the session that is neither answered nor given up; `next` if there is none.
    fn settled(&self, next: Sequence) -> Sequence {
        let waiting = self.pending.iter().flatten().filter(|pending| pending.session == self.session);
        waiting.map(|pending| pending.first).min().unwrap_or(next)
    }

    fn attempt(&mut self, place: usize, shared: &mut SharedClientState) -> NextStep {
        let pending = self.pending[place].as_mut().expect("a request is pending in this place");
        shared.attempts += 1;
        pending.attempts += 1;
        pending.narrow();
        pending.attempt_number = shared.attempts;
        pending.to = (!self.asks_all).then_some(self.next_replica);
        shared.retries += u64::from(pending.attempts > 1);
        let readers = self.votes.as_mut().and_then(|votes| votes.asked(&pending.request));
        if readers.is_some() {
            pending.to = None;
        }
        let all = readers.map_or(Receivers::All, Receivers::Readers);
        NextStep::Ask {
            to: pending.to.map_or(all, Receivers::One),
            request: pending.request.clone(),
            timeout: TIMEOUT,
            attempt_number: shared.attempts,
        }
    }

    /// An attempt timed out: tries again elsewhere, or gives up.
    pub(crate) fn on_timeout(
        &mut self,
        place: usize,
        attempt_number: u64,
        shared: &mut SharedClientState,
    ) -> Option<NextStep> {
        let pending =
            self.pending[place].as_mut().filter(|pending| pending.attempt_number == attempt_number)?;
        pending.is_redirected = false;
        if pending.attempts >= ATTEMPTS_MAX && shared.may_give_up {
            self.give_up(place, shared);
            return Some(NextStep::Pause);
        }
        match &mut self.votes {
            Some(votes) => {
                votes.forget_leader();
                self.asks_all = true;
            }
            None => self.choose_next_replica(place, shared),
        }
        Some(self.attempt(place, shared))
    }

    /// Appends the accepted part of a replica's frame to `accepted`. If the frame completes a vote on a new leader, asks there at once.
    pub(crate) fn on_frame(
        &mut self,
        from: NodeId,
        frame: Bytes,
        shared: &mut SharedClientState,
        accepted: &mut Vec<Bytes>,
        steps: &mut NextSteps,
    ) {
        let Some(votes) = &mut self.votes else {
            accepted.push(frame);
            return;
        };
        let before = votes.leader();
        // A Byzantine replica may send a malformed frame. What follows the error in the frame is ignored.
        let _ = votes.take(from, &frame, accepted);
        if let Some(leader) = self.named_leader().filter(|leader| before != Some(*leader)) {
            if std::mem::take(&mut self.asks_all) {
                self.next_replica = leader;
            }
            self.redirect_all(leader, shared, steps);
        }
    }

    /// The leader that enough replicas name; `None` where the answer of one replica is enough.
    fn named_leader(&self) -> Option<NodeId> {
        let leader = self.votes.as_ref()?.leader()?;
        (usize::from(leader.0) < self.nodes).then_some(leader)
    }

    /// Chooses the replica to ask after a timeout. Where only the replica that opened a session knows it, every other attempt to
    /// write goes there, and opening a session at another replica needs another session.
    fn choose_next_replica(&mut self, place: usize, shared: &mut SharedClientState) {
        let neighbour = self.neighbour();
        let pending = self.pending[place].as_mut().expect("a request is pending in this place");
        let is_write = matches!(pending.request, Request::Write(_));
        self.next_replica = match (shared.coordinator, pending.home) {
            (Some(coordinator), _) => coordinator,
            (None, Some(home)) if is_write => {
                let offset = if pending.attempts % 2 == 1 { 0 } else { u64::from(pending.attempts / 2) };
                NodeId(((u64::from(home.0) + offset) % self.nodes as u64) as u16)
            }
            _ => neighbour,
        };
        if shared.service.local_sessions && pending.is_opening() {
            self.session = shared.session(self.number);
            let PendingRequest { attempts, invoked, .. } = *pending;
            *pending = PendingRequest {
                attempts,
                ..PendingRequest::opening(invoked, self.session, self.generation)
            };
        }
    }

    /// Processes one answer of a frame.
    pub(crate) fn on_answer(
        &mut self,
        now: Time,
        answer: &Answer<'_>,
        shared: &mut SharedClientState,
        steps: &mut NextSteps,
    ) {
        if let AnswerBody::Moved(Some(leader)) = answer.body {
            self.redirect_all(leader, shared, steps);
        }
        let is_answered = |pending: &Option<PendingRequest>| {
            pending.as_ref().is_some_and(|pending| pending.is_answered_by(answer))
        };
        for place in 0..self.pending.len() {
            if !is_answered(&self.pending[place]) {
                continue;
            }
            match answer.body {
                AnswerBody::Refused(Refusal::Busy) if shared.accepts_refusals && self.writes_in(place) => {
                    shared.refused += 1;
                    self.give_up(place, shared);
                    steps.push((place, NextStep::Pause));
                }
                AnswerBody::Refused(Refusal::Conflict) => steps.push((place, self.attempt(place, shared))),
                // The timeout runs on, and the request is retried after it.
                AnswerBody::Refused(Refusal::Busy) | AnswerBody::Moved(_) => {}
                AnswerBody::Refused(Refusal::NotLeader(leader)) => {
                    let step = leader.and_then(|leader| self.redirect(place, leader, shared));
                    steps.extend(step.map(|step| (place, step)));
                }
                AnswerBody::Written(_) | AnswerBody::Values(_) => {
                    self.record_results(place, now, answer, shared);
                    if self.pending[place].is_none() {
                        steps.push((place, NextStep::Pause));
                    }
                }
            }
        }
    }

    /// Whether the request in this place writes keys. The opening of a session does not.
    fn writes_in(&self, place: usize) -> bool {
        let pending = self.pending[place].as_ref();
        pending.is_some_and(|pending| matches!(pending.request, Request::Write(_)) && !pending.is_opening())
    }

    fn redirect_all(&mut self, leader: NodeId, shared: &mut SharedClientState, steps: &mut NextSteps) {
        for place in 0..self.pending.len() {
            let step = self.redirect(place, leader, shared);
            steps.extend(step.map(|step| (place, step)));
        }
    }

    /// Asks the leader that was named, at once. The number of attempts is limited, because two replicas may each name the other. A client
    /// that cannot give up still follows one redirection after each timeout.
    fn redirect(&mut self, place: usize, leader: NodeId, shared: &mut SharedClientState) -> Option<NextStep> {
        let pending = self.pending[place].as_mut()?;
        let is_exhausted = pending.attempts >= ATTEMPTS_MAX && (shared.may_give_up || pending.is_redirected);
        if pending.to.is_none_or(|to| to == leader) || is_exhausted {
            return None;
        }
        pending.is_redirected = true;
        self.next_replica = leader;
        Some(self.attempt(place, shared))
    }

    /// Gives up a request. Whether it took effect stays unknown.
    fn give_up(&mut self, place: usize, shared: &mut SharedClientState) {
        let Some(pending) = self.pending[place].take() else { return };
        let writes =
            pending.operations.iter().flatten().filter(|operation| operation.function != Function::Get);
        for operation in writes {
            shared.history.push(operation.unknown_since(pending.invoked.0));
        }
        // Half of the clients keep the session, in which the request may still be executed late.
        if pending.session == self.session && (pending.is_opening() || self.number.is_multiple_of(2)) {
            self.renew_session(shared);
        }
        self.next_replica = self.neighbour();
    }

    /// Ends the world: no further answers arrive.
    pub(crate) fn finish(&mut self, shared: &mut SharedClientState) {
        (0..self.pending.len()).for_each(|place| self.give_up(place, shared));
    }

    fn renew_session(&mut self, shared: &mut SharedClientState) {
        self.sessions += 1;
        self.session = shared.session(self.number);
        self.is_open = false;
        self.next = Sequence(1);
    }

    fn neighbour(&self) -> NodeId {
        NodeId(((usize::from(self.next_replica.0) + 1) % self.nodes) as u16)
    }
}

#[cfg(test)]
mod tests;
