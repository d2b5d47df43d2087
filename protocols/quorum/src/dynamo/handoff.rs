//! Hinted handoff (DeCandia et al. 2007, §4.6): a state that a home has not acknowledged is sent to it again until it does.
//!
//! A home does this for the writes that it coordinated, and only until it restarts; anti-entropy finds the rest. A stand-in, or a
//! coordinator that is not a home of the key, keeps the state until every home holds it, also across restarts. Then it forgets the key.
//!
//! Each home has a queue of *hints*: the keys that it may lack. Anti-entropy adds to the same queue. A hint
//! is due when [`qlab_kernel::path`] allows another copy of the last state sent. Due hints leave in batches
//! of a [`BulkWindow`], so acknowledgements set their pace. A silent home gets only the smallest batch.
//!
//! Safety does not depend on when a hint leaves: it carries the current state, and only the acknowledgement
//! of a key's current round counts. For progress, a key that a home has not acknowledged is always in its
//! queue, in its batch, or in a write, which queues the key when it ends. Each hint becomes due after a
//! bounded time on a working connection, and each batch is acknowledged or returns to the queue.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use qlab_kernel::path::Path;
use qlab_kernel::{Effects, NodeId, Time, mutant};
use qlab_parts::bulk_window::BulkWindow;
use qlab_parts::copies::ShortKey;
use qlab_parts::hash_maps::HashSet;
use qlab_parts::steps::Step as _;

use super::Dynamo;
use super::message::Step;
use super::record::Record;
use super::store::Store;
use super::tombstones::SPARE_TIMERS;

/// How often in a retry interval a replica looks whether hints have become due.
const CHECKS_PER_INTERVAL: u32 = 4;

/// The hints for one home.
#[derive(Clone, Debug, Default)]
pub(super) struct Hints {
    /// The queue, and the set of its keys.
    waiting: VecDeque<Hint>,
    keys: HashSet<ShortKey>,
    /// How many hints in the queue come from anti-entropy.
    differences: usize,
    /// The keys of the batch that are not acknowledged, by round.
    in_flight: BTreeMap<u64, ShortKey>,
    window: BulkWindow,
    /// When to look at the queue and the batch again; `None` if both are empty.
    pub(super) check_at: Option<Time>,
}

#[derive(Clone, Debug)]
struct Hint {
    key: ShortKey,
    not_before: Time,
    is_difference: bool,
}

impl Hints {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether states that anti-entropy has found may still be unacknowledged.
    pub(super) fn is_repairing(&self) -> bool {
        self.differences > 0 || !self.in_flight.is_empty()
    }

    /// The home has acknowledged the state of this round.
    pub(super) fn acknowledge(&mut self, now: Time, round: u64) {
        if self.in_flight.remove(&round).is_some() && self.in_flight.is_empty() {
            self.window.acknowledge(now);
            self.check_at = Some(now);
        }
    }

    fn push(&mut self, hint: Hint, home: NodeId, store: &Store) {
        if self.waiting.len() >= 2 * store.len() + SPARE_TIMERS {
            // Keys of other homes are forgotten much faster than hints become due.
            for old in std::mem::take(&mut self.waiting) {
                self.forget(&old);
                if store.get(&old.key).is_some_and(|entry| entry.unacknowledged.contains(home)) {
                    self.push(old, home, store);
                }
            }
        }
        if self.keys.insert(hint.key.clone()) {
            self.check_at = Some(self.check_at.map_or(hint.not_before, |at| at.min(hint.not_before)));
            self.differences += usize::from(hint.is_difference);
            self.waiting.push_back(hint);
        }
    }

    fn pop(&mut self) -> Option<Hint> {
        self.waiting.pop_front().inspect(|hint| self.forget(hint))
    }

    fn forget(&mut self, hint: &Hint) {
        self.keys.remove(&hint.key);
        self.differences -= usize::from(hint.is_difference);
    }
}

impl Dynamo {
    /// Called after a restart, and when a key changed other than by a write that this replica coordinates. A
    /// replica that is not a home of the key hands the new state off to all homes.
    pub(super) fn renew_handoff(&mut self, now: Time, key: &[u8]) {
        let homes = self.homes_of(key);
        if homes.contains(self.seat.me) {
            return;
        }
        let Some(entry) = self.store.get_mut(key) else { return };
        (entry.unacknowledged, entry.round, entry.sent_at) = (homes, self.incarnation.next_round(), None);
        self.schedule_handoff(now + self.config.retry_interval, key);
    }

