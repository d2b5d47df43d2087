//! Writes: the coordinator gives each write a dot and stores the new state on all homes, W of which must hold it.

use std::time::Duration;

use bytes::Bytes;
use qlab_causality::context::{dot_number, version_of};
use qlab_causality::dotted::{Context, SIBLINGS_MAX};
use qlab_causality::{Dot, HybridClock, HybridTime};
use qlab_kernel::command::FULL;
use qlab_kernel::eventual::Version;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Outcome, ReplyBody, Time, mutant};
use qlab_parts::own_sessions::Client;

use super::content::{Content, State};
use super::coordinator::counted;
use super::message::Step;
use super::operation::{Delta, Operation, Task, Write};
use super::{Conflicts, Dynamo, SIBLINGS_BYTES_MAX};

const SIBLINGS_KNOB: Knob = Knob { usual: SIBLINGS_MAX, tiny: 3 };

impl Dynamo {
    /// The outcome that a write will have here. The error is `FULL`: the values that its client has not read leave no room for
    /// another one.
    pub(super) fn expected_outcome(&self, key: &[u8], write: &Write) -> Result<Outcome, Outcome> {
        let Write { seen, value, outcome } = write;
        let value_bytes = value.as_ref().map_or(0, Bytes::len);
        let Some(entry) = self.store.get(key) else { return Ok(*outcome) };
        if self.config.conflicts == Conflicts::LastWriterWins {
            return Ok(*outcome);
        }
        let unread = entry.state.dotted().filter(|(dot, _)| !seen.covers(*dot));
        let (count, unread_bytes) =
            unread.fold((0, 0), |(count, sum), (_, content)| (count + 1, sum + content.value_bytes()));
        let is_full = count >= SIBLINGS_KNOB.get()
            || count > 0 && unread_bytes + value_bytes > SIBLINGS_BYTES_MAX / self.seat.members.len();
        if is_full { Err(Outcome::of(FULL)) } else { Ok(*outcome) }
    }

    pub(super) fn begin_write(
        &mut self,
        now: Time,
        client: Client,
        key: Bytes,
        write: Write,
        effects: &mut Effects<Self>,
    ) {
        self.counts.writes += 1;
        let homes = self.homes_of(&key);
        if homes.contains(self.seat.me) {
            self.write(now, client, key, write, effects);
            return;
        }
        // This replica may have forgotten the dots of its earlier writes to the key. Every home knows them, so one is asked first.
        *self.learning.entry(key.clone()).or_default() += 1;
        let task = Task::Learn(write);
        let round = self.begin(now, Operation { key: key.clone(), homes, client: Some(client), task });
        let first = self.ring.homes_in_order(&key).next();
        self.ask(first.expect("every key has a home"), round, &key);
    }

    /// Adds a write to the state held here. That state and `forgotten` cover all dots that this replica has given for the key.
    fn write(&mut self, now: Time, client: Client, key: Bytes, write: Write, effects: &mut Effects<Self>) {
        let Write { seen, value, outcome } = write;
        let mut state = self.store.get(&key).map(|entry| entry.state.clone()).unwrap_or_default();
        let mut last = state.last_written_at();
        if state.context().get(self.seat.me) <= self.forgotten.dot {
            // This replica may have forgotten the key, even if it never wrote the key itself.
            mutant!(state.skip(self.seat.me, self.forgotten.dot), REUSED_DOTS, ());
            mutant!(last = last.max(self.forgotten.written_at), OLDER_THAN_TOMBSTONE, ());
        }
        let seen = match self.config.conflicts {
            Conflicts::Siblings => {
                mutant!(seen, REPLACES_UNREAD, Context::new(state.context().clone(), []))
            }
            Conflicts::LastWriterWins => Context::default(),
        };
        let written_at = self.timestamp(last);
        mutant!(CLOCK_FROM_ZERO, written_at = HybridTime { physical_ns: now.0, counter: 0 });
        let content = Content { written_at, value };
        let dot =
            state.write(self.seat.me, &seen, content).expect("`expected_outcome` checked that there is room");
        let outcome = Outcome { number: dot_number(dot), ..outcome };
        self.config.conflicts.resolve(&mut state);
        let delta = self.delta_of(&key, &state, dot, &seen);
        let round = self.store_at_homes(now, client, key, (state, delta), outcome, effects);
        self.progress_store(round, effects);
    }

