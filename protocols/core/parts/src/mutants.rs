//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

use std::collections::VecDeque;

use qlab_kernel::{Outcome, SessionId};

use crate::SharedTable;

pub(crate) const REPLAY: &str = "sessions: a replay reopens a session after further evictions";
pub(crate) const UNKNOWN_SESSION: &str = "sessions: a request of an unknown session opens that session";
pub(crate) const NEWEST_REPLY: &str = "sessions: an old request receives the reply of the newest request";
pub(crate) const NO_SESSIONS_IN_SNAPSHOT: &str = "sessions: a snapshot does not contain the sessions";

pub(crate) fn newest(answers: &VecDeque<Option<Outcome>>) -> Outcome {
    answers.back().copied().flatten().unwrap_or(Outcome::of(0))
}

/// Lists an evicted session in place of a floor. The list has room for three.
pub(crate) fn list_only_the_latest(list: &mut SharedTable<SessionId, ()>, evicted: SessionId) {
    while list.make_room(evicted.owner(), list.weight_max() - 2).is_some() {}
    list.insert(evicted.owner(), evicted, 1, ());
}
