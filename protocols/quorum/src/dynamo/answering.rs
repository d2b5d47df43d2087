//! Answers to reads. They wait while their client's connection is full.
//!
//! A small read can return hundreds of siblings, so the host cannot tell from the requests how much it may read. A waiting answer
//! keeps the state that its read has found, which shares its values with the store. It is encoded when it leaves.
//!
//! To a client, the wait is a delay in the network, so no guarantee depends on it. The read stays in progress, so a retry joins it.
//!
//! A client that reads no answers must not take the replica's memory or its room for commands. So each client has a limit, beyond
//! which its answers are lost.

use std::collections::{BTreeMap, VecDeque};

use qlab_kernel::command::{ABSENT, FOUND};
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, ReplyBody, Sequence, SessionId, Time};
use qlab_parts::coordinator::COMMANDS_IN_PROGRESS_MAX;
use qlab_parts::own_sessions::Client;

use super::content::{State, state_bytes};
use super::{Dynamo, envelope};

/// Bytes from which the answers of a burst wait for the next one. That is far less than a connection's queue holds.
const BURST_BYTES_MAX: Knob = Knob { usual: 4 << 20, tiny: 500 };
/// The weight of one client's waiting answers. An answer weighs its bytes, although it shares them with others.
const CLIENT_WEIGHT_MAX: usize = 4 << 30;
/// The least weight, with which one client can have a quarter of the commands in progress.
const WEIGHT_MIN: usize = CLIENT_WEIGHT_MAX / (COMMANDS_IN_PROGRESS_MAX / 4);

#[derive(Clone, Debug, Default)]
pub(super) struct Answers {
    /// In the order in which the reads of a session have ended.
    waiting: BTreeMap<SessionId, VecDeque<(Sequence, State)>>,
    /// The sessions in `waiting`, in the order of their turns.
    turns: VecDeque<SessionId>,
    /// By the owner of the sessions.
    weights: BTreeMap<u16, usize>,
    burst_bytes: usize,
    /// The answers that wait for a full connection. They must not keep the host from reading other connections.
    pub(super) backed_up: usize,
    /// When further answers can leave; `None` if all wait for a full connection.
    pub(super) due_at: Option<Time>,
}

impl Answers {
    pub(super) fn len(&self) -> usize {
        self.waiting.values().map(VecDeque::len).sum()
    }
}

impl Dynamo {
    pub(super) fn answer(&mut self, client: Client, state: State, effects: &mut Effects<Self>) {
        let ((session, sequence), answers) = (client, &mut self.answers);
        let is_first = !answers.waiting.contains_key(&session);
        if is_first && answers.burst_bytes < BURST_BYTES_MAX.get() && !effects.is_backed_up(session) {
            return self.send_answer(client, &state, effects);
        }
        let client_weight = answers.weights.entry(session.owner()).or_default();
        if *client_weight >= CLIENT_WEIGHT_MAX {
            return self.sessions.complete(client);
        }
        *client_weight += weight(&state);
        answers.waiting.entry(session).or_default().push_back((sequence, state));
        if is_first {
            answers.turns.push_back(session);
        }
    }

    /// Ends a burst. The sessions whose connections have room take turns, with one answer each.
    pub(super) fn send_waiting_answers(&mut self, now: Time, effects: &mut Effects<Self>) {
        let backed_up =
            Vec::from_iter(self.answers.turns.iter().copied().filter(|it| effects.is_backed_up(*it)));
        self.answers.turns.retain(|session| !effects.is_backed_up(*session));
        // The answers that did not wait have a limit of their own, so they cannot starve these.
        self.answers.burst_bytes = 0;
        while self.answers.burst_bytes < BURST_BYTES_MAX.get()
            && let Some(session) = self.answers.turns.pop_front()
        {
            let waiting = self.answers.waiting.get_mut(&session).expect("a session with a turn waits");
            let (sequence, state) = waiting.pop_front().expect("an empty queue is removed");
            if waiting.is_empty() {
                self.answers.waiting.remove(&session);
            } else {
                self.answers.turns.push_back(session);
            }
            self.answers.weights.entry(session.owner()).and_modify(|sum| *sum -= weight(&state));
            self.send_answer((session, sequence), &state, effects);
        }
        let answers = &mut self.answers;
        answers.burst_bytes = 0;
        answers.due_at = (!answers.turns.is_empty()).then_some(now);
        answers.backed_up = backed_up.iter().map(|session| answers.waiting[session].len()).sum();
        answers.turns.extend(backed_up);
    }

    fn send_answer(&mut self, client: Client, state: &State, effects: &mut Effects<Self>) {
        let siblings = state.values().filter(|content| !content.is_deletion()).count();
        self.counts.siblings += siblings as u64;
        self.sessions.complete(client);
        let value = envelope::reading(state, &mut self.scratch);
        self.answers.burst_bytes += value.len();
        let status = if siblings > 0 { FOUND } else { ABSENT };
        // Early: the state is durable on the replicas that reported it.
        effects.reply_early(client.0, client.1, ReplyBody::Found { status, value });
    }
}

fn weight(state: &State) -> usize {
    state_bytes(state).max(WEIGHT_MIN)
}
