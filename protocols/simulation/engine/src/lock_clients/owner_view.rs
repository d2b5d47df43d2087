//! The state of one lock owner as its client sees it, and the choice of its next request.

use std::collections::BTreeMap;

use qlab_kernel::{Outcome, Sequence, Time};
use qlab_machines::lock::{self, Command, Holder, LockId, Mode, OwnerId, Policy, Token};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_pcg::Pcg32;

use crate::draw::percent;

/// Locks that one owner holds or waits for at most. Two are enough for a deadlock.
const CLAIMS_MAX: usize = 2;
/// Lease of an owner in nanoseconds: long enough to be renewed in most worlds, and shorter than a silent pause.
const TTL_NS: u64 = 400_000_000;

/// An owner and what it claims.
#[derive(Debug)]
pub(crate) struct OwnerView {
    /// 0 until it is open.
    pub(super) owner: OwnerId,
    holder: Holder,
    /// An answer reported this owner as the victim of a deadlock.
    pub(super) aborted: bool,
    held: BTreeMap<LockId, Held>,
    /// The lock that it waits for.
    waits_for: Option<(LockId, Mode)>,
}

/// A lock that was granted, according to an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) token: Token,
    pub(crate) mode: Mode,
}

/// A request to the lock service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockRequest {
    Policy(Policy),
    Open,
    Renew,
    Restart,
    Close,
    Acquire(LockId, Mode),
    Try(LockId, Mode),
    Await(LockId, Mode),
    Withdraw(LockId),
    Release(LockId, Token),
    /// Tries to release a lock that another client holds.
    Steal(LockId, Token),
    Write(LockId, Token),
}

/// The result of an answer, for the laws.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockEvent {
    Nothing,
    /// A lock was granted.
    Granted(LockId, Held),
    /// A write was accepted.
    Written(LockId, Token),
    /// A write was refused because its token is stale.
    Fenced,
    /// The owner is the victim of a deadlock, and claims nothing any more.
    Aborted,
    /// A victim may claim locks again.
    Restarted(OwnerId),
    /// The owner has expired.
    Expired,
    /// The service released a lock of another client.
    Stolen(LockId, Token),
}

impl OwnerView {
    /// An owner that is about to be opened.
    pub(super) fn new() -> Self {
        Self {
            owner: OwnerId(0),
            holder: Holder::new(TTL_NS),
            aborted: false,
            held: BTreeMap::new(),
            waits_for: None,
        }
    }

    /// The lock that the client counts as held at `local`, by its own clock.
    pub(super) fn held_lock(&self, local: Time, id: LockId) -> Option<Held> {
        let held = self.held.get(&id).copied().filter(|_| !self.aborted)?;
        self.holder.may_believe(local).then_some(held)
    }

    /// A random one of the tokens in `seen`, if it is not the client's own.
    pub(super) fn token_of_another_client(
        &self,
        seen: &[(LockId, Token)],
        chance: &mut Pcg32,
    ) -> Option<(LockId, Token)> {
        let (lock, token) = seen.choose(chance)?;
        let is_own = self.held.get(lock).is_some_and(|held| held.token == *token);
        (!is_own).then_some((*lock, *token))
    }

    /// The next request of an owner that stays open.
    pub(super) fn lock_request(&self, locks: u64, chance: &mut Pcg32) -> LockRequest {
        let mode = if percent(chance, 70) { Mode::Exclusive } else { Mode::Shared };
        if let Some((lock, mode)) = self.waits_for {
            return if percent(chance, 10) {
                LockRequest::Withdraw(lock)
            } else {
                LockRequest::Await(lock, mode)
            };
        }
        let held: Vec<(LockId, Held)> = self.held.iter().map(|(id, held)| (*id, *held)).collect();
        match (held.choose(chance), chance.random_range(0..6)) {
            (Some((lock, held)), 0 | 1) => LockRequest::Release(*lock, held.token),
            (Some((lock, held)), 2) => LockRequest::Write(*lock, held.token),
            _ if self.held.len() >= CLAIMS_MAX => LockRequest::Renew,
            (_, 3) => LockRequest::Try(LockId(chance.random_range(0..locks)), mode),
            _ => LockRequest::Acquire(LockId(chance.random_range(0..locks)), mode),
        }
    }

    /// This request is about to be sent. A lease counts from now, and the client no longer relies on what the request gives up.
    pub(super) fn on_request(&mut self, number: Sequence, lock_request: LockRequest, local: Time) {
        match lock_request {
            LockRequest::Open | LockRequest::Renew => self.holder.ask(number, local),
            LockRequest::Release(lock, _) => _ = self.held.remove(&lock),
            LockRequest::Close | LockRequest::Restart => self.held.clear(),
            _ => {}
        }
    }

    pub(super) fn on_answer(
        &mut self,
        number: Sequence,
        lock_request: LockRequest,
        outcome: Outcome,
        local: Time,
    ) -> LockEvent {
        match (lock_request, outcome.status) {
            (LockRequest::Open, lock::OPENED) => {
                self.owner = OwnerId(outcome.number);
                self.holder.hear(number, outcome, local);
            }
            (LockRequest::Renew, _) => _ = self.holder.hear(number, outcome, local),
            (LockRequest::Restart, lock::RESTARTED) => {
                (self.aborted, self.waits_for) = (false, None);
                return LockEvent::Restarted(self.owner);
            }
            (
                LockRequest::Acquire(lock, mode)
                | LockRequest::Try(lock, mode)
                | LockRequest::Await(lock, mode),
                lock::GRANTED,
            ) => {
                self.waits_for = None;
                let token = Token(outcome.number);
                // A lock that is held exclusively stays exclusive when it is requested again as shared.
                let known = self.held.get(&lock).filter(|held| held.token == token).copied();
                let held = known.unwrap_or(Held { token, mode });
                self.held.insert(lock, held);
                return LockEvent::Granted(lock, held);
            }
            (LockRequest::Acquire(lock, mode), lock::QUEUED) => self.waits_for = Some((lock, mode)),
            (LockRequest::Withdraw(_) | LockRequest::Await(..), lock::WITHDRAWN | lock::NOT_HELD) => {
                self.waits_for = None
            }
            (_, lock::ABORTED) => {
                self.aborted = true;
                self.waits_for = None;
                self.held.clear();
                return LockEvent::Aborted;
            }
            (_, lock::NO_OWNER) => return LockEvent::Expired,
            (LockRequest::Write(lock, token), lock::WRITTEN) => return LockEvent::Written(lock, token),
            (LockRequest::Write(..), lock::FENCED) => return LockEvent::Fenced,
            (LockRequest::Steal(lock, token), lock::RELEASED) => return LockEvent::Stolen(lock, token),
            _ => {}
        }
        LockEvent::Nothing
    }
}

impl LockRequest {
    pub(super) fn command<'a>(self, owner: OwnerId, value: &'a [u8]) -> Command<'a> {
        match self {
            Self::Policy(policy) => Command::Policy(policy),
            Self::Open => Command::Open { ttl_ns: TTL_NS },
            Self::Renew => Command::Renew { owner },
            Self::Restart => Command::Restart { owner },
            Self::Close => Command::Close { owner },
            Self::Acquire(lock, mode) => Command::Acquire { owner, lock, mode },
            Self::Try(lock, mode) => Command::Try { owner, lock, mode },
            Self::Await(lock, _) => Command::Wait { owner, lock },
            Self::Withdraw(lock) => Command::Withdraw { owner, lock },
            Self::Release(lock, token) | Self::Steal(lock, token) => Command::Release { owner, lock, token },
            Self::Write(register, token) => Command::Write { register, token, value },
        }
    }
}
