//! Notices that this program has stood still: by Ctrl-Z, in a frozen container, or on a machine that has slept.

use std::time::Duration;

use anyhow::Context;
use qlab_os::clock::monotonic_ns;
use qlab_probes::pauses::{PauseMeter, Resolution};

/// A shorter delay is no standstill: virtual machines often pause for up to half as long.
const STANDSTILLS: Resolution =
    Resolution { step: Duration::from_millis(50), late_min: Duration::from_millis(200) };

/// Watches until it is dropped.
pub(crate) struct Sentinel {
    meter: PauseMeter,
    /// The end of the last standstill that it has reported, or its own start.
    since_ns: u64,
}

impl Sentinel {
    pub(crate) fn start() -> anyhow::Result<Self> {
        Ok(Self {
            since_ns: monotonic_ns(),
            meter: PauseMeter::start(STANDSTILLS, None).context("cannot start a thread")?,
        })
    }

    /// The longest standstill since the last question, if there was one.
    pub(crate) fn standstill(&mut self) -> Option<Duration> {
        let standstills = self.meter.since(self.since_ns);
        self.since_ns = standstills.last()?.end;
        standstills.iter().map(|it| Duration::from_nanos(it.end - it.start)).max()
    }
}
