//! How far the clock of a host machine is ahead of the common clock, with a bound on the error.
//!
//! The host machine that sends the probes is the *reference*. The common clock is its clock, moved by a constant so that it shows about the
//! time of the controller. An error of that constant moves all times alike, so it changes no order and no duration.
//!
//! One exchange bounds the difference of two clocks to within its round trip. Between exchanges, the bound widens by the largest difference
//! in speed that two clocks can have.

use qlab_clocks::sync::interval::Interval;

use crate::path::Exchange;

/// Nanoseconds by which two clocks diverge in a second, at most: each is wrong by up to 500 ppm (RFC 5905).
const DIVERGENCE_NS_PER_S: u64 = 1_000_000;

/// The result of all exchanges with one host machine.
#[derive(Clone, Debug)]
pub struct Offsets {
    bounds: Vec<Bound>,
    /// The time until which probes were sent, by the common clock.
    until_ns: u64,
    /// The advantage of the reference's clock, if this is that clock.
    exact_ns: Option<u64>,
    /// The advantage of its wall clock over its monotonic clock, at the last exchange.
    wall_ahead_ns: u64,
}

/// The clock's advantage when the common clock showed `at_ns`. It wraps if the clock is behind.
#[derive(Clone, Copy, Debug)]
struct Bound {
    at_ns: u64,
    ahead: Interval,
}

/// Why exchanges give no bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unbounded {
    /// There are none.
    Silent,
    /// They contradict each other: one of the two clocks has stood still or jumped, as that of a virtual machine may.
    Jumped,
}

impl Offsets {
    /// The tightest bounds that follow from all exchanges together. The reference has probed until its clock showed `until_ns`, and that
    /// clock is `reference_ahead_ns` ahead of the common one.
    pub fn of(
        exchanges: &[Exchange],
        until_ns: u64,
        reference_ahead_ns: u64,
        is_reference: bool,
    ) -> Result<Self, Unbounded> {
        let bound = |exchange: &Exchange| {
            let [sent_ns, at_ns] =
                [exchange.sent_ns, exchange.returned_ns].map(|ns| ns.wrapping_sub(reference_ahead_ns));
            let [earliest_ns, latest_ns] = [at_ns, sent_ns].map(|ns| exchange.there_ns.wrapping_sub(ns));
            Bound { at_ns, ahead: Interval { earliest_ns, latest_ns } }
        };
        let last = exchanges.last().ok_or(Unbounded::Silent)?;
        let mut bounds = Vec::from_iter(exchanges.iter().map(bound));
        for at in 1..bounds.len() {
            bounds[at] = bounds[at].tightened(bounds[at - 1])?;
        }
        for at in (1..bounds.len()).rev() {
            bounds[at - 1] = bounds[at - 1].tightened(bounds[at])?;
        }
        Ok(Self {
            bounds,
            until_ns: until_ns.wrapping_sub(reference_ahead_ns),
            exact_ns: is_reference.then_some(reference_ahead_ns),
            wall_ahead_ns: last.wall_ns.wrapping_sub(last.there_ns),
        })
    }

    /// The clock's advantage at the first exchange, as one number.
    pub fn ahead_ns(&self) -> u64 {
        self.exact_ns.unwrap_or(self.bounds[0].ahead.middle_ns())
    }

    /// The interval of the common clock in which this one showed `there_ns`.
    pub fn here(&self, there_ns: u64) -> Interval {
        let ahead = self.ahead(there_ns, |bound| bound.ahead.middle_ns());
        Interval {
            earliest_ns: there_ns.wrapping_sub(ahead.latest_ns),
            latest_ns: there_ns.wrapping_sub(ahead.earliest_ns),
        }
    }

    /// The interval of this clock while the common clock was in the interval `here`.
    pub fn there(&self, here: Interval) -> Interval {
        let ahead = self.ahead(here.middle_ns(), |_| 0);
        Interval {
            earliest_ns: here.earliest_ns.wrapping_add(ahead.earliest_ns),
            latest_ns: here.latest_ns.wrapping_add(ahead.latest_ns),
        }
    }

    /// The interval of its wall clock when the common clock showed `here_ns`, about the time of the last exchange.
    pub fn wall(&self, here_ns: u64) -> Interval {
        let there = self.there(Interval::around(here_ns, 0));
        Interval::around(there.middle_ns().wrapping_add(self.wall_ahead_ns), there.half_ns())
    }

    /// Largest error of a converted time.
    pub fn error_ns(&self) -> u64 {
        let halfway = |pair: &[Bound]| pair[0].at_ns.midpoint(pair[1].at_ns);
        let between = self.bounds.windows(2).map(|pair| pair[0].at(halfway(pair)).half_ns());
        let all = between.chain(self.bounds.iter().map(|bound| bound.ahead.half_ns()));
        let all = all.chain(self.bounds.last().map(|last| last.at(self.until_ns).half_ns()));
        all.filter(|_| self.exact_ns.is_none()).max().unwrap_or(0)
    }

