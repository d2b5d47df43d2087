//! Keeps the after-effects of one measurement out of the latencies of the next.
//!
//! A virtual machine may stall all syncs for about 100 ms, two seconds after processes have freed much memory, and for about 20 ms
//! after two more. The likely cause is that Linux then reports free pages. One such stall sets the 99th percentile of a short
//! measurement. So an open loop waits until the host machine has rested. In the first round of a search, only the second attempt
//! at a rate and a confirmation wait. The command before the run counts as heavy, unless the kernel has seen a calm machine.

use std::time::Duration;

use qlab_report::Cell;

use crate::plan::{HEAVY_BYTES, REST};

/// The share of the last ten seconds, in percent, in which threads of a calm machine may have waited for a processor.
const CALM_PRESSURE_MAX: f64 = 2.0;

/// If this variable is set, a run begins at once. `qlab ab` sets it, because an earlier release would not wait either.
pub(crate) const IS_RESTED: &str = "QLAB_IS_RESTED";

/// When the host machine has rested. Times count from the beginning of the run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rest {
    until: Duration,
}

impl Rest {
    /// A program without optimisation does not wait, because its figures are not valid in any case.
    pub(super) fn at_start() -> Self {
        if cfg!(debug_assertions) || std::env::var_os(IS_RESTED).is_some() {
            Self::default()
        } else {
            Self::after(&std::fs::read_to_string("/proc/pressure/cpu").unwrap_or_default())
        }
    }

    fn after(pressure: &str) -> Self {
        let percent = pressure.split(' ').find_map(|field| field.strip_prefix("avg10=")?.parse::<f64>().ok());
        Self {
            until: if percent.is_some_and(|percent| percent <= CALM_PRESSURE_MAX) {
                Duration::ZERO
            } else {
                REST
            },
        }
    }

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
    fn a_run_begins_with_a_rest_unless_the_machine_is_known_to_be_calm() {
        let pressures = ["some avg10=0.36 avg60=9.48", "some avg10=31.20 avg60=1.48", ""];
        assert_eq!(
            pressures.map(|pressure| Rest::after(pressure).is_over(Duration::ZERO)),
            [true, false, false]
        );
    }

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
