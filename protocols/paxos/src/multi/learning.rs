//! Learning chosen values that this replica missed, by slots or by snapshot (Paxos for System Builders §3.3, reconciliation).
//!
//! A replica that is behind asks for what it lacks. Its question states its progress, so other replicas need not track it. A slot accepted
//! in an older ballot may hold another value than the one finally chosen, so even an acceptor without empty slots may have to ask.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, Effects, Index, NodeId, Time};
use qlab_parts::Snapshot;
use qlab_parts::images::Received;
use qlab_parts::snapshot::Chunk;

use super::MultiPaxos;
use super::message::Message;
use super::record::Record;
use crate::Ballot;

/// How long a snapshot is kept for a replica that has stopped asking for it, in multiples of `election_timeout_max`.
const SNAPSHOT_TIMEOUTS: u32 = 10;
/// Maximum number of slots in one answer.
const ANSWER_SLOTS: Knob = Knob { usual: 256, tiny: 3 };
/// From this number of slots on, an answer ends once its values reach `window_bytes`. Otherwise a small window would cost a round trip for
/// each slot, during which an elected replica that is behind cannot lead.
pub(crate) const ANSWER_SLOTS_MIN: usize = 8;
/// Maximum number of snapshot chunks in one answer.
const ANSWER_CHUNKS: Knob = Knob { usual: 8, tiny: 2 };

/// What this replica lacks, which peer has it, and the snapshots that this replica sends to others.
#[derive(Debug, Default)]
pub(crate) struct Learning {
    /// A peer that is ahead, and a slot up to which it knows all slots to be chosen.
    source: Option<(NodeId, Index)>,
    /// The last slot of the snapshot that is being received, and the bytes received so far.
    incoming: (Index, u64),
    /// Time of the last question, and the progress at that time: the last chosen slot and the bytes of the incoming snapshot.
    asked_at: Time,
    progress_when_asked: (Index, u64),
    /// The progress at the last check, and since when it has been unchanged while this replica is behind.
    progress: (Index, u64),
    unchanged_since: Time,
    /// The replicas that need a snapshot.
    outgoing: BTreeMap<NodeId, OutgoingSnapshot>,
}

/// A snapshot for another replica.
#[derive(Debug, Default)]
struct OutgoingSnapshot {
    /// `None` until the state machine has made one.
    snapshot: Option<Snapshot>,
    /// The last slot of the snapshot of which the other replica has a part, and the bytes that it has. They may come from another
    /// sender, because all replicas make the same snapshot of a slot.
    progress: (Index, u64),
    /// Time of its last question.
    asked_at: Time,
}

impl Learning {
    /// The incoming snapshot is complete or no longer needed.
    pub(super) fn clear_incoming(&mut self) {
        self.incoming = (Index::ZERO, 0);
    }

    /// Whether another replica waits for a snapshot. A replica that has stopped asking is dropped. Otherwise its snapshot would
    /// keep the old state in memory for as long as it is unreachable.
    pub(super) fn needs_snapshot(&mut self, now: Time, election_timeout: Duration) -> bool {
        self.outgoing.retain(|_, outgoing| outgoing.asked_at + election_timeout * SNAPSHOT_TIMEOUTS >= now);
        self.outgoing.values().any(|outgoing| outgoing.snapshot.is_none())
    }

    /// The snapshots that are being sent.
    pub(super) fn sent_snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.outgoing.values().filter_map(|outgoing| outgoing.snapshot.as_ref())
    }
}

impl MultiPaxos {
    /// `source` knows all slots up to `until` to be chosen.
    pub(super) fn record_source(&mut self, now: Time, source: NodeId, until: Index) {
        if self.learning.source.is_none() {
            self.learning.unchanged_since = now;
        }
        self.learning.source = (until > self.chosen).then_some((source, until));
    }

    /// Asks for missing slots if nothing was learned for two heartbeat intervals. Before that, they may still be in flight.
    pub(super) fn learn_if_stalled(&mut self, now: Time, effects: &mut Effects<Self>) {
        let timeout: Duration = self.config.heartbeat_interval * 2;
        let learning = &mut self.learning;
        let progress = (self.chosen, learning.incoming.1);
        if progress != std::mem::replace(&mut learning.progress, progress) {
            learning.unchanged_since = now;
        }
        if now >= learning.asked_at.max(learning.unchanged_since) + timeout {
            self.learn_now(now, effects);
        }
    }

    /// Asks the peer that is ahead for the missing slots.
    pub(super) fn learn_now(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Some((source, until)) = self.learning.source else { return };
        if until <= self.chosen {
            self.learning.source = None;
            return;
        }
        let (image, have_bytes) = self.learning.incoming;
        self.learning.asked_at = now;
        self.learning.progress_when_asked = (self.chosen, have_bytes);
        // Early: a question promises nothing.
        effects.send_early(source, Message::Learn { first: self.chosen.next(), image, have_bytes });
    }

