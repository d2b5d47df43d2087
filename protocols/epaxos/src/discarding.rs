//! When old instances leave the memory.
//!
//! An instance may be discarded once it is executed here, and a majority has committed it and all its dependencies. Its number stays in its
//! registers, or among the no-ops, so later instances still depend on it.
//!
//! A validation also asks whether a committed instance depends on the recovered one. For a discarded instance, the answer is always no. If
//! that is wrong, a majority has committed the recovered instance. These replicas never vote for it again, so the no-op that the recovery
//! proposes is never chosen. This replica may count its own commits before they are durable, because all that it says about discarded
//! instances waits for its disk.
//!
//! The argument holds for any majority, and durable commits are never undone. So a peer's report that it has discarded an instance proves
//! the condition too. A replica that gets reports from less than a majority depends on this.
//!
//! Keeping an instance longer is always safe. For a peer that is connected or has fetched in the last eight timeouts, a replica keeps up to
//! twice `retained_bytes` and the size of the store. If more than that collects during a copy, or a sync of the peer takes longer, the peer
//! may need another copy.
//!
//! A replica that has missed an instance cannot execute or discard those that depend on it. Above a limit of memory it is *full*:
//!
//! 1. It proposes nothing. So no owner adds much more than that limit to the instances that it has not discarded.
//! 2. It ignores the instances that disconnected peers send. Progress does not need these links.
//! 3. While it lacks a commit that a peer has discarded, it takes only the instances that it has fetched. A majority has that commit, so
//!    the replica gets it or a copy from any majority, without a vote.
//!
//! Each rule equals a delay of clients or a loss of messages, so it is safe.

use qlab_kernel::{NodeId, mutant};

use crate::EPaxos;
use crate::ids::Id;
use crate::registers::prefetch;

impl EPaxos {
    pub(crate) fn discard(&mut self) {
        for owner in self.seat.members.iter() {
            let mut writes = 0;
            while writes < self.config.bounds.discarded_writes || self.is_full() {
                let id = Id::new(owner, self.instances.floor.discarded.end(owner) + 1);
                if self.is_retained(id) || !self.may_discard(id) {
                    break;
                }
                let instance = self.instances.held(id);
                if instance.dependencies().is_some() {
                    instance.places().for_each(|place| prefetch(&self.store.registers.get(place).discarded));
                    instance
                        .places()
                        .for_each(|place| self.store.registers.get_mut(place).discarded.insert(id));
                }
                writes += instance.writes.len();
                self.instances.discard_up_to(id);
            }
        }
    }

    /// Whether an instance is kept for a peer. An awaited peer gets more room, because it may be copying all registers meanwhile.
    fn is_retained(&self, id: Id) -> bool {
        let (holders, bytes, room) =
            (self.peers.holders(id), self.instances.bytes(), self.config.retained_bytes);
        let is_awaited = || !self.peers.awaited().difference(holders).is_empty();
        holders != self.seat.peers() && (bytes <= room || bytes <= self.retained_bytes_max() && is_awaited())
    }

    fn retained_bytes_max(&self) -> usize {
        2 * self.config.retained_bytes + self.store.bytes()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.instances.bytes() > self.retained_bytes_max() + self.config.bounds.excess_bytes
    }

    pub(crate) fn has_room_for(&self, sender: NodeId, id: Id) -> bool {
        let keeps_up = || self.peers.iter().all(|peer| self.instances.committed.covers(&peer.discarded));
        mutant!(!self.is_full(), UNLIMITED_INSTANCES, true)
            || sender == self.seat.me
            || self.catch_up.as_ref().is_some_and(|catch_up| catch_up.awaits(sender, id))
            || self.peers.connected().contains(sender) && keeps_up()
    }

    fn may_discard(&self, id: Id) -> bool {
        let is_stable = |id| {
            self.instances.committed.contains(id) && self.peers.holders(id).len() + 1 >= self.quorums.slow
        };
        self.instances.get(id).is_some_and(|instance| {
            let is_executed = instance.is_ready && instance.pending == 0;
            let is_counted =
                || is_stable(id) && instance.dependencies().is_none_or(|it| it.ends().all(is_stable));
            is_executed && (is_counted() || self.peers.iter().any(|peer| peer.discarded.contains(id)))
        })
    }
}
