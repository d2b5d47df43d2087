//! One request and its answer: four timestamps, and the bound that they imply (RFC 5905 §8).

use qlab_kernel::{Time, mutant};

use super::interval::{Interval, difference_ns};
use super::rate::{Rate, scaled};

/// The four timestamps of an exchange.
///
/// The round trip alone bounds the error: the answer was written after the request was sent and before the answer returned. Every
/// bound here therefore holds however asymmetric the two paths are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// T1: when the request was sent, by the follower's oscillator.
    pub sent: Time,
    /// T2: when the source received it, in nanoseconds by the source's clock.
    pub received_ns: u64,
    /// T3: when the source answered, by the source's clock.
    pub answered_ns: u64,
    /// T4: when the answer arrived, by the follower's oscillator.
    pub returned: Time,
}

/// The bound on the true time that an exchange implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// When the answer arrived (T4), by the follower's oscillator.
    pub at: Time,
    /// The true time at `at`, if the source is true.
    pub interval: Interval,
}

/// Timestamps that no exchange can have: the source is false, or a clock ran backwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the source took {answering_ns} ns to answer by its own clock, but the whole round trip took {round_trip_ns} ns; \
     discard the answer"
)]
pub struct Impossible {
    /// T3 − T2.
    pub answering_ns: i64,
    /// T4 − T1.
    pub round_trip_ns: i64,
}

impl Exchange {
    /// θ = ((T2 − T1) + (T3 − T4)) / 2: how far the source's clock is ahead of the follower's oscillator. Exact even if one of
    /// them wraps.
    #[must_use]
    pub fn offset_ns(&self) -> i64 {
        let request_ns = difference_ns(self.received_ns, self.sent.0);
        let answer_ns = difference_ns(self.answered_ns, self.returned.0);
        mutant!("exchange: wrong sign on T3 − T4", answer_ns = answer_ns.wrapping_neg());
        // The sum of the two may exceed ±2⁶³. Only their difference, −δ, is therefore halved.
        request_ns.wrapping_add(answer_ns.wrapping_sub(request_ns) / 2)
    }

    /// δ = (T4 − T1) − (T3 − T2): the delay of both paths together.
    #[must_use]
    pub const fn delay_ns(&self) -> i64 {
        let round_trip_ns = difference_ns(self.returned.0, self.sent.0);
        round_trip_ns.wrapping_sub(difference_ns(self.answered_ns, self.received_ns))
    }

    /// The true time at T4, if the source's clock is correct within `error_ns` and the oscillator within `frequency_error_ppb`.
    /// The error of the offset is at most δ/2 + ρ·(T4 − T1), however the delay was divided between the two paths.
    pub fn sample(&self, error_ns: u64, frequency_error_ppb: u64) -> Result<Sample, Impossible> {
        let round_trip_ns = difference_ns(self.returned.0, self.sent.0);
        let answering_ns = difference_ns(self.answered_ns, self.received_ns);
        let delay_ns = self.delay_ns();
        if round_trip_ns < 0 || answering_ns < 0 || delay_ns < 0 {
            return Err(Impossible { answering_ns, round_trip_ns });
        }
        let drift_ns = scaled(round_trip_ns as u64, frequency_error_ppb as i64) as u64;
        // One nanosecond for the halving, one for the scaling.
        let half_ns = (delay_ns as u64 / 2 + 2).saturating_add(drift_ns).saturating_add(error_ns);
        let time_ns = self.returned.0.wrapping_add(self.offset_ns() as u64);
        Ok(Sample { at: self.returned, interval: Interval::around(time_ns, half_ns) })
    }
}

impl Sample {
    /// The same bound at a later reading of the oscillator.
    #[must_use]
    pub(crate) fn interval_at(&self, now: Time, rate: Rate) -> Interval {
        rate.advance(self.interval, now.since(self.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// T3 (timestamps may wrap) and T4 (the error is at most half the delay).
        #[test]
        fn the_error_is_at_most_half_the_delay_even_if_the_clocks_wrap(
            sent in any::<u64>(),
            offset in any::<u64>(),
            delays_ns in prop::array::uniform3(0_u64..1 << 40),
        ) {
            let [request_ns, answering, answer_ns] = delays_ns;
            let exchange = Exchange {
                sent: Time(sent),
                received_ns: sent.wrapping_add(request_ns).wrapping_add(offset),
                answered_ns: sent.wrapping_add(request_ns + answering).wrapping_add(offset),
                returned: Time(sent.wrapping_add(request_ns + answering + answer_ns)),
            };
            prop_assert_eq!(exchange.delay_ns(), (request_ns + answer_ns) as i64);
            let error_ns = exchange.offset_ns().wrapping_sub(offset as i64);
            prop_assert!((2 * error_ns).abs_diff(request_ns as i64 - answer_ns as i64) <= 1);
            prop_assert!(error_ns.unsigned_abs() <= (request_ns + answer_ns).div_ceil(2));
            let sample = exchange.sample(0, 0).unwrap();
            prop_assert!(sample.interval.contains(exchange.returned.0.wrapping_add(offset)));
        }
    }

    #[test]
    fn answering_times_longer_than_the_round_trip_are_refused() {
        let exchange = Exchange { sent: Time(100), received_ns: 7, answered_ns: 19, returned: Time(110) };
        assert_eq!(exchange.sample(0, 0), Err(Impossible { answering_ns: 12, round_trip_ns: 10 }));
        let backwards = Exchange { answered_ns: 6, ..exchange };
        assert_eq!(backwards.sample(0, 0), Err(Impossible { answering_ns: -1, round_trip_ns: 10 }));
    }
}
