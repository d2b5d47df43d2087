//! The clock that a core and its state machine read. It stands still between the turns of its cluster.
//!
//! No timer expires meanwhile. So the cluster sends no heartbeats during the turns of others, and the work of its timers falls into its own.
//! Connections and the journal keep the host's time, and messages are still handled.
//!
//! A core may rely on two properties of its clock, and both remain. Clocks do not drift apart, because all replicas skip the same time.
//! The time never goes back, because a clock that has stood still for less than that waits for the rest. Clocks differ only until all
//! have resumed, and the laboratory has no request outstanding from before the first one stops until then.

use qlab_kernel::Time;

use crate::clock::Oscillator;

/// An oscillator that follows the host's time without the pauses.
#[derive(Debug)]
pub(crate) struct CoreClock {
    oscillator: Oscillator,
    is_stopped: bool,
    skipped_ns: u64,
    /// The time without the pauses at its last stop.
    reached_ns: u64,
}

impl CoreClock {
    pub(crate) const fn new(oscillator: Oscillator) -> Self {
        Self { oscillator, is_stopped: false, skipped_ns: 0, reached_ns: 0 }
    }

    pub(crate) fn stop(&mut self, host: Time) {
        self.reached_ns = self.without_pauses_ns(host);
        self.is_stopped = true;
    }

    pub(crate) fn resume(&mut self, host: Time, skip_ns: u64) {
        self.reached_ns = self.without_pauses_ns(host);
        if self.is_stopped {
            self.skipped_ns += skip_ns;
        }
        self.is_stopped = false;
    }

    pub(crate) const fn stands_still(&self) -> bool {
        self.is_stopped
    }

    pub(crate) fn read(&self, host: Time) -> Time {
        self.oscillator.read(Time(self.without_pauses_ns(host)))
    }

    fn without_pauses_ns(&self, host: Time) -> u64 {
        if self.is_stopped {
            self.reached_ns
        } else {
            self.reached_ns.max(host.0.saturating_sub(self.skipped_ns))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time that a clock shows when the host's shows 1000.
    fn after_pause(stop: u64, resume: u64, skip_ns: u64) -> u64 {
        let mut clock = CoreClock::new(Oscillator::default());
        clock.stop(Time(stop));
        assert_eq!(clock.read(Time(resume)), Time(stop));
        clock.resume(Time(resume), skip_ns);
        clock.read(Time(1000)).0
    }

    #[test]
    fn clocks_that_stop_and_resume_at_different_moments_agree_again() {
        assert_eq!([after_pause(100, 900, 700), after_pause(150, 870, 700)], [300, 300]);
    }

    #[test]
    fn the_time_never_goes_back() {
        assert_eq!(after_pause(100, 1000, 950), 100);
    }

    #[test]
    fn a_clock_that_has_stood_still_for_less_than_the_others_waits_for_them() {
        assert_eq!([after_pause(100, 800, 700), after_pause(250, 800, 700)], [300, 300]);
    }
}
