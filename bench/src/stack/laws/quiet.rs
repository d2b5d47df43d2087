//! Quiet afterwards: after faults and load, traffic, wake-ups and queues return to their idle level.
//!
//! An idle cluster only exchanges heartbeats and digests, whatever it has been through. Twice the level
//! before allows for their jitter. In a new cluster they are also shorter, because their vectors are empty.
//! And its timers are in step, so one wake-up serves many messages. Once they have drifted apart, each message
//! may wake its receiver, and its sender for a timer. So may each acknowledgement that now travels alone, and
//! the bound on bytes limits those.

use qlab_os::model::census::Census;
use qlab_report::numbers::{bytes, count};

use super::Broken;
use crate::stack::numbers::seconds;
use crate::stack::observer::{IDLE_PERIOD, QUIET_AFTER};

const FACTOR_MAX: u64 = 2;
/// An entry of a vector: a replica and two numbers.
const ENTRY_BYTES: u64 = 18;

pub(super) fn holds(replicas: u32, before: &Census, after: &Census) -> bool {
    check(replicas, before, after).is_ok()
}

/// Compares two idle periods.
pub(super) fn check(replicas: u32, before: &Census, after: &Census) -> Result<(), Broken> {
    let wake_ups = before.wake_ups.max(before.sends) + after.sends.saturating_sub(before.sends);
    // Each message may gain an entry for each replica.
    let entry_bytes = before.wake_ups.max(before.sends) * u64::from(replicas) * ENTRY_BYTES;
    let per_s = |sum: u64| sum as f64 / IDLE_PERIOD.as_secs_f64();
    let (what, [level, usual]) = if after.datagram_bytes > FACTOR_MAX * before.datagram_bytes + entry_bytes {
        ("sent", [after, before].map(|it| format!("{}/s", bytes(per_s(it.datagram_bytes)))))
    } else if after.wake_ups > FACTOR_MAX * wake_ups {
        ("woke up", [after, before].map(|it| format!("{} times/s", count(per_s(it.wake_ups)))))
    } else if after.reported_backlog > FACTOR_MAX * before.reported_backlog {
        ("held", [after, before].map(|it| format!("{} commands", it.reported_backlog)))
    } else {
        return Ok(());
    };
    let waited = seconds(QUIET_AFTER);
    Err(Broken(format!("{waited} after the load, the idle replicas {what} {level}; before it, {usual}")))
}
