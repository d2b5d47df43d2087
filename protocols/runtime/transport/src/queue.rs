//! Queues of outgoing frames. Frames are encoded directly into the queue's buffer; large shared bytes are kept by reference.

use bytes::{Bytes, BytesMut};
use qlab_kernel::Sink;
use qlab_kernel::limits::FRAME_BYTES_MAX;

use crate::framing::HEADER_BYTES;
use crate::tuning::{DATAGRAM_BLOCK_BYTES, QUEUE_BLOCK_BYTES, SHARED_BYTES_MIN};

/// Why a frame was not queued. The frame is lost; protocols retransmit what matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Dropped {
    /// There is no connection.
    #[error("not connected")]
    NotConnected,
    /// The queue holds its limit of bytes: the other side reads too slowly.
    #[error("queue full")]
    QueueFull,
    /// The frame exceeds [`FRAME_BYTES_MAX`], or the size of a datagram on this path. This is an error of the sender's code.
    #[error("the frame is longer than {FRAME_BYTES_MAX} bytes or does not fit a datagram")]
    Oversized,
}

/// The place into which one frame is encoded.
///
/// Small bytes are copied into the queue's buffer. Shared bytes of at least 2 KiB (`SHARED_BYTES_MIN`) are kept by reference.
#[derive(Debug)]
pub struct FrameSink<'a> {
    queue: &'a mut Queue,
    shared_bytes: usize,
}

impl Sink for FrameSink<'_> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.queue.gathered.extend_from_slice(bytes);
    }

    fn put_shared(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_BYTES_MIN {
            return self.put(bytes);
        }
        self.shared_bytes += bytes.len();
        self.queue.shared.push((self.queue.gathered.len(), bytes.clone()));
    }
}

/// A bounded queue of frames for one stream.
#[derive(Debug)]
pub(crate) struct Queue {
    gathered: BytesMut,
    /// Shared bytes and the position in `gathered` before which they belong, ascending.
    shared: Vec<(usize, Bytes)>,
    /// Bytes that QUIC has not taken yet.
    bytes: usize,
    limit_bytes: usize,
}

impl Queue {
    /// `prefix` goes before the first frame.
    pub(crate) fn new(prefix: &[u8], limit_bytes: usize) -> Self {
        let mut queue = Self::with_block(limit_bytes, QUEUE_BLOCK_BYTES);
        queue.gathered.extend_from_slice(prefix);
        queue.bytes = prefix.len();
        queue
    }

    fn with_block(limit_bytes: usize, block_bytes: usize) -> Self {
        Self { gathered: BytesMut::with_capacity(block_bytes), shared: Vec::new(), bytes: 0, limit_bytes }
    }

