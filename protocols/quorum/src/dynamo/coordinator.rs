//! The coordinator: every replica executes the requests that it receives, with a quorum of answers (DeCandia et al. 2007, §4.5).
//! This module passes answers to the operations in progress and sends their requests again.

use bytes::Bytes;
use qlab_kernel::{Effects, Lsn, NodeId, NodeSet, Time};
use qlab_parts::alarms::Alarm;

use super::Dynamo;
use super::content::State;
use super::digest::Digest;
use super::message::Step;
use super::operation::{Operation, Task};

impl Dynamo {
    /// Begins an operation. Returns its round.
    pub(super) fn begin(&mut self, now: Time, operation: Operation) -> u64 {
        let round = self.incarnation.next_round();
        self.operations.insert(round, operation);
        self.alarms.set(now, round);
        round
    }

    pub(super) fn ask(&mut self, peer: NodeId, round: u64, key: &Bytes) {
        let known = match self.operations.get(round).map(|operation| &operation.task) {
            Some(Task::Read(read)) => read.known,
            Some(Task::ConfirmTombstone { examination, .. }) => examination.deletion,
            _ => Digest::default(),
        };
        // Early: a request promises nothing.
        self.outbox.early(peer, Step::Ask { round, key: key.clone(), known });
    }

    pub(super) fn on_same(&mut self, now: Time, from: NodeId, round: u64, effects: &mut Effects<Self>) {
        let Some(operation) = self.operations.get_mut(round) else { return };
        match &mut operation.task {
            Task::Read(read) => {
                read.add_same_report(from);
                self.progress_read(now, round, effects);
            }
            Task::Learn(_) => self.continue_write(now, round, &State::default(), effects),
            Task::ConfirmTombstone { .. } => self.tombstone_is_held(now, from, round, effects),
            Task::Store { .. } => {}
        }
    }

    pub(super) fn on_state(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        state: &State,
        effects: &mut Effects<Self>,
    ) {
        let Some(operation) = self.operations.get_mut(round) else { return };
        match &mut operation.task {
            Task::Read(read) => {
                let is_absent = state.context().is_empty();
                let digest = if is_absent { Digest::default() } else { Digest::of(&operation.key, state) };
                read.add_report(from, digest, state);
                self.progress_read(now, round, effects);
            }
            Task::Learn(_) => self.continue_write(now, round, state, effects),
            // The peer holds nothing, so it holds no older value.
            Task::ConfirmTombstone { .. } if state.context().is_empty() => {
                self.tombstone_confirmed(now, from, round, effects)
            }
            Task::ConfirmTombstone { .. } => self.tombstone_differs(now, round, state, effects),
            Task::Store { .. } => self.on_gap(from, round),
        }
    }

    /// Handles operations whose timers have expired. Those without a waiting client end; the others send their requests again.
    pub(super) fn check_timeouts(&mut self, now: Time, effects: &mut Effects<Self>) {
        while let Some(alarm) = self.alarms.take_due(now) {
            let round = alarm.round;
            let Some(operation) = self.operations.get(round) else { continue };
            match &operation.task {
                Task::Store { .. } if operation.client.is_none() => self.end_store(now, round),
                Task::Read(_) if operation.client.is_none() => self.end_read(now, round, effects),
                Task::ConfirmTombstone { .. } => self.examine_again(now, round),
                _ => self.resend(now, alarm, effects),
            }
        }
    }

    /// Sends the request again where it may be lost, and to the replicas that were not asked at first.
    fn resend(&mut self, now: Time, alarm: Alarm, effects: &mut Effects<Self>) {
        let round = alarm.round;
        self.refresh_store(round, effects);
        let Some(operation) = self.operations.get_mut(round) else { return };
        let (key, homes) = (operation.key.clone(), operation.homes);
        let stand_ins: NodeSet = self.ring.stand_ins(&key).filter(|_| self.config.sloppy).collect();
        let all = homes.union(stand_ins);
        let (first_asked, awaited, state) = match &mut operation.task {
            Task::Read(read) => {
                (std::mem::replace(&mut read.asked, all), all.difference(read.answered()), None)
            }
            Task::Store { holders, state, delta, .. } => {
                let for_homes = delta.as_ref().map_or(&*state, |delta| &delta.state).clone();
                (homes, all.difference(*holders), Some((for_homes, state.clone())))
            }
            Task::Learn(_) | Task::ConfirmTombstone { .. } => {
                (self.ring.homes_in_order(&key).take(1).collect(), homes, None)
            }
        };
        let awaited = awaited.without(self.seat.me);
        let unasked = if alarm.is_first() { awaited.difference(first_asked) } else { NodeSet::EMPTY };
        let due = self.alarms.repeat(now, alarm, awaited, unasked, effects);
        self.counts.repeats += u64::from(!due.is_empty());
        let lsn = self.store.get(&key).map_or(Lsn::ZERO, |entry| entry.lsn);
        for peer in due.iter() {
            match &state {
                Some((for_homes, whole)) => {
                    let state = if homes.contains(peer) { for_homes } else { whole };
                    let step = Step::Store { round, key: key.clone(), state: state.clone() };
                    self.send_after(lsn, peer, step);
                }
                None => self.ask(peer, round, &key),
            }
        }
    }
}

/// Number of `nodes` that count for a quorum: all of them if it is sloppy, otherwise only homes.
pub(super) fn counted(nodes: NodeSet, homes: NodeSet, sloppy: bool) -> usize {
    if sloppy { nodes.len() } else { nodes.iter().filter(|node| homes.contains(*node)).count() }
}
