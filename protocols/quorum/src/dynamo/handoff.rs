//! Hinted handoff (DeCandia et al. 2007, §4.6): a state that a home has not acknowledged is sent to it again until it does.
//!
//! A home does this for the writes that it coordinated, and only until it restarts; anti-entropy finds the rest. A stand-in, or a
//! coordinator that is not a home of the key, keeps the state until every home holds it, also across restarts. Then it forgets the key.

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Time, mutant};
use qlab_parts::internal::ShortKey;

use super::Dynamo;
use super::message::Step;
use super::record::Record;
use super::store::Store;
use super::tombstones::SPARE_TIMERS;

/// Maximum number of keys that are handed off at a time.
const HANDOFFS_MAX: Knob = Knob { usual: 64, tiny: 1 };
/// Number of such batches in a retry interval.
const BATCHES_PER_INTERVAL: u32 = 4;

/// When the state of a key is sent again.
#[derive(Clone, Debug)]
pub(super) struct Timer {
    pub(super) at: Time,
    key: ShortKey,
    number: u64,
}

impl Timer {
    /// False once the key was forgotten, even if it is held again.
    fn is_valid(&self, store: &Store) -> bool {
        store.get(&self.key).is_some_and(|entry| entry.timer == Some(self.number))
    }
}

impl Dynamo {
    /// Called after a restart, and when a key changed other than by a write that this replica coordinates. A replica that is not
    /// a home of the key hands the new state off to all homes.
    pub(super) fn renew_handoff(&mut self, now: Time, key: &[u8]) {
        let (homes, me) = (self.homes_of(key), self.seat.me);
        let Some(entry) = self.store.get_mut(key) else { return };
        if !homes.contains(me) {
            entry.unacknowledged = homes;
        }
        if !entry.unacknowledged.is_empty() {
            entry.round = self.incarnation.next_round();
            self.schedule_handoff(now, key);
        }
    }

    /// Schedules the handoff of a key if some home has not acknowledged its state.
    pub(super) fn schedule_handoff(&mut self, now: Time, key: &[u8]) {
        let Some(entry) = self.store.get_mut(key) else { return };
        if entry.unacknowledged.is_empty() || entry.timer.is_some() {
            return;
        }
        self.handoff_timers += 1;
        entry.timer = Some(self.handoff_timers);
        if self.handoffs.len() >= 2 * self.store.len() + SPARE_TIMERS {
            // Keys of other homes are forgotten much faster than timers expire.
            self.handoffs.retain(|timer| timer.is_valid(&self.store));
        }
        let at = now + self.config.retry_interval;
        self.handoffs.push_back(Timer { at, key: ShortKey::from_slice(key), number: self.handoff_timers });
    }

    /// Hands off the next batch of keys that are due.
    pub(super) fn send_handoffs(&mut self, now: Time, effects: &mut Effects<Self>) {
        if now < self.handoffs_at {
            return;
        }
        for _ in 0..HANDOFFS_MAX.get() {
            let mut due = std::iter::from_fn(|| self.handoffs.pop_front_if(|timer| timer.at <= now));
            let Some(timer) = due.find(|timer| timer.is_valid(&self.store)) else { break };
            self.send_handoff(now, &Bytes::copy_from_slice(&timer.key), effects);
        }
        self.handoffs_at = now + self.config.retry_interval / BATCHES_PER_INTERVAL;
    }

    fn send_handoff(&mut self, now: Time, key: &Bytes, effects: &mut Effects<Self>) {
        let Some(entry) = self.store.get_mut(key) else { return };
        entry.timer = None;
        let (round, state, lsn, unacknowledged) =
            (entry.round, entry.state.clone(), entry.lsn, entry.unacknowledged);
        for peer in unacknowledged.iter() {
            self.counts.handoffs += 1;
            self.send_after(lsn, peer, Step::Store { round, key: key.clone(), state: state.clone() });
        }
        mutant!(DROPPED_HINTS, { crate::mutants::drop_hints(&mut self.store, key) });
        self.schedule_handoff(now, key);
        self.forget_if_handed_off(key, effects);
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
        self.forgotten.add(self.seat.me, &entry.state);
        let key = Bytes::copy_from_slice(&entry.key);
        self.rewriting.grew(key.len());
        effects.persist(Record::Forgotten { key: key.clone(), forgotten: self.forgotten });
        self.store.remove(&key);
    }
}
