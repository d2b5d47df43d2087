//! The mean change of several rows: of each system, and of all.
//!
//! The time of a comparison is divided among its rows, so each of many rows is known less well than a single one. A mean of k among n
//! rows must rule out a loss of 5 % × √(n / k). Noise shrinks by the same factor, so each needs about the same time.

use qlab_report::statistics::{Estimate, student};

use crate::ab::rule::{Change, MARGIN};

/// The chance that any interval misses the truth.
pub(super) const ERROR_MAX: f64 = 0.05;

/// The loss that must be ruled out for `part` of `all` rows, as a logarithm. The user may want a finer `resolution`, or a coarser one.
pub(super) fn margin(part: usize, all: usize, resolution: Option<f64>) -> f64 {
    let usual = MARGIN * (all as f64 / part as f64).sqrt();
    match resolution {
        Some(share) if part == 1 => share.ln_1p(),
        Some(share) => usual.min(share.ln_1p()),
        None => usual,
    }
}

/// The mean of one figure of several rows, each with the number of its rounds, as one of so many `means`. `None` for fewer than two rows.
///
/// Rows have clusters of their own, so their variances add up. The degrees of freedom are Welch and Satterthwaite's.
pub(super) fn of(rows: &[(&Change, usize)], means: usize, margin: f64) -> Option<Change> {
    let [(first, _), _, ..] = rows else { return None };
    let (count, mut sum, mut variance, mut spread) = (rows.len() as f64, 0.0, 0.0, 0.0);
    for (Change { alone, .. }, rounds) in rows {
        let own =
            ((alone.interval.end() - alone.value) / student::quantile(1.0 - ERROR_MAX, rounds - 1)).powi(2);
        sum += alone.value;
        variance += own;
        spread += own.powi(2) / (rounds - 1) as f64;
    }
    let (value, freedom) = (sum / count, ((variance.powi(2) / spread) as usize).max(1));
    let among = |means: usize| {
        let half_width = student::quantile(1.0 - ERROR_MAX / means as f64, freedom) * variance.sqrt() / count;
        Estimate { value, interval: value - half_width..=value + half_width }
    };
    Some(Change { among_all: among(means), alone: among(1), margin, ..(*first).clone() })
}
