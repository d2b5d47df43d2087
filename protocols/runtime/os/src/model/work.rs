//! The cost of a step in a model that counts work instead of timing it.
//!
//! These costs need not be accurate. They must grow with the work, so that wasted work takes capacity. System
//! calls have their [`Costs`](super::Costs) in both kinds of model.
//!
//! Bytes cost a tenth of what they do on a real core. Simulated cores are slow, and with the real cost, one
//! entry of the largest size would take about as long as an election timeout.

use super::{is_counted, with};

/// What each step takes on a core of speed 1, and each reading of the clock.
pub(super) const STEP_NS: u64 = 500;
pub(super) const READING_NS: u64 = 25;

/// An amount of work that a thread has done.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    /// Datagrams that were sent or received.
    Datagrams(usize),
    /// Messages that were encoded or decoded, and records that were recovered.
    Messages(usize),
    /// Commands that were sent, received, executed or answered.
    Operations(usize),
    /// Bytes that were encrypted, hashed or copied.
    Bytes(usize),
    /// Signatures that were made or verified.
    Signatures(usize),
}

impl Work {
    /// What it takes on a core of speed 1.
    pub const fn time_ns(self) -> u64 {
        let time_ns = match self {
            Self::Datagrams(count) => 100 * count,
            Self::Messages(count) => 1000 * count,
            Self::Operations(count) => 1000 * count,
            Self::Bytes(count) => count / 20,
            Self::Signatures(count) => 40_000 * count,
        };
        time_ns as u64
    }
}

/// Charges work to the calling thread, if its model counts work.
#[inline]
pub fn count(work: Work) {
    if is_counted() {
        with(|model| model.meter.add(work.time_ns()));
    }
}
