//! Sends a snapshot to one peer, for Raft and Multi-Paxos. Neither paper says how, so both use the same way.
//!
//! One batch of chunks is in flight at a time. It begins at the bytes that the peer has last reported, and the peer's report of
//! its end acknowledges it. While a leader serves clients, a batch fits a [`BulkWindow`], because it shares a link with their
//! requests. Otherwise clients may wait for this peer, and a batch has eight chunks.
//!
//! # Safety
//!
//! The sender decides only which chunks leave, and when. The network may lose, repeat and reorder any message, so the receiver
//! must tolerate every such choice. Its [`Assembly`](crate::snapshot::Assembly) takes only the next chunk of one snapshot. A report
//! only paces the sender: it counts for no quorum, and the protocol learns from another message that the snapshot is installed. So
//! a wrong or stale report costs only time. The sender writes no records.
//!
//! # Progress
//!
//! The protocol must call [`lose`](SnapshotSender::lose) a bounded time after the transport has delivered or dropped a batch that
//! stays unacknowledged. Raft does so after a heartbeat reply without progress, and Multi-Paxos at a repeated question. So every
//! batch ends. The next one has at least one chunk, because an empty window has room for any item.
//!
//! The last report counts even if it is lower than an earlier one, because a peer that restarts loses its part. It counts too if
//! it is beyond all that was sent, because another replica may have sent the same snapshot before. So once the network is timely,
//! each batch after the first begins with the chunk that the peer needs, and the transfer ends.

use qlab_kernel::Time;
use qlab_kernel::knob::Knob;

use crate::bulk_window::BulkWindow;
use crate::snapshot::{Chunk, Snapshot};

/// Maximum number of chunks in one batch.
const BATCH_CHUNKS: Knob = Knob { usual: 8, tiny: 2 };

/// A snapshot on its way to one peer.
#[derive(Debug)]
pub struct SnapshotSender {
    snapshot: Snapshot,
    /// Bytes that the peer has, by its last report.
    have_bytes: u64,
    /// The offset at which the last batch ended.
    sent_bytes: u64,
    window: BulkWindow,
}

/// What limits the next batch.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// Bytes of a chunk.
    pub chunk_bytes: usize,
    /// Whether the batch must fit the window.
    pub is_paced: bool,
    /// No chunk but the snapshot's first begins at this offset or later. The protocol must raise it as time passes.
    pub offset_limit: Option<u64>,
}

impl SnapshotSender {
    /// A transfer that has sent nothing yet.
    #[must_use]
    pub fn new(snapshot: Snapshot) -> Self {
        Self { snapshot, have_bytes: 0, sent_bytes: 0, window: BulkWindow::default() }
    }

    /// The snapshot that is being sent.
    #[must_use]
    pub const fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// When the batch in flight was sent; `None` if there is none.
    #[must_use]
    pub fn sent_at(&self) -> Option<Time> {
        self.window.sent_at()
    }

    /// The offset at which the last batch ended.
    #[must_use]
    pub const fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    /// The peer reports that it has so many bytes of this snapshot. Returns whether that is more than before.
    pub fn note_report(&mut self, now: Time, have_bytes: u64) -> bool {
        // Zero bytes acknowledge nothing, not even the one chunk of an empty snapshot.
        if have_bytes > 0 && have_bytes >= self.sent_bytes {
            self.window.acknowledge(now);
        }
        have_bytes > std::mem::replace(&mut self.have_bytes, have_bytes)
    }

    /// A part of the batch in flight is lost, or its report.
    pub fn lose(&mut self) {
        if self.sent_at().is_some() {
            self.window.lose();
        }
    }

