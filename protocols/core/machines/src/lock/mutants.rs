//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

use super::{ClaimState, Lock, LockId, Locks, OwnerId, Refused, Token, lease};

pub(crate) const LEASE_FROM_LAST_TICK: &str =
    "locks: the service counts a lease from the last tick instead of the next one";
pub(crate) const RELEASE_BY_ANYONE: &str = "locks: a client that does not hold a lock can release it";
pub(crate) const VICTIM_KEEPS_LOCKS: &str = "locks: the victim of a deadlock keeps its locks";
pub(crate) const LOCKS_OUTLIVE_LEASE: &str = "locks: an owner keeps its locks after its lease has ended";
pub(crate) const SHARED_EXCLUSIVE: &str = "locks: an exclusive lock can be shared";
pub(crate) const REUSED_TOKENS: &str = "locks: tokens are reused after a snapshot is restored";

impl Locks {
    pub(super) fn renew_from_last_tick(&mut self, owner: OwnerId) -> Result<(), Refused> {
        let now_ns = self.now_ns;
        self.owner(owner).map(|renewed| renewed.lease_end_ns = Some(now_ns + lease::kept_ns(renewed.ttl_ns)))
    }

    /// Returns whether the lock had a holder.
    pub(super) fn release_first_holder(&mut self, id: LockId) -> bool {
        let first = self.locks.get(&id).and_then(|lock| lock.holders.first()).map(|grant| grant.owner);
        first.inspect(|owner| self.drop_claim(*owner, id)).is_some()
    }

    pub(super) fn drop_waiting_claims(&mut self, victims: &[OwnerId]) {
        for victim in victims {
            let waits = |lock: &Lock| matches!(lock.claim_state(*victim), Some(ClaimState::Waits(..)));
            let waiting: Vec<LockId> =
                self.locks.iter().filter(|(_, lock)| waits(lock)).map(|(id, _)| *id).collect();
            waiting.into_iter().for_each(|id| self.drop_claim(*victim, id));
        }
    }

    pub(super) fn last_held_token(&self) -> Token {
        self.locks.values().flat_map(Lock::holders).map(|grant| grant.token).max().unwrap_or_default()
    }
}
