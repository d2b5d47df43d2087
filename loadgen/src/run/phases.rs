//! The phases before and after the load, which are not measured.

use std::time::Duration;

use super::outcome::RunError;
use super::shell::Shell;
use super::spec::Spec;
use super::stop::Stop;
use crate::clock::monotonic_ns;
use crate::mix::Class;
use crate::target::Target;

/// Operations outstanding in a sweep, which writes or reads every key once.
const SWEEP_OUTSTANDING: u32 = 1024;
/// Bytes of the values outstanding in a sweep. More would only wait in queues until the requests time out.
const SWEEP_BYTES: u32 = 8 << 20;
/// Longest duration of a sweep.
const SWEEP_TIME_MAX: Duration = Duration::from_secs(300);
/// Longest duration of a contest.
const CONTEST_TIME_MAX: Duration = Duration::from_secs(20);
/// Interval at which a generator checks whether the replicas have converged.
const SETTLE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl<T: Target> Shell<T> {
    pub(super) async fn connect(&mut self, spec: &Spec) -> Result<(), RunError> {
        // Thousands of handshakes take long on a slow or busy host machine, so each further session renews the time.
        let (mut ready_max, mut until_ns) = (0, self.after(spec.connect_timeout));
        while !self.driver.is_ready() {
            let ready = self.driver.ready_sessions();
            if ready > ready_max {
                (ready_max, until_ns) = (ready, self.after(spec.connect_timeout));
            } else if self.now_ns >= until_ns {
                let sessions = spec.sessions * self.target.groups();
                return Err(RunError::NotReady { sessions, timeout: spec.connect_timeout });
            }
            self.wake(until_ns).await?;
        }
        Ok(())
    }

    pub(super) async fn preload(&mut self, spec: &Spec) -> Result<(), RunError> {
        if self.sweep(Class::Write, spec).await? {
            return Ok(());
        }
        let counters = Box::new(*self.driver.counters());
        Err(RunError::Preload { keys: spec.keys, counters })
    }

    /// Waits until the replicas have converged, without offering load.
    pub(super) async fn settle(
        &mut self,
        spec: &Spec,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<(), RunError> {
        let until_ns = self.after(spec.settle);
        let is_settled = || spec.settled.as_ref().is_some_and(|settled| *settled.borrow());
        while self.now_ns < until_ns && !is_settled() {
            if self.offer(until_ns.min(self.after(SETTLE_CHECK_INTERVAL)), stop).await? {
                break;
            }
        }
        Ok(())
    }

    /// Lets several operations contend for one lock or register. After a stop, they are given up.
    pub(super) async fn contest(
        &mut self,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<(), RunError> {
        self.now_ns = monotonic_ns();
        self.driver.begin_contest(self.now_ns);
        if stop.unless_given(self.drain(CONTEST_TIME_MAX)).await.transpose()?.is_none() {
            self.driver.give_up(self.now_ns);
        }
        Ok(())
    }

    /// Reads every key that may have been written once; returns whether all reads were answered. After a stop, the outstanding
    /// reads are given up.
    pub(super) async fn verify(
        &mut self,
        spec: &Spec,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<bool, RunError> {
        let swept = stop.unless_given(self.sweep(Class::Read, spec)).await.transpose()?;
        if swept.is_none() {
            self.driver.give_up(self.now_ns);
        }
        Ok(swept.unwrap_or(false))
    }

    /// Writes or reads every key once; returns whether all operations succeeded.
    async fn sweep(&mut self, class: Class, spec: &Spec) -> Result<bool, RunError> {
        let outstanding = SWEEP_OUTSTANDING.min(SWEEP_BYTES / spec.values.largest());
        let room = spec.room().min(outstanding.min(self.target.sweep_outstanding_max()).into());
        let failures = self.failures();
        self.now_ns = monotonic_ns();
        self.driver.begin_sweep(class, u32::try_from(room).expect("SWEEP_OUTSTANDING is the upper limit"));
        Ok(self.drain(SWEEP_TIME_MAX).await? && self.failures() == failures)
    }

    fn failures(&self) -> u64 {
        self.driver.counters().errors + self.driver.counters().unknown
    }
}
