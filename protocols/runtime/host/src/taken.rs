//! Recognises a retry of writes that this leader has taken already, so that they are not ordered again.
//!
//! Such a write is either executed, and its session has the outcome. Or it is in progress, and its answer will
//! take the connection of the retry. A refusal or a change of the leader ends that knowledge.
//!
//! Safety does not depend on this: leaving a retry out equals losing it. If a core drops a write without a
//! refusal, its client loses one timeout, because each write is recognised only once.

use std::ops::Range;

use qlab_kernel::Burst;

/// The writes of one session that this replica has passed to its core.
#[derive(Clone, Debug, Default)]
pub(crate) struct Taken {
    /// Numbers without a gap.
    numbers: Range<u64>,
    /// No number below this one is recognised again.
    recognised_until: u64,
    /// How often the leader had changed when they were taken.
    leader_changes: u64,
}

impl Taken {
    /// Notes a burst. Returns whether it only repeats writes that were taken.
    pub(crate) fn note(&mut self, burst: &Burst<'_>, leader_changes: u64) -> bool {
        if burst.opens_session() {
            return false;
        }
        let (first, end) = (burst.first.0, burst.first.0.saturating_add(burst.count.into()));
        if self.leader_changes != leader_changes
            || self.numbers.end <= burst.settled.0 && self.numbers.end < first
        {
            *self = Self { numbers: first..first, recognised_until: 0, leader_changes };
        }
        if self.numbers.start <= first && first <= self.numbers.end && self.numbers.end < end {
            self.numbers.end = end;
            return false;
        }
        let is_repeated = self.numbers.start.max(self.recognised_until) <= first && end <= self.numbers.end;
        if is_repeated {
            self.recognised_until = end;
        }
        is_repeated
    }
}
