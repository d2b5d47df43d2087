//! B9: a client accepts an answer only after f + 1 different replicas have sent the same one. Tentative answers need 2f + 1 replicas
//! that executed the command in the same view, and unordered ones 2f + 1 with the same result. The answers are counted here again. B15: the entry of an accepted answer is committed.

use std::collections::HashMap;

use qlab_engine::laws::{ClientNumber, Verdict, broken};
use qlab_kernel::client::{AnswerBody, Form, answers, long_value_digest};
use qlab_kernel::{Index, NodeId, NodeSet, SessionId, Term};

use super::ledger::Ledger;

const LAW: &str =
    "B9 clients accept only answers that f + 1 replicas sent, or 2f + 1 if they are tentative or unordered";

const COMMITTED: &str = "B15 clients accept only answers from committed entries";

/// Checks that the entries of accepted answers are committed, even if no replica knows it yet.
pub(crate) fn check_entries(client: ClientNumber, frame: &[u8], ledger: &Ledger) -> Verdict {
    for answer in answers(frame).map_while(Result::ok) {
        let has_entry = matches!(answer.body, AnswerBody::Written(_) | AnswerBody::Values(_));
        // An unordered read can return the initial state, which no entry has changed yet.
        if has_entry && answer.index > Index::ZERO && ledger.committed(answer.index).is_none() {
            let what = format!(
                "client {client} accepts an answer from entry {}, which may still be lost",
                answer.index
            );
            return broken(COMMITTED, what);
        }
    }
    Ok(())
}

/// The answers that each client received, and the replicas that gave them.
#[derive(Debug)]
pub(crate) struct Clients {
    matching: usize,
    received: HashMap<(ClientNumber, SessionId, u64), Vec<Sent>>,
    /// The same for unordered answers, by their result.
    unordered: HashMap<(ClientNumber, SessionId, u64, Unordered), NodeSet>,
}

/// A status and a result.
type Unordered = (u8, Content);

/// An answer, the view in which the command was executed if that was done tentatively, and the replicas that sent it.
type Sent = (Reply, Option<Term>, NodeSet);

/// The answer to one command: the index, the status, and the result.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reply(u64, u8, Content);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Content {
    Number(u64),
    Value(Vec<u8>),
    /// That of a long value.
    Digest(Vec<u8>),
}

impl Content {
    fn of(bytes: &[u8], form: Form) -> Self {
        match (form, long_value_digest(bytes)) {
            (Form::Digests, _) => Self::Digest(bytes.to_vec()),
            (Form::Values, Some(digest)) => Self::Digest(digest.to_vec()),
            (Form::Values, None) => Self::Value(bytes.to_vec()),
        }
    }
}

impl Clients {
    pub(crate) fn new(matching: usize) -> Self {
        Self { matching, received: HashMap::new(), unordered: HashMap::new() }
    }

    pub(crate) fn answered(&mut self, client: ClientNumber, from: NodeId, frame: &[u8]) {
        for (session, number, (view, is_unordered), reply) in items(frame) {
            if is_unordered {
                self.unordered.entry((client, session, number, (reply.1, reply.2))).or_default().insert(from);
                continue;
            }
            let replies = self.received.entry((client, session, number)).or_default();
            match replies.iter_mut().find(|(known, in_view, _)| (known, in_view) == (&reply, &view)) {
                Some((_, _, senders)) => _ = senders.insert(from),
                None => replies.push((reply, view, [from].into_iter().collect())),
            }
        }
    }

    pub(crate) fn accepted(&self, client: ClientNumber, frame: &[u8]) -> Verdict {
        for (session, number, _, reply) in items(frame) {
            let readers = self.unordered.get(&(client, session, number, (reply.1, reply.2.clone())));
            if readers.is_some_and(|readers| readers.len() >= 2 * self.matching - 1) {
                continue;
            }
            let sent = self.received.get(&(client, session, number)).into_iter().flatten();
            let sent: Vec<&Sent> = sent.filter(|(known, _, _)| *known == reply).collect();
            let senders_in = |view: Option<Term>| {
                let senders = sent.iter().find(|(_, in_view, _)| *in_view == view);
                senders.map_or(NodeSet::EMPTY, |(_, _, senders)| *senders)
            };
            let committed = senders_in(None);
            let is_supported = |(_, view, _): &&Sent| {
                let senders: NodeSet = committed.iter().chain(senders_in(*view).iter()).collect();
                senders.len() >= 2 * self.matching - 1
            };
            if committed.len() < self.matching && !sent.iter().any(is_supported) {
                let what = format!("client {client} accepts {reply:?} for {number}, but only got {sent:?}");
                return broken(LAW, what);
            }
        }
        Ok(())
    }
}

/// The view of a tentative answer, and whether it is unordered.
type Marks = (Option<Term>, bool);

/// All answers to commands in a frame, up to the first malformed one.
fn items(frame: &[u8]) -> Vec<(SessionId, u64, Marks, Reply)> {
    let mut items = Vec::new();
    for answer in answers(frame).map_while(Result::ok) {
        let (session, numbers, index) = (answer.session, answer.first.0.., answer.index.0);
        let marks = (answer.tentative_in, answer.is_unordered);
        match answer.body {
            AnswerBody::Written(outcomes) => {
                items.extend(numbers.zip(outcomes.iter()).map(|(number, it)| {
                    (session, number, marks, Reply(index, it.status, Content::Number(it.number)))
                }))
            }
            AnswerBody::Values(values) => {
                items.extend(numbers.zip(values.iter()).map(|(number, (status, value))| {
                    (session, number, marks, Reply(index, status, Content::of(value, answer.form)))
                }))
            }
            AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
        }
    }
    items
}
