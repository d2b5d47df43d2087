//! The slowest link that waits and back-offs allow for.

use std::time::Duration;

const BYTE_NS: u64 = 80;

/// What so many bytes take at 100 Mbit/s.
#[must_use]
pub const fn time_on_slow_link(bytes: usize) -> Duration {
    Duration::from_nanos(BYTE_NS * bytes as u64)
}
