//! G3: each request of a session is executed once, so that all answers to it are the same. No request is executed in a session
//! that is not open; a client without an open session gets an error. A tentative answer counts once a client has accepted it:
//! before that, the entry may be undone and executed again elsewhere.

use std::collections::{HashMap, HashSet};

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Outcome, SessionId};

use super::{Verdict, broken};

const LAW: &str = "G3 each request is executed once";

/// The outcome of every write, as first answered.
#[derive(Debug, Default)]
pub(crate) struct ExactlyOnce {
    outcomes: HashMap<(SessionId, u64), Outcome>,
    /// Sessions that an answer reported as open.
    opened: HashSet<SessionId>,
    /// Whether sessions must be opened before any other request in them.
    opens_sessions: bool,
}

impl ExactlyOnce {
    pub(crate) fn new(opens_sessions: bool) -> Self {
        Self { opens_sessions, ..Self::default() }
    }

    pub(crate) fn check(&mut self, frame: &[u8]) -> Verdict {
        for answer in answers(frame) {
            let answer = answer.expect("correct replicas send valid answers");
            let AnswerBody::Written(outcomes) = answer.body else { continue };
            if answer.tentative_in.is_some() {
                continue;
            }
            for (sequence, outcome) in (answer.first.0..).zip(outcomes.iter()) {
                if is_final(outcome) {
                    self.executed(answer.session, sequence, outcome)?;
                }
            }
        }
        Ok(())
    }

    fn executed(&mut self, session: SessionId, sequence: u64, outcome: Outcome) -> Verdict {
        if outcome.status == Outcome::OPENED {
            self.opened.insert(session);
        }
        if self.opens_sessions && !self.opened.contains(&session) {
            return broken(
                LAW,
                format!(
                    "request {sequence} of session {session} was executed without an open session: {outcome:?}"
                ),
            );
        }
        let first = *self.outcomes.entry((session, sequence)).or_insert(outcome);
        if first != outcome {
            let what = format!(
                "request {sequence} of session {session} has two outcomes: {first:?} and {outcome:?}"
            );
            return broken(LAW, what);
        }
        Ok(())
    }
}

/// Whether the request was executed, not refused because of its session.
fn is_final(outcome: Outcome) -> bool {
    !matches!(outcome.status, Outcome::EXPIRED | Outcome::SETTLED | Outcome::OUT_OF_WINDOW)
}
