//! Laws of clocks that synchronise with references. The simulator knows the true time, which every correct reference shows.

use std::collections::BTreeMap;

use qlab_engine::laws::{Laws, ObservedBurst, Verdict, Violation, broken};
use qlab_engine::subject::TRUE_TIME_STARTS;
use qlab_kernel::{NodeId, Time};

use crate::sync::served::SLEW_PPB_MAX;
use crate::sync::{Clock, Config, Status};

const ERROR: &str = "T1 the error of a clock never exceeds its stated bound";
const RATE: &str = "T2 clocks never go back, and their rate stays within its limits";

/// All laws of synchronised clocks.
#[derive(Debug)]
pub struct ClockLaws {
    /// By how much a clock may run faster or slower than its oscillator, in parts per billion: the largest frequency correction
    /// plus the largest slew.
    rate_error_ppb_max: u64,
    /// Last readings of each process's oscillator and clock, from its first synchronisation on.
    shown: BTreeMap<usize, (Time, u64)>,
}

impl ClockLaws {
    fn check_rate(&mut self, process: usize, clock: Time, shown_ns: u64) -> Verdict {
        let Some((before, before_ns)) = self.shown.insert(process, (clock, shown_ns)) else { return Ok(()) };
        let passed_ns = shown_ns.wrapping_sub(before_ns) as i64;
        let elapsed_ns = clock.0 - before.0;
        let deviation_ns = u128::from(passed_ns.abs_diff(elapsed_ns as i64)) * 1_000_000_000;
        // Allows one nanosecond of rounding at each end.
        if passed_ns < 0
            || deviation_ns > u128::from(elapsed_ns) * u128::from(self.rate_error_ppb_max) + 2_000_000_000
        {
            broken(
                RATE,
                format!("the clock of process {process} advanced by {passed_ns} ns in {elapsed_ns} ns"),
            )?;
        }
        Ok(())
    }
}

impl Laws<Clock> for ClockLaws {
    fn new(_: usize, config: &Config) -> Self {
        let rate_error_ppb_max = config.frequency_error_ppb() + SLEW_PPB_MAX.unsigned_abs();
        Self { rate_error_ppb_max, shown: BTreeMap::new() }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Clock>) -> Verdict {
        let ObservedBurst { core, clock, process, .. } = *burst;
        if core.synchroniser().is_none() {
            return Ok(());
        }
        let shown_ns = core.read(clock);
        if let Some(bounds) = core.now(clock) {
            let true_ns = TRUE_TIME_STARTS.0 + burst.now.0;
            let error_ns = shown_ns.abs_diff(true_ns);
            let bound_ns = core.error_ns(clock).unwrap_or_default();
            if !bounds.contains(true_ns) || error_ns > bound_ns {
                let what = format!(
                    "the clock of process {process} has an error of {error_ns} ns and a bound of {bound_ns} ns"
                );
                broken(ERROR, what)?;
            }
            self.shown.entry(process).or_insert((clock, shown_ns));
        }
        if self.shown.contains_key(&process) { self.check_rate(process, clock, shown_ns) } else { Ok(()) }
    }

    fn ended(&mut self, process: usize) {
        self.shown.remove(&process);
    }

    fn missing(&mut self, replicas: &[(NodeId, Time, &Clock)]) -> Result<Option<String>, Violation> {
        let status = |(node, clock, core): &(NodeId, Time, &Clock)| (*node, core.status(*clock));
        let lost = replicas.iter().map(status).find(|(_, status)| *status != Status::Synchronised);
        Ok(lost.map(|(node, status)| format!("{node} is not synchronised: {status:?}")))
    }
}
