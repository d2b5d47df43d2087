//! Invariants of one replica, checked after every burst. Release builds check them, too: a replica that violates one must stop.

use super::Abd;

pub(crate) fn check(abd: &Abd) {
    assert_eq!(
        abd.sessions.in_progress(),
        abd.operations.count() + abd.shared_reads.count(),
        "the number of waiting commands differs from the number of operations"
    );
    assert!(abd.alarms.count() >= abd.operations.count(), "an operation has no alarm");
    let waits = abd.own.front().is_none_or(|(lsn, _)| *lsn > abd.durable);
    assert!(waits, "an own answer whose record is durable was not processed");
    let reachable =
        abd.operations.values().next().is_none_or(|operation| {
            operation.phase.answered().len() < abd.quorums.read.max(abd.quorums.write)
        });
    assert!(reachable, "an operation still waits although a quorum has answered");
}
