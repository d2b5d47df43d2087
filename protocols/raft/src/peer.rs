//! One follower as its leader sees it: what to send next, and what was lost (Raft §5.3, §7).

use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Index, NodeId, Term, Time, mutant};
use qlab_parts::handover::Follower;
use qlab_parts::snapshot_sender::{BatchLimits, SnapshotSender};
use qlab_parts::window::{LossCheck, Sent};
use qlab_parts::{Snapshot, Window};

use crate::Raft;
use crate::config::{Config, LeaderWrite};
use crate::log::Log;
use crate::membership::Memberships;
use crate::message::{Message, Place};

/// The leader's state for one follower.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    /// The follower's log is known to be durable and to match the leader's up to this index.
    pub(crate) matched: Index,
    /// Where the logs agreed by the answer to the last probe. It decides only what is sent, and counts for no commit.
    probed: Index,
    /// The next entry to send.
    next: Index,
    /// The last entry that may be streamed. It is below the leader's last one only if sending is thrifty.
    pub(crate) offered: Index,
    phase: Phase,
    /// The last entry in the latest snapshot that was sent, and the bytes of that snapshot.
    snapshot_sent: Option<(Index, u64)>,
    pub(crate) window: Window,
    /// `round` of the last heartbeat sent before the last `Append`.
    sent_round: u64,
    /// Value of `sent_round` when a conflict last made the leader probe again. Until the follower replies to a later heartbeat, a
    /// conflict may refer to a message sent before that.
    conflict_round: u64,
    /// Whether to send a probe: the follower has received every entry sent, but an acknowledgement is missing.
    probe_due: bool,
    /// When its last answer arrived; before the first one, when this leader began to send to it.
    pub(crate) last_message_at: Time,
}

#[derive(Debug)]
enum Phase {
    /// The last matching index is not known. The leader sends one `Append` at a time.
    Probe { is_sent: bool },
    /// The follower's log matches the leader's. Entries are pipelined.
    Stream,
    /// The leader no longer has the entries that the follower needs, and sends a snapshot. `None` until the state machine has made one.
    Snapshot(Option<Sending>),
}

/// A snapshot that is being sent to a follower.
#[derive(Debug)]
struct Sending {
    sender: SnapshotSender,
    /// When the transfer began, and [`Log::put_bytes`] then.
    began: (Time, u64),
}

/// How long the leader keeps a snapshot for a follower that sends no messages, in multiples of `election_timeout_max`.
const SNAPSHOT_TIMEOUTS: u32 = 10;
/// Entries in flight to a learner, or to a voter that lacks as many committed ones, at least. It must receive old entries much faster
/// than the leader appends new ones.
const CATCH_UP_ENTRIES: Knob = Knob { usual: 64, tiny: 4 };

/// The leader's state that is needed to send messages to a peer.
pub(crate) struct View<'a> {
    pub(crate) now: Time,
    pub(crate) term: Term,
    pub(crate) commit: Index,
    pub(crate) round: u64,
    pub(crate) log: &'a Log,
    pub(crate) memberships: &'a Memberships,
    pub(crate) config: &'a Config,
}

impl View<'_> {
    /// Bytes of a snapshot that a learner may have been sent by now.
    fn bytes_for_learner(&self, (began_at, put_bytes): (Time, u64)) -> u64 {
        let by_time = self.now.since(began_at).as_micros() * u128::from(self.config.learner_bytes_per_second)
            / 1_000_000;
        u64::try_from(by_time).unwrap_or(u64::MAX).max(2 * (self.log.put_bytes() - put_bytes))
    }
}

impl Peer {
    pub(crate) fn new(node: NodeId, now: Time, next: Index) -> Self {
        Self {
            node,
            matched: mutant!(Index::ZERO, ALL_LOGS_MATCH, next.previous()),
            probed: Index::ZERO,
            next,
            offered: Index::ZERO,
            phase: Phase::Probe { is_sent: false },
            snapshot_sent: None,
            window: Window::new(now),
            sent_round: 0,
            conflict_round: 0,
            probe_due: false,
            last_message_at: now,
        }
    }

    pub(crate) fn progress(&self) -> Follower {
        Follower { node: self.node, acknowledged: self.matched }
    }

    /// Whether the follower has acknowledged entries to this leader, and has answered within `timeout`.
    pub(crate) fn is_responsive(&self, now: Time, timeout: Duration) -> bool {
        self.matched > Index::ZERO && self.last_message_at + timeout >= now
    }

    /// Whether the follower needs a snapshot that the state machine has not made yet.
    pub(crate) fn waits_for_snapshot(&self) -> bool {
        matches!(self.phase, Phase::Snapshot(None))
    }

