//! Statistics for comparisons of few rounds: exact tests, and intervals that need no normal distribution.

#![forbid(unsafe_code)]

pub mod histograms;
pub mod spread;
pub mod student;

use std::ops::RangeInclusive;

use rand::{SeedableRng, seq::SliceRandom};
use rand_pcg::Pcg64;

use crate::spread::Spread;

/// Probability of an error that tests and intervals allow.
const ALPHA: f64 = 0.05;
/// Most differences of a [`sign_flip`] test: it forms two sums for each of them.
pub const DIFFERENCES_MAX: usize = 20;
/// Steps in which the ends of an interval are bisected: the interval is precise to a thousandth of the largest difference.
const BISECTIONS: usize = 12;
/// Most pairs of values for which the rank-sum test counts orders. Beyond it, the normal distribution is close, with this quantile.
const EXACT_PAIRS_MAX: usize = 225;
const Z_95: f64 = 1.96;

/// An estimate with its interval of 95 %.
#[derive(Clone, Debug, PartialEq)]
pub struct Estimate {
    /// The estimate.
    pub value: f64,
    /// The interval.
    pub interval: RangeInclusive<f64>,
}

impl Estimate {
    /// Whether the interval excludes 0.
    pub fn is_significant(&self) -> bool {
        !self.interval.contains(&0.0)
    }

    /// The interval of a logarithm of a ratio, as changes: `-3 % to +5 %`.
    pub fn interval_in_percent(&self) -> String {
        format!("{} to {}", percent(*self.interval.start()), percent(*self.interval.end()))
    }

    /// The largest deviation from 0 in the interval.
    pub fn reach(&self) -> f64 {
        self.interval.start().abs().max(self.interval.end().abs())
    }
}

/// A logarithm of a ratio as a change: `+12 %`.
pub fn percent(log_ratio: f64) -> String {
    format!("{:+.0} %", 100.0 * log_ratio.exp_m1())
}

/// The mean of paired differences, with the interval of the exact sign-flip test: it contains every shift that the test does not
/// reject. `None` for fewer than six differences, with which nothing can be rejected, and for more than [`DIFFERENCES_MAX`].
pub fn sign_flip(differences: &[f64]) -> Option<Estimate> {
    if !(6..=DIFFERENCES_MAX).contains(&differences.len()) {
        return None;
    }
    let value = differences.iter().sum::<f64>() / differences.len() as f64;
    let widest = differences.iter().map(|difference| (difference - value).abs()).fold(0.0, f64::max);
    let end = |direction: f64| {
        let (mut kept, mut rejected) = (0.0, widest);
        for _ in 0..BISECTIONS {
            let middle = f64::midpoint(kept, rejected);
            if sign_flip_p(differences, value + direction * middle) > ALPHA {
                kept = middle;
            } else {
                rejected = middle;
            }
        }
        value + direction * rejected
    };
    Some(Estimate { value, interval: end(-1.0)..=end(1.0) })
}

/// The probability that random signs give the differences from `shift` a mean as far from 0 as their own.
fn sign_flip_p(differences: &[f64], shift: f64) -> f64 {
    let shifted: Vec<f64> = differences.iter().map(|difference| difference - shift).collect();
    let observed = shifted.iter().sum::<f64>().abs() * (1.0 - 1e-9);
    let mut sums = vec![0.0];
    for difference in &shifted {
        sums = sums.iter().flat_map(|sum| [sum + difference, sum - difference]).collect();
    }
    sums.iter().filter(|sum: &&f64| sum.abs() >= observed).count() as f64 / sums.len() as f64
}

/// By how much `after` lies above `before`: the median of all differences (Hodges and Lehmann), with the exact interval of the
/// rank-sum test. `None` if one side has fewer than four values, with which nothing can be shown.
pub fn shift(before: &[f64], after: &[f64]) -> Option<Estimate> {
    if before.len().min(after.len()) < 4 {
        return None;
    }
    let mut differences: Vec<f64> =
        after.iter().flat_map(|after| before.iter().map(move |before| after - before)).collect();
    differences.sort_by(f64::total_cmp);
    let value = Spread::of(differences.iter().copied())?.median;
    let outside = rejected_rank_sums(before.len(), after.len()) - 1;
    let interval = differences[outside]..=differences[differences.len() - 1 - outside];
    Some(Estimate { value, interval })
}

