//! Answers to a replica that lacks chosen values: slots, or chunks of a snapshot.
//!
//! One answer is in flight to a replica at a time, and the next question acknowledges it. While there is a
//! leader, an answer is one batch of a [`BulkWindow`], because it shares a link with the requests of clients.
//! Without a leader, and while one hands over, clients wait for the replica that asks. Answers are then as
//! large as the configuration allows. A [`SnapshotSender`] makes the answers that have chunks.
//!
//! A question that acknowledges less than the last answer reports a gap. It is ignored while that answer is
//! under way, and otherwise answered from the gap on.
//!
//! A leader also sends values as accepts, and a value should cross the link once. So it ignores a question for
//! a slot whose accept is under way, and sends no accepts for the slots of an answer. Those are chosen, so no
//! quorum needs them.
//!
//! Answers hold only chosen values, so neither their size nor their time matters for safety. Each has at
//! least one slot or chunk, no answer or accept stays under way, and a replica repeats its question while it
//! is behind. So it catches up.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::path::Fate;
use qlab_kernel::{Effects, Index, NodeId, Time};
use qlab_parts::Snapshot;
use qlab_parts::bulk_window::BulkWindow;
use qlab_parts::snapshot_sender::{BatchLimits, SnapshotSender};

use super::message::Message;
use super::stream::Stream;
use super::{MultiPaxos, Role};

/// How long a snapshot is kept for a replica that has stopped asking, in multiples of `election_timeout_max`.
const SNAPSHOT_TIMEOUTS: u32 = 10;
/// Maximum number of slots in one answer.
const ANSWER_SLOTS: Knob = Knob { usual: 256, tiny: 3 };
/// From this number of slots on, an answer ends once its values reach `window_bytes`. Otherwise a small
/// window would cost a round trip for each slot, during which an elected replica that is behind cannot lead.
pub(crate) const ANSWER_SLOTS_MIN: usize = 8;

/// The replicas that have asked this one for chosen values.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    learners: BTreeMap<NodeId, Learner>,
}

#[derive(Debug, Default)]
struct Learner {
    /// Time of its last question.
    asked_at: Time,
    /// The last slot of the snapshot of which it has a part, and the bytes that it has. They may come from
    /// another sender, because all replicas make the same snapshot of a slot.
    progress: (Index, u64),
    needs_snapshot: bool,
    /// `None` until the state machine has made one.
    sender: Option<SnapshotSender>,
    /// The window for answers with slots, and the last slot in the last of these.
    window: BulkWindow,
    answered: Index,
}

impl CatchUp {
    /// Whether another replica waits for a snapshot. A replica that has stopped asking is dropped. Otherwise
    /// its snapshot would keep the old state in memory for as long as it is unreachable.
    pub(super) fn needs_snapshot(&mut self, now: Time, election_timeout: Duration) -> bool {
        self.learners.retain(|_, learner| learner.asked_at + election_timeout * SNAPSHOT_TIMEOUTS >= now);
        self.learners.values().any(Learner::waits_for_snapshot)
    }

    /// The snapshots that are being sent.
    pub(super) fn sent_snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.learners.values().filter_map(|learner| learner.sender.as_ref()).map(SnapshotSender::snapshot)
    }

    fn learner(&mut self, node: NodeId) -> &mut Learner {
        self.learners.entry(node).or_default()
    }
}

impl Learner {
    const fn waits_for_snapshot(&self) -> bool {
        self.needs_snapshot && self.sender.is_none()
    }
}

impl MultiPaxos {
    /// Answers a replica that lacks the chosen values from `first` on.
    pub(super) fn on_learn(
        &mut self,
        now: Time,
        from: NodeId,
        first: Index,
        progress: (Index, u64),
        effects: &mut Effects<Self>,
    ) {
        let learner = self.catch_up.learner(from);
        (learner.asked_at, learner.progress) = (now, progress);
        if let Some(sent_at) = learner.window.sent_at() {
            if first > learner.answered {
                learner.window.acknowledge(now);
            } else if effects.path(from).fate(sent_at) == Fate::UnderWay {
                return;
            } else {
                learner.window.lose();
            }
        }
        // A snapshot is useless to a replica that has learned all slots that it covers.
        if let Some(sender) = learner.sender.take_if(|sender| sender.snapshot().index < first) {
            learner.window = sender.finish(now);
        }
        learner.needs_snapshot = first <= self.slots.base();
        if learner.needs_snapshot {
            self.send_snapshot(now, from, effects);
        } else {
            learner.sender = None;
            if !self.stream(from).is_some_and(|stream| stream.window.is_under_way(first, effects.path(from)))
            {
                self.send_slots(now, from, first, effects);
            }
        }
    }

    /// Sends `snapshot` to every replica that waits for one.
    pub(super) fn start_snapshots(&mut self, now: Time, snapshot: &Snapshot, effects: &mut Effects<Self>) {
        for peer in self.seat.peers().iter() {
            if let Some(learner) = self.catch_up.learners.get_mut(&peer)
                && learner.waits_for_snapshot()
            {
                learner.sender = Some(SnapshotSender::new(snapshot.clone()));
                self.send_snapshot(now, peer, effects);
            }
        }
    }

    fn send_slots(&mut self, now: Time, to: NodeId, first: Index, effects: &mut Effects<Self>) {
        let is_paced = self.has_serving_leader();
        let learner = self.catch_up.learner(to);
        let mut bytes = 0;
        for (count, index) in (1..).zip((first.0..=self.chosen.0).map(Index)) {
            let batch = self.slots.batch(index);
            bytes += batch.len();
            learner.window.push(now, batch.len());
            learner.answered = index;
            let is_full = count == ANSWER_SLOTS.get()
                || (count >= ANSWER_SLOTS_MIN && bytes >= self.config.window_bytes)
                || (is_paced && !learner.window.has_room());
            let last = is_full || index == self.chosen;
            // Early: a chosen value is durable on a quorum, whatever this replica loses in a crash.
            effects.send_early(to, Message::Chosen { index, batch, last });
            if last {
                if let Some(stream) = self.stream(to) {
                    stream.skip_to(index.next());
                }
                return;
            }
        }
    }

    fn send_snapshot(&mut self, now: Time, to: NodeId, effects: &mut Effects<Self>) {
        let is_paced = self.has_serving_leader();
        let learner = self.catch_up.learner(to);
        let Some(sender) = &mut learner.sender else { return };
        let (image, have_bytes) = learner.progress;
        sender.note_report(now, if sender.snapshot().index == image { have_bytes } else { 0 });
        if sender.sent_at().is_some_and(|sent_at| effects.path(to).fate(sent_at) != Fate::UnderWay) {
            sender.lose();
        }
        let limits =
            BatchLimits { chunk_bytes: self.config.snapshot_chunk_bytes, is_paced, offset_limit: None };
        let mut chunks = sender.next_batch(now, limits).into_iter();
        while let Some(chunk) = chunks.next() {
            // Early: the snapshot holds only chosen values.
            effects.send_early(to, Message::Image { chunk, last: chunks.len() == 0 });
        }
    }

    /// The accepts to a replica, if this one leads.
    fn stream(&mut self, to: NodeId) -> Option<&mut Stream> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.stream(to)
    }

    /// Whether a leader serves clients, as far as this replica knows.
    fn has_serving_leader(&self) -> bool {
        match &self.role {
            Role::Leader(leader) => !leader.is_handing_over(),
            _ => self.leader.is_some(),
        }
    }
}