    /// Queues a key for each home that has not acknowledged its state.
    pub(super) fn schedule_handoff(&mut self, not_before: Time, key: &[u8]) {
        let Some(entry) = self.store.get(key) else { return };
        for home in entry.unacknowledged.iter() {
            let hint = Hint { key: ShortKey::from_slice(key), not_before, is_difference: false };
            self.hints[usize::from(home.0)].push(hint, home, &self.store);
        }
    }

    /// Queues a key whose state differs at another home. Returns false if a hint or a write is under way.
    pub(super) fn hand_off_difference(&mut self, now: Time, home: NodeId, key: ShortKey) -> bool {
        let Some(entry) = self.store.get_mut(&key) else { return false };
        if entry.unacknowledged.contains(home) || self.operations.contains(entry.round) {
            return false;
        }
        entry.unacknowledged.insert(home);
        if entry.unacknowledged.len() == 1 {
            entry.round = self.incarnation.next_round();
        }
        entry.sent_at = None;
        let hint = Hint { key, not_before: now, is_difference: true };
        self.hints[usize::from(home.0)].push(hint, home, &self.store);
        true
    }

    /// Sends each home its next batch, if the last one is acknowledged or lost.
    pub(super) fn send_handoffs(&mut self, now: Time, effects: &mut Effects<Self>) {
        for home in self.seat.peers().iter() {
            let (hints, interval) = (&mut self.hints[usize::from(home.0)], self.config.retry_interval);
            if hints.check_at.is_none_or(|at| now < at) {
                continue;
            }
            let path = effects.path(home);
            if hints.window.sent_at().is_some_and(|sent_at| path.is_resend_due(now, sent_at, interval)) {
                hints.window.lose();
                for key in std::mem::take(&mut hints.in_flight).into_values() {
                    hints.push(Hint { key, not_before: now, is_difference: false }, home, &self.store);
                }
            }
            if hints.in_flight.is_empty() && path.is_connected {
                self.send_batch(now, home, path, effects);
            }
            let hints = &mut self.hints[usize::from(home.0)];
            let is_done = hints.waiting.is_empty() && hints.in_flight.is_empty();
            hints.check_at = (!is_done).then(|| now + interval / CHECKS_PER_INTERVAL);
        }
    }

    fn send_batch(&mut self, now: Time, home: NodeId, path: Path, effects: &mut Effects<Self>) {
        loop {
            let hints = &mut self.hints[usize::from(home.0)];
            let Some(hint) = hints.waiting.front().filter(|_| hints.window.has_room()) else { return };
            let lacked = self.store.get(&hint.key).filter(|entry| entry.unacknowledged.contains(home));
            // A write in progress sends the state itself.
            let Some(entry) = lacked.filter(|entry| !self.operations.contains(entry.round)) else {
                hints.pop();
                continue;
            };
            let is_due = |sent_at| path.is_resend_due(now, sent_at, self.config.retry_interval);
            if now < hint.not_before || !entry.sent_at.is_none_or(is_due) {
                return;
            }
            let Some(Hint { key, is_difference, .. }) = hints.pop() else { return };
            let (round, lsn) = (entry.round, entry.lsn);
            let step = Step::Store { round, key: Bytes::copy_from_slice(&key), state: entry.state.clone() };
            hints.window.push(now, step.bytes_max());
            hints.in_flight.insert(round, key.clone());
            if is_difference {
                self.counts.exchanged += 1;
            } else {
                self.counts.handoffs += 1;
            }
            self.send_after(lsn, home, step);
            mutant!(DROPPED_HINTS, { crate::mutants::drop_hints(&mut self.store, &key) });
            self.forget_if_handed_off(&key, effects);
        }
    }

    /// Forgets a key that this replica is not a home of, once all homes hold its state. The key stays while a write here learns
    /// its state from a home: the answer on its way may be older than the state that would be forgotten.
    pub(super) fn forget_if_handed_off(&mut self, key: &[u8], effects: &mut Effects<Self>) {
        if !self.homes_of(key).contains(self.seat.me)
            && self.store.get(key).is_some_and(|entry| entry.unacknowledged.is_empty())
            && !self.learning.contains_key(key)
        {
            self.forget(key, effects);
            self.forgetting.insert(Bytes::copy_from_slice(key), effects.last());
        }
    }

    /// Forgets a key, except for upper bounds of its dots and timestamps.
    pub(super) fn forget(&mut self, key: &[u8], effects: &mut Effects<Self>) {
        let Some(entry) = self.store.get(key) else { return };
        self.forgotten.add(self.seat.me, &entry.state, effects.last());
        let key = Bytes::copy_from_slice(&entry.key);
        self.rewriting.grew(key.len());
        effects.persist(Record::Forgotten { key: key.clone(), forgotten: self.forgotten });
        self.store.remove(&key);
    }
}
