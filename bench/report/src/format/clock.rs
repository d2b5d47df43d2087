//! The figures of synchronised clocks: their errors, and the bounds that they claimed.

use serde::{Deserialize, Serialize};

use crate::Quantiles;

/// The figures of all clocks of one cluster that follow references. The laboratory gives each an oscillator with a known error, so
/// the true time is known. A claim is a reading with an interval that must contain the true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// Largest error that a claim allows, in nanoseconds.
    pub bound_ns: Quantiles,
    /// Actual error of the same readings, in nanoseconds.
    pub error_ns: Quantiles,
    /// Number of claims whose interval did not contain the true time.
    pub outside: u64,
    /// Number of readings that follow the previous one faster or slower than a clock may be slewed.
    pub steps: u64,
    /// Maximum number of references that a clock considered false at the same time.
    pub out_voted_max: u64,
}

impl Clock {
    /// Number of claims.
    pub fn claims(&self) -> u64 {
        self.bound_ns.count
    }

    /// Whether a claim was false or a clock was stepped.
    pub fn is_violated(&self) -> bool {
        self.outside + self.steps > 0
    }
}
