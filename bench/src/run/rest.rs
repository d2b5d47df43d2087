//! Keeps the after-effects of one measurement out of the latencies of the next.
//!
//! A virtual machine may stall all syncs for about 100 ms, two seconds after processes have freed much memory, and for about 20 ms
//! after two more. The likely cause is that Linux then reports free pages. One such stall sets the 99th percentile of a short
//! measurement. So an open loop waits until the host machine has rested. In a search, only the second attempt at a rate and a
//! confirmation wait.

use std::time::Duration;

use qlab_report::Cell;

use crate::plan::{HEAVY_BYTES, REST};

/// When the host machine has rested. Times count from the beginning of the run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rest {
    until: Duration,
}

impl Rest {
    /// Notes a measurement that has ended `now`.
    pub(super) fn note(&mut self, cell: &Cell, now: Duration) {
        let writes = cell.judged_ops as f64 * (1.0 - cell.read_fraction);
        if writes * cell.value_bytes as f64 * f64::from(cell.replicas) >= HEAVY_BYTES {
            self.until = now + REST;
        }
    }

    pub(super) fn is_over(self, now: Duration) -> bool {
        now >= self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_heavy_measurement_needs_a_rest_and_a_light_one_does_not_end_it() {
        let cell = |judged_ops| Cell { judged_ops, value_bytes: 256, replicas: 3, ..Cell::default() };
        let (mut rest, at) = (Rest::default(), Duration::from_secs);
        rest.note(&cell(2_000), at(5));
        assert!(rest.is_over(at(5)));
        rest.note(&cell(200_000), at(10));
        rest.note(&cell(2_000), at(12));
        assert!(!rest.is_over(at(13)) && rest.is_over(at(14)));
    }
}