    /// The chunks to send now. There are none while a batch is in flight.
    pub fn next_batch(&mut self, now: Time, limits: BatchLimits) -> Vec<Chunk> {
        let mut batch = Vec::new();
        if self.sent_at().is_some() {
            return batch;
        }
        let end = self.snapshot.image.len().min(limits.offset_limit.unwrap_or(u64::MAX));
        let mut offset = self.have_bytes;
        while offset == 0 || offset < end {
            let chunk = self.snapshot.chunk(offset, limits.chunk_bytes);
            self.window.push(now, chunk.bytes.len());
            offset = chunk.end();
            self.sent_bytes = offset;
            let is_last = chunk.is_last();
            batch.push(chunk);
            let is_full = batch.len() == BATCH_CHUNKS.get() || (limits.is_paced && !self.window.has_room());
            if is_last || is_full {
                break;
            }
        }
        batch
    }

    /// The peer has installed the snapshot. Returns the window, for further bulk data on the same path.
    #[must_use]
    pub fn finish(mut self, now: Time) -> BulkWindow {
        self.window.acknowledge(now);
        self.window
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use qlab_kernel::{Image, Index, Term};

    use super::*;

    /// Half of the smallest window.
    const CHUNK_BYTES: u64 = 8 << 10;
    const PACED: BatchLimits =
        BatchLimits { chunk_bytes: CHUNK_BYTES as usize, is_paced: true, offset_limit: None };

    fn sender(image: Image) -> SnapshotSender {
        SnapshotSender::new(Snapshot { index: Index(9), term: Term(2), image })
    }

    /// The last chunk is about half full.
    fn sender_of_20_chunks() -> SnapshotSender {
        sender(Bytes::from(vec![7; 39 * CHUNK_BYTES as usize / 2]).into())
    }

    /// The numbers of the chunks in the next batch.
    fn batch(sender: &mut SnapshotSender, limits: BatchLimits) -> Vec<u64> {
        sender.next_batch(Time(0), limits).iter().map(|chunk| chunk.offset / CHUNK_BYTES).collect()
    }

    #[test]
    fn the_next_batch_waits_for_the_end_of_the_last_and_grows_on_a_fast_link() {
        let mut sender = sender_of_20_chunks();
        assert_eq!(batch(&mut sender, PACED), [0, 1]);
        assert!(sender.note_report(Time(1), CHUNK_BYTES));
        assert!(batch(&mut sender, PACED).is_empty());
        assert!(sender.note_report(Time(2), 2 * CHUNK_BYTES));
        assert_eq!(batch(&mut sender, PACED), [2, 3, 4, 5]);
    }

    #[test]
    fn a_transfer_continues_from_the_last_report_whether_that_is_ahead_or_behind() {
        let mut sender = sender_of_20_chunks();
        batch(&mut sender, PACED);
        sender.note_report(Time(1), 17 * CHUNK_BYTES);
        assert_eq!(batch(&mut sender, PACED), [17, 18, 19]);
        assert!(!sender.note_report(Time(2), 0), "the peer has restarted");
        assert!(batch(&mut sender, PACED).is_empty());
        sender.lose();
        assert_eq!(batch(&mut sender, PACED), [0, 1]);
    }

    #[test]
    fn a_batch_has_at_most_eight_chunks_and_ends_at_the_limit_of_the_protocol() {
        assert_eq!(batch(&mut sender_of_20_chunks(), BatchLimits { is_paced: false, ..PACED }).len(), 8);
        let mut sender = sender_of_20_chunks();
        let until = |chunks| BatchLimits { offset_limit: Some(chunks * CHUNK_BYTES), ..PACED };
        assert_eq!(batch(&mut sender, until(0)), [0]);
        sender.note_report(Time(1), CHUNK_BYTES);
        assert!(batch(&mut sender, until(1)).is_empty());
        assert_eq!(batch(&mut sender, until(2)), [1]);
    }

    #[test]
    fn an_empty_snapshot_has_one_chunk_that_is_repeated_only_after_a_loss() {
        let mut sender = sender(Image::default());
        assert_eq!(batch(&mut sender, PACED), [0]);
        sender.note_report(Time(1), 0);
        assert!(batch(&mut sender, PACED).is_empty());
        sender.lose();
        assert_eq!(batch(&mut sender, PACED), [0]);
    }
}
