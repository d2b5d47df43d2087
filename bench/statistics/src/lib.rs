//! Statistics for comparisons of few rounds: exact tests, and intervals that need no normal distribution.

#![forbid(unsafe_code)]

pub mod histograms;
pub mod spread;
pub mod student;

use std::ops::RangeInclusive;

/// Probability of an error that tests and intervals allow.
const ALPHA: f64 = 0.05;
/// Most differences of a [`sign_flip`] test: it forms two sums for each of them.
pub const DIFFERENCES_MAX: usize = 20;
/// Steps in which the ends of an interval are bisected: the interval is precise to a thousandth of the largest difference.
const BISECTIONS: usize = 12;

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
}