    /// Answers a replica that lacks the chosen values from `first` on.
    pub(super) fn on_learn(
        &mut self,
        now: Time,
        from: NodeId,
        first: Index,
        image: Index,
        have_bytes: u64,
        effects: &mut Effects<Self>,
    ) {
        if first > self.slots.base() {
            self.learning.outgoing.remove(&from);
            self.send_slots(from, first, effects);
        } else {
            self.answer_with_snapshot(now, from, first, (image, have_bytes), effects);
        }
    }

    fn send_slots(&self, to: NodeId, first: Index, effects: &mut Effects<Self>) {
        let (mut index, mut bytes) = (first, 0);
        for count in 1..=ANSWER_SLOTS.get() {
            if index > self.chosen {
                return;
            }
            let batch = self.slots.batch(index);
            bytes += batch.len();
            let is_full = count >= ANSWER_SLOTS_MIN && bytes >= self.config.window_bytes;
            let last = count == ANSWER_SLOTS.get() || index == self.chosen || is_full;
            // Early: a chosen value is durable on a quorum, whatever this replica loses in a crash.
            effects.send_early(to, Message::Chosen { index, batch, last });
            if last {
                return;
            }
            index = index.next();
        }
    }

    fn answer_with_snapshot(
        &mut self,
        now: Time,
        to: NodeId,
        first: Index,
        progress: (Index, u64),
        effects: &mut Effects<Self>,
    ) {
        let outgoing = self.learning.outgoing.entry(to).or_default();
        (outgoing.progress, outgoing.asked_at) = (progress, now);
        // A snapshot is useless to a replica that has learned more slots than it covers.
        outgoing.snapshot.take_if(|snapshot| snapshot.index < first);
        if let Some(snapshot) = outgoing.snapshot.clone() {
            self.send_snapshot(to, &snapshot, progress, effects);
        }
    }

    /// Sends `snapshot` to every replica that waits for one.
    pub(super) fn start_snapshots(&mut self, snapshot: &Snapshot, effects: &mut Effects<Self>) {
        let waiting = self.learning.outgoing.iter_mut().filter(|(_, outgoing)| outgoing.snapshot.is_none());
        let start = |(to, outgoing): (&NodeId, &mut OutgoingSnapshot)| {
            outgoing.snapshot = Some(snapshot.clone());
            (*to, outgoing.progress)
        };
        for (to, progress) in waiting.map(start).collect::<Vec<_>>() {
            self.send_snapshot(to, snapshot, progress, effects);
        }
    }

    fn send_snapshot(
        &self,
        to: NodeId,
        snapshot: &Snapshot,
        (image, have_bytes): (Index, u64),
        effects: &mut Effects<Self>,
    ) {
        let offset = if snapshot.index == image { have_bytes } else { 0 };
        let chunks = snapshot.chunks_from(offset, self.config.snapshot_chunk_bytes).take(ANSWER_CHUNKS.get());
        let mut chunks = chunks.peekable();
        while let Some(chunk) = chunks.next() {
            // Early: the snapshot holds only chosen values.
            effects.send_early(to, Message::Image { chunk, last: chunks.peek().is_none() });
        }
    }

    pub(super) fn on_chosen(
        &mut self,
        now: Time,
        index: Index,
        batch: Batch,
        last: bool,
        effects: &mut Effects<Self>,
    ) {
        // A leader relies only on its own count, because the slots that it reports as chosen must be chosen in its own ballot.
        if self.is_leader() {
            return;
        }
        if index > self.chosen && self.slots.ballot(index) != Ballot::CHOSEN {
            self.slots.learn(index, batch);
        }
        self.advance_chosen();
        self.continue_learning(now, last, effects);
    }

    pub(super) fn on_image(&mut self, now: Time, chunk: &Chunk, last: bool, effects: &mut Effects<Self>) {
        if self.is_leader() {
            return;
        }
        if chunk.index > self.chosen {
            match self.images.receive(chunk, effects.last().next()) {
                Received::Nothing => {}
                Received::Piece => {
                    // Only the last chunk must become durable without delay.
                    effects.persist_unawaited(Record::Image { chunk: chunk.clone() });
                }
                Received::Last { snapshot, first } => self.install(&snapshot, chunk, first, effects),
            }
            if chunk.index > self.chosen {
                self.learning.incoming = (chunk.index, self.images.have_bytes(chunk));
            }
        } else {
            self.learning.clear_incoming();
        }
        self.continue_learning(now, last, effects);
    }

    /// Asks for more if the answer is complete. Learning counts as progress of a candidate and postpones its next election.
    fn continue_learning(&mut self, now: Time, last: bool, effects: &mut Effects<Self>) {
        if matches!(self.role, super::Role::Preparing(_)) {
            self.election_timer.restart(now);
        }
        // A duplicate answer brings nothing new, and must not cause a second question.
        if last && self.learning.progress_when_asked != (self.chosen, self.learning.incoming.1) {
            self.learn_now(now, effects);
        }
        self.take_over_if_ready(now, effects);
    }
}
