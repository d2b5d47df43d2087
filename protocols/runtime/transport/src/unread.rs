//! Takes the unread bytes of a client's stream out of QUIC, if they have come in many short datagrams.
//!
//! quinn-proto 0.11.19 closes a connection whose stream has more than 1,024 unread pieces, even without a gap. It joins short pieces
//! only with each other. So an overloaded replica, which stops reading, would lose clients that send reads and writes in turn.
//!
//! The connection's window shrinks by the bytes that wait here, so the client is still held back.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quinn_proto::{Connection, StreamId, VarInt};

/// Short datagrams that may wait in QUIC. It joins the pieces of a stream from 2,048 on.
const SHORT_DATAGRAMS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Unread {
    /// The largest datagram so far, and those well below it since QUIC last had nothing.
    largest_bytes: usize,
    short_datagrams: usize,
    pieces: VecDeque<Bytes>,
    bytes: usize,
    /// The window of the connection while nothing waits here.
    window_bytes: u32,
}

impl Unread {
    /// Returns whether so many short datagrams wait in QUIC that they must be [gathered](Self::gather).
    pub(crate) fn note_datagram(&mut self, bytes: usize) -> bool {
        self.largest_bytes = self.largest_bytes.max(bytes);
        self.short_datagrams += usize::from(bytes < self.largest_bytes - self.largest_bytes / 8);
        self.short_datagrams >= SHORT_DATAGRAMS_MAX
    }

    #[cold]
    pub(crate) fn gather(&mut self, quic: &mut Connection, stream: StreamId, window_bytes: u32) {
        if self.bytes >= window_bytes as usize {
            return;
        }
        let mut piece = BytesMut::new();
        if let Ok(mut chunks) = quic.recv_stream(stream).read(true) {
            // If the stream has ended, the next read finds it closed.
            while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
                piece.extend_from_slice(&chunk.bytes);
            }
            let _ = chunks.finalize();
        }
        (self.short_datagrams, self.window_bytes) = (0, window_bytes);
        if !piece.is_empty() {
            self.bytes += piece.len();
            self.pieces.push_back(piece.freeze());
            self.set_window(quic);
        }
    }

    pub(crate) const fn note_drained(&mut self) {
        self.short_datagrams = 0;
    }

    /// The next bytes of the stream, unless QUIC has them.
    pub(crate) fn take(&mut self, quic: &mut Connection) -> Option<Bytes> {
        let piece = self.pieces.pop_front()?;
        self.bytes -= piece.len();
        self.set_window(quic);
        Some(piece)
    }

    fn set_window(&self, quic: &mut Connection) {
        let waiting_bytes = u32::try_from(self.bytes).unwrap_or(u32::MAX);
        quic.set_receive_window(VarInt::from_u32(self.window_bytes.saturating_sub(waiting_bytes)));
    }
}
