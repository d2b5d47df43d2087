//! The lock service: leases, fencing tokens, queues, shared and exclusive claims, and a policy against deadlocks.
//!
//! | command | outcome | number |
//! |---|---|---|
//! | policy | [`SET`], or [`IN_USE`] while there are owners | 0 |
//! | open | [`OPENED`] | the owner |
//! | renew | [`RENEWED`] | 0 |
//! | restart | [`RESTARTED`] | 0 |
//! | close | [`CLOSED`] | 0 |
//! | acquire, may be repeated | [`GRANTED`] | the token |
//! | | [`QUEUED`] | claims before it in the queue |
//! | try | [`GRANTED`] or [`TAKEN`] | the token, or 0 |
//! | release | [`RELEASED`], or [`NOT_HELD`] if the owner does not hold this lock with this token | 0 |
//! | withdraw | [`WITHDRAWN`], [`GRANTED`] if the lock was granted before, or [`NOT_HELD`] | 0, or the token |
//! | tick | [`TICKED`], or [`LATE`] if another tick was committed first | ticks so far |
//! | write | [`WRITTEN`], or [`FENCED`] if a later token wrote the register | the register's token |
//! | | [`FORGED`] if no grant ever had this token | 0 |
//! | write unfenced | [`WRITTEN`] | the register's token |
//! | any command of an owner that is not open | [`NO_OWNER`] | 0 |
//! | acquire, try, release, withdraw of a victim | [`ABORTED`] | 0 |
//! | exclusive acquire or try of a lock that the owner claims shared | [`OTHER_MODE`] | 0 |
//! | a command that would exceed a limit | [`FULL`] or [`TOO_LARGE`] | 0 |
//! | a query, sent as a write; a client's tick; a malformed command | [`Outcome::MALFORMED`] | 0 |
//!
//! There are two queries. The answer to *wait* is [`GRANTED`] with the token, [`QUEUED`] with the number of claims before it (8
//! bytes each), [`NOT_HELD`], [`ABORTED`] or [`NO_OWNER`]. The answer to *read* is [`FOUND`] with the register's token (8 bytes)
//! and its value, or [`NOT_FOUND`].
//!
//! An acquisition is answered at once, with [`GRANTED`] or [`QUEUED`]. The session table keeps one answer for each request, which
//! makes retries safe; a later second answer would need another mechanism. A queued client sends the query *wait*. Hosts
//! [park](crate::parked) this query while its answer is [`QUEUED`], and answer it from the state after the entry that changes
//! that: locks are handed over without polling. Leadership need not be confirmed a second time for the late answer: a state that
//! contains more of the log is no older than the request.
//!
//! Leases and the time that they are measured in: [`lease`]. The order in which claims are granted: [`holding`]. Victims:
//! [`deadlock`]. A lock without claims takes no memory. One counter numbers the tokens of all locks, so no token is used twice. A
//! command names its owner, and the service does not check that the client opened that owner: it tolerates clients that fail, not
//! Byzantine ones.

pub mod command;
pub mod deadlock;
pub mod holding;
pub mod ids;
mod image;
pub mod lease;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
mod owners;
mod queries;
pub mod register;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Image, Outcome, Reader, Section, WireError, mutant};

pub use self::command::Command;
pub use self::deadlock::Policy;
pub use self::holding::{ClaimState, Grant, Lock, Mode, Waiter};
pub use self::ids::{LockId, OwnerId, Token};
pub use self::lease::{Holder, Metronome};
pub use self::register::Register;
pub use self::status::*;

use self::lease::TICK_NS_MAX;
use self::owners::Owner;
use self::register::Registers;
use crate::{Machine, Value};

/// Owners that are open.
pub const OWNERS_MAX: usize = 4096;
const OWNERS_KNOB: Knob = Knob { usual: OWNERS_MAX, tiny: 4 };
/// Locks that are held.
pub const LOCKS_MAX: usize = 1 << 16;
const LOCKS_KNOB: Knob = Knob { usual: LOCKS_MAX, tiny: 2 };
/// Claims of one owner, held or waiting.
pub const CLAIMS_MAX: usize = 256;
const CLAIMS_KNOB: Knob = Knob { usual: CLAIMS_MAX, tiny: 2 };
/// Claims that wait for one lock.
pub const WAITERS_MAX: usize = 1024;
const WAITERS_KNOB: Knob = Knob { usual: WAITERS_MAX, tiny: 1 };

