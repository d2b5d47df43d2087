//! How much of its exchanges a replica does in one burst.
//!
//! A round brings the writes of a whole interval at once, and a client's request waits for the end of the burst in which it arrives. So a
//! burst sends and takes in only a little more than has been written meanwhile, and the next one follows at once. A replica whose bursts
//! are long for other reasons must not slow its peers, so no batch waits for long.
//!
//! Safety does not depend on this. A batch may end at any register. One that waits here has the effect of a slow message, or of a lost
//! one if the replica crashes. Batches keep their order, and each burst takes in at least one.

use std::collections::VecDeque;

use qlab_kernel::knob::Knob;
use qlab_kernel::{NodeId, Time};

use super::message::Deltas;

/// Bytes of an exchange in a burst without client writes: about fifty small writes.
pub(super) const BURST_BYTES_MIN: Knob = Knob { usual: 16 << 10, tiny: 1 };
/// A batch waits for at most a round divided by this, and the rest of a burst.
pub(super) const WAITS_PER_ROUND: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// Bytes of the client writes of this burst, and of the batches that it has taken in.
    written_bytes: usize,
    taken_bytes: usize,
    /// Batches that have arrived, oldest first, each with the end of its wait.
    arrived: VecDeque<(Time, NodeId, Deltas)>,
}

impl Pacing {
    pub(super) const fn note_writes(&mut self, bytes: usize) {
        self.written_bytes += bytes;
    }

    pub(super) fn add(&mut self, until: Time, from: NodeId, deltas: Deltas) {
        self.arrived.push_back((until, from, deltas));
    }

    /// The number of batches that wait.
    pub(super) fn waiting(&self) -> usize {
        self.arrived.len()
    }

    /// The next batch that this burst takes in. The last one may exceed the burst's bytes.
    pub(super) fn next_batch(&mut self, now: Time, peers: usize) -> Option<(NodeId, Deltas)> {
        let has_room = self.taken_bytes < self.burst_bytes(peers);
        let (_, from, deltas) = self.arrived.pop_front_if(|(until, ..)| has_room || *until <= now)?;
        self.taken_bytes += deltas.writes.bytes();
        Some((from, deltas))
    }

    /// Returns the bytes that the burst may send to each peer. What it has taken in, it may have to pass on.
    pub(super) fn end_burst(&mut self, peers: usize) -> usize {
        let bytes = self.burst_bytes(peers).max(self.taken_bytes);
        (self.written_bytes, self.taken_bytes) = (0, 0);
        bytes
    }

    /// Each peer has probably got as many writes as this replica.
    fn burst_bytes(&self, peers: usize) -> usize {
        BURST_BYTES_MIN.get() + peers * self.written_bytes
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use qlab_causality::HybridTime;
    use qlab_parts::rewriting::ItemsBuilder;

    use super::*;
    use crate::Life;
    use crate::kv::Write;
    use crate::kv::message::Cursor;

    fn at(ms: u64) -> Time {
        Time(0) + Duration::from_millis(ms)
    }

    /// The batches that a burst takes in, and the KiB that it may send.
    fn burst(pacing: &mut Pacing, ms: u64, written_kib: usize) -> (usize, usize) {
        pacing.note_writes(written_kib << 10);
        (std::iter::from_fn(|| pacing.next_batch(at(ms), 2)).count(), pacing.end_burst(2) >> 10)
    }

    #[test]
    fn a_burst_takes_little_unless_its_clients_write_much_or_batches_have_waited() {
        let (mut pacing, mut writes) = (Pacing::default(), ItemsBuilder::with_capacity(0));
        let value = Some(Bytes::from(vec![0; 20 << 10]));
        writes.push(b"key", &Write { written_at: HybridTime::default(), origin: NodeId(1), count: 1, value });
        let after = Cursor { life: Life::FIRST, position: 0 };
        let deltas = Deltas { after, until: 1, attempt: 0, writes: writes.finish(), knowledge: None };
        (0..10).for_each(|_| pacing.add(at(10), NodeId(1), deltas.clone()));
        assert_eq!(burst(&mut pacing, 0, 0), (1, 20));
        assert_eq!(burst(&mut pacing, 1, 20), (3, 60));
        assert_eq!(burst(&mut pacing, 10, 0), (6, 120));
        assert_eq!(burst(&mut pacing, 11, 0), (0, 16));
    }
}
