//! K4: a read returns the state that was the latest chosen one at the time of the request, or a later one. K5: a write is answered
//! only after its change is chosen.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::command::{ABSENT, APPENDED, DELETED, FOUND, MISMATCH, STORED, SWAPPED};
use qlab_kernel::{Command, NodeId, Request, Sequence, SessionId};

use super::k3_changes::Chosen;
use crate::Ballot;

const READ: &str = "K4 reads return a chosen state that is not outdated";
const WRITTEN: &str = "K5 writes are answered only after their change is chosen";

type Client = (SessionId, Sequence);

/// The requests, and the writes that were answered.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// The key of each command, and the ballot of the last state that was chosen before it was first requested.
    asked: HashMap<Client, (Bytes, Ballot)>,
    answered: HashSet<Client>,
    /// Number of writes that each node has answered for each register.
    counts: HashMap<(NodeId, Bytes), usize>,
}

impl Answers {
    pub(crate) fn asked(&mut self, request: &Request, chosen: &Chosen) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        for burst in batch.bursts() {
            for (sequence, command) in burst.commands() {
                let Ok(command) = Command::parse(command) else { continue };
                let key = Bytes::copy_from_slice(command.key());
                let latest = chosen.below(&key, Ballot::CHOSEN).map_or(Ballot::ZERO, |(at, _)| at);
                self.asked.entry((burst.session, sequence)).or_insert((key, latest));
            }
        }
    }

    /// Checks a frame of answers from a node.
    pub(crate) fn check(&mut self, node: NodeId, frame: &[u8], chosen: &Chosen) -> Verdict {
        for answer in answers(frame) {
            let answer = answer.expect("correct replicas send valid answers");
            let client = |at: u64| (answer.session, Sequence(answer.first.0 + at));
            match answer.body {
                AnswerBody::Written(outcomes) => {
                    for (at, outcome) in (0..).zip(outcomes.iter()) {
                        self.written(node, client(at), outcome.status, chosen)?;
                    }
                }
                AnswerBody::Values(values) => {
                    for (at, (status, value)) in (0..).zip(values.iter()) {
                        self.read(client(at), status, value, chosen)?;
                    }
                }
                AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
            }
        }
        Ok(())
    }

    fn written(&mut self, node: NodeId, client: Client, status: u8, chosen: &Chosen) -> Verdict {
        let is_executed = matches!(status, STORED | DELETED | ABSENT | SWAPPED | MISMATCH | APPENDED);
        let Some((key, _)) = self.asked.get(&client).filter(|_| is_executed) else { return Ok(()) };
        if !self.answered.insert(client) {
            return Ok(());
        }
        let count = self.counts.entry((node, key.clone())).or_default();
        *count += 1;
        let executed = chosen.executed(node, key);
        if *count <= executed {
            return Ok(());
        }
        broken(WRITTEN, format!("{node} answered {count} writes of {key:?}, but only {executed} are chosen"))
    }

    fn read(&self, client: Client, status: u8, value: &[u8], chosen: &Chosen) -> Verdict {
        let Some((key, latest)) = self.asked.get(&client) else { return Ok(()) };
        let value = match status {
            FOUND => Some(value),
            ABSENT => None,
            _ => return Ok(()),
        };
        let never_written = *latest == Ballot::ZERO && value.is_none();
        if never_written || chosen.from(key, *latest).any(|state| state.value.as_deref() == value) {
            return Ok(());
        }
        broken(READ, format!("a read of {key:?} returns no state that was chosen in {latest} or later"))
    }
}
