//! The clock that a core and its state machine read. It stands still between the turns of its cluster.
//!
//! No timer expires meanwhile. So the cluster sends no heartbeats during the turns of others, and the work of its timers falls into its own.
//! Connections and the journal keep the host's time, and messages are still handled.
//!
//! A core may rely on two properties of its clock, and both remain. The time never goes back, because no more is skipped than it has stood
//! still. Clocks do not drift apart, because all replicas skip the same time. They differ only until all have resumed, and the laboratory
//! has no request outstanding from before the first one stops until then.

use qlab_kernel::Time;
use serde::{Deserialize, Serialize};

use crate::clock::Oscillator;

/// An order on a replica's standard input, beside those of [`control`](crate::control).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "time", rename_all = "snake_case")]
pub enum ClockOrder {
    /// Stops the time of the core.
    Stop,
    /// Lets it go on.
    Resume {
        /// The time for which all replicas have stood still.
        skip_ns: u64,
    },
}

/// An oscillator that follows the host's time without the pauses.
#[derive(Debug)]
pub(crate) struct CoreClock {
    oscillator: Oscillator,
    /// The host's time at which it has stopped; `None` while the clock runs.
    stopped: Option<Time>,
    skipped_ns: u64,
}

impl CoreClock {
    pub(crate) const fn new(oscillator: Oscillator) -> Self {
        Self { oscillator, stopped: None, skipped_ns: 0 }
    }

    pub(crate) fn carry_out(&mut self, order: ClockOrder, host: Time) {
        let stopped = self.stopped.take().unwrap_or(host);
        match order {
            ClockOrder::Stop => self.stopped = Some(stopped),
            ClockOrder::Resume { skip_ns } => self.skipped_ns += skip_ns.min(host.0 - stopped.0),
        }
    }

    pub(crate) const fn stands_still(&self) -> bool {
        self.stopped.is_some()
    }

    pub(crate) fn read(&self, host: Time) -> Time {
        self.oscillator.read(Time(self.stopped.unwrap_or(host).0 - self.skipped_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time that a clock shows when the host's shows 1000.
    fn after_pause(stop: u64, resume: u64, skip_ns: u64) -> u64 {
        let mut clock = CoreClock::new(Oscillator::default());
        clock.carry_out(ClockOrder::Stop, Time(stop));
        assert_eq!(clock.read(Time(resume)), Time(stop));
        clock.carry_out(ClockOrder::Resume { skip_ns }, Time(resume));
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
}
