//! Writes of a key with siblings travel, and are recorded, as [deltas](qlab_causality::dotted): the new value
//! and its client's context. Whole states would make each write cost as much as all siblings.
//!
//! # Rules
//!
//! 1. Only a home makes deltas, and it sends them only to homes.
//! 2. A replica joins a delta only if it knows the earlier writes of that coordinator, or the delta replaces
//!    them. Otherwise it reports the *gap*, and the coordinator sends its present state. A replica also reports
//!    a gap if the delta would leave it with more than [`SIBLINGS_MAX`] dots beside its vector. So it does if it
//!    would hold more of that coordinator's values than a coordinator keeps: others have replaced some.
//! 3. A restart skips a recorded delta that has a gap.
//!
//! # Why it is safe
//!
//! Joining a delta has the effect of its client's put at this replica, with the coordinator's dot. So a value
//! is dropped only for a client that knew it. By rule 2, the vector comes to cover no dot whose value is
//! neither held nor replaced. An acknowledgement says that this write is durable, and the earlier ones of its
//! coordinator. That is all that quorums and the hints of a home need. Anti-entropy spreads the writes of other
//! coordinators once the key is idle.
//!
//! A recorded delta followed the state before it. If the journal has released that state, it has a later image
//! of the key, which replaces whatever the restart has made of the deltas.

use bytes::Bytes;
use qlab_causality::Dot;
use qlab_causality::dotted::{Context, SIBLINGS_MAX};
use qlab_kernel::{Effects, Lsn, NodeId, Time, mutant};

use super::content::{State, state_bytes};
use super::message::Step;
use super::operation::{Delta, Operation, Task};
use super::{Dynamo, SIBLINGS_BYTES_MAX};

impl Dynamo {
    /// The delta of a write that has made `state` from the one held; `None` if that state is sent instead.
    pub(super) fn delta_of(&self, key: &[u8], state: &State, dot: Dot, seen: &Context) -> Option<State> {
        if state.values().len() == 1 || !self.homes_of(key).contains(self.seat.me) {
            return None;
        }
        let delta = State::of(state.delta(dot, seen));
        // A write that has skipped dots has a gap even here.
        let follows = self.store.get(key)?.state.precedes(&delta);
        (follows && state_bytes(&delta) < state_bytes(state)).then_some(delta)
    }

    /// Returns the journal record of the state held afterwards; `None` if there is a gap.
    pub(super) fn absorb_delta(
        &mut self,
        now: Time,
        key: &Bytes,
        delta: State,
        effects: &mut Effects<Self>,
    ) -> Option<Lsn> {
        let (held, _, lsn) = self.held(key);
        if held.includes(&delta) {
            return Some(lsn);
        }
        if !mutant!(held.precedes(&delta), "dynamo: a delta is joined after a gap", true) {
            return None;
        }
        let ahead_max = held.ahead().len().max(SIBLINGS_MAX);
        let state = held.with_delta(&delta);
        if state.ahead().len() > ahead_max || self.exceeds_share(&state, &delta) {
            return None;
        }
        Some(self.hold(now, key, &state, delta, effects))
    }

    fn exceeds_share(&self, state: &State, delta: &State) -> bool {
        let Some((written, _)) = delta.dotted().next() else { return false };
        let of_writer = state.dotted().filter(|(dot, _)| dot.node == written.node);
        let (count, bytes) =
            of_writer.fold((0, 0), |(count, sum), (_, it)| (count + 1, sum + it.value_bytes()));
        count > SIBLINGS_MAX || count > 1 && bytes > SIBLINGS_BYTES_MAX / self.seat.members.len()
    }

    pub(super) fn replay_delta(&mut self, lsn: Lsn, key: &[u8], delta: &State) {
        let (held, ..) = self.held(key);
        if held.precedes(delta) {
            self.store.set(key, &held.with_delta(delta), lsn);
        }
    }

    /// A home lacks writes before the delta of this round. All deltas that are under way then fail, and one
    /// state repairs them all. So a write whose predecessor has had the same report repeats its delta, once,
    /// unless its value was replaced meanwhile.
    pub(super) fn on_gap(&mut self, home: NodeId, round: u64) {
        let delta_of = |round| match self.operations.get(round) {
            Some(Operation { task: Task::Store { delta, .. }, .. }) => delta.as_deref(),
            _ => None,
        };
        let follows_gap = |delta: &&Delta| {
            !delta.gaps.contains(home) && delta_of(delta.previous).is_some_and(|it| it.gaps.contains(home))
        };
        let repeated = delta_of(round).filter(follows_gap).map(|delta| delta.state.clone());
        let Some(Operation { key, task: Task::Store { delta, .. }, .. }) = self.operations.get_mut(round)
        else {
            return;
        };
        if let Some(delta) = delta {
            delta.gaps.insert(home);
        }
        let Some(entry) = self.store.get(key) else { return };
        let is_held =
            |delta: &State| delta.dotted().all(|(dot, _)| entry.state.dotted().any(|(held, _)| held == dot));
        let state = repeated.filter(is_held).unwrap_or_else(|| entry.state.clone());
        let (lsn, step) = (entry.lsn, Step::Store { round, key: key.clone(), state });
        self.send_after(lsn, home, step);
    }
}