    /// The timestamp of a write: the reading of the wall clock, or the next timestamp above `last` if the clock is not ahead of it.
    /// This is a hybrid logical clock for each key, whose last reading is in the store. So neither a wrong clock nor a restart
    /// makes a write older than the values that its coordinator holds or has forgotten.
    fn timestamp(&self, last: HybridTime) -> HybridTime {
        mutant!(WALL_CLOCK, { return HybridTime { physical_ns: self.wall.0, counter: 0 } });
        let mut clock = HybridClock::new(Duration::MAX);
        clock.receive(self.wall.0, last).expect("the clock accepts timestamps of any distance")
    }

    /// Stores a state here and sends it, or its delta, to all other homes. Returns the round.
    fn store_at_homes(
        &mut self,
        now: Time,
        client: Client,
        key: Bytes,
        (state, delta): (State, Option<State>),
        outcome: Outcome,
        effects: &mut Effects<Self>,
    ) -> u64 {
        let (me, homes) = (self.seat.me, self.homes_of(&key));
        let sent = delta.as_ref().unwrap_or(&state).clone();
        let delta = delta.map(|state| {
            let previous = self.store.get(&key).expect("a delta follows a state that is held").round;
            Box::new(Delta { state, previous, gaps: NodeSet::EMPTY })
        });
        let lsn = self.hold(now, &key, &state, sent.clone(), effects);
        let task = Task::Store { state, delta, holders: NodeSet::EMPTY, outcome };
        let round = self.begin(now, Operation { key: key.clone(), homes, client: Some(client), task });
        if let Some(entry) = self.store.get_mut(&key) {
            entry.unacknowledged = homes.without(me);
            (entry.round, entry.sent_at) = (round, Some(now));
        }
        for home in homes.without(me).iter() {
            // Gated: the dot must be durable first, or it could be given to another write after a crash.
            self.send_after(lsn, home, Step::Store { round, key: key.clone(), state: sent.clone() });
        }
        if lsn <= self.durable {
            self.add_holder(round, self.seat.me);
        } else {
            self.own.push_back((lsn, round));
        }
        round
    }

    /// Continues the operations that waited for records of this replica which are durable now.
    pub(super) fn process_own_answers(&mut self, now: Time, effects: &mut Effects<Self>) {
        while let Some((_, round)) = self.own.pop_front_if(|(lsn, _)| *lsn <= self.durable) {
            match self.operations.get(round).map(|operation| &operation.task) {
                Some(Task::Store { .. }) => {
                    self.add_holder(round, self.seat.me);
                    self.progress_store(round, effects);
                }
                Some(Task::Read(_)) => self.on_same(now, self.seat.me, round, effects),
                Some(Task::Learn(_) | Task::ConfirmTombstone { .. }) | None => {}
            }
        }
    }

    fn add_holder(&mut self, round: u64, holder: NodeId) {
        if let Some(Operation { task: Task::Store { holders, .. }, .. }) = self.operations.get_mut(round) {
            holders.insert(holder);
        }
    }

    pub(super) fn on_stored(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        key: &[u8],
        effects: &mut Effects<Self>,
    ) {
        self.pacing.stored_at = now;
        self.renew_credit(round);
        self.hints[usize::from(from.0)].acknowledge(now, round);
        self.add_holder(round, from);
        self.progress_store(round, effects);
        if let Some(entry) = self.store.get_mut(key).filter(|entry| entry.round == round) {
            entry.unacknowledged.remove(from);
            self.forget_if_handed_off(key, effects);
        }
    }

