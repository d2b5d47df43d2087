//! Removal of tombstones. A home removes a tombstone when its grace period is over and every other replica has reported that it
//! holds the same tombstone or nothing. Asking the homes is not enough: any replica may keep an older value as a hint.
//! The homes are asked a grace period later. Otherwise a hint could reach a home that has already answered. So while a stand-in does
//! not answer, different tombstones stay different.

use std::collections::BTreeSet;

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};

use super::Dynamo;
use super::content::State;
use super::digest::Digest;
use super::operation::{Operation, Task};

/// Maximum number of tombstones that are examined at a time.
const TOMBSTONES_MAX: Knob = Knob { usual: 256, tiny: 1 };
/// Timers of tombstones, or hints for a home, beyond two for each key, from which obsolete ones are dropped.
pub(crate) const SPARE_TIMERS: usize = 16;

/// The end of a tombstone's grace period.
#[derive(Clone, Debug)]
pub(crate) struct Timer {
    pub(super) at: Time,
    key: Bytes,
    deletion: Digest,
    /// Whether the stand-ins have agreed before this period.
    follows_stand_ins: bool,
}

impl Dynamo {
    /// Examines the tombstones whose grace period is over.
    pub(super) fn examine_tombstones(&mut self, now: Time, effects: &mut Effects<Self>) {
        for _ in 0..TOMBSTONES_MAX.get() {
            let Some(timer) = self.tombstones.pop_front_if(|timer| timer.at <= now) else { break };
            self.examine_tombstone(now, &timer, effects);
        }
    }

    fn examine_tombstone(&mut self, now: Time, timer: &Timer, effects: &mut Effects<Self>) {
        let Timer { ref key, deletion, follows_stand_ins, .. } = *timer;
        let homes = self.homes_of(key);
        let is_held = self.store.get(key).is_some_and(|entry| entry.digest == deletion);
        if !is_held || !homes.contains(self.seat.me) {
            return;
        }
        let stand_ins = self.seat.members.difference(homes);
        let asked = if stand_ins.is_empty() || follows_stand_ins { homes } else { stand_ins };
        self.confirm_tombstone(now, key, deletion, asked, effects);
    }

    /// Begins a round that asks either the stand-ins or the homes.
    fn confirm_tombstone(
        &mut self,
        now: Time,
        key: &Bytes,
        deletion: Digest,
        asked: NodeSet,
        effects: &mut Effects<Self>,
    ) {
        let others = asked.without(self.seat.me);
        let task = Task::ConfirmTombstone { deletion, asked, awaited: others };
        let operation = Operation { key: key.clone(), homes: self.homes_of(key), client: None, task };
        let round = self.begin(now, operation);
        others.iter().for_each(|peer| self.ask(peer, round, key));
        mutant!(UNHELD, { others.iter().for_each(|at| self.tombstone_confirmed(now, at, round, effects)) });
        if others.is_empty() {
            self.tombstone_confirmed(now, self.seat.me, round, effects);
        }
    }

    /// A replica holds the same tombstone, or nothing.
    pub(super) fn tombstone_confirmed(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        effects: &mut Effects<Self>,
    ) {
        let Some(Operation { key, homes, task: Task::ConfirmTombstone { deletion, asked, awaited }, .. }) =
            self.operations.get_mut(round)
        else {
            return;
        };
        awaited.remove(from);
        if !awaited.is_empty() {
            return;
        }
        let (key, homes, deletion) = (key.clone(), *homes, *deletion);
        if *asked != homes {
            self.operations.remove(round);
            return self.set_timer(now, key, deletion, true);
        }
        let is_unchanged =
            self.store.get(&key).is_some_and(|entry| entry.digest == deletion && entry.lsn <= self.durable);
        if is_unchanged {
            self.operations.remove(round);
            self.counts.buried += 1;
            self.forget(&key, effects);
        } else {
            self.examine_again(now, round);
        }
    }

    /// A peer holds a different state, which this replica joins to its own. Another home does the same when it examines its own
    /// tombstone. Nothing else would make two different tombstones equal, because Merkle trees do not contain them.
    pub(super) fn tombstone_differs(
        &mut self,
        now: Time,
        round: u64,
        state: &State,
        effects: &mut Effects<Self>,
    ) {
        let Some(operation) = self.operations.get(round) else { return };
        let (key, before) = (operation.key.clone(), self.held(&operation.key).1);
        self.absorb(now, &key, state.clone(), effects);
        if self.held(&key).1 == before {
            self.examine_again(now, round);
        } else {
            // The joined state is new. If it is a tombstone, it has a grace period of its own.
            self.operations.remove(round);
        }
    }

    /// Examines the tombstone again after another grace period: it cannot be removed yet.
    pub(super) fn examine_again(&mut self, now: Time, round: u64) {
        if let Some(Operation { key, task: Task::ConfirmTombstone { deletion, .. }, .. }) =
            self.operations.remove(round)
        {
            self.keep_tombstone(now, key, deletion);
        }
    }

    /// Keeps a tombstone for a grace period.
    pub(super) fn keep_tombstone(&mut self, now: Time, key: Bytes, deletion: Digest) {
        self.set_timer(now, key, deletion, false);
    }

    fn set_timer(&mut self, now: Time, key: Bytes, deletion: Digest, follows_stand_ins: bool) {
        if self.tombstones.len() >= 2 * self.store.len() + SPARE_TIMERS {
            // The examination would skip these. Keeping them would cost memory for every deletion of a grace period.
            let mut kept = BTreeSet::new();
            self.tombstones.retain(|Timer { key, deletion, .. }| {
                self.store.get(key).is_some_and(|entry| entry.digest == *deletion) && kept.insert(key.clone())
            });
        }
        self.tombstones.push_back(Timer {
            at: now + self.config.tombstone_grace,
            key,
            deletion,
            follows_stand_ins,
        });
    }
}
