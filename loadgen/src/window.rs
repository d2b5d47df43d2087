//! The part of a run that is measured.

use serde::{Deserialize, Serialize};

/// A half-open interval of the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// Its first nanosecond.
    pub start_ns: u64,
    /// The first nanosecond after it.
    pub end_ns: u64,
}

impl Window {
    /// A window that contains nothing.
    pub const NONE: Self = Self { start_ns: u64::MAX, end_ns: u64::MAX };

    /// Whether a moment lies in it.
    #[must_use]
    pub const fn contains(self, at_ns: u64) -> bool {
        self.start_ns <= at_ns && at_ns < self.end_ns
    }

    /// Its length.
    #[must_use]
    pub const fn len_ns(self) -> u64 {
        self.end_ns - self.start_ns
    }
}
