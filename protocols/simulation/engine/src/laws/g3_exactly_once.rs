//! G3: each request of a session is executed once, so that all answers to it are the same. No request is executed in a session
//! that is not open; a client without an open session gets an error. A tentative answer counts once a client has accepted it:
//! before that, the entry may be undone and executed again elsewhere. A session that has expired is never open in a later entry: a put that
//! is executed twice may well have the same outcome.

use std::collections::HashMap;

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Index, Outcome, SessionId};

use super::{Verdict, broken};

const LAW: &str = "G3 each request is executed once";

/// The outcome of every write, as first answered.
#[derive(Debug, Default)]
pub(crate) struct ExactlyOnce {
    outcomes: HashMap<(SessionId, u64), Outcome>,
    /// Sessions that an answer reported as open, each with the entry of that answer.
    opened: HashMap<SessionId, Index>,
    /// A later entry in which the session had expired.
    expired: HashMap<SessionId, Index>,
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
                self.follow_session(answer.session, answer.index, outcome)?;
                if is_final(outcome) {
                    self.executed(answer.session, sequence, outcome)?;
                }
            }
        }
        Ok(())
    }

    /// Replicas answer in any order, so only the entries tell what came first.
    fn follow_session(&mut self, session: SessionId, index: Index, outcome: Outcome) -> Verdict {
        let is_after =
            |entries: &HashMap<SessionId, Index>| entries.get(&session).is_some_and(|it| *it < index);
        match outcome.status {
            Outcome::OPENED if is_after(&self.expired) => {
                return broken(
                    LAW,
                    format!("session {session} has expired, and entry {index} opens it again"),
                );
            }
            Outcome::OPENED => _ = self.opened.entry(session).or_insert(index),
            Outcome::EXPIRED if is_after(&self.opened) => _ = self.expired.entry(session).or_insert(index),
            _ => {}
        }
        Ok(())
    }

    fn executed(&mut self, session: SessionId, sequence: u64, outcome: Outcome) -> Verdict {
        if self.opens_sessions && !self.opened.contains_key(&session) {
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
