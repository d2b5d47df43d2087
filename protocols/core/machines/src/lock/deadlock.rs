//! Deadlocks: prevented by age, or detected in the wait-for graph.
//!
//! The nodes of this graph are owners. An edge leads from a waiting owner to each owner that
//! [blocks](super::holding::Lock::blockers) it. Queues are first come, first served, so new edges appear only when a claim joins
//! a queue, and all of them start at its owner, the newcomer. The policy is applied at that time. Between two commands the graph
//! has no cycle, under any policy.
//!
//! - *Wait-die* (Rosenkrantz, Stearns, Lewis 1978): a newcomer that would wait for an older owner becomes a victim. Edges lead
//!   from older to younger owners only.
//! - *Wound-wait* (the same paper): every younger owner that the newcomer would wait for becomes a victim, whether it holds
//!   the lock or is in the queue. Edges lead from younger to older owners only.
//! - *Detection*: a newcomer waits. If that closes cycles, all of them contain the newcomer. The youngest owner on any of them
//!   becomes a victim, until no cycle is left. The graph is examined within one command, so it is always consistent.
//!
//! A victim loses all its claims at once, and its tokens are stale from then on. It stays open. Until it restarts, the answer to
//! its acquisitions and releases is [`ABORTED`](super::ABORTED). A restart does not change its age: so every victim becomes the
//! oldest owner in the end, and the oldest owner never becomes a victim.

use std::collections::BTreeSet;

use qlab_kernel::{WireError, mutant};

use super::Locks;
use super::holding::Lock;
use super::ids::{LockId, OwnerId};

/// The policy against deadlocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Deadlocks are detected, and the youngest owner in one becomes a victim.
    #[default]
    Detect = 0,
    /// Owners wait for younger owners only; an owner that would wait for an older one becomes a victim.
    WaitDie = 1,
    /// Owners wait for older owners only; a younger owner that an older one would wait for becomes a victim.
    WoundWait = 2,
}

impl Policy {
    pub(super) const fn of_code(code: u8) -> Result<Self, WireError> {
        match code {
            0 => Ok(Self::Detect),
            1 => Ok(Self::WaitDie),
            2 => Ok(Self::WoundWait),
            other => Err(WireError::Invalid { what: "policy", value: other as u64 }),
        }
    }
}

impl Locks {
    /// Applies the policy after an owner has joined the queue of a lock.
    pub(super) fn avoid_deadlock(&mut self, newcomer: OwnerId, lock: LockId) {
        match self.policy {
            Policy::Detect => {
                while let Some(victim) = self.youngest_in_deadlock(newcomer) {
                    self.abort(&[victim]);
                }
            }
            Policy::WaitDie => {
                if self.blockers(newcomer, lock).any(|blocker| blocker < newcomer) {
                    self.abort(&[newcomer]);
                }
            }
            Policy::WoundWait => {
                let younger: BTreeSet<OwnerId> =
                    self.blockers(newcomer, lock).filter(|blocker| *blocker > newcomer).collect();
                self.abort(&younger.into_iter().collect::<Vec<_>>());
            }
        }
    }

    /// The owners that `owner` waits for, at all locks.
    pub fn waits_for(&self, owner: OwnerId) -> impl Iterator<Item = OwnerId> {
        self.claimed(owner).flat_map(move |lock| lock.blockers(owner))
    }

    /// The youngest owner that both waits for `newcomer` and blocks it, directly or through others.
    fn youngest_in_deadlock(&self, newcomer: OwnerId) -> Option<OwnerId> {
        // Usually no owner waits for the newcomer. Then only its own claims are examined.
        let waiting = self.reached(newcomer, |owner| {
            self.claimed(owner).flat_map(move |lock| lock.next_blocked(owner)).collect()
        });
        if waiting.is_empty() {
            return None;
        }
        let waited_for = self.reached(newcomer, |owner| {
            self.claimed(owner).flat_map(move |lock| lock.next_blockers(owner)).collect()
        });
        mutant!("locks: deadlocks are not detected", { return None });
        waiting.intersection(&waited_for).max().copied()
    }

    /// All owners that can be reached from `start`.
    fn reached(&self, start: OwnerId, edges: impl Fn(OwnerId) -> Vec<OwnerId>) -> BTreeSet<OwnerId> {
        let mut reached = BTreeSet::new();
        let mut next = edges(start);
        while let Some(owner) = next.pop() {
            if reached.insert(owner) {
                next.extend(edges(owner));
            }
        }
        reached
    }

    fn blockers(&self, owner: OwnerId, lock: LockId) -> impl Iterator<Item = OwnerId> {
        self.locks.get(&lock).into_iter().flat_map(move |lock| lock.blockers(owner))
    }

    /// The locks that an owner holds or waits for.
    fn claimed(&self, owner: OwnerId) -> impl Iterator<Item = &Lock> {
        let claims = self.owners.get(&owner).into_iter().flat_map(|owner| &owner.claims);
        claims.map(|lock| &self.locks[lock])
    }
}
