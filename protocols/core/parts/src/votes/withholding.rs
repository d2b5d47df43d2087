//! What a replica does for a client that has chosen other [responders](super::responders): it keeps its latest answers instead of sending
//! them. Answers to unordered reads still leave, because the client has asked this very replica.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Refusal, Time};

/// A frame is discarded when one is added that is so much newer.
pub(super) const KEPT: Duration = Duration::from_millis(250);
/// Most bytes that are kept for a connection. They are sent at once, so this is a small part of its queue.
pub const KEPT_BYTES_MAX: usize = 4 << 20;

/// A client's wish for one connection. Its frame is one byte, which is no kind of [request](qlab_kernel::client).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Keep the latest answers, and send none.
    Withhold = 2,
    /// Send the kept answers, and all further ones. A new connection begins so.
    Send = 3,
}

impl Delivery {
    /// The frame that a client sends.
    pub const fn frame(self) -> [u8; 1] {
        [self as u8]
    }

    /// Decodes a frame; `None` if it is of another kind.
    #[inline]
    pub fn of_frame(frame: &[u8]) -> Option<Self> {
        [Self::Withhold, Self::Send].into_iter().find(|delivery| delivery.frame() == frame)
    }
}

/// Whether a frame may be kept. If one of its answers must leave, the others cost little more.
#[must_use]
pub fn may_withhold(frame: &[u8]) -> bool {
    answers(frame).flatten().all(|it| !it.is_unordered && it.body != AnswerBody::Refused(Refusal::Conflict))
}

/// The latest frames of answers to one connection.
#[derive(Debug, Default)]
pub struct Withheld {
    frames: VecDeque<(Time, Bytes)>,
    bytes: usize,
}

impl Withheld {
    /// Keeps a frame, and drops the frames that are too old or exceed [`KEPT_BYTES_MAX`].
    pub fn push(&mut self, now: Time, frame: Bytes) {
        self.bytes += frame.len();
        self.frames.push_back((now, frame));
        while let Some((_, oldest)) =
            self.frames.pop_front_if(|(at, _)| *at + KEPT <= now || self.bytes > KEPT_BYTES_MAX)
        {
            self.bytes -= oldest.len();
        }
    }

    /// Oldest first.
    pub fn into_frames(self) -> impl Iterator<Item = Bytes> {
        self.frames.into_iter().map(|(_, frame)| frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_frames_are_kept_in_order_within_the_limits_of_age_and_bytes() {
        for (gap, bytes) in [(KEPT / 2, 1), (Duration::ZERO, KEPT_BYTES_MAX / 2)] {
            let mut withheld = Withheld::default();
            (0..5_u8)
                .for_each(|number| withheld.push(Time(0) + gap * number.into(), vec![number; bytes].into()));
            assert_eq!(Vec::from_iter(withheld.into_frames().map(|frame| frame[0])), [3, 4]);
        }
    }
}
