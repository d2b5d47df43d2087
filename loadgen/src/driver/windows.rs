//! The generator's limits on unanswered commands, and the time in which they set the throughput.
//!
//! Each lane has the window of the configuration. An open loop also limits its unanswered writes with contexts, such as those of
//! `dynamo`. Each connection has its share of the limit of its group, rounded up. Several generators divide the limit
//! as their keys divide the writes. The wait of such a write counts as service time, not as lag.
//!
//! A system that is overloaded or stalls fills any window, and a larger one would only lengthen its queue. So a full window counts
//! against the generator only while the system has no long queue.

use qlab_kernel::limits::SESSION_WINDOW;

use super::lane::Lane;
use super::{Driver, Load, nanoseconds};

/// Writes with contexts that an open loop has on their way to near replicas.
const CONTEXTS_MAX: u64 = 1024;
/// One more for every so many nanoseconds of the round trip, so that the limit allows 200,000 writes per second.
const CONTEXT_GAP_NS: u64 = 5000;
/// A queue is long if a command has waited for so many round trips. Without a queue, it may wait for one earlier sync or batch.
const QUEUE_ROUND_TRIPS: u64 = 3;

impl Driver {
    /// Writes that a session may have sent. A write takes its context when it is sent. In a long queue the context grows stale, the
    /// value becomes a sibling, and siblings slow the store until the queue never drains. So such writes wait here instead.
    pub(super) fn write_window(&self) -> u64 {
        let is_open_loop = matches!(self.load, Load::Open { .. });
        let Some(round_trip_ns) = self.round_trip_ns.filter(|_| self.config.contexts && is_open_loop) else {
            return SESSION_WINDOW;
        };
        // A longer measured time could be a queue, which the window must not follow.
        let slowed_ns = round_trip_ns + nanoseconds(self.slowdown);
        let writes = (CONTEXTS_MAX + slowed_ns / CONTEXT_GAP_NS) as f64 * self.own_writes;
        ((writes / self.clients() as f64).ceil() as u64).clamp(1, SESSION_WINDOW)
    }

    /// Records the time since the last wake-up, if a window has held a command back since then.
    pub(super) fn note_full_window(&mut self, now_ns: u64) {
        let is_full = std::mem::take(&mut self.is_window_full);
        let Some(round_trip_ns) = self.round_trip_ns.filter(|_| is_full) else { return };
        let lanes = self.sessions.iter().flat_map(|session| [&session.writes, &session.reads]);
        let sent_ns = lanes.map(Lane::first_sent_ns).min().unwrap_or(u64::MAX);
        let queue_ns = QUEUE_ROUND_TRIPS * round_trip_ns + nanoseconds(self.slowdown);
        if now_ns.checked_sub(sent_ns).is_some_and(|waited_ns| waited_ns < queue_ns) {
            self.results.recorder.held_back(self.woken_ns..now_ns);
        }
    }
}
