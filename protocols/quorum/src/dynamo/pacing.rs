//! Clients wait while the states that their coordinator sends are late at all its peers, and still arrive.
//!
//! With W = 1, nothing else keeps clients from writing faster than the coordinator's link can copy. Queues would
//! overflow, and anti-entropy would send again what still waits in them. One peer that keeps up lets clients go
//! on, and so does the silence of all: a partition must not make the store unavailable.
//!
//! This decides only when a request is read, so safety does not depend on it.

use qlab_kernel::path::Fate;
use qlab_kernel::{Effects, Time};

use super::Dynamo;

/// Retry intervals after which a state is late.
const LATE_INTERVALS: u32 = 2;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pacing {
    /// When a peer last acknowledged a state.
    pub(super) acknowledged_at: Time,
    /// Until when clients wait, unless further states are acknowledged; `None` if they do not wait.
    pub(super) closed_until: Option<Time>,
}

impl Dynamo {
    pub(super) fn pace(&mut self, now: Time, effects: &Effects<Self>) {
        let interval = self.config.retry_interval;
        let until = self.pacing.acknowledged_at + interval;
        let (mut is_any_late, mut is_any_clear) = (false, false);
        for path in self.seat.peers().iter().map(|peer| effects.path(peer)) {
            is_any_late |= path.fate(now - interval * LATE_INTERVALS) == Fate::UnderWay;
            is_any_clear |= path.is_clear(now, interval * LATE_INTERVALS);
        }
        self.pacing.closed_until = (is_any_late && !is_any_clear && now < until).then_some(until);
    }
}
