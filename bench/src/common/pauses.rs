//! The pauses of this host machine. All measurements of a process share one meter, which runs only while one of them needs it.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use anyhow::Context;
use qlab_os::clock::monotonic_ns;
use qlab_probes::pauses::{CorePauses, HostMeter};

static METER: Mutex<Weak<HostMeter>> = Mutex::new(Weak::new());

/// Watches until it is dropped.
pub(crate) struct PauseWatch {
    meter: Arc<HostMeter>,
    since_ns: u64,
}

impl PauseWatch {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let mut shared = METER.lock().unwrap_or_else(PoisonError::into_inner);
        let meter = match shared.upgrade() {
            Some(meter) => meter,
            None => Arc::new(HostMeter::start().context("cannot start a thread")?),
        };
        *shared = Arc::downgrade(&meter);
        Ok(Self { meter, since_ns: monotonic_ns() })
    }

    /// Those since its start; `None` if the kernel cannot tell them from waits for a processor.
    pub(crate) fn pauses(&self) -> Option<CorePauses> {
        self.meter.since(self.since_ns)
    }
}
