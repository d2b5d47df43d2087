//! Lock owners: one for each process, opened for its first operation and renewed by later ones.

use std::collections::HashMap;

use qlab_machines::lock::lease::{TTL_NS_MAX, TTL_NS_MIN, believed_ns};
use qlab_machines::lock::{Command, LockId, Mode, OwnerId, Token};

use super::lane::Op;
use super::nanoseconds;
use crate::audit::is_audit_key;
use crate::history::Kind;
use crate::share::Share;
use crate::workload::{Acquisition, LockLoad};

/// An owner is renewed after this part of the time for which it may rely on its lease, as a divisor: a long wait must not outlast
/// the lease.
const RENEWAL_DIVISOR: u64 = 3;

/// All lock owners of this generator, and how each lock was last left.
#[derive(Debug)]
pub(crate) struct LockOwners {
    load: LockLoad,
    pub(super) acquisition: Acquisition,
    ttl_ns: u64,
    /// By process.
    owners: Vec<Option<LockOwner>>,
    grants: u64,
    /// Empty if several generators share the load: the last holder of a lock may be a client of another one.
    left: HashMap<u32, Left>,
    has_all_holders: bool,
    command: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
struct LockOwner {
    owner: OwnerId,
    /// First send of the last renewal that was answered, or of the opening.
    renewed_ns: u64,
}

/// How the last holder left a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Left {
    pub(crate) at_ns: u64,
    /// Whether the holder died instead of releasing the lock.
    pub(crate) dead: bool,
}

/// Consequences of a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Granted {
    /// The latest time until which the holder relies on the lock.
    pub(crate) until_ns: u64,
    /// Whether the holder dies now.
    pub(crate) dies: bool,
    /// How the previous holder left the lock, if this one waited for it.
    pub(crate) left: Option<Left>,
}

impl LockOwners {
    pub(crate) fn new(load: LockLoad, share: Share) -> Self {
        let ttl_ns = nanoseconds(load.lease).clamp(TTL_NS_MIN, TTL_NS_MAX);
        Self {
            load,
            acquisition: Acquisition::Queue,
            ttl_ns,
            owners: Vec::new(),
            grants: 0,
            left: HashMap::new(),
            has_all_holders: share == Share::WHOLE,
            command: Vec::new(),
        }
    }

    /// The kind of an operation's next command. Its owner is opened or renewed first, if necessary.
    pub(crate) fn next_kind(&self, op: &Op, now_ns: u64) -> Kind {
        match self.lock_owner(op.process) {
            None => Kind::Open,
            Some(lock_owner) if self.is_old(lock_owner, now_ns) => Kind::Renew,
            Some(_) if op.queued => Kind::Await,
            Some(_) => Kind::Acquire,
        }
    }

    /// The present command of an operation.
    pub(crate) fn command(&mut self, op: &Op) -> &[u8] {
        let owner = self.lock_owner(op.process).map_or(OwnerId(0), |lock_owner| lock_owner.owner);
        let lock = LockId(op.key.into());
        let command = match op.kind {
            Kind::Open => Command::Open { ttl_ns: self.ttl_ns },
            Kind::Renew => Command::Renew { owner },
            Kind::Await => Command::Wait { owner, lock },
            Kind::Release => Command::Release { owner, lock, token: Token(op.value) },
            Kind::Acquire | Kind::Get | Kind::Put | Kind::CompareAndSet => match self.acquisition {
                Acquisition::Queue => Command::Acquire { owner, lock, mode: Mode::Exclusive },
                Acquisition::Try => Command::Try { owner, lock, mode: Mode::Exclusive },
            },
        };
        self.command.clear();
        command.encode(&mut self.command);
        &self.command
    }

    /// The operation's owner is open.
    pub(crate) fn open(&mut self, op: &Op, owner: OwnerId) {
        let process = op.process as usize;
        if self.owners.len() <= process {
            self.owners.resize(process + 1, None);
        }
        self.owners[process] = Some(LockOwner { owner, renewed_ns: op.sent_ns });
    }

    /// The operation's owner is renewed.
    pub(crate) fn renew(&mut self, op: &Op) {
        if let Some(lock_owner) = self.owners.get_mut(op.process as usize).and_then(Option::as_mut) {
            lock_owner.renewed_ns = op.sent_ns;
        }
    }

    /// The operation's owner no longer exists.
    pub(crate) fn forget(&mut self, op: &Op) {
        self.owners.get_mut(op.process as usize).into_iter().for_each(|lock_owner| *lock_owner = None);
    }

    /// The lock is granted to the operation, which releases it at once or dies.
    pub(crate) fn grant(&mut self, op: &Op, now_ns: u64) -> Granted {
        self.grants += 1;
        // A death would only prolong the contest after the load.
        let deaths_every = self.load.deaths_every.filter(|_| !is_audit_key(op.key));
        let dies = deaths_every.is_some_and(|every| self.grants.is_multiple_of(every.get()));
        let renewed_ns = self.lock_owner(op.process).map_or(0, |lock_owner| lock_owner.renewed_ns);
        let lease_end_ns = renewed_ns + believed_ns(self.ttl_ns);
        let leaves = self.has_all_holders.then_some(Left { at_ns: now_ns, dead: dies });
        let left = leaves.and_then(|left| self.left.insert(op.key, left));
        Granted {
            // A holder that died counts as relying on the lock until its lease would have ended. Any other one sends its release after
            // `now_ns`, so a second grant that has arrived by then is too early.
            until_ns: if dies { lease_end_ns } else { lease_end_ns.min(now_ns + 1) },
            dies,
            left: left.filter(|_| op.queued),
        }
    }

    fn lock_owner(&self, process: u32) -> Option<LockOwner> {
        self.owners.get(process as usize).copied().flatten()
    }

    fn is_old(&self, lock_owner: LockOwner, now_ns: u64) -> bool {
        now_ns.saturating_sub(lock_owner.renewed_ns) > believed_ns(self.ttl_ns) / RENEWAL_DIVISOR
    }
}