/// The state of the lock service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Locks {
    policy: Policy,
    /// Number of ticks so far, which is the number of the last one.
    ticks: u64,
    /// Service time: the sum of what the ticks counted.
    now_ns: u64,
    last_owner: OwnerId,
    last_token: Token,
    // Ordered, so that operations on several owners or locks take place in the same order on every replica.
    owners: BTreeMap<OwnerId, Owner>,
    locks: BTreeMap<LockId, Lock>,
    registers: Registers,
}

impl Machine for Locks {
    fn new(_hash_key: u64) -> Self {
        Self::default()
    }

    fn apply(&mut self, command: &[u8]) -> Outcome {
        let Ok(command) = Command::parse(command) else { return Outcome::of(Outcome::MALFORMED) };
        self.execute(command).unwrap_or_else(|Refused(status)| Outcome::of(status))
    }

    fn is_internal(command: &[u8]) -> bool {
        matches!(Command::parse(command), Ok(Command::Tick { .. }))
    }

    fn is_pending(&self, query: &[u8]) -> bool {
        queries::is_pending(self, query)
    }

    fn query(&self, command: &[u8]) -> Value<'_> {
        queries::answer(self, command)
    }

    fn capture(&self) -> Image {
        let mut section = Vec::new();
        image::write(self, &mut section);
        Image::default().behind(section)
    }

    fn restore(mut sections: impl Iterator<Item = Section>) -> Result<Self, WireError> {
        let mut reader = Reader::new(Arc::unwrap_or_clone(sections.next().unwrap_or_default()).into());
        let locks = image::read(&mut reader)?;
        reader.finish()?;
        match sections.next() {
            None => Ok(locks),
            Some(section) => Err(WireError::Trailing(section.len())),
        }
    }
}

/// The status of a command that changed nothing.
struct Refused(u8);

impl Locks {
    /// Number of ticks so far, for a [`Metronome`].
    #[must_use]
    pub const fn ticks(&self) -> u64 {
        self.ticks
    }

    /// The policy against deadlocks.
    #[must_use]
    pub const fn policy(&self) -> Policy {
        self.policy
    }

    /// Whether any lease depends on time. Ticks are needed only then.
    #[must_use]
    pub(crate) fn needs_time(&self) -> bool {
        !self.owners.is_empty()
    }

    /// A lock, if it is held.
    #[must_use]
    pub fn lock(&self, id: LockId) -> Option<&Lock> {
        self.locks.get(&id)
    }

    /// All locks that are held.
    pub fn locks(&self) -> impl Iterator<Item = (LockId, &Lock)> {
        self.locks.iter().map(|(id, lock)| (*id, lock))
    }

    /// All open owners, and whether each is a victim that has not restarted.
    pub fn owners(&self) -> impl Iterator<Item = (OwnerId, bool)> {
        self.owners.iter().map(|(id, owner)| (*id, owner.aborted))
    }

    /// A register, if it was ever written.
    #[must_use]
    pub fn register(&self, id: LockId) -> Option<&Register> {
        self.registers.get(id)
    }

    fn execute(&mut self, command: Command<'_>) -> Result<Outcome, Refused> {
        match command {
            Command::Policy(policy) => self.set_policy(policy),
            Command::Open { ttl_ns } => self.open(ttl_ns),
            Command::Renew { owner } => self.renew(owner),
            Command::Restart { owner } => self.restart(owner),
            Command::Close { owner } => self.close(owner),
            Command::Acquire { owner, lock, mode } => self.acquire(lock, Waiter { owner, mode }),
            Command::Try { owner, lock, mode } => self.try_acquire(lock, Waiter { owner, mode }),
            Command::Release { owner, lock, token } => self.release(owner, lock, token),
            Command::Withdraw { owner, lock } => self.withdraw(owner, lock),
            Command::Tick { after, elapsed_ns } => self.tick(after, elapsed_ns),
            Command::Write { register, token, value } => self.write(register, token, value),
            Command::WriteUnfenced { register, value } => self.registers.write_unfenced(register, value),
            Command::Wait { .. } | Command::Read { .. } => Err(Refused(Outcome::MALFORMED)),
        }
    }

