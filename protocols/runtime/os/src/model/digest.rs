//! A hash of all events of a model, which shows whether a seed replays exactly.
//!
//! It has the time and the place of each event, the size of each datagram and message, and each line that a
//! process writes. It lacks the encrypted bytes of datagrams, because TLS draws its session keys from the
//! real system. No event depends on them.

use super::with;

/// The order of the values matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(u64);

impl Digest {
    /// That of the caller's model so far.
    pub fn now() -> Self {
        with(|model| model.digest)
    }

    /// Each step is a bijection of the state, so a single different value always changes the result.
    pub const fn add(&mut self, value: u64) {
        self.0 = (self.0.rotate_left(23) ^ value).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    /// The digest of the values so far.
    pub const fn value(self) -> u64 {
        self.0
    }

    pub(super) fn add_line(&mut self, line: &str) {
        line.bytes().for_each(|byte| self.add(byte.into()));
    }
}
