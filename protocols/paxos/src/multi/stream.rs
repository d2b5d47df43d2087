//! The leader's state for one acceptor: what to send next, and what was lost.

use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::path::Path;
use qlab_kernel::{Effects, Index, NodeId, Time};
use qlab_parts::handover::Follower;
use qlab_parts::window::Sent;
use qlab_parts::{Handover, Window};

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

    pub(crate) fn on_heartbeat_reply(
        &mut self,
        now: Time,
        (round, received): (u64, Index),
        chosen: Index,
        timeout: Duration,
        path: Path,
        handover: &Handover,
    ) {
        if !self.window.hear(now, round, received) || self.window.waits_for_transport(now, path) {
            return;
        }
        // The acceptor has replied to a later heartbeat, but made no progress for `timeout` although a slot is in flight: the
        // slot was lost. Slots that were chosen without this acceptor are not sent again, because it asks for them.
        let first_lost = self.window.sent().find(|sent| sent.index > received);
        let is_late = now >= self.window.progress_at + timeout;
        let is_urgent = |sent: &Sent| sent.index > chosen && handover.hurries(sent.round, round);
        let is_lost = |sent: &&Sent| round > sent.round && (is_late || is_urgent(sent));
        if let Some(first_lost) = first_lost.filter(is_lost).map(|sent| sent.index) {
            self.window.retain(|index| index < first_lost);
            self.next = first_lost.max(chosen.next());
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
