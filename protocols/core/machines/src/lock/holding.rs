//! One lock: its holders, and the queue of claims that wait for it.
//!
//! Two claims on the same lock conflict unless both are shared. The queue is strictly first come, first served: a claim waits for
//! every conflicting claim before it, held or waiting. So a stream of readers cannot starve a writer. The claims that a new claim
//! waits for are fixed when it arrives; later, some of them only disappear.

use std::collections::VecDeque;

use qlab_kernel::{WireError, mutant};

use super::ids::{OwnerId, Token};

/// The mode of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The lock is held together with other shared claims.
    Shared = 0,
    /// The lock is held alone.
    Exclusive = 1,
}

impl Mode {
    pub(super) const fn of_code(code: u8) -> Result<Self, WireError> {
        match code {
            0 => Ok(Self::Shared),
            1 => Ok(Self::Exclusive),
            other => Err(WireError::Invalid { what: "mode", value: other as u64 }),
        }
    }

    /// Whether claims of these modes cannot hold a lock at the same time.
    #[must_use]
    pub const fn conflicts(self, other: Self) -> bool {
        !matches!((self, other), (Self::Shared, Self::Shared))
    }

    /// Whether a claim of this mode is sufficient for a request of the other.
    pub(super) const fn covers(self, other: Self) -> bool {
        matches!((self, other), (Self::Exclusive, _) | (_, Self::Shared))
    }
}

/// A claim that holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The owner of the claim.
    pub owner: OwnerId,
    /// The fencing token of the grant.
    pub token: Token,
}

/// A claim that waits for a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waiter {
    /// The owner of the claim.
    pub owner: OwnerId,
    /// The requested mode.
    pub mode: Mode,
}

/// The state of an owner's claim on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimState {
    /// The owner holds the lock, with this token.
    Holds(Mode, Token),
    /// The owner waits, with this number of claims before it in the queue.
    Waits(Mode, usize),
}

/// A lock that is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    pub(super) mode: Mode,
    /// Sorted by token: every later grant has a larger one.
    pub(super) holders: Vec<Grant>,
    pub(super) queue: VecDeque<Waiter>,
}

impl Lock {
    /// A lock without claims.
    pub(super) const fn new() -> Self {
        Self { mode: Mode::Shared, holders: Vec::new(), queue: VecDeque::new() }
    }

    /// The mode in which the lock is held.
    #[must_use]
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// The holders, sorted by token.
    #[must_use]
    pub fn holders(&self) -> &[Grant] {
        &self.holders
    }

    /// The waiting claims in order of arrival.
    pub fn waiters(&self) -> impl ExactSizeIterator<Item = Waiter> {
        self.queue.iter().copied()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.holders.is_empty() && self.queue.is_empty()
    }

    /// Whether a new claim is granted at once.
    pub(super) fn admits_newcomer(&self, mode: Mode) -> bool {
        let queue_is_empty =
            mutant!(self.queue.is_empty(), "locks: shared claims overtake a waiting exclusive claim", true);
        queue_is_empty && self.admits(mode)
    }

    pub(super) fn admits(&self, mode: Mode) -> bool {
        let conflicts = mutant!(self.mode.conflicts(mode), SHARED_EXCLUSIVE, mode == Mode::Exclusive);
        self.holders.is_empty() || !conflicts
    }

    pub(super) fn grant(&mut self, claim: Waiter, last_token: &mut Token) -> Token {
        last_token.0 += 1;
        self.mode = claim.mode;
        self.holders.push(Grant { owner: claim.owner, token: *last_token });
        *last_token
    }

    /// Grants the claims at the front of the queue that need not wait any more.
    pub(super) fn promote(&mut self, last_token: &mut Token) {
        while let Some(claim) = self.queue.front().copied().filter(|claim| self.admits(claim.mode)) {
            self.queue.pop_front();
            self.grant(claim, last_token);
            mutant!("locks: only one of several waiting shared claims is granted", { return });
        }
    }

    /// Drops an owner's claim.
    pub(super) fn remove_claim(&mut self, owner: OwnerId) {
        self.holders.retain(|grant| grant.owner != owner);
        self.queue.retain(|waiter| waiter.owner != owner);
    }

    /// The state of an owner's claim on this lock, if it has one.
    #[must_use]
    pub(crate) fn claim_state(&self, owner: OwnerId) -> Option<ClaimState> {
        if let Some(grant) = self.holders.iter().find(|grant| grant.owner == owner) {
            return Some(ClaimState::Holds(self.mode, grant.token));
        }
        let at = self.queue_position(owner)?;
        Some(ClaimState::Waits(self.queue[at].mode, at))
    }

    /// The owners that `owner` waits for at this lock.
    pub fn blockers(&self, owner: OwnerId) -> impl Iterator<Item = OwnerId> {
        let waiting = self.queue_position(owner).map(|at| (at, self.queue[at].mode));
        waiting.into_iter().flat_map(move |(at, mode)| {
            let holders = self.holders.iter().filter(move |_| self.mode.conflicts(mode));
            let before = self.queue.range(..at).filter(move |waiter| waiter.mode.conflicts(mode));
            holders.map(|grant| grant.owner).chain(before.map(|waiter| waiter.owner))
        })
    }

