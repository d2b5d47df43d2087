//! The leader's state for one acceptor: what to send next, and what was lost.

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Index, NodeId, Time};
use qlab_parts::Window;
use qlab_parts::handover::Follower;
use qlab_parts::window::{LossCheck, Sent};

use super::MultiPaxos;
use super::config::Config;
use super::message::{Message, Span};
use super::slots::Slots;
use crate::Ballot;

/// Number of windows of chosen slots that the leader sends by itself. An acceptor that lacks more must ask for them.
const WINDOWS_BEHIND_MAX: Knob = Knob { usual: 16, tiny: 2 };

/// The values in flight to one acceptor.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) node: NodeId,
    /// The next slot to send.
    next: Index,
    pub(crate) window: Window,
    pub(crate) last_message_at: Time,
}

/// The leader's state that is needed to send values to an acceptor.
pub(crate) struct View<'a> {
    pub(crate) now: Time,
    /// The last slot that may be sent to this acceptor.
    pub(crate) until: Index,
    pub(crate) ballot: Ballot,
    pub(crate) chosen: Index,
    pub(crate) round: u64,
    pub(crate) slots: &'a Slots,
    pub(crate) config: &'a Config,
}

impl Stream {
    pub(crate) fn new(node: NodeId, now: Time, next: Index) -> Self {
        Self { node, next, window: Window::new(now), last_message_at: now }
    }

    pub(crate) fn progress(&self) -> Follower {
        Follower { node: self.node, acknowledged: self.window.first().unwrap_or(self.next).previous() }
    }

    /// Skips the slots before `index`, which need not be sent any more.
    pub(crate) fn skip_to(&mut self, index: Index) {
        self.next = self.next.max(index);
    }

    pub(crate) fn send(&mut self, view: &View<'_>, effects: &mut Effects<MultiPaxos>) {
        // An acceptor that lacks many chosen slots asks for them, and gets many in one answer.
        let is_far_behind = view.chosen.0
            >= self.next.0 + WINDOWS_BEHIND_MAX.get() as u64 * view.config.window_entries as u64;
        self.skip_to(if is_far_behind { view.chosen } else { view.slots.base() }.next());
        while self.next <= view.until
            && self.window.has_room(view.config.window_entries, view.config.window_bytes)
        {
            let (ballot, index, commit) = (view.ballot, self.next, view.chosen);
            let batch = view.slots.batch(index);
            self.window.push(view.now, Sent { index, bytes: batch.len(), round: view.round });
            self.next = index.next();
            // Early: if this leader crashes and loses the value, its promise is durable, so it never proposes in this ballot
            // again. The effect on the other acceptors is that of a slow accept by the leader.
            effects.send_early(self.node, Message::Accept { ballot, index, commit, batch });
        }
    }

    pub(crate) fn on_accepted(&mut self, now: Time, spans: &[Span]) {
        let oldest = self.window.first();
        self.window.retain(|index| !spans.iter().any(|span| (span.first..=span.last).contains(&index)));
        // Only the oldest slot counts. Acknowledgements of later slots would hide its loss for as long as there is more to send.
        if self.window.first() != oldest {
            self.window.progress_at = now;
        }
    }

    pub(crate) fn on_heartbeat_reply(&mut self, round: u64, received: Index, check: &LossCheck<'_>) {
        if !self.window.hear(check.now, round, received) {
            return;
        }
        // The reply must follow the accept of the first missing slot. Later accepts may still be on their way.
        let missing = self.window.first_missing();
        if self.window.shows_loss(check, missing.map_or(round, |sent| sent.round))
            && let Some(lost) = missing
        {
            self.window.retain(|index| index < lost.index);
            // Slots that were chosen without this acceptor are not sent again, because it asks for them.
            self.next = lost.index.max(check.committed.next());
        }
    }

    pub(crate) fn check(&self, leader_next: Index) {
        assert!(
            self.next <= leader_next,
            "acceptor {}: the next slot to send is not proposed yet",
            self.node
        );
        let last = self.window.sent().next_back().map_or(Index::ZERO, |sent| sent.index);
        assert!(last < self.next, "acceptor {}: the next slot to send is already in flight", self.node);
    }
}
