//! Hybrid logical clocks: timestamps close to the physical time that respect causality (Kulkarni, Demirbas, Madappa, Avva and
//! Leone, "Logical Physical Clocks", 2014, figure 5).

use std::time::Duration;

use qlab_kernel::{mutant, wire};

/// A hybrid timestamp. If e happened before f, the timestamp of e is less. It is never less than the physical time of its event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HybridTime {
    /// The largest physical time known (the paper's l), in nanoseconds on the processes' common scale.
    pub physical_ns: u64,
    /// Distinguishes events with the same `physical_ns` (the paper's c).
    pub counter: u32,
}

impl HybridTime {
    /// The next timestamp: the next counter, or the next nanosecond if the counter is exhausted.
    #[must_use]
    fn next(self) -> Self {
        let Self { physical_ns, counter } = self;
        mutant!("hybrid clock: the counter is not incremented", { return self });
        match counter.checked_add(1) {
            Some(counter) => Self { physical_ns, counter },
            None => Self { physical_ns: physical_ns.saturating_add(1), counter: 0 },
        }
    }
}

wire!(struct HybridTime { physical_ns, counter });

/// A timestamp is further ahead than clocks may differ: discard the message, and check the clocks of the sender and of this
/// process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the timestamp is {ahead:?} ahead of the local clock; at most {ahead_max:?} is allowed; check both clocks"
)]
pub struct TooFarAhead {
    /// How far the timestamp is ahead.
    pub ahead: Duration,
    /// How far it may be ahead.
    pub ahead_max: Duration,
}

/// A process's hybrid clock. The physical clock that it reads may stand still or step back.
#[derive(Clone, Copy, Debug)]
pub struct HybridClock {
    last: HybridTime,
    ahead_max: Duration,
}

impl HybridClock {
    /// A clock in a system whose physical clocks differ by at most `ahead_max` (the paper's ε). Its timestamps are at most that
    /// far ahead of the physical clock, as long as the physical clock never steps back.
    #[must_use]
    pub const fn new(ahead_max: Duration) -> Self {
        Self { last: HybridTime { physical_ns: 0, counter: 0 }, ahead_max }
    }

    /// Timestamp of a local event, or of the sending of a message, at `physical_ns`.
    pub fn tick(&mut self, physical_ns: u64) -> HybridTime {
        self.last = self.last.next().max(HybridTime { physical_ns, counter: 0 });
        self.last
    }

    /// Timestamp of the receipt at `physical_ns` of a message that was sent at `sent`. A refused message changes nothing, so that
    /// a process with a wrong clock does not advance the clocks of others.
    pub fn receive(&mut self, physical_ns: u64, sent: HybridTime) -> Result<HybridTime, TooFarAhead> {
        let ahead = Duration::from_nanos(sent.physical_ns.saturating_sub(physical_ns));
        if ahead > self.ahead_max {
            return Err(TooFarAhead { ahead, ahead_max: self.ahead_max });
        }
        self.last = self.last.max(sent);
        Ok(self.tick(physical_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn time(physical_ns: u64, counter: u32) -> HybridTime {
        HybridTime { physical_ns, counter }
    }

    #[test]
    fn events_are_ordered_even_if_the_physical_clock_stops_or_steps_back() {
        let mut clock = HybridClock::new(Duration::ZERO);
        let times = [10, 10, 3, 11, 11].map(|physical_ns| clock.tick(physical_ns));
        assert_eq!(times, [time(10, 0), time(10, 1), time(10, 2), time(11, 0), time(11, 1)]);
    }

    #[test]
    fn a_receipt_is_later_than_the_sending_and_than_earlier_local_events() {
        let mut clock = HybridClock::new(Duration::from_nanos(5));
        clock.tick(10);
        assert_eq!(clock.receive(10, time(12, 7)), Ok(time(12, 8)));
        assert_eq!(clock.receive(11, time(12, 3)), Ok(time(12, 9)));
        assert_eq!(clock.receive(11, time(9, 99)), Ok(time(12, 10)));
        assert_eq!(clock.receive(14, time(9, 99)), Ok(time(14, 0)));
    }

    #[test]
    fn a_timestamp_too_far_ahead_is_refused_and_does_not_change_the_clock() {
        let mut clock = HybridClock::new(Duration::from_nanos(5));
        let (ahead, ahead_max) = (Duration::from_nanos(6), Duration::from_nanos(5));
        assert_eq!(clock.receive(10, time(16, 0)), Err(TooFarAhead { ahead, ahead_max }));
        assert_eq!(clock.tick(10), time(10, 0));
    }

    #[test]
    fn an_exhausted_counter_advances_the_time_by_a_nanosecond() {
        let mut clock = HybridClock::new(Duration::from_nanos(5));
        assert_eq!(clock.receive(10, time(10, u32::MAX)), Ok(time(11, 0)));
    }
}
