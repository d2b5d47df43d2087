//! When a replica sends its vote for a view again.
//!
//! A vote has a report on each entry since the last checkpoint, so it can be long. While f + 1 replicas
//! are between views, all others must follow, and the vote is repeated in each status interval. Otherwise the
//! view goes on without this replica, perhaps for good, and the pauses double. They have a limit, because even
//! a lone vote must arrive: it may show the only certificate of a committed entry.
//!
//! A Byzantine replica can end the pauses by its statuses, which costs no more than the votes that it can fetch.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_kernel::{Effects, NodeId, NodeSet, Time};
use qlab_parts::Resend;

use crate::Pbft;
use crate::message::Message;

/// How often the pause of a lone vote is doubled, at most.
const DOUBLINGS_MAX: u32 = 5;

#[derive(Debug, Default)]
pub(crate) struct Repetition {
    /// The peers whose last statuses say that they are between views.
    between_views: NodeSet,
    /// A restarted replica has none.
    sent: BTreeMap<NodeId, Resend>,
}

impl Repetition {
    pub(crate) fn note_status(&mut self, from: NodeId, is_active: bool) {
        if is_active {
            self.between_views.remove(from);
        } else {
            self.between_views.insert(from);
        }
    }
}

impl Pbft {
    pub(crate) fn send_first_vote(&mut self, now: Time, effects: &mut Effects<Self>) {
        for peer in self.seat.peers().iter() {
            self.send_vote(peer, Resend::new(now), effects);
        }
    }

    /// Called in each status interval.
    pub(crate) fn repeat_vote(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.active {
            return;
        }
        let is_lone = 1 + self.views.repetition.between_views.len() < self.quorum.weak();
        for peer in self.seat.peers().iter() {
            let Some(mut resend) = self.views.repetition.sent.get(&peer).copied().filter(|_| is_lone) else {
                if self.is_clear(now, peer, effects) {
                    self.send_vote(peer, Resend::new(now), effects);
                }
                continue;
            };
            let wait = resend.wait(self.config.status_interval, DOUBLINGS_MAX);
            if resend.is_due(now, effects.path(peer), wait) {
                resend.note_repeated(now);
                self.send_vote(peer, resend, effects);
            }
        }
    }

    fn send_vote(&mut self, to: NodeId, resend: Resend, effects: &mut Effects<Self>) {
        let Some(vote) = self.views.votes.get(&self.seat.me) else { return };
        // Gated: the vote states that this replica has left earlier views, and that its certificates are durable.
        effects.send(to, Message::ViewChange(Arc::clone(vote)));
        self.views.repetition.sent.insert(to, resend);
    }
}
