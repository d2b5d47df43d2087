//! The role of a replica: it reports and stores states for coordinators.

use bytes::Bytes;
use qlab_kernel::eventual::{Holding, KeyTag, Version};
use qlab_kernel::{Effects, Lsn, NodeId, Time, mutant};

use super::Dynamo;
use super::content::{State, is_tombstone};
use super::digest::Digest;
use super::message::Step;
use super::record::{Record, item_bytes};

impl Dynamo {
    pub(super) fn on_ask(&mut self, from: NodeId, round: u64, key: &[u8], known: Digest) {
        let (step, lsn) = match self.store.get(key) {
            Some(entry) if entry.digest == known => (Step::Same { round }, entry.lsn),
            Some(entry) => (Step::Told { round, state: entry.state.clone() }, entry.lsn),
            None if known == Digest::default() => (Step::Same { round }, Lsn::ZERO),
            None => {
                // A tombstone must stay while a crash could restore a hint.
                let lsn = self.forgetting.get(key).copied().unwrap_or(Lsn::ZERO);
                (Step::Told { round, state: State::default() }, lsn)
            }
        };
        self.send_after(lsn, from, step);
    }

    pub(super) fn on_store(
        &mut self,
        now: Time,
        from: NodeId,
        (round, key): (u64, Bytes),
        state: State,
        effects: &mut Effects<Self>,
    ) {
        if state.context().is_empty()
            && !state.is_delta()
            && self.store.weight_bytes() >= self.config.limits.store_bytes_max
        {
            // See `full_homes`.
            return;
        }
        let (has_value, last_record) = (state.values().any(|it| !it.is_deletion()), effects.last());
        let lsn = if state.is_delta() {
            self.absorb_delta(now, &key, state, effects)
        } else {
            Some(self.absorb(now, &key, state, effects))
        };
        let Some(lsn) = lsn else {
            // Early: the report of a gap promises nothing.
            return self.outbox.early(from, Step::Told { round, state: State::default() });
        };
        if lsn <= last_record {
            self.note_hint(from, &key);
        }
        if has_value && lsn <= last_record {
            // Without a comparison, this is only a late copy.
            if self.differing.contains(from) {
                self.note_lag(from, &key, lsn);
            }
            self.tell_of_deletion(from, &key);
        }
        self.send_after(lsn, from, Step::Stored { round, key });
    }

    /// Answers a home's outdated value with the tombstone, if there is one. Anti-entropy sends none for the keys that do not fit into the
    /// list of a bucket. Like a read repair, this only spreads a durable state. A tombstone gets no such answer, so the exchange ends.
    fn tell_of_deletion(&mut self, to: NodeId, key: &Bytes) {
        if let Some(entry) = self.store.get(key)
            && is_tombstone(&entry.state)
            && self.homes_of(key).contains(to)
        {
            let (lsn, state, round) = (entry.lsn, entry.state.clone(), self.incarnation.next_round());
            self.send_after(lsn, to, Step::Store { round, key: key.clone(), state });
        }
    }

    /// Joins the state of another replica to the one held. Returns the journal record of the state held afterwards.
    pub(super) fn absorb(
        &mut self,
        now: Time,
        key: &Bytes,
        mut state: State,
        effects: &mut Effects<Self>,
    ) -> Lsn {
        match self.store.get(key) {
            Some(entry) if entry.state.includes(&state) => return entry.lsn,
            Some(entry) => state.join(&entry.state),
            None if state.context().is_empty() => return Lsn::ZERO,
            None => {}
        }
        self.config.conflicts.resolve(&mut state);
        let lsn = self.hold(now, key, &state, state.clone(), effects);
        self.renew_handoff(now, key);
        lsn
    }

    /// Replaces the state held for a key. `recorded` is that state, or the delta that leads to it. Returns its
    /// journal record.
    pub(super) fn hold(
        &mut self,
        now: Time,
        key: &Bytes,
        state: &State,
        recorded: State,
        effects: &mut Effects<Self>,
    ) -> Lsn {
        self.rewriting.grew(item_bytes(key, &recorded));
        let digest = self.store.set(key, state, effects.last().next()).digest;
        if is_tombstone(state) {
            // Copied, because a slice would keep the whole received frame in memory for the grace period.
            self.keep_tombstone(now, Bytes::copy_from_slice(key), digest);
        }
        self.report_holding(key, state, effects);
        effects.persist(Record::Held { key: key.clone(), state: recorded })
    }

    /// Tells observers which writes of a key this replica reflects, if it is a home of the key.
    fn report_holding(&self, key: &[u8], state: &State, effects: &mut Effects<Self>) {
        let is_home = self.homes_of(key).contains(self.seat.me);
        let key = KeyTag::of(key);
        for writer in self.seat.members.iter().take(if is_home { state.context().len() } else { 0 }) {
            let version = Version { writer, count: state.context().get(writer) };
            effects.holds(Holding { key, version });
        }
    }

    /// The state held for a key, its digest, and its journal record.
    pub(super) fn held(&self, key: &[u8]) -> (State, Digest, Lsn) {
        let entry = self.store.get(key);
        entry.map_or_else(Default::default, |entry| (entry.state.clone(), entry.digest, entry.lsn))
    }

    /// Sends a step that reports or contains a state once the state's record `lsn` is durable.
    pub(super) fn send_after(&mut self, lsn: Lsn, to: NodeId, step: Step) {
        mutant!("dynamo: a replica reports a state before it is durable", lsn = Lsn::ZERO);
        if lsn <= self.durable {
            // Early: the record is durable.
            self.outbox.early(to, step);
        } else {
            self.outbox.gated(to, step);
        }
    }
}
