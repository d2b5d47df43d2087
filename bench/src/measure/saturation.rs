//! The search for the closed loop that saturates a system: the outstanding requests are doubled until further ones would only wait.
//!
//! Steps are short and noisy. Too few requests cost much throughput, and too many cost little. So no small gain ends the search:
//!
//! - It ends with a long queue. The last step is fitted to that queue, so that a little noise cannot halve or double the result.
//! - It ends earlier if the throughput falls. Both ends of a fall are measured again, because a stall or a slower machine look the same.

use std::ops::RangeInclusive;

/// Throughputs differ if one is the other multiplied by this.
const CLEAR_FACTOR: f64 = 1.15;
/// A queue is long if the mean latency is so many seconds, and so many times the lowest. With a longer one, a turn would be mostly
/// filling and draining it.
const QUEUE_S: f64 = 0.04;
const QUEUE_FACTOR: f64 = 20.0;

/// The steps so far.
#[derive(Clone, Debug)]
pub(crate) struct Saturation {
    range: RangeInclusive<u32>,
    /// Those within bounds, in ascending order.
    steps: Vec<Step>,
    /// Whether the next step has been out of bounds once.
    has_failed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Step {
    outstanding: u32,
    per_s: f64,
    is_repeated: bool,
}

impl Saturation {
    pub(crate) const fn new(range: RangeInclusive<u32>) -> Self {
        Self { range, steps: Vec::new(), has_failed: false }
    }

    /// The outstanding requests to measure next; `None` if the search is over.
    pub(crate) fn next(&self) -> Option<u32> {
        let Some(peak) = self.peak() else { return self.higher() };
        [self.steps.last()?, peak].into_iter().find(|step| !step.is_repeated).map(|step| step.outstanding)
    }

    /// Takes the throughput of the next step; `None` if operations failed, or if their latency or visibility was out of bounds.
    pub(crate) fn note(&mut self, per_s: Option<f64>) {
        let Some(outstanding) = self.next() else { return };
        let per_s = per_s.filter(|per_s| *per_s > 0.0);
        let has_failed_before = std::mem::take(&mut self.has_failed);
        match (self.steps.iter_mut().find(|step| step.outstanding == outstanding), per_s) {
            (Some(step), _) => {
                *step = Step { outstanding, per_s: per_s.unwrap_or(step.per_s), is_repeated: true }
            }
            (None, Some(per_s)) => self.steps.push(Step { outstanding, per_s, is_repeated: false }),
            (None, None) if has_failed_before => self.range = *self.range.start()..=self.highest(),
            (None, None) => self.has_failed = true,
        }
    }

    /// The result so far.
    pub(crate) fn outstanding(&self) -> u32 {
        self.peak().map_or(self.highest(), |peak| peak.outstanding)
    }

    /// Whether further requests would only wait. If not, a limit has ended the search.
    pub(crate) fn has_levelled(&self) -> bool {
        let is_flat =
            |[first, middle, last]: &[Step; 3]| middle.per_s.max(last.per_s) < CLEAR_FACTOR * first.per_s;
        self.peak().is_some()
            || self.steps.last_chunk().is_some_and(is_flat)
            || self
                .queue_of(QUEUE_FACTOR / 2.0 * self.unqueued_s())
                .is_some_and(|long| self.has_reached(long))
    }

    fn highest(&self) -> u32 {
        self.steps.last().map_or(*self.range.start(), |step| step.outstanding)
    }

    fn has_reached(&self, outstanding: u32) -> bool {
        CLEAR_FACTOR * f64::from(self.highest()) >= f64::from(outstanding)
    }

    /// The step above all so far, if there is one.
    fn higher(&self) -> Option<u32> {
        let (highest, limit) = (self.highest(), *self.range.end());
        let next = match self.queue_of(QUEUE_S.max(QUEUE_FACTOR * self.unqueued_s())) {
            None => highest,
            Some(long) if self.has_reached(long) => return None,
            Some(long) => long.min(2 * highest).min(limit),
        };
        (highest < limit).then_some(next)
    }

    fn fastest(&self) -> Option<&Step> {
        self.steps.iter().max_by(|a, b| a.per_s.total_cmp(&b.per_s))
    }

    /// The fastest step, if the last two are clearly slower. If no higher one follows, the last alone decides.
    fn peak(&self) -> Option<&Step> {
        let mut recent = self.steps.iter().rev().take(if self.higher().is_some() { 2 } else { 1 });
        self.fastest().filter(|fastest| recent.all(|step| fastest.per_s > CLEAR_FACTOR * step.per_s))
    }

    /// The requests that make this latency at the highest throughput, by Little's law.
    fn queue_of(&self, latency_s: f64) -> Option<u32> {
        self.fastest().map(|step| (step.per_s * latency_s).round() as u32)
    }

    /// The lowest latency.
    fn unqueued_s(&self) -> f64 {
        self.steps.iter().map(|step| f64::from(step.outstanding) / step.per_s).fold(f64::INFINITY, f64::min)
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
        5000.0 * f64::from(outstanding.min(1024)).sqrt()
    }

    #[test]
    fn it_ends_where_the_throughput_stops_growing_or_at_the_limit() {
        assert_eq!(found(|outstanding, _| Some(up_to_1024(outstanding))), 6400);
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
            assert_eq!(found(|outstanding, before| (before != at).then(|| up_to_1024(outstanding))), 6400);
        }
    }

    #[test]
    fn noise_moves_the_result_only_a_little() {
        for pattern in 0..1 << 10 {
            let noisy = found(|outstanding, before| {
                Some(up_to_1024(outstanding) * [0.94, 1.06][pattern >> before & 1])
            });
            assert!((6000..6800).contains(&noisy), "{noisy} with {pattern:b}");
        }
    }

    #[test]
    fn the_last_step_is_given_up_for_a_collapse_but_not_for_a_stall() {
        let halved_if = |is_halved: fn(u32, usize) -> bool| {
            found(|outstanding, before| {
                Some(up_to_1024(outstanding) / if is_halved(outstanding, before) { 2.0 } else { 1.0 })
            })
        };
        assert_eq!(halved_if(|outstanding, _| outstanding > 4096), 4096);
        assert_eq!(halved_if(|_, before| before == 9), 6400);
    }

    #[test]
    fn it_stays_below_a_step_that_is_out_of_bounds() {
        assert_eq!(found(|outstanding, _| (outstanding < 512).then_some(outstanding.into())), 256);
        assert_eq!(found(|_, _| None), 16);
        assert_eq!(
            found(|outstanding, before| Some(if before == 0 { 0.0 } else { up_to_1024(outstanding) })),
            6400
        );
    }
}