/// The number of smallest values of the rank-sum statistic that the test rejects on one side: together they have a probability of at
/// most half of [`ALPHA`].
fn rejected_rank_sums(few: usize, many: usize) -> usize {
    let (product, sum) = ((few * many) as f64, (few + many) as f64);
    if few * many > EXACT_PAIRS_MAX {
        return (product / 2.0 - Z_95 * (product * (sum + 1.0) / 12.0).sqrt() + 0.5) as usize;
    }
    // The number of orders of the values for each value of the statistic, by the recurrence of Mann and Whitney.
    let mut orders = vec![vec![vec![0.0_f64; few * many + 1]; many + 1]; few + 1];
    for a in 0..=few {
        for b in 0..=many {
            for statistic in 0..=a * b {
                orders[a][b][statistic] = if a == 0 || b == 0 {
                    1.0
                } else {
                    let last_is_above = if statistic >= b { orders[a - 1][b][statistic - b] } else { 0.0 };
                    last_is_above + orders[a][b - 1][statistic]
                };
            }
        }
    }
    let counts = &orders[few][many];
    let all: f64 = counts.iter().sum();
    let mut below = 0.0;
    let fits = |count: &&f64| {
        below += **count;
        below / all <= ALPHA / 2.0
    };
    counts.iter().take_while(fits).count()
}

/// Two samples of one quantity, with a value for each round, or `None` where a round has none.
pub type Samples = [Vec<Option<f64>>; 2];

/// For each quantity, the probability that the larger of the differences between the two samples of *any* quantity would be as
/// large if the rounds were assigned to the samples at random (Westfall and Young's maximum statistic). All quantities of a round are
/// assigned together, so the test allows for their dependence, and for their number.
pub fn joint_p(quantities: &[Samples]) -> Vec<f64> {
    let Some(first) = quantities.first() else { return Vec::new() };
    let (before, all) = (first[0].len(), first[0].len() + first[1].len());
    let observed: Vec<f64> = quantities.iter().map(|samples| statistic(samples, &|at| at < before)).collect();
    let mut at_least = vec![0_u32; quantities.len()];
    let assignments = assignments(before, all);
    for is_before in &assignments {
        let largest = quantities.iter().map(|samples| statistic(samples, &|at| is_before[at]));
        let largest = largest.fold(0.0, f64::max);
        for (count, observed) in at_least.iter_mut().zip(&observed) {
            *count += u32::from(largest >= observed * (1.0 - 1e-9));
        }
    }
    at_least.iter().map(|count| f64::from(*count) / assignments.len() as f64).collect()
}

/// Most rounds of both samples together for which [`joint_p`] may try every assignment.
pub const ROUNDS_MAX: usize = 20;
/// Most assignments that [`joint_p`] tries. With so many random ones, a probability of 5 % has a standard error of 0.35 points.
const ASSIGNMENTS_MAX: usize = 4000;

/// For each assignment, which of `all` rounds are among the `before` of the first sample. If there are too many, they are the true one and
/// random ones, which are the same in every call.
fn assignments(before: usize, all: usize) -> Vec<Vec<bool>> {
    let count = (0..before).fold(1.0, |count, chosen| count * (all - chosen) as f64 / (chosen + 1) as f64);
    if all <= ROUNDS_MAX && count <= ASSIGNMENTS_MAX as f64 {
        let masks = (0_u32..1 << all).filter(|mask| mask.count_ones() as usize == before);
        return masks.map(|mask| (0..all).map(|at| mask >> at & 1 == 1).collect()).collect();
    }
    let mut chance = Pcg64::seed_from_u64(0);
    let shuffled = |earlier: &Vec<bool>| {
        let mut next = earlier.clone();
        next.shuffle(&mut chance);
        Some(next)
    };
    std::iter::successors(Some((0..all).map(|at| at < before).collect()), shuffled)
        .take(ASSIGNMENTS_MAX)
        .collect()
}