    /// Acknowledges the write when a write quorum holds it. Ends the operation when all homes do.
    pub(super) fn progress_store(&mut self, round: u64, effects: &mut Effects<Self>) {
        let Some(operation) = self.operations.get_mut(round) else { return };
        let Task::Store { holders, outcome, .. } = &operation.task else { return };
        let (held, outcome, homes) = (*holders, *outcome, operation.homes);
        let enough =
            mutant!(self.quorums.write, "dynamo: a write quorum lacks one replica", self.quorums.write - 1);
        if counted(held, homes, self.config.sloppy) >= enough
            && let Some(client) = operation.client.take()
        {
            self.sessions.complete_with(client, outcome);
            // Early: a write quorum holds the write durably, whether this replica does or not.
            effects.reply_early(client.0, client.1, ReplyBody::Written(outcome));
        }
        if operation.client.is_none() && homes.iter().all(|home| held.contains(home)) {
            // No handoff is needed. A later state of the key has an operation or a hint of its own.
            self.operations.remove(round);
        }
    }

    /// Before a write is sent again, it takes the present state: its value or a sibling may have been deleted, and a
    /// home may have removed the tombstone already. If this replica has done so too, the write ends.
    pub(super) fn refresh_store(&mut self, round: u64, effects: &mut Effects<Self>) {
        let Some(Operation { key, homes, client, task: Task::Store { state, delta, outcome, .. } }) =
            self.operations.get_mut(round)
        else {
            return;
        };
        let Version { writer: node, count } = version_of(outcome.number);
        let dot = Dot { node, count };
        match self.store.get(key).map(|entry| &entry.state).filter(|held| held.knows(dot)) {
            Some(held) => {
                *state = held.clone();
                if held.dotted().all(|(other, _)| other != dot) {
                    *delta = None;
                }
            }
            None => {
                // Outside the homes, a key is forgotten once all homes hold it.
                let outcome = if homes.contains(node) { Outcome::of(Outcome::EXPIRED) } else { *outcome };
                let client = client.expect("only a write whose client waits is sent again");
                self.operations.remove(round);
                self.sessions.complete_with(client, outcome);
                // Early: the outcome is unknown, or durable at all homes.
                effects.reply_early(client.0, client.1, ReplyBody::Written(outcome));
            }
        }
    }

    /// Ends a write. Homes that have not acknowledged it receive it through hinted handoff.
    pub(super) fn end_store(&mut self, now: Time, round: u64) {
        if let Some(operation) = self.operations.remove(round) {
            self.schedule_handoff(now, &operation.key);
        }
    }

    /// A home has reported its state, so the write can take place. If its siblings leave no room, it is answered `FULL`, as at a home:
    /// it has no dot yet, so it never takes effect.
    pub(super) fn continue_write(
        &mut self,
        now: Time,
        round: u64,
        state: &State,
        effects: &mut Effects<Self>,
    ) {
        let Some(key) = self.operations.get(round).map(|operation| operation.key.clone()) else { return };
        self.absorb(now, &key, state.clone(), effects);
        let Some(Operation { client: Some(client), task: Task::Learn(write), .. }) =
            self.operations.get(round)
        else {
            return;
        };
        let (client, write) = (*client, write.clone());
        self.operations.remove(round);
        self.end_learning(&key);
        // The tombstone of an unknown key frees nothing.
        let lacks_room = write.value.is_none() && self.store.get(&key).is_none() && !self.has_credit(&key);
        let expected = if lacks_room { Err(Outcome::of(FULL)) } else { self.expected_outcome(&key, &write) };
        let Err(full) = expected else {
            self.spend_credit(&key, write.value.as_ref().map_or(0, Bytes::len));
            return self.write(now, client, key, write, effects);
        };
        self.sessions.complete_with(client, full);
        // Early: a rejected write has no effect, now or after a crash.
        effects.reply_early(client.0, client.1, ReplyBody::Written(full));
        self.forget_if_handed_off(&key, effects);
    }

    fn end_learning(&mut self, key: &[u8]) {
        if let Some(learning) = self.learning.get_mut(key) {
            *learning -= 1;
            if *learning == 0 {
                self.learning.remove(key);
            }
        }
    }
}