    fn set_policy(&mut self, policy: Policy) -> Result<Outcome, Refused> {
        // Claims that wait under one policy may form a cycle with claims that wait under another.
        if !self.owners.is_empty() {
            return Err(Refused(IN_USE));
        }
        self.policy = policy;
        Ok(Outcome::of(SET))
    }

    fn open(&mut self, ttl_ns: u64) -> Result<Outcome, Refused> {
        if self.owners.len() >= OWNERS_KNOB.get() {
            return Err(Refused(FULL));
        }
        self.last_owner.0 += 1;
        self.owners.insert(self.last_owner, Owner::new(ttl_ns));
        Ok(Outcome { status: OPENED, number: self.last_owner.0 })
    }

    fn renew(&mut self, owner: OwnerId) -> Result<Outcome, Refused> {
        self.owner(owner)?.lease_end_ns = None;
        mutant!(LEASE_FROM_LAST_TICK, { self.renew_from_last_tick(owner)? });
        Ok(Outcome::of(RENEWED))
    }

    fn restart(&mut self, owner: OwnerId) -> Result<Outcome, Refused> {
        self.owner(owner)?.aborted = false;
        self.drop_claims(&[owner]);
        Ok(Outcome::of(RESTARTED))
    }

    fn close(&mut self, owner: OwnerId) -> Result<Outcome, Refused> {
        self.owner(owner)?;
        self.remove_owners(&[owner]);
        Ok(Outcome::of(CLOSED))
    }

    fn acquire(&mut self, id: LockId, claim: Waiter) -> Result<Outcome, Refused> {
        if let Some(outcome) = self.grant_at_once(id, claim)? {
            return Ok(outcome);
        }
        let lock = self.locks.get_mut(&id).expect("a lock that was not granted exists");
        if lock.queue.len() >= WAITERS_KNOB.get() {
            return Err(Refused(FULL));
        }
        lock.queue.push_back(claim);
        self.owner(claim.owner)?.claims.insert(id);
        self.avoid_deadlock(claim.owner, id);
        let claim_state = self.claim_state(claim.owner, id)?;
        Ok(outcome_of(claim_state.expect("an owner that is not a victim keeps its claim")))
    }

    fn try_acquire(&mut self, id: LockId, claim: Waiter) -> Result<Outcome, Refused> {
        self.grant_at_once(id, claim)?.ok_or(Refused(TAKEN))
    }

    /// The outcome of a claim that need not wait: a new grant, or the state of the owner's earlier claim on this lock. `None` if
    /// the claim must wait.
    fn grant_at_once(&mut self, id: LockId, claim: Waiter) -> Result<Option<Outcome>, Refused> {
        if let Some(claim_state) = self.claim_state(claim.owner, id)? {
            let (ClaimState::Holds(mode, _) | ClaimState::Waits(mode, _)) = claim_state;
            return if mode.covers(claim.mode) {
                Ok(Some(outcome_of(claim_state)))
            } else {
                Err(Refused(OTHER_MODE))
            };
        }
        let locks_full = self.locks.len() >= LOCKS_KNOB.get() && !self.locks.contains_key(&id);
        if locks_full || self.owner(claim.owner)?.claims.len() >= CLAIMS_KNOB.get() {
            return Err(Refused(FULL));
        }
        let lock = self.locks.entry(id).or_insert_with(Lock::new);
        if !lock.admits_newcomer(claim.mode) {
            return Ok(None);
        }
        let token = lock.grant(claim, &mut self.last_token);
        self.owner(claim.owner)?.claims.insert(id);
        Ok(Some(Outcome { status: GRANTED, number: token.0 }))
    }

    fn release(&mut self, owner: OwnerId, id: LockId, token: Token) -> Result<Outcome, Refused> {
        let claim_state = self.claim_state(owner, id)?;
        mutant!(RELEASE_BY_ANYONE if self.release_first_holder(id), { return Ok(Outcome::of(RELEASED)) });
        match claim_state {
            Some(ClaimState::Holds(_, held)) if held == token => {
                self.drop_claim(owner, id);
                Ok(Outcome::of(RELEASED))
            }
            _ => Err(Refused(NOT_HELD)),
        }
    }

