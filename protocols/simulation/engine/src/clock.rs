//! The clock of a process. It has its own starting point and its own rate.

use std::time::Duration;

use qlab_kernel::Time;

/// A monotonic clock, as hosts give it to cores: it never runs backwards.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// Reading at `since`.
    shown: Time,
    since: Time,
    /// Deviation from the rate of the world's time, in parts per million; negative if the clock is slow.
    drift_ppm: i64,
}

impl Clock {
    /// A clock that shows `shown` when the world begins.
    pub(crate) const fn starting_at(shown: Time) -> Self {
        Self { shown, since: Time(0), drift_ppm: 0 }
    }

    /// Reading at `now`, in the world's time.
    pub(crate) fn local(self, now: Time) -> Time {
        let elapsed = u128::from(now.0.saturating_sub(self.since.0));
        Time(
            self.shown.0
                + u64::try_from(elapsed * self.rate() / 1_000_000).expect("simulated times fit 64 bits"),
        )
    }

    /// The first moment of the world's time at which the clock shows `local`.
    pub(crate) fn global(self, local: Time) -> Time {
        let ahead = u128::from(local.0.saturating_sub(self.shown.0)) * 1_000_000;
        let ahead = u64::try_from(ahead.div_ceil(self.rate())).unwrap_or(u64::MAX);
        Time(self.since.0.saturating_add(ahead))
    }

    /// Changes the rate from `now` on.
    pub(crate) fn set_drift(&mut self, now: Time, drift_ppm: i64) {
        *self = Self { shown: self.local(now), since: now, drift_ppm };
    }

    /// The host machine was switched off and on: the clock starts again at `shown` and keeps its rate.
    pub(crate) fn restart(&mut self, now: Time, shown: Time) {
        *self = Self { shown, since: now, ..*self };
    }

    /// Jumps ahead.
    pub(crate) fn jump(&mut self, now: Time, by: Duration) {
        *self = Self { shown: self.local(now) + by, since: now, ..*self };
    }

    fn rate(self) -> u128 {
        u128::try_from(1_000_000 + self.drift_ppm).expect("clocks run forward")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_keeps_its_reading_when_its_rate_changes_and_never_runs_backwards() {
        let mut clock = Clock::starting_at(Time(1_000));
        clock.set_drift(Time(500), 100_000);
        assert_eq!(clock.local(Time(500)), Time(1_500));
        assert_eq!(clock.local(Time(1_500)), Time(2_600));
        assert_eq!(clock.global(Time(2_600)), Time(1_500));
        clock.jump(Time(1_500), Duration::from_nanos(400));
        assert_eq!(clock.local(Time(1_500)), Time(3_000));
        assert_eq!(clock.global(Time(10)), Time(1_500), "the clock showed a reading twice");
    }
}
