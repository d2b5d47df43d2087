//! Which frames of a stream the other side has acknowledged.
//!
//! quinn does not report that. But it keeps each piece of a stream until all bytes up to its end are
//! acknowledged. So the last piece of each write carries a receipt, which counts itself when it is dropped.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;

/// The frames to a replica that it has not acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnderWay {
    /// All were queued after this time; `None` if there are none.
    pub since: Option<Instant>,
    /// Their bytes.
    pub bytes: usize,
    /// The bytes of all earlier frames of this connection.
    pub acknowledged_bytes: u64,
}

impl UnderWay {
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            since: self.since.into_iter().chain(other.since).min(),
            bytes: self.bytes + other.bytes,
            acknowledged_bytes: self.acknowledged_bytes + other.acknowledged_bytes,
        }
    }
}

/// The writes of one stream that are not acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    writes: VecDeque<Write>,
    bytes: usize,
    acknowledged_bytes: u64,
    /// The receipts that QUIC has dropped, and those of them that have left `writes`.
    dropped: Arc<AtomicU64>,
    removed: u64,
}

#[derive(Debug)]
struct Write {
    queued_after: Instant,
    bytes: usize,
}

struct Receipt {
    piece: Bytes,
    dropped: Arc<AtomicU64>,
}

impl AsRef<[u8]> for Receipt {
    fn as_ref(&self) -> &[u8] {
        &self.piece
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }
}

impl Receipts {
    /// `pieces` are all that was queued since the last call.
    pub(crate) fn attach(&mut self, pieces: &mut [Bytes], queued_after: Instant) {
        let bytes = pieces.iter().map(Bytes::len).sum();
        let Some(last) = pieces.last_mut() else { return };
        *last =
            Bytes::from_owner(Receipt { piece: std::mem::take(last), dropped: Arc::clone(&self.dropped) });
        self.remove_acknowledged();
        self.writes.push_back(Write { queued_after, bytes });
        self.bytes += bytes;
    }

    pub(crate) fn under_way(&mut self) -> UnderWay {
        self.remove_acknowledged();
        let since = self.writes.front().map(|write| write.queued_after);
        UnderWay { since, bytes: self.bytes, acknowledged_bytes: self.acknowledged_bytes }
    }

    fn remove_acknowledged(&mut self) {
        while self.removed < self.dropped.load(Ordering::Relaxed)
            && let Some(write) = self.writes.pop_front()
        {
            self.removed += 1;
            self.bytes -= write.bytes;
            self.acknowledged_bytes += write.bytes as u64;
        }
    }
}
