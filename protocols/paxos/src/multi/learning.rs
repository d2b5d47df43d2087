//! Learning chosen values that this replica missed, by slots or by snapshot (Paxos for System Builders §3.3, reconciliation).
//!
//! A replica that is behind asks for what it lacks. Its question states its progress, and so acknowledges
//! the last answer. A slot accepted in an older ballot may hold another value than the one finally chosen, so
//! even an acceptor without empty slots may have to ask. `catch_up` has the answers.

use std::time::Duration;

use qlab_kernel::{Batch, Effects, Index, NodeId, Time};
use qlab_parts::images::Received;
use qlab_parts::snapshot::Chunk;

use super::MultiPaxos;
use super::message::Message;
use super::record::Record;
use crate::Ballot;

/// What this replica lacks, and which peer has it.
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
}

impl Learning {
    /// The incoming snapshot is complete or no longer needed.
    pub(super) fn clear_incoming(&mut self) {
        self.incoming = (Index::ZERO, 0);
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