    /// Starts to send `snapshot`.
    pub(crate) fn start_snapshot(&mut self, now: Time, snapshot: &Snapshot, log: &Log) {
        let began = (now, log.put_bytes());
        self.snapshot_sent = Some((snapshot.index, snapshot.image.len()));
        self.phase = Phase::Snapshot(Some(Sending { sender: SnapshotSender::new(snapshot.clone()), began }));
        self.window.progress_at = now;
    }

    /// The entry after which the log must stay in memory, because the follower needs it after a snapshot that it receives or has received.
    /// `None` once the removable `log_bytes` exceed the size of that snapshot, because a new snapshot is then less to send.
    pub(crate) fn needs_log_after(&self, base: Index, log_bytes: usize) -> Option<Index> {
        let (index, bytes) = self.snapshot_sent.filter(|_| !self.waits_for_snapshot())?;
        Some(index.max(self.matched)).filter(|index| *index >= base && log_bytes as u64 <= bytes)
    }

    pub(crate) fn send_entries(&mut self, view: &View<'_>, effects: &mut Effects<Raft>) {
        while self.may_send(view) {
            let previous = self.next.previous();
            let Some(term) = view.log.term_at(previous) else {
                self.phase = Phase::Snapshot(None);
                self.window.retain(|_| false);
                self.window.progress_at = view.now;
                return;
            };
            let entry = if self.probe_due { None } else { view.log.get(self.next).cloned() };
            self.note_sent(entry.as_ref().map(|entry| entry.batch.len()), view);
            let previous = Place { index: previous, term };
            let (term, commit) = (view.term, view.commit);
            let message = match (entry, view.memberships.in_entry(previous.index.next())) {
                (Some(entry), Some(membership)) => {
                    Message::Configure { term, previous, commit, entry, membership }
                }
                (entry, _) => Message::Append { term, previous, commit, entry },
            };
            match view.config.leader_write {
                // Early: a follower's durable copy counts as much as the leader's. If the leader crashes and loses the entry, it
                // loses no vote, and the next leader keeps or replaces the entry (thesis §10.2.1).
                LeaderWrite::Parallel => effects.send_early(self.node, message),
                LeaderWrite::First => effects.send(self.node, message),
            }
        }
    }

    pub(crate) fn note_sent(&mut self, entry_bytes: Option<usize>, view: &View<'_>) {
        if matches!(self.phase, Phase::Probe { .. }) {
            self.phase = Phase::Probe { is_sent: true };
        }
        if self.probe_due || self.window.first().is_none() {
            self.window.progress_at = view.now;
        }
        self.window.note_sent(view.now);
        self.probe_due = false;
        self.sent_round = view.round;
        if let Some(bytes) = entry_bytes {
            self.window.push(view.now, Sent { index: self.next, bytes, round: view.round });
            self.next = self.next.next();
        }
    }

    pub(crate) fn may_send(&self, view: &View<'_>) -> bool {
        match self.phase {
            Phase::Probe { is_sent } => !is_sent,
            Phase::Snapshot(_) => false,
            Phase::Stream if self.probe_due => true,
            Phase::Stream => self.next <= self.offered && self.has_room(view),
        }
    }

    fn has_room(&self, view: &View<'_>) -> bool {
        let Config { window_entries, window_bytes, entry_bytes, .. } = *view.config;
        if self.window.has_room(window_entries, window_bytes) {
            return true;
        }
        let entries_max = CATCH_UP_ENTRIES.get();
        if self.is_learner(view) {
            return self.window.has_room(entries_max, window_bytes);
        }
        // No more bytes than a window of full entries has, because the other voters share the leader's link.
        let bytes_max = window_bytes.min(window_entries * entry_bytes);
        self.next.0 + entries_max as u64 <= view.commit.0 && self.window.has_room(entries_max, bytes_max)
    }

    fn is_learner(&self, view: &View<'_>) -> bool {
        view.memberships.latest().learners.contains(self.node)
    }

    /// Sends the next chunks of the snapshot to this follower. They are not paced while clients wait for a handover, nor
    /// for a learner, which has a limit of its own.
    pub(crate) fn send_snapshot(&mut self, view: &View<'_>, is_paced: bool, effects: &mut Effects<Raft>) {
        let is_learner = self.is_learner(view);
        let Phase::Snapshot(sending) = &mut self.phase else { return };
        if self.last_message_at + view.config.election_timeout_max * SNAPSHOT_TIMEOUTS < view.now {
            // Otherwise the snapshot would keep the old state in memory for as long as the follower is unreachable.
            *sending = None;
        }
        let Some(Sending { sender, began }) = sending else { return };
        let limits = BatchLimits {
            chunk_bytes: view.config.snapshot_chunk_bytes,
            is_paced: is_paced && !is_learner,
            offset_limit: is_learner.then(|| view.bytes_for_learner(*began)),
        };
        for chunk in sender.next_batch(view.now, limits) {
            self.window.note_sent(view.now);
            self.window.progress_at = view.now;
            let membership = view.memberships.at(chunk.index);
            // Early: the snapshot holds only committed entries, and the follower acknowledges it only once it is durable there.
            effects.send_early(self.node, Message::Install { term: view.term, chunk, membership });
        }
    }