    fn withdraw(&mut self, owner: OwnerId, id: LockId) -> Result<Outcome, Refused> {
        let claim_state = self.claim_state(owner, id)?.ok_or(Refused(NOT_HELD))?;
        if let ClaimState::Holds(..) = claim_state {
            return Ok(outcome_of(claim_state));
        }
        self.drop_claim(owner, id);
        Ok(Outcome::of(WITHDRAWN))
    }

    fn tick(&mut self, after: u64, elapsed_ns: u64) -> Result<Outcome, Refused> {
        mutant!("locks: two ticks count the same period of time", after = self.ticks);
        if after != self.ticks {
            return Ok(Outcome { status: LATE, number: self.ticks });
        }
        self.ticks += 1;
        self.now_ns = self.now_ns.saturating_add(elapsed_ns.min(TICK_NS_MAX));
        let now_ns = self.now_ns;
        let ended = self.owners.iter_mut().filter_map(|(id, owner)| owner.ends_by(now_ns).then_some(*id));
        let ended: Vec<OwnerId> = ended.collect();
        self.remove_owners(&ended);
        Ok(Outcome { status: TICKED, number: self.ticks })
    }

    fn write(&mut self, register: LockId, token: Token, value: &[u8]) -> Result<Outcome, Refused> {
        // A write with a future token would make the register refuse every grant before that token.
        if token == Token(0) || token > self.last_token {
            return Err(Refused(FORGED));
        }
        self.registers.write(register, token, value)
    }

    fn owner(&mut self, id: OwnerId) -> Result<&mut Owner, Refused> {
        self.owners.get_mut(&id).ok_or(Refused(NO_OWNER))
    }

    /// The claim of an owner on a lock, if there is one. Fails unless the owner is open and not a victim.
    fn claim_state(&self, owner: OwnerId, lock: LockId) -> Result<Option<ClaimState>, Refused> {
        let known = self.owners.get(&owner).ok_or(Refused(NO_OWNER))?;
        if known.aborted {
            return Err(Refused(ABORTED));
        }
        if !known.claims.contains(&lock) {
            return Ok(None);
        }
        Ok(self.locks.get(&lock).and_then(|lock| lock.claim_state(owner)))
    }

    /// Makes victims of owners. An owner is a victim at most once until it restarts.
    fn abort(&mut self, victims: &[OwnerId]) {
        for victim in victims {
            self.owners.get_mut(victim).expect("a victim is an open owner").aborted = true;
        }
        mutant!(VICTIM_KEEPS_LOCKS, { return self.drop_waiting_claims(victims) });
        self.drop_claims(victims);
    }

    /// Removes owners and their claims.
    fn remove_owners(&mut self, ended: &[OwnerId]) {
        mutant!(LOCKS_OUTLIVE_LEASE, { return self.owners.retain(|id, _| !ended.contains(id)) });
        self.drop_claims(ended);
        for owner in ended {
            self.owners.remove(owner);
        }
    }

    /// Drops all claims of these owners, and only then grants the locks that became free: none of them to one of these owners.
    fn drop_claims(&mut self, owners: &[OwnerId]) {
        let mut touched = BTreeSet::new();
        for id in owners {
            let owner = self.owners.get_mut(id).expect("the owner is open");
            for lock in std::mem::take(&mut owner.claims) {
                self.locks.get_mut(&lock).expect("a claimed lock exists").remove_claim(*id);
                touched.insert(lock);
            }
        }
        for lock in touched {
            self.grant_waiting(lock);
        }
    }

    /// Drops one claim.
    fn drop_claim(&mut self, owner: OwnerId, lock: LockId) {
        self.locks.get_mut(&lock).expect("a claimed lock exists").remove_claim(owner);
        self.owners.get_mut(&owner).expect("the owner of a claim is open").claims.remove(&lock);
        self.grant_waiting(lock);
    }

    /// Grants a lock to the claims that need not wait any more. Removes a lock without claims.
    fn grant_waiting(&mut self, id: LockId) {
        let lock = self.locks.get_mut(&id).expect("a lock exists until its last claim is removed");
        lock.promote(&mut self.last_token);
        if lock.is_idle() {
            self.locks.remove(&id);
        }
    }
}

fn outcome_of(claim_state: ClaimState) -> Outcome {
    match claim_state {
        ClaimState::Holds(_, token) => Outcome { status: GRANTED, number: token.0 },
        ClaimState::Waits(_, before) => Outcome { status: QUEUED, number: before as u64 },
    }
}
