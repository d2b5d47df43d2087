//! Client writes that wait while a peer answers but cannot keep up with an exchange. Reads pass them, until so many wait
//! that the host takes no further requests.
//!
//! The writes are kept and not refused, because a client would send a refused write again at once.

use std::collections::VecDeque;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, Effects, Refusal, Request, Ticket, Time};
use qlab_parts::Coordinator;

use super::GossipStore;

/// Maximum bytes of the requests that wait. Beyond it, the replica refuses writes as busy.
const WAITING_BYTES_MAX: Knob = Knob { usual: 32 << 20, tiny: 100 };

/// The requests that wait, oldest first.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    waiting: VecDeque<(Ticket, Batch)>,
    waiting_bytes: usize,
}

impl Throttle {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}

impl GossipStore {
    /// Takes a client's request now or later.
    pub(super) fn admit(&mut self, now: Time, ticket: Ticket, request: Request, effects: &mut Effects<Self>) {
        let Request::Write(batch) = request else { return self.on_request(now, ticket, request, effects) };
        if self.throttle.waiting.is_empty() && self.throttled_until(&batch).is_none_or(|until| until <= now) {
            self.accept(now, ticket, batch, effects);
        } else if self.throttle.waiting_bytes < WAITING_BYTES_MAX.get() {
            self.counts.throttled += 1;
            self.throttle.waiting_bytes += batch.len();
            self.throttle.waiting.push_back((ticket, batch));
        } else {
            effects.refuse(ticket, batch, Refusal::Busy);
        }
    }

    /// Takes the requests that need not wait any longer.
    pub(super) fn release_throttled(&mut self, now: Time, effects: &mut Effects<Self>) {
        while self.throttle_deadline().is_some_and(|deadline| deadline <= now)
            && let Some((ticket, batch)) = self.throttle.waiting.pop_front()
        {
            self.throttle.waiting_bytes -= batch.len();
            self.accept(now, ticket, batch, effects);
        }
    }

    /// When the oldest request that waits is taken, at the latest.
    pub(super) fn throttle_deadline(&self) -> Option<Time> {
        let (_, batch) = self.throttle.waiting.front()?;
        Some(self.throttled_until(batch).unwrap_or_default())
    }

    fn throttled_until(&self, batch: &Batch) -> Option<Time> {
        self.peers.iter().filter_map(|peer| peer.throttles_until(batch.len(), &self.config)).max()
    }

    fn accept(&mut self, now: Time, ticket: Ticket, batch: Batch, effects: &mut Effects<Self>) {
        self.peers.iter_mut().for_each(|peer| peer.charge(batch.len()));
        self.pacing.note_writes(batch.len());
        self.on_request(now, ticket, Request::Write(batch), effects);
    }
}
