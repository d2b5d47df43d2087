//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

use std::collections::VecDeque;

use qlab_kernel::Outcome;

pub(crate) const NEWEST_REPLY: &str = "sessions: an old request receives the reply of the newest request";
pub(crate) const NO_SESSIONS_IN_SNAPSHOT: &str = "sessions: a snapshot does not contain the sessions";

pub(crate) fn newest(answers: &VecDeque<Option<Outcome>>) -> Outcome {
    answers.back().copied().flatten().unwrap_or(Outcome::of(0))
}
