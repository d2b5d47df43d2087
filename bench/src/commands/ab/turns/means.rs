//! The mean change of several rows: of each system, and of all.
//!
//! A mean shows a small loss that many rows share, which the interval of no single row proves. It excuses no row.

use qlab_report::analysis::rule::ERROR_MAX;
use qlab_report::statistics::{Estimate, student};

use crate::ab::rule::Change;

/// The mean of one figure of several rows, each with the number of its rounds, as one of so many `means`. `None` for fewer than two rows.
///
/// Rows have clusters of their own, so their variances add up. The degrees of freedom are Welch and Satterthwaite's.
pub(super) fn of(rows: &[(&Change, usize)], means: usize) -> Option<Change> {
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
    Some(Change { among_all: among(means), alone: among(1), ..(*first).clone() })
}
