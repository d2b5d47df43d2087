//! The one place in the laboratory's own process that reads monotonic time.

use std::time::{Duration, Instant};

/// A running stopwatch.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch {
    start: Instant,
}

impl Stopwatch {
    /// Starts now.
    pub fn start() -> Self {
        Self { start: qlab_os::clock::now() }
    }

    /// Time since the start.
    pub fn elapsed(&self) -> Duration {
        qlab_os::clock::now() - self.start
    }
}

/// Blocks the thread for `duration`; for the few places that must poll.
pub fn wait(duration: Duration) {
    qlab_os::thread::sleep(duration);
}

/// A duration in whole milliseconds.
pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
