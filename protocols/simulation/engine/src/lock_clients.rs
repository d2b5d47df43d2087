//! Simulated clients of the lock service. Each has one owner at a time. It takes up to two locks, waits, renews its lease, writes
//! the registers that its locks guard, and releases locks or forgets to. Now and then it stays silent until its lease has ended.
//!
//! A client decides by its own clock whether it still holds a lock ([`Holder`](qlab_machines::lock::Holder)). Its answers are
//! reported to the laws.

mod owner_view;

use std::time::Duration;

use qlab_kernel::client::{Answer, AnswerBody};
use qlab_kernel::{Batch, NodeId, Outcome, Refusal, Request, Sequence, SessionId, Time};
use qlab_machines::lock::{self, LockId, OwnerId, Policy, Token};
use qlab_parts::Votes;
use rand::RngExt;
use rand_pcg::Pcg32;

pub(crate) use self::owner_view::{Held, LockEvent, LockRequest};

use self::owner_view::OwnerView;
use crate::client_answers::ClientNumber;
use crate::clients::{NextStep, Receivers};
use crate::clock::Clock;
use crate::draw::{percent, pick};

/// Shortest timeout of an attempt: longer than a query may be parked. The next attempt goes to another replica.
const TIMEOUT: Duration = Duration::from_millis(150);
/// Attempts after which a client gives up in the fault phase. Its owner then expires with its lease.
const ATTEMPTS_MAX: u32 = 10;
/// Requests sent to a random replica instead of the presumed leader, in percent.
const RANDOM_REPLICA_PERCENT: u32 = 10;
/// Requests that try to release a lock of another client, in percent.
const STEALING_PERCENT: u32 = 3;
/// Requests that renew the lease, in percent.
const RENEWING_PERCENT: u32 = 25;
/// Requests that renew the lease or close the owner, in percent.
const RENEWS_OR_CLOSES_PERCENT: u32 = 27;
/// Pauses between requests that are longer than any lease, in percent.
const SILENT_PERCENT: u32 = 2;
/// Length of such a pause.
const SILENCE: Duration = Duration::from_millis(800);

#[derive(Debug)]
pub(crate) struct LockClient {
    number: ClientNumber,
    nodes: usize,
    locks: u64,
    session: SessionId,
    sessions: u64,
    is_open: bool,
    next: Sequence,
    pending: Option<PendingRequest>,
    next_replica: NodeId,
    /// Number of the newest attempt. Only its timeout counts.
    attempts: u64,
    /// Counts matching answers, where the answer of one replica is not enough. Requests then go to all replicas.
    pub(crate) votes: Option<Votes>,
    pub(crate) clock: Clock,
    owner_view: Option<OwnerView>,
    /// Clients give up requests in the fault phase; afterwards they retry until they are answered.
    pub(crate) may_give_up: bool,
}

#[derive(Debug)]
struct PendingRequest {
    sequence: Sequence,
    request: Request,
    /// `None` while a session is being opened.
    lock_request: Option<LockRequest>,
    attempts: u32,
}

impl LockClient {
    pub(crate) fn new(
        number: ClientNumber,
        nodes: usize,
        locks: u64,
        clock: Clock,
        votes: Option<Votes>,
    ) -> Self {
        Self {
            number,
            nodes,
            locks,
            session: SessionId::owned(number as u16, 1),
            sessions: 1,
            is_open: false,
            next: Sequence(1),
            pending: None,
            next_replica: NodeId((number as usize % nodes) as u16),
            attempts: 0,
            votes,
            clock,
            owner_view: None,
            may_give_up: true,
        }
    }

