//! The journal's part of a trace, recorded by whichever thread syncs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hdrhistogram::Histogram;
use qlab_os::thread::{self, ThreadId};
use qlab_trace::{ProcessorWaits, Stall, StallKind, Stalls};

use super::recent::Recent;
use crate::clock;

/// The syncs of a journal. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct JournalTrace {
    main_thread: ThreadId,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug)]
struct Shared {
    is_on: bool,
    stalls: Stalls,
    recent: Recent,
    sync_ns: Histogram<u64>,
    /// Those of the journal's thread, once it has synced.
    waits: Option<ProcessorWaits>,
}

/// For a replica whose main thread is the calling one.
impl Default for JournalTrace {
    fn default() -> Self {
        let sync_ns = Histogram::new(2).expect("two digits are allowed");
        let shared = Shared {
            is_on: false,
            stalls: Stalls::default(),
            recent: Recent::default(),
            sync_ns,
            waits: None,
        };
        Self { main_thread: thread::current(), shared: Arc::new(Mutex::new(shared)) }
    }
}

impl JournalTrace {
    /// Begins or ends the recording.
    pub(crate) fn set_on(&self, is_on: bool) {
        let shared = &mut *self.lock();
        shared.is_on = is_on;
        if is_on {
            shared.recent.move_to(&mut shared.stalls);
        }
    }

    /// The calling thread has just waited for the disk.
    pub(crate) fn synced(&self, took: Duration) {
        let (end_ns, length_ns) = (clock::now().0, u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
        let is_blocking = thread::current() == self.main_thread;
        let mut shared = self.lock();
        let waited_ns = match is_blocking {
            true => 0,
            false => shared.waits.get_or_insert_with(ProcessorWaits::of_this_thread).take_ns(end_ns),
        };
        let kind = if is_blocking { StallKind::BlockingSync } else { StallKind::Sync };
        for (kind, length_ns) in [(kind, length_ns), (StallKind::JournalProcessor, waited_ns)] {
            let stall = Stall { kind, end_ns, length_ns };
            if shared.is_on { shared.stalls.add(stall) } else { shared.recent.add(stall) }
        }
        if shared.is_on {
            // The histogram grows, so it takes every value.
            let _ = shared.sync_ns.record(length_ns);
        }
    }

    /// Returns the stalls and the quantiles of the syncs, and forgets them.
    pub(crate) fn take(&self) -> (Stalls, Option<[u64; 3]>) {
        let mut shared = self.lock();
        let sync_ns = &shared.sync_ns;
        let quantiles =
            (!sync_ns.is_empty()).then(|| [0.5, 0.99, 1.0].map(|it| sync_ns.value_at_quantile(it)));
        shared.sync_ns.reset();
        (std::mem::take(&mut shared.stalls), quantiles)
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // Nothing panics while the lock is held.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
