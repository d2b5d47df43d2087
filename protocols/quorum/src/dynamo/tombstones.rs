//! Removal of tombstones: step 6 of the safety argument. A home examines its tombstone twice, each time after a grace
//! period. Every other home must report that it holds the same tombstone or nothing. The stand-ins, which may keep an
//! older value as a hint, must hold nothing in the end. While a replica does not answer, the tombstone stays.

use std::collections::BTreeSet;

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};

use super::Dynamo;
use super::content::{State, is_tombstone};
use super::digest::Digest;
use super::operation::{Asked, Examination, Operation, Task};

/// Maximum number of tombstones that are examined at a time.
const TOMBSTONES_MAX: Knob = Knob { usual: 256, tiny: 1 };
/// Timers of tombstones, or hints for a home, beyond two for each key, from which obsolete ones are dropped.
pub(crate) const SPARE_TIMERS: usize = 16;

/// The end of a tombstone's grace period.
#[derive(Clone, Debug)]
pub(crate) struct Timer {
    pub(super) at: Time,
    key: Bytes,
    examination: Examination,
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
        let Timer { ref key, examination, .. } = *timer;
        let is_home = self.homes_of(key).contains(self.seat.me);
        let held = self.store.get_mut(key).filter(|entry| is_home && entry.digest == examination.deletion);
        let Some(entry) = held else { return };
        if matches!(examination.asked, Asked::All) {
            entry.is_hinted = false;
        }
        self.confirm_tombstone(now, key, examination, effects);
    }

    /// A replica has sent a state that changes nothing here. If it is a stand-in, it may hold nothing at both
    /// examinations, although it has sent copies of an older value in between.
    pub(super) fn note_hint(&mut self, from: NodeId, key: &[u8]) {
        if !self.homes_of(key).contains(from)
            && let Some(entry) = self.store.get_mut(key)
        {
            entry.is_hinted = is_tombstone(&entry.state);
        }
    }

    fn confirm_tombstone(
        &mut self,
        now: Time,
        key: &Bytes,
        examination: Examination,
        effects: &mut Effects<Self>,
    ) {
        let homes = self.homes_of(key);
        let asked = match examination.asked {
            Asked::All => self.seat.members,
            Asked::StandIns => self.seat.members.difference(homes),
            Asked::Homes => homes,
        };
        let others = asked.without(self.seat.me);
        let task = Task::ConfirmTombstone { examination, awaited: others };
        let round = self.begin(now, Operation { key: key.clone(), homes, client: None, task });
        others.iter().for_each(|peer| self.ask(peer, round, key));
        mutant!(UNHELD, { others.iter().for_each(|at| self.tombstone_confirmed(now, at, round, effects)) });
        if others.is_empty() {
            self.tombstone_confirmed(now, self.seat.me, round, effects);
        }
    }

    /// A replica holds the same tombstone.
    pub(super) fn tombstone_is_held(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        effects: &mut Effects<Self>,
    ) {
        let Some(Operation { task: Task::ConfirmTombstone { examination, .. }, .. }) =
            self.operations.get_mut(round)
        else {
            return;
        };
        match examination.asked {
            Asked::All => _ = examination.holders.insert(from),
            // Until it got the tombstone, it may have taken an older value and passed it on.
            Asked::Homes if !examination.holders.contains(from) => return self.examine_again(now, round),
            Asked::StandIns => return self.examine_again(now, round),
            Asked::Homes => {}
        }
        self.tombstone_confirmed(now, from, round, effects);
    }

    /// A replica holds no older value.
    pub(super) fn tombstone_confirmed(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        effects: &mut Effects<Self>,
    ) {
        let Some(Operation { key, task: Task::ConfirmTombstone { examination, awaited }, .. }) =
            self.operations.get_mut(round)
        else {
            return;
        };
        awaited.remove(from);
        if !awaited.is_empty() {
            return;
        }
        let (key, examination) = (key.clone(), *examination);
        match examination.asked {
            Asked::All => {
                self.operations.remove(round);
                self.set_timer(now, key, Examination { asked: Asked::StandIns, ..examination });
            }
            Asked::StandIns => {
                self.operations.remove(round);
                self.confirm_tombstone(
                    now,
                    &key,
                    Examination { asked: Asked::Homes, ..examination },
                    effects,
                );
            }
            Asked::Homes => self.remove_tombstone(now, round, &key, examination.deletion, effects),
        }
    }

    fn remove_tombstone(
        &mut self,
        now: Time,
        round: u64,
        key: &Bytes,
        deletion: Digest,
        effects: &mut Effects<Self>,
    ) {
        let is_unchanged = self
            .store
            .get(key)
            .is_some_and(|entry| entry.digest == deletion && entry.lsn <= self.durable && !entry.is_hinted);
        if is_unchanged {
            self.operations.remove(round);
            self.counts.buried += 1;
            self.forget(key, effects);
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
        if let Some(Operation { key, task: Task::ConfirmTombstone { examination, .. }, .. }) =
            self.operations.remove(round)
        {
            self.keep_tombstone(now, key, examination.deletion);
        }
    }

    /// Keeps a tombstone for a grace period.
    pub(super) fn keep_tombstone(&mut self, now: Time, key: Bytes, deletion: Digest) {
        self.set_timer(now, key, Examination { deletion, asked: Asked::All, holders: NodeSet::EMPTY });
    }

    fn set_timer(&mut self, now: Time, key: Bytes, examination: Examination) {
        if self.tombstones.len() >= 2 * self.store.len() + SPARE_TIMERS {
            // The examination would skip these. Keeping them would cost memory for every deletion of a grace period.
            let mut kept = BTreeSet::new();
            self.tombstones.retain(|Timer { key, examination, .. }| {
                self.store.get(key).is_some_and(|entry| entry.digest == examination.deletion)
                    && kept.insert(key.clone())
            });
        }
        self.tombstones.push_back(Timer { at: now + self.config.tombstone_grace, key, examination });
    }
}