    /// The owners that `owner` waits for at this lock directly. Any other owner that it waits for blocks one of these.
    pub(super) fn next_blockers(&self, owner: OwnerId) -> impl Iterator<Item = OwnerId> {
        let waiting = self.queue_position(owner).map(|at| (at, self.queue[at].mode));
        waiting.into_iter().flat_map(move |(at, mode)| {
            let exclusive_claim_is_between =
                self.queue.range(..at).any(|waiter| waiter.mode == Mode::Exclusive);
            let holders =
                self.holders.iter().filter(move |_| !exclusive_claim_is_between && self.mode.conflicts(mode));
            let before = up_to_exclusive(self.queue.range(..at).rev());
            let before = before.filter(move |waiter| waiter.mode.conflicts(mode));
            holders.map(|grant| grant.owner).chain(before.map(|waiter| waiter.owner))
        })
    }

    /// The owners that wait for `owner` at this lock directly.
    pub(super) fn next_blocked(&self, owner: OwnerId) -> impl Iterator<Item = OwnerId> {
        let claim = self.claim_state(owner).map(|claim_state| match claim_state {
            ClaimState::Holds(mode, _) => (0, mode),
            ClaimState::Waits(mode, at) => (at + 1, mode),
        });
        claim.into_iter().flat_map(|(from, mode)| {
            let behind = up_to_exclusive(self.queue.range(from..));
            behind.filter(move |waiter| waiter.mode.conflicts(mode)).map(|waiter| waiter.owner)
        })
    }

    fn queue_position(&self, owner: OwnerId) -> Option<usize> {
        self.queue.iter().position(|waiter| waiter.owner == owner)
    }
}

/// The claims up to the first exclusive one, which is included.
fn up_to_exclusive<'a>(claims: impl Iterator<Item = &'a Waiter>) -> impl Iterator<Item = &'a Waiter> {
    let mut ended = false;
    claims.take_while(move |claim| !std::mem::replace(&mut ended, claim.mode == Mode::Exclusive))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Mode::{Exclusive, Shared};

    /// A lock on which owners 1, 2, … made claims of these modes, one after the other.
    fn claimed(modes: &[Mode]) -> Lock {
        let (mut lock, mut last) = (Lock::new(), Token(0));
        for (mode, owner) in modes.iter().zip(1..) {
            let claim = Waiter { owner: OwnerId(owner), mode: *mode };
            if lock.admits_newcomer(claim.mode) {
                lock.grant(claim, &mut last);
            } else {
                lock.queue.push_back(claim);
            }
        }
        lock
    }

    fn ids(owners: impl Iterator<Item = OwnerId>) -> Vec<u64> {
        owners.map(|owner| owner.0).collect()
    }

    #[test]
    fn only_shared_claims_hold_a_lock_at_the_same_time() {
        for (first, second, together) in [
            (Shared, Shared, true),
            (Shared, Exclusive, false),
            (Exclusive, Shared, false),
            (Exclusive, Exclusive, false),
        ] {
            let lock = claimed(&[first, second]);
            assert_eq!(lock.holders().len() == 2, together, "{first:?}, {second:?}");
        }
    }

    #[test]
    fn a_claim_waits_for_every_conflicting_claim_before_it() {
        let lock = claimed(&[Shared, Shared, Exclusive, Shared, Shared, Exclusive]);
        assert_eq!(ids(lock.blockers(OwnerId(1))), [0; 0]);
        assert_eq!(ids(lock.blockers(OwnerId(3))), [1, 2]);
        assert_eq!(ids(lock.blockers(OwnerId(5))), [3]);
        assert_eq!(ids(lock.blockers(OwnerId(6))), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn next_blockers_and_next_blocked_return_only_the_closest_conflicting_claims() {
        let lock = claimed(&[Shared, Shared, Exclusive, Shared, Shared, Exclusive, Exclusive]);
        assert_eq!(ids(lock.next_blockers(OwnerId(3))), [1, 2]);
        assert_eq!(ids(lock.next_blockers(OwnerId(5))), [3]);
        assert_eq!(ids(lock.next_blockers(OwnerId(6))), [5, 4, 3]);
        assert_eq!(ids(lock.next_blockers(OwnerId(7))), [6]);
        assert_eq!(ids(lock.next_blocked(OwnerId(2))), [3]);
        assert_eq!(ids(lock.next_blocked(OwnerId(3))), [4, 5, 6]);
        assert_eq!(ids(lock.next_blocked(OwnerId(4))), [6]);
        assert_eq!(ids(lock.next_blocked(OwnerId(7))), [0; 0]);
        assert_eq!(ids(lock.next_blocked(OwnerId(9))), [0; 0]);
    }

    #[test]
    fn shared_claims_are_granted_when_the_exclusive_claim_before_them_is_removed() {
        let mut lock = claimed(&[Shared, Exclusive, Shared, Shared, Exclusive]);
        lock.remove_claim(OwnerId(2));
        lock.promote(&mut Token(7));
        let holders: Vec<_> = lock.holders().iter().map(|grant| (grant.owner.0, grant.token.0)).collect();
        assert_eq!(holders, [(1, 1), (3, 8), (4, 9)]);
        assert_eq!(lock.claim_state(OwnerId(5)), Some(ClaimState::Waits(Exclusive, 0)));
    }
}