    /// Whether it waits for an answer.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.pending.is_some()
    }

    /// The request that it waits for, unless that opens a session.
    pub(crate) fn pending_request(&self) -> Option<LockRequest> {
        self.pending.as_ref()?.lock_request
    }

    /// Its owner, if it has one.
    pub(crate) fn owner(&self) -> Option<OwnerId> {
        self.owner_view.as_ref().map(|owner_view| owner_view.owner)
    }

    /// The lock that the client counts as held at `now`, in the world's time.
    pub(crate) fn held_lock(&self, now: Time, id: LockId) -> Option<Held> {
        self.owner_view.as_ref()?.held_lock(self.clock.local(now), id)
    }

    /// Makes a new request, or opens the session or an owner first. `seen` are tokens of grants reported to clients.
    pub(crate) fn ask(&mut self, now: Time, seen: &[(LockId, Token)], chance: &mut Pcg32) -> NextStep {
        if !self.is_open {
            let opening = Request::Write(Batch::of(self.session, Sequence::ZERO, &[]));
            return self.first_attempt(Sequence::ZERO, opening, None);
        }
        if percent(chance, RANDOM_REPLICA_PERCENT) {
            self.next_replica = NodeId(chance.random_range(0..self.nodes) as u16);
        }
        let lock_request = self.lock_request(seen, chance);
        self.begin(now, lock_request, chance)
    }

    fn lock_request(&self, seen: &[(LockId, Token)], chance: &mut Pcg32) -> LockRequest {
        if self.number == 0 && self.next == Sequence(1) {
            return LockRequest::Policy(pick(chance, &[Policy::Detect, Policy::WaitDie, Policy::WoundWait]));
        }
        let Some(owner_view) = &self.owner_view else { return LockRequest::Open };
        if owner_view.aborted {
            return LockRequest::Restart;
        }
        if percent(chance, STEALING_PERCENT)
            && let Some((lock, token)) = owner_view.token_of_another_client(seen, chance)
        {
            return LockRequest::Steal(lock, token);
        }
        match chance.random_range(0..100) {
            0..RENEWING_PERCENT => LockRequest::Renew,
            RENEWING_PERCENT..RENEWS_OR_CLOSES_PERCENT => LockRequest::Close,
            _ => owner_view.lock_request(self.locks, chance),
        }
    }

    fn begin(&mut self, now: Time, lock_request: LockRequest, chance: &mut Pcg32) -> NextStep {
        let sequence = self.next;
        self.next = sequence.next();
        let local = self.clock.local(now);
        if lock_request == LockRequest::Open {
            // Everything that the client had belonged to another owner.
            self.owner_view = Some(OwnerView::new());
        }
        if let Some(owner_view) = &mut self.owner_view {
            owner_view.on_request(sequence, lock_request, local);
        }
        let value = chance.random::<u64>().to_le_bytes();
        let command = lock_request.command(self.owner().unwrap_or_default(), &value);
        let batch = Batch::of(self.session, sequence, &[&command.to_bytes()]);
        let request = if let LockRequest::Await(..) = lock_request {
            Request::Read(batch)
        } else {
            Request::Write(batch)
        };
        self.first_attempt(sequence, request, Some(lock_request))
    }

    fn first_attempt(
        &mut self,
        sequence: Sequence,
        request: Request,
        lock_request: Option<LockRequest>,
    ) -> NextStep {
        self.pending = Some(PendingRequest { sequence, request, lock_request, attempts: 0 });
        self.attempt()
    }

    fn attempt(&mut self) -> NextStep {
        let pending = self.pending.as_mut().expect("a request is pending");
        self.attempts += 1;
        pending.attempts += 1;
        self.votes.iter_mut().for_each(|votes| _ = votes.asked(&pending.request));
        NextStep::Ask {
            to: if self.votes.is_some() { Receivers::All } else { Receivers::One(self.next_replica) },
            request: pending.request.clone(),
            timeout: TIMEOUT,
            attempt_number: self.attempts,
        }
    }

    /// An attempt timed out: tries again elsewhere, or gives up.
    pub(crate) fn on_timeout(&mut self, attempt_number: u64) -> Option<NextStep> {
        let pending = self.pending.as_ref().filter(|_| attempt_number == self.attempts)?;
        self.next_replica = NodeId(((usize::from(self.next_replica.0) + 1) % self.nodes) as u16);
        if pending.attempts < ATTEMPTS_MAX || !self.may_give_up {
            return Some(self.attempt());
        }
        // The client abandons the owner and the session, whatever became of the request.
        self.pending = None;
        self.owner_view = None;
        self.renew_session();
        Some(NextStep::Pause)
    }

    /// Processes one answer of a frame.
    pub(crate) fn on_answer(&mut self, now: Time, answer: &Answer<'_>) -> Option<(NextStep, LockEvent)> {
        if let AnswerBody::Moved(leader) = answer.body {
            return self.redirect(leader);
        }
        let pending = self.pending.as_ref()?;
        if answer.session != self.session || answer.first != pending.sequence {
            return None;
        }
        let outcome = match answer.body {
            AnswerBody::Refused(Refusal::NotLeader(leader)) => return self.redirect(leader),
            AnswerBody::Refused(Refusal::Busy | Refusal::Conflict) | AnswerBody::Moved(_) => return None,
            AnswerBody::Written(outcomes) => outcomes.iter().next()?,
            AnswerBody::Values(values) => {
                let (status, value) = values.iter().next()?;
                Outcome { status, number: value.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes)) }
            }
        };
        let pending = self.pending.take().expect("a request is pending");
        let Some(lock_request) = pending.lock_request else {
            self.is_open = outcome.status == Outcome::OPENED;
            return Some((NextStep::Pause, LockEvent::Nothing));
        };
        if matches!(outcome.status, Outcome::EXPIRED | Outcome::SETTLED | Outcome::OUT_OF_WINDOW) {
            self.owner_view = None;
            self.renew_session();
            return Some((NextStep::Pause, LockEvent::Nothing));
        }
        let local = self.clock.local(now);
        let lock_event = match &mut self.owner_view {
            Some(owner_view) => owner_view.on_answer(pending.sequence, lock_request, outcome, local),
            None => LockEvent::Nothing,
        };
        let ended = outcome.status == lock::NO_OWNER || matches!(lock_request, LockRequest::Close);
        if ended || self.owner() == Some(OwnerId(0)) {
            self.owner_view = None;
        }
        Some((NextStep::Pause, lock_event))
    }

    fn redirect(&mut self, leader: Option<NodeId>) -> Option<(NextStep, LockEvent)> {
        let pending = self.pending.as_ref()?;
        self.next_replica =
            leader.filter(|leader| *leader != self.next_replica && pending.attempts < ATTEMPTS_MAX)?;
        Some((self.attempt(), LockEvent::Nothing))
    }

    fn renew_session(&mut self) {
        self.sessions += 1;
        self.session = SessionId::owned(self.number as u16, self.sessions);
        self.is_open = false;
        self.next = Sequence(1);
    }
}

/// The pause before the next request: mostly `usual`, now and then longer than any lease.
pub(crate) fn pause(usual: Duration, chance: &mut Pcg32) -> Duration {
    if percent(chance, SILENT_PERCENT) { SILENCE } else { usual }
}
