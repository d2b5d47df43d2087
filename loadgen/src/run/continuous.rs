//! A load without pauses: warm-up, window and cool-down.

use std::time::Duration;

use tokio::sync::watch;

use super::outcome::{Moment, RunError};
use super::shell::{DRAIN_MARGIN, Shell};
use super::spec::Spec;
use super::stop::Stop;
use crate::clock::{monotonic_ns, nanoseconds, thread_cpu_ns};
use crate::target::Target;
use crate::window::Window;

/// Interval at which a generator that is ready checks whether the load is to begin.
const START_CHECK_INTERVAL: Duration = Duration::from_millis(2);
/// Interval between reports of the progress.
const PROGRESS_INTERVAL_NS: u64 = 1_000_000_000;

impl<T: Target> Shell<T> {
    /// Waits until the load is to begin, and returns that time.
    pub(super) async fn await_start(
        &mut self,
        start: &watch::Receiver<Option<u64>>,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<u64, RunError> {
        loop {
            let start_ns = *start.borrow();
            let until_ns = start_ns.unwrap_or(self.after(START_CHECK_INTERVAL));
            if self.offer(until_ns, stop).await? {
                return Err(RunError::Stopped);
            }
            if let Some(start_ns) = start_ns {
                return Ok(start_ns);
            }
        }
    }

    /// Offers the load from `start_ns`. Returns the processor time of the measured window, and whether the load ended early.
    pub(super) async fn load(
        &mut self,
        spec: &Spec,
        start_ns: u64,
        observe: &mut impl FnMut(Moment, u64),
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<(u64, bool), RunError> {
        self.now_ns = monotonic_ns();
        let window_ns = start_ns + nanoseconds(spec.warmup);
        let window = Window { start_ns: window_ns, end_ns: window_ns + nanoseconds(spec.measure) };
        self.target.begin_load();
        self.driver.begin_load(start_ns, window, nanoseconds(spec.slice));
        let mut stopped = self.offer(window.start_ns, stop).await?;
        let cpu_ns = thread_cpu_ns();
        self.counters_before = *self.driver.counters();
        observe(Moment::MeasureStart, self.now_ns);
        if !stopped {
            stopped = self.measure(window, observe, stop).await?;
        }
        if stopped {
            self.driver.recorder().cut(self.now_ns);
        }
        let cpu_ns = thread_cpu_ns() - cpu_ns;
        observe(Moment::MeasureEnd, self.now_ns);
        if !stopped {
            // Stopping here loses nothing that was to be measured.
            self.offer(window.end_ns + nanoseconds(spec.cooldown), stop).await?;
        }
        self.driver.end_load(self.now_ns);
        // A run that was stopped does not wait for replicas that no longer answer.
        let time_limit = if stopped { Duration::ZERO } else { spec.give_up };
        self.drain(time_limit + DRAIN_MARGIN).await?;
        Ok((cpu_ns, stopped))
    }

    /// Offers the load until the window ends, and reports the progress. Returns true if it was stopped before.
    async fn measure(
        &mut self,
        window: Window,
        observe: &mut impl FnMut(Moment, u64),
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<bool, RunError> {
        let mut length_ns = 0;
        while length_ns < window.len_ns() {
            length_ns = window.len_ns().min(length_ns + PROGRESS_INTERVAL_NS);
            if self.offer(window.start_ns + length_ns, stop).await? {
                return Ok(true);
            }
            observe(Moment::Progress(self.driver.recorder().progress(length_ns)), self.now_ns);
        }
        Ok(false)
    }
}
