//! Invariants of one replica, checked after every burst. Release builds check them, too: a replica that violates one must stop.

use super::Dynamo;
use super::tombstones::SPARE_TIMERS;

pub(crate) fn check(dynamo: &Dynamo) {
    let served = dynamo.operations.count() + dynamo.answers.len();
    assert!(
        dynamo.sessions.in_progress() <= served,
        "a waiting command has neither an operation nor an answer"
    );
    assert!(dynamo.alarms.count() >= dynamo.operations.count(), "an operation has no alarm");
    for hints in &dynamo.hints {
        assert!(hints.len() <= 2 * dynamo.store.len() + SPARE_TIMERS, "hints pile up");
    }
    let waits = dynamo.own.front().is_none_or(|(lsn, _)| *lsn > dynamo.durable);
    assert!(waits, "an own answer whose record is durable was not processed");
}
