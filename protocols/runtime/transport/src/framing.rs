//! Frames on a stream: a little-endian `u32` length, then that many bytes.

use bytes::{Buf, Bytes, BytesMut};
use qlab_kernel::limits::FRAME_BYTES_MAX;

/// Bytes of the length field before each frame.
pub(crate) const HEADER_BYTES: usize = 4;

/// The sender announced a frame above the limit. The stream cannot be decoded any further: close the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a frame of {bytes} bytes was announced; at most {FRAME_BYTES_MAX} are allowed")]
pub(crate) struct OversizedFrame {
    /// The announced length.
    pub(crate) bytes: usize,
}

/// Cuts a byte stream, in whatever pieces it arrives, into frames.
///
/// A frame within one piece is a slice of it. A frame across pieces is copied once into a buffer of exactly its size, which is
/// allocated only after its length was checked.
#[derive(Debug, Default)]
pub(crate) struct FrameDecoder {
    /// Bytes that were received and not decoded.
    piece: Bytes,
    state: State,
}

#[derive(Debug)]
enum State {
    Header { bytes: [u8; HEADER_BYTES], filled: usize },
    Payload { buffer: BytesMut, missing: usize },
}

impl Default for State {
    fn default() -> Self {
        Self::Header { bytes: [0; HEADER_BYTES], filled: 0 }
    }
}

impl FrameDecoder {
    /// Gives the decoder the next piece of the stream. All frames of the previous piece must have been taken.
    pub(crate) fn feed(&mut self, piece: Bytes) {
        debug_assert!(self.piece.is_empty(), "the previous piece is not decoded yet");
        self.piece = piece;
    }

    /// The next frame; `None` if its end has not been received.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, OversizedFrame> {
        loop {
            match &mut self.state {
                State::Header { bytes, filled } => {
                    let taken = self.piece.len().min(HEADER_BYTES - *filled);
                    self.piece.copy_to_slice(&mut bytes[*filled..*filled + taken]);
                    *filled += taken;
                    if *filled < HEADER_BYTES {
                        return Ok(None);
                    }
                    let bytes = u32::from_le_bytes(*bytes) as usize;
                    if bytes > FRAME_BYTES_MAX {
                        return Err(OversizedFrame { bytes });
                    }
                    if bytes <= self.piece.len() {
                        self.state = State::default();
                        return Ok(Some(self.piece.split_to(bytes)));
                    }
                    self.state = State::Payload { buffer: BytesMut::with_capacity(bytes), missing: bytes };
                }
                State::Payload { buffer, missing } => {
                    let taken = self.piece.len().min(*missing);
                    buffer.extend_from_slice(&self.piece.split_to(taken));
                    *missing -= taken;
                    if *missing > 0 {
                        return Ok(None);
                    }
                    let frame = std::mem::take(buffer).freeze();
                    self.state = State::default();
                    return Ok(Some(frame));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn stream_of(frames: &[Vec<u8>]) -> Bytes {
        let mut stream = Vec::new();
        for frame in frames {
            stream.extend((frame.len() as u32).to_le_bytes());
            stream.extend(frame);
        }
        stream.into()
    }

    fn frames_of(decoder: &mut FrameDecoder) -> Result<Vec<Bytes>, OversizedFrame> {
        std::iter::from_fn(|| decoder.next().transpose()).collect()
    }

    proptest! {
        #[test]
        fn any_split_of_the_stream_yields_the_same_frames(
            frames in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 0..20),
            cuts in prop::collection::vec(1_usize..30, 1..40),
        ) {
            let mut stream = stream_of(&frames);
            let mut decoder = FrameDecoder::default();
            let mut decoded = Vec::new();
            for cut in cuts.iter().cycle() {
                if stream.is_empty() {
                    break;
                }
                decoder.feed(stream.split_to(stream.len().min(*cut)));
                decoded.extend(frames_of(&mut decoder).unwrap());
            }
            prop_assert_eq!(decoded, frames);
        }

        #[test]
        fn decoder_does_not_panic_and_returns_at_most_the_bytes_received(
            pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..50), 0..20),
        ) {
            let mut decoder = FrameDecoder::default();
            let mut frames = Vec::new();
            let held: usize = pieces.iter().map(Vec::len).sum();
            let outcome = pieces.into_iter().try_for_each(|piece| {
                decoder.feed(piece.into());
                frames_of(&mut decoder).map(|decoded| frames.extend(decoded))
            });
            prop_assert!(frames.iter().map(|frame| frame.len() + HEADER_BYTES).sum::<usize>() <= held);
            if let Err(OversizedFrame { bytes }) = outcome {
                prop_assert!(bytes > FRAME_BYTES_MAX);
            }
        }
    }

    #[test]
    fn a_length_over_the_limit_is_refused_before_anything_is_allocated() {
        let announce = |bytes: usize| {
            let mut decoder = FrameDecoder::default();
            decoder.feed(Bytes::from((bytes as u32).to_le_bytes().to_vec()));
            decoder.next()
        };
        let bytes = FRAME_BYTES_MAX + 1;
        assert_eq!(announce(bytes), Err(OversizedFrame { bytes }));
        assert_eq!(announce(FRAME_BYTES_MAX), Ok(None));
    }

    #[test]
    fn a_frame_within_one_piece_shares_its_memory() {
        let piece = stream_of(&[vec![7; 100]]);
        let mut decoder = FrameDecoder::default();
        decoder.feed(piece.clone());
        assert_eq!(decoder.next().unwrap().unwrap().as_ptr(), piece[HEADER_BYTES..].as_ptr());
    }
}
