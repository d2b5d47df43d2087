//! Quiet afterwards: after faults and load, timers, traffic, wake-ups and queues return to their idle level.
//!
//! An idle cluster only exchanges heartbeats and digests, whatever it has been through. So its timers expire as often as before, and
//! it sends as many messages. A tenth more allows for their jitter, and one more exchange for the edges of a period.
//!
//! Bytes and wake-ups may double. In a new cluster, messages are shorter and timers are in step, so one wake-up serves many
//! messages. Once they have drifted apart, each message may wake its receiver, and its sender for a timer. So may its
//! acknowledgement, if that now travels alone.

use qlab_os::model::census::Census;
use qlab_report::format::numbers::{bytes, count};

use super::Broken;
use crate::plan::Point;
use crate::stack::numbers::seconds;
use crate::stack::observer::{IDLE_PERIOD, QUIET_AFTER};

const JITTER_ONE_IN: u64 = 10;
const FACTOR_MAX: u64 = 2;
/// An entry of a vector: a replica and two numbers.
const ENTRY_BYTES: u64 = 18;

pub(super) fn holds(point: &Point, before: &Census, after: &Census) -> bool {
    check(point, before, after).is_ok()
}

/// Compares two idle periods.
pub(super) fn check(point: &Point, before: &Census, after: &Census) -> Result<(), Broken> {
    let (replicas, processes) = (u64::from(point.replicas), u64::from(point.processes()));
    let timeouts_max = before.timeouts + before.timeouts / JITTER_ONE_IN + processes;
    let messages_max = before.messages + before.messages / JITTER_ONE_IN + 2 * processes * (replicas - 1);
    let lone_acknowledgements = after.sends.saturating_sub(before.sends).min(before.messages);
    let wake_ups = before.wake_ups.max(before.sends) + lone_acknowledgements;
    // Without a leader, a message may have a vector, which is empty in a new cluster.
    let entry_bytes = if point.system.has_leader() { 0 } else { before.messages * replicas * ENTRY_BYTES };
    let per_s = |sum: u64| sum as f64 / IDLE_PERIOD.as_secs_f64();
    let (what, [level, usual]) = if after.timeouts > timeouts_max {
        ("had", [after, before].map(|it| format!("{} timeouts/s", count(per_s(it.timeouts)))))
    } else if after.messages > messages_max {
        ("sent", [after, before].map(|it| format!("{} messages/s", count(per_s(it.messages)))))
    } else if after.datagram_bytes > FACTOR_MAX * before.datagram_bytes + entry_bytes {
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