    /// Queues the whole frame and returns its size on the stream, or nothing if it does not fit.
    pub(crate) fn push(&mut self, encode: impl FnOnce(&mut FrameSink<'_>)) -> Result<usize, Dropped> {
        if self.gathered.is_empty() {
            // Once all frames are acknowledged, the block is used again from its start, which is still in the processor's cache.
            let _ = self.gathered.try_reclaim(self.gathered.capacity() + 1);
        }
        let (start, shared_before) = (self.gathered.len(), self.shared.len());
        self.gathered.extend_from_slice(&[0; HEADER_BYTES]);
        let mut sink = FrameSink { queue: self, shared_bytes: 0 };
        encode(&mut sink);
        let shared_bytes = sink.shared_bytes;
        let framed = self.gathered.len() - start + shared_bytes;
        if let Err(dropped) = self.admit(framed) {
            self.gathered.truncate(start);
            self.shared.truncate(shared_before);
            return Err(dropped);
        }
        let length = (framed - HEADER_BYTES) as u32;
        self.gathered[start..start + HEADER_BYTES].copy_from_slice(&length.to_le_bytes());
        self.bytes += framed;
        Ok(framed)
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    fn admit(&self, framed: usize) -> Result<(), Dropped> {
        if framed - HEADER_BYTES > FRAME_BYTES_MAX {
            Err(Dropped::Oversized)
        } else if self.bytes + framed > self.limit_bytes {
            Err(Dropped::QueueFull)
        } else {
            Ok(())
        }
    }

    /// Moves the contents to the end of `pieces`. They count towards the limit until they are [written](Self::written).
    pub(crate) fn take(&mut self, pieces: &mut Vec<Bytes>) {
        let mut taken = 0;
        for (position, bytes) in self.shared.drain(..) {
            pieces.push(self.gathered.split_to(position - taken).freeze());
            pieces.push(bytes);
            taken = position;
        }
        if !self.gathered.is_empty() {
            pieces.push(self.gathered.split().freeze());
        }
    }

    /// QUIC has taken this many bytes.
    pub(crate) fn written(&mut self, bytes: usize) {
        self.bytes -= bytes;
    }
}

/// Encodes one frame by itself, without a length before it.
pub(crate) fn encode_alone(encode: impl FnOnce(&mut FrameSink<'_>)) -> Result<Bytes, Dropped> {
    let mut queue = Queue::with_block(usize::MAX, DATAGRAM_BLOCK_BYTES);
    queue.push(encode)?;
    let mut pieces = Vec::new();
    queue.take(&mut pieces);
    let mut frame = match &mut pieces[..] {
        [frame] => std::mem::take(frame),
        pieces => pieces.concat().into(),
    };
    Ok(frame.split_off(HEADER_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::framing::FrameDecoder;
    use proptest::prelude::*;

    fn drained(queue: &mut Queue) -> Vec<Bytes> {
        let mut pieces = Vec::new();
        queue.take(&mut pieces);
        queue.written(pieces.iter().map(Bytes::len).sum());
        pieces
    }

    proptest! {
        #[test]
        fn decoder_reads_the_frames_that_were_queued(
            frames in prop::collection::vec(prop::collection::vec((any::<bool>(), 0_usize..5000), 0..4), 1..12),
        ) {
            let mut queue = Queue::new(b"", usize::MAX);
            let mut expected = Vec::new();
            for (number, parts) in frames.iter().enumerate() {
                let parts: Vec<_> =
                    parts.iter().map(|(shared, len)| (*shared, Bytes::from(vec![number as u8; *len]))).collect();
                queue.push(|sink| for (shared, bytes) in &parts {
                    if *shared { sink.put_shared(bytes) } else { sink.put(bytes) }
                }).unwrap();
                expected.push(parts.iter().flat_map(|(_, bytes)| bytes.to_vec()).collect::<Vec<u8>>());
            }
            let mut decoded = Vec::new();
            let mut decoder = FrameDecoder::default();
            for piece in drained(&mut queue) {
                decoder.feed(piece);
                while let Some(frame) = decoder.next().unwrap() {
                    decoded.push(frame);
                }
            }
            prop_assert_eq!(queue.bytes, 0);
            prop_assert_eq!(decoded, expected);
        }
    }

    #[test]
    fn large_shared_bytes_are_not_copied_and_small_frames_share_one_piece() {
        let mut queue = Queue::new(b"", 1 << 20);
        let large = Bytes::from(vec![1; SHARED_BYTES_MIN]);
        queue.push(|sink| sink.put_shared(&large)).unwrap();
        assert_eq!(drained(&mut queue)[1].as_ptr(), large.as_ptr());
        for _ in 0..100 {
            queue.push(|sink| sink.put(&[7; 10])).unwrap();
        }
        assert_eq!(drained(&mut queue).len(), 1);
    }

    #[test]
    fn frame_encoded_alone_has_no_length_field() {
        let large = Bytes::from(vec![1; SHARED_BYTES_MIN]);
        let frame = encode_alone(|sink| {
            sink.put(&[7]);
            sink.put_shared(&large);
        });
        assert_eq!(frame.unwrap(), [&[7], &large[..]].concat());
        assert_eq!(encode_alone(|_| ()).unwrap(), Bytes::new());
    }

    #[test]
    fn frame_that_does_not_fit_leaves_the_queue_unchanged() {
        let mut queue = Queue::new(b"", 100);
        assert_eq!(queue.push(|sink| sink.put(&[1; 50])), Ok(54));
        assert_eq!(queue.push(|sink| sink.put(&[2; 50])), Err(Dropped::QueueFull));
        assert_eq!(queue.push(|sink| sink.put(&vec![3; FRAME_BYTES_MAX + 1])), Err(Dropped::Oversized));
        let mut pieces = Vec::new();
        queue.take(&mut pieces);
        assert_eq!(pieces.concat(), [&50_u32.to_le_bytes()[..], &[1; 50]].concat());
        assert_eq!(
            queue.push(|sink| sink.put(&[2; 50])),
            Err(Dropped::QueueFull),
            "QUIC has taken nothing yet"
        );
        queue.written(54);
        assert_eq!(queue.push(|sink| sink.put(&[2; 50])), Ok(54));
    }
}
