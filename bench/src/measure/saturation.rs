//! The search for the closed loop that saturates a system: the outstanding requests are doubled until the throughput stops growing.
//!
//! Steps are short and noisy. Too few requests cost much throughput, and too many cost little, so the search rather goes too far:
//!
//! - The last two steps are compared with the one before them, because one may have met a stall.
//! - The latency must also show a long queue, which noise can hardly fake.
//! - Without one, only a fall ends the search. The step before it is measured again, because the machine may have become slower.

use std::ops::RangeInclusive;

/// The throughput still grows if two doublings multiply it by this.
const GROWTH_MIN: f64 = 1.15;
/// A queue is long if it multiplies the lowest latency by this.
const QUEUE_FACTOR: f64 = 40.0;

/// The steps so far.
#[derive(Clone, Debug)]
pub(crate) struct Saturation {
    /// The outstanding requests of all steps that may be measured, in ascending order.
    ladder: Vec<u32>,
    /// The throughputs of the first ones.
    per_s: Vec<f64>,
    /// Whether the third last of these was measured again.
    is_confirmed: bool,
    /// Whether the next step has been out of bounds once.
    has_failed: bool,
}

impl Saturation {
    pub(crate) fn new(range: RangeInclusive<u32>) -> Self {
        let (first, last) = range.into_inner();
        let ladder =
            std::iter::successors(Some(first), |step| (*step < last).then(|| last.min(2 * step))).collect();
        Self { ladder, per_s: Vec::new(), is_confirmed: false, has_failed: false }
    }

    /// The outstanding requests to measure next; `None` if the search is over.
    pub(crate) fn next(&self) -> Option<u32> {
        self.step().map(|step| self.ladder[step])
    }

    /// Takes the throughput of the next step; `None` if operations failed, or if their latency or visibility was out of bounds.
    pub(crate) fn note(&mut self, per_s: Option<f64>) {
        let Some(step) = self.step() else { return };
        let has_failed_before = std::mem::replace(&mut self.has_failed, per_s.is_none());
        self.is_confirmed = step < self.per_s.len();
        if self.is_confirmed {
            self.per_s[step] = per_s.unwrap_or(self.per_s[step]);
        } else if per_s.is_none() && has_failed_before {
            self.ladder.truncate(step.max(1));
        } else {
            self.per_s.extend(per_s);
        }
    }

    /// The result so far: the last step but one, unless two earlier ones were clearly faster, or the throughput still grew.
    pub(crate) fn outstanding(&self) -> u32 {
        let pairs = Vec::from_iter(self.per_s.windows(2).map(|pair| pair[0] + pair[1]).enumerate());
        let step = match pairs.iter().max_by(|a, b| a.1.total_cmp(&b.1)).zip(pairs.last()) {
            Some((&(best, per_s), last)) if per_s > GROWTH_MIN * last.1 => {
                best + usize::from(self.per_s[best] < self.per_s[best + 1])
            }
            Some((_, last)) => last.0 + usize::from(self.growth().is_none_or(|growth| growth >= GROWTH_MIN)),
            None => 0,
        };
        self.ladder[step]
    }

    /// Whether further requests would only wait. If not, a limit has ended the search.
    pub(crate) fn has_levelled(&self) -> bool {
        self.growth().is_some_and(|growth| growth < GROWTH_MIN) || self.queue_factor() >= QUEUE_FACTOR / 4.0
    }

    /// By the last two doublings.
    fn growth(&self) -> Option<f64> {
        self.per_s.last_chunk().map(|[first, middle, last]| middle.max(*last) / first)
    }

    /// The last latency divided by the lowest. Both follow from Little's law.
    fn queue_factor(&self) -> f64 {
        let latencies =
            self.ladder.iter().zip(&self.per_s).map(|(outstanding, per_s)| f64::from(*outstanding) / per_s);
        latencies
            .clone()
            .next_back()
            .zip(latencies.reduce(f64::min))
            .map_or(1.0, |(last, lowest)| last / lowest)
    }

    fn is_flat(&self) -> bool {
        let growth_max = if self.queue_factor() >= QUEUE_FACTOR { GROWTH_MIN } else { GROWTH_MIN.recip() };
        self.growth().is_some_and(|growth| growth < growth_max)
    }

    fn step(&self) -> Option<usize> {
        let next = self.per_s.len();
        if self.is_flat() {
            (!self.is_confirmed && self.queue_factor() < QUEUE_FACTOR).then(|| next - 3)
        } else {
            (self.ladder.len() > next.max(1)).then_some(next)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `per_s` gets the outstanding requests, and the number of measurements before.
    fn found(per_s: impl Fn(u32, usize) -> Option<f64>) -> u32 {
        let mut search = Saturation::new(16..=50_000);
        for before in 0..40 {
            let Some(outstanding) = search.next() else { return search.outstanding() };
            search.note(per_s(outstanding, before));
        }
        panic!("the search does not end: {search:?}");
    }

    fn up_to_1024(outstanding: u32) -> f64 {
        f64::from(outstanding.min(1024)).sqrt()
    }

    #[test]
    fn it_ends_where_the_throughput_stops_growing_or_at_the_limit() {
        assert_eq!(found(|outstanding, _| Some(up_to_1024(outstanding))), 4096);
        assert_eq!(found(|outstanding, _| Some(outstanding.into())), 50_000);
        assert_eq!(found(|outstanding, _| Some(1.0 / f64::from(outstanding))), 16);
        let declines = |outstanding: u32, _| {
            Some(f64::from(outstanding.min(64)) * 0.93_f64.powi(outstanding.ilog2() as i32))
        };
        assert_eq!(found(declines), 64);
    }

    #[test]
    fn neither_a_stall_nor_a_machine_that_becomes_slow_ends_it_early() {
        for at in 0..4 {
            let slowed = |is_slow: fn(&usize, &usize) -> bool| {
                found(|outstanding, before| {
                    Some(up_to_1024(outstanding) / if is_slow(&before, &at) { 3.0 } else { 1.0 })
                })
            };
            assert_eq!(
                [slowed(usize::eq), slowed(usize::ge)].map(|found| found >= 1024),
                [true; 2],
                "at {at}"
            );
            assert_eq!(found(|outstanding, before| (before != at).then(|| up_to_1024(outstanding))), 4096);
        }
    }

    #[test]
    fn it_stays_below_a_step_that_is_out_of_bounds() {
        assert_eq!(found(|outstanding, _| (outstanding < 512).then_some(outstanding.into())), 256);
        assert_eq!(found(|_, _| None), 16);
    }
}