    /// The clock's advantage by the exchange that is nearest to `at_ns`. That is a time of a clock which was `lead` ahead of the common one.
    fn ahead(&self, at_ns: u64, lead: impl Fn(&Bound) -> u64) -> Interval {
        if let Some(ahead_ns) = self.exact_ns {
            return Interval::around(ahead_ns, 0);
        }
        let time = |bound: &Bound| bound.at_ns.wrapping_add(lead(bound));
        let next = self.bounds.partition_point(|bound| time(bound) < at_ns);
        let around = [next.saturating_sub(1), next.min(self.bounds.len() - 1)].map(|at| self.bounds[at]);
        let nearest =
            around.into_iter().min_by_key(|bound| time(bound).abs_diff(at_ns)).expect("there are two");
        nearest.at(at_ns.wrapping_sub(lead(&nearest)))
    }
}

impl Bound {
    /// The bound at another time, before or after.
    fn at(self, at_ns: u64) -> Interval {
        let slack_ns = self.at_ns.abs_diff(at_ns) * DIVERGENCE_NS_PER_S / 1_000_000_000 + 1;
        let Interval { earliest_ns, latest_ns } = self.ahead;
        Interval {
            earliest_ns: earliest_ns.wrapping_sub(slack_ns),
            latest_ns: latest_ns.wrapping_add(slack_ns),
        }
    }

    /// The part of this bound that another one permits, too.
    fn tightened(self, other: Self) -> Result<Self, Unbounded> {
        Ok(Self { ahead: self.ahead.intersection(other.at(self.at_ns)).ok_or(Unbounded::Jumped)?, ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    /// The advantage of the reference's clock.
    const REFERENCE_NS: u64 = 77_000 * MS;

    /// A clock that is 5 s behind the common one, and 200 ppm fast.
    fn there(at_ns: u64) -> u64 {
        at_ns.wrapping_sub(5_000 * MS).wrapping_add(at_ns / 5_000)
    }

    /// Of exchanges of 100 µs to 1 ms with that clock, from second 6 to second 16.
    fn offsets(is_reference: bool) -> Offsets {
        let exchanges = (60..160).map(|number| {
            let (sent_ns, delay_ns) = (number * 100 * MS, 100_000 * (1 + number % 10));
            let there_ns = there(sent_ns + delay_ns / 3);
            let sent_ns = sent_ns + REFERENCE_NS;
            Exchange { sent_ns, there_ns, wall_ns: there_ns + 9 * MS, returned_ns: sent_ns + delay_ns }
        });
        Offsets::of(&Vec::from_iter(exchanges), REFERENCE_NS + 16_000 * MS, REFERENCE_NS, is_reference)
            .unwrap()
    }

    #[test]
    fn every_time_is_converted_within_a_bound_that_contains_the_true_time() {
        let offsets = offsets(false);
        for at_ns in (5_900 * MS..16_100 * MS).step_by(7_777_777) {
            let here = offsets.here(there(at_ns));
            assert!(here.contains(at_ns), "{at_ns}: {here:?}");
            let back = offsets.there(Interval::around(at_ns, 0));
            assert!(back.contains(there(at_ns)) && back.half_ns() < MS, "{at_ns}: {back:?}");
            assert!(offsets.wall(at_ns).contains(there(at_ns) + 9 * MS));
        }
    }

    /// Of an exchange of 20 µs every 20 ms, from second 6 on.
    fn near(count: u64, clock: impl Fn(u64) -> u64) -> Result<Offsets, Unbounded> {
        let exchanges = (300..300 + count).map(|number| number * 20 * MS).map(|sent_ns| Exchange {
            sent_ns,
            there_ns: clock(sent_ns + 10_000),
            wall_ns: 0,
            returned_ns: sent_ns + 20_000,
        });
        Offsets::of(&Vec::from_iter(exchanges), 0, 0, false)
    }

    #[test]
    fn a_drift_of_an_hour_stays_within_the_bounds() {
        let offsets = near(180_000, there).unwrap();
        for at_ns in (3_599_000 * MS..3_600_000 * MS).step_by(7_777_777) {
            let here = offsets.here(there(at_ns));
            assert!(here.contains(at_ns) && here.half_ns() < 30_000, "{at_ns}: {here:?}");
        }
    }

    #[test]
    fn a_clock_that_has_stood_still_for_a_millisecond_has_no_bounds() {
        let paused = |at_ns: u64| at_ns - at_ns.saturating_sub(7_005 * MS).min(MS);
        assert_eq!(near(100, paused).unwrap_err(), Unbounded::Jumped);
        assert_eq!(near(0, paused).unwrap_err(), Unbounded::Silent);
    }

    #[test]
    fn good_exchanges_tighten_the_bounds_of_bad_ones() {
        let offsets = offsets(false);
        // The worst exchange alone has an error of 500 µs. The best ones, 50 µs, are at most half a second away.
        assert!((50_000..600_000).contains(&offsets.error_ns()), "{}", offsets.error_ns());
        assert!(offsets.here(there(6_950 * MS)).half_ns() < 200_000);
    }

    #[test]
    fn the_error_grows_while_probes_have_no_answer() {
        assert!(Offsets { until_ns: 76_000 * MS, ..offsets(false) }.error_ns() > 60 * MS);
    }

    #[test]
    fn the_times_of_the_reference_are_exact() {
        let offsets = offsets(true);
        assert_eq!((offsets.here(REFERENCE_NS + 7), offsets.error_ns()), (Interval::around(7, 0), 0));
    }
}
