//! Measures the processor time of a step, or adds up its counted work.
//!
//! The clock of a thread's processor time costs a system call, which is more than many steps take. So a timer reads the monotonic
//! clock, and asks the other one only after a long lap. It then leaves out the time for which another program or the hypervisor had the
//! processor.

use rustix::time::ClockId;

use super::work::READING_NS;
use crate::real_clock::real_ns;

/// A lap of this length may contain a pause.
const SUSPECT_NS: u64 = 50_000;
/// Longest time between two comparisons of the clocks, so that short pauses do not add up.
const COMPARISON_INTERVAL_NS: u64 = 2_000_000;

pub(super) enum Meter {
    Timed(Timer),
    /// With the work since the last lap.
    Counted {
        work_ns: u64,
    },
}

impl Meter {
    pub(super) fn timed() -> Self {
        let read_ns = real_ns(ClockId::Monotonic);
        Self::Timed(Timer { read_ns, compared: (read_ns, real_ns(ClockId::ThreadCPUTime)) })
    }

    /// A timer has measured this work already.
    pub(super) const fn add(&mut self, time_ns: u64) {
        if let Self::Counted { work_ns } = self {
            *work_ns += time_ns;
        }
    }

    /// The processor time since the last lap.
    pub(super) fn lap_ns(&mut self) -> u64 {
        match self {
            Self::Timed(timer) => timer.lap_ns(),
            Self::Counted { work_ns } => READING_NS + std::mem::take(work_ns),
        }
    }
}

pub(super) struct Timer {
    read_ns: u64,
    /// The monotonic clock and the processor time at their last comparison.
    compared: (u64, u64),
}

impl Timer {
    fn lap_ns(&mut self) -> u64 {
        let now_ns = real_ns(ClockId::Monotonic);
        let lap_ns = now_ns - std::mem::replace(&mut self.read_ns, now_ns);
        if lap_ns < SUSPECT_NS && now_ns - self.compared.0 < COMPARISON_INTERVAL_NS {
            return lap_ns;
        }
        let cpu_ns = real_ns(ClockId::ThreadCPUTime);
        self.read_ns = real_ns(ClockId::Monotonic);
        let (then_ns, cpu_then_ns) = std::mem::replace(&mut self.compared, (self.read_ns, cpu_ns));
        let paused_ns = (now_ns - then_ns).saturating_sub(cpu_ns - cpu_then_ns);
        if lap_ns < SUSPECT_NS { lap_ns } else { lap_ns.saturating_sub(paused_ns) }
    }
}
