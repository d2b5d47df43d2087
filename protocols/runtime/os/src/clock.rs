//! The clocks.

use std::time::{Duration, Instant};

use rustix::time::ClockId;

use crate::model::{self, Model};
use crate::real_clock::{real_instant, real_ns};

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

/// The time of the monotonic clock after this duration, at most `u64::MAX`.
pub(crate) fn after_ns(duration: Duration) -> u64 {
    monotonic_ns().saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}
