//! The clocks of Linux, which a model reads too.

use std::time::Instant;

use rustix::time::{ClockId, clock_gettime};

/// The clocks at the moment at which virtual time begins.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) monotonic_ns: u64,
    pub(crate) wall_ns: u64,
    pub(crate) instant: Instant,
}

impl Origin {
    /// A day after the start of the machine, on 1 January 2026. Code sees only the distances between instants.
    pub(crate) fn fixed() -> Self {
        const SECOND_NS: u64 = 1_000_000_000;
        Self { monotonic_ns: 86_400 * SECOND_NS, wall_ns: 1_767_225_600 * SECOND_NS, instant: real_instant() }
    }

    pub(crate) fn now() -> Self {
        Self {
            monotonic_ns: real_ns(ClockId::Monotonic),
            wall_ns: real_ns(ClockId::Realtime),
            instant: real_instant(),
        }
    }
}

#[inline]
pub(crate) fn real_ns(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    u64::try_from(time.tv_sec * 1_000_000_000 + time.tv_nsec).unwrap_or_default()
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads this clock")]
#[inline]
pub(crate) fn real_instant() -> Instant {
    Instant::now()
}
