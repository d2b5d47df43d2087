//! The clocks.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::model::{self, Model};

/// Nanoseconds of the monotonic clock, which all processes of a host machine or of a model share.
#[inline]
pub fn monotonic_ns() -> u64 {
    if model::is_active() { model::with(Model::read_clock) } else { real_ns(ClockId::Monotonic) }
}

/// The same clock as an [`Instant`].
#[inline]
pub fn now() -> Instant {
    if !model::is_active() {
        return real_instant();
    }
    model::with(|model| {
        model.origin.instant + Duration::from_nanos(model.read_clock() - model.origin.monotonic_ns)
    })
}

/// Nanoseconds since 1970; zero before.
#[inline]
pub fn wall_ns() -> u64 {
    if !model::is_active() {
        return real_ns(ClockId::Realtime);
    }
    model::with(|model| model.origin.wall_ns + (model.read_clock() - model.origin.monotonic_ns))
}

/// Processor time that the calling thread has used.
pub fn thread_cpu_ns() -> u64 {
    if model::is_active() {
        model::with(|model| model.caller().cpu_ns)
    } else {
        real_ns(ClockId::ThreadCPUTime)
    }
}

/// Processor time that the calling process has used.
pub fn process_cpu_ns() -> u64 {
    if model::is_active() { model::with(Model::process_cpu_ns) } else { real_ns(ClockId::ProcessCPUTime) }
}

/// The clocks at the moment at which virtual time begins.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) monotonic_ns: u64,
    wall_ns: u64,
    instant: Instant,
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
fn real_instant() -> Instant {
    Instant::now()
}

/// The time of the monotonic clock after this duration, at most `u64::MAX`.
pub(crate) fn after_ns(duration: Duration) -> u64 {
    monotonic_ns().saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}