    pub(crate) fn on_matched(&mut self, matched: Index) {
        if matched < self.matched {
            return;
        }
        self.matched = matched;
        self.window.retain(|index| index > matched);
        self.next = self.next.max(matched.next());
        match &self.phase {
            Phase::Stream => {}
            Phase::Snapshot(Some(sending)) if matched < sending.sender.snapshot().index => {}
            Phase::Probe { .. } | Phase::Snapshot(_) => {
                self.window.retain(|_| false);
                self.next = matched.next();
                self.phase = Phase::Stream;
            }
        }
    }

    /// The logs can agree only up to `agreement`. If the follower has named that very entry, they do (Raft §5.3), and a
    /// probing leader streams at once. That saves a new leader a round trip. The follower checks every `Append` all the same.
    pub(crate) fn on_conflict(&mut self, previous: Index, agreement: Index, is_exact: bool) {
        let stale = match self.phase {
            // After a lost entry, every entry sent after it conflicts as well. Going back for each conflict would send the window
            // repeatedly.
            Phase::Stream => previous <= self.matched || self.window.round() <= self.conflict_round,
            // If the probe carried an entry, `next` is one higher.
            Phase::Probe { .. } => {
                previous != self.next.previous() && previous != self.next.previous().previous()
            }
            Phase::Snapshot(_) => true,
        };
        if stale {
            return;
        }
        self.window.retain(|_| false);
        self.next = agreement.max(self.matched).next();
        (self.phase, self.probed) = match self.phase {
            Phase::Probe { .. } if is_exact => (Phase::Stream, agreement),
            _ => (Phase::Probe { is_sent: false }, Index::ZERO),
        };
        self.conflict_round = self.sent_round;
    }

    pub(crate) fn on_heartbeat_reply(&mut self, round: u64, received: Index, check: &LossCheck<'_>) {
        if !self.window.hear(check.now, round, received) {
            return;
        }
        mutant!(RECEIVED_IS_DURABLE, { self.on_matched(received) });
        // Probes are not in the window, so the reply must follow the last `Append`.
        let stalled = self.window.shows_loss(check, self.sent_round);
        match &mut self.phase {
            // The follower has received nothing new for `timeout`, although messages are in flight: they were lost. The check
            // compares received entries, not durable ones, so that a slow disk is not mistaken for a lossy network.
            Phase::Probe { is_sent } if stalled => {
                *is_sent = false;
                self.next = self.window.first().unwrap_or(self.next);
                self.window.retain(|_| false);
            }
            Phase::Stream if stalled && self.window.first().is_some() && received.next() < self.next => {
                self.next = received.max(self.matched).max(self.probed).next();
                self.window.retain(|_| false);
            }
            // No entry was lost. Either the acknowledgement was, or the follower has restarted and no longer knows up to which
            // index its log matches the leader's. A probe resolves both.
            Phase::Stream if stalled && (self.window.first().is_some() || received < self.matched) => {
                self.probe_due = true;
            }
            Phase::Probe { .. } | Phase::Stream => {}
            // The follower has installed the snapshot, and only its acknowledgement was lost.
            Phase::Snapshot(Some(sending)) if received >= sending.sender.snapshot().index => {
                self.next = received.next();
                self.window.retain(|_| false);
                self.phase = Phase::Probe { is_sent: false };
            }
            Phase::Snapshot(Some(sending)) if stalled => sending.sender.lose(),
            Phase::Snapshot(_) => {}
        }
    }

    pub(crate) fn on_install_reply(&mut self, now: Time, index: Index, have_bytes: u64) {
        if let Phase::Snapshot(Some(Sending { sender, .. })) = &mut self.phase
            && sender.snapshot().index == index
            && have_bytes < sender.snapshot().image.len()
        {
            mutant!(UNSENT_CHUNKS if have_bytes > sender.sent_bytes(), { return });
            if sender.note_report(now, have_bytes) {
                self.window.progress_at = now;
            }
        }
    }

    pub(crate) fn check(&self, last: Index) {
        assert!(self.matched <= last, "peer {}: the matched index is past the log's end", self.node);
        assert!(self.next > self.matched, "peer {}: the next entry to send is already matched", self.node);
        assert!(self.next <= last.next(), "peer {}: the next entry to send is past the log's end", self.node);
    }
}