/// Welch's t, without its sign.
fn statistic(samples: &Samples, is_before: &dyn Fn(usize) -> bool) -> f64 {
    let of = |wanted: bool| {
        let values = samples.iter().flatten().enumerate().filter(|(at, _)| is_before(*at) == wanted);
        let values = values.filter_map(|(_, value)| *value);
        let (count, sum) = values.clone().fold((0.0, 0.0), |(count, sum), value| (count + 1.0, sum + value));
        let mean = sum / count;
        let variance = values.map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
        (mean, variance / count)
    };
    let ((before, before_error), (after, after_error)) = (of(true), of(false));
    // The constant is a difference of 3 %. Without it, values that are equal by chance would give a larger statistic than a real change.
    let t = (after - before).abs() / (before_error + after_error + 1e-3).sqrt();
    if t.is_finite() { t } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sign_flip_interval_of_equal_differences_is_that_difference() {
        assert_eq!(sign_flip(&[0.1; 5]), None);
        let estimate = sign_flip(&[0.1; 6]).unwrap();
        assert!((estimate.value - 0.1).abs() < 1e-9 && estimate.is_significant(), "{estimate:?}");
        assert!(estimate.reach() < 0.11);
    }

    #[test]
    fn differences_of_both_signs_are_not_significant() {
        let estimate = sign_flip(&[0.1, -0.1, 0.05, -0.04, 0.02, -0.03]).unwrap();
        assert!(!estimate.is_significant(), "{estimate:?}");
    }

    #[test]
    fn with_six_differences_of_one_sign_the_smallest_probability_is_one_in_32() {
        assert_eq!(sign_flip_p(&[1.0, 2.0, 3.0, 4.0, 5.0, 6.0], 0.0), 2.0 / 64.0);
        assert!(sign_flip(&[1.0, 2.0, 3.0, 4.0, 5.0, 6.0]).unwrap().is_significant());
    }

    #[test]
    fn critical_values_of_the_rank_sum_test_are_those_of_its_tables() {
        // Two-sided, 5 %. The statistic begins at 0, so the largest value that is rejected is one less.
        for (few, many, rejected) in
            [(4, 4, 1), (5, 5, 3), (6, 6, 6), (5, 8, 7), (8, 8, 14), (3, 3, 0), (20, 20, 128)]
        {
            assert_eq!(rejected_rank_sums(few, many), rejected, "{few} and {many}");
        }
    }

    #[test]
    fn a_shift_is_estimated_by_the_median_difference() {
        let before = [1.0, 2.0, 3.0, 4.0, 5.0];
        let after = before.map(|value| value + 10.0);
        let shift = shift(&before, &after).unwrap();
        assert_eq!((shift.value, shift.interval.clone()), (10.0, 7.0..=13.0));
        assert!(shift.is_significant());
        assert_eq!(super::shift(&before[..3], &after), None);
    }

    #[test]
    fn a_difference_in_one_of_many_quantities_is_found_and_noise_is_not() {
        let noise = |seed: usize| -> Samples {
            let value = |round: usize| Some(((seed * 7 + round * 5) % 11) as f64 / 100.0);
            [(0..5).map(value).collect(), (5..10).map(value).collect()]
        };
        let mut quantities: Vec<Samples> = (0..10).map(noise).collect();
        assert!(joint_p(&quantities).iter().all(|p| *p > 0.05), "{:?}", joint_p(&quantities));
        quantities[3][1].iter_mut().flatten().for_each(|value| *value += 1.0);
        let p = joint_p(&quantities);
        assert!(p[3] < 0.05 && p.iter().filter(|p| **p < 0.05).count() == 1, "{p:?}");
    }
}
