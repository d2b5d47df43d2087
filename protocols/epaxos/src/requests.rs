//! Clients' commands: admission, batches and replies.
//!
//! A session belongs to the incarnation that opened it, as in ABD and CASPaxos. Only that incarnation proposes the session's writes. It proposes
//! a write again only after its instance has become a no-op, so a write is executed at most once. A retry there gets the first outcome. A retry
//! at any other replica, or after a restart, is not executed: the client learns that the session has expired.
//!
//! A copy of a peer's register can hide the outcome of a write. Its client gets the same answer, and the write is never proposed again.

use std::collections::VecDeque;

use qlab_kernel::command::{KEY_BYTES_MAX, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::{Batch, BatchBuilder, Command, Outcome, ReplyBody, Sequence, SessionId, Time};
use qlab_parts::own_sessions::{Client, ClientWrite};
use qlab_parts::{Coordinator, Limits};

use crate::record::Record;
use crate::{EPaxos, Effects};

/// The results of this burst.
pub(crate) type Replies = Vec<(Client, ReplyBody)>;

/// Writes, or keys of reads, that wait for room in the window. `Limits::commands_max` limits them. Peers need no sessions, so each batch is
/// one burst, and the clients are kept beside it.
#[derive(Debug, Default)]
pub(crate) struct Queue(VecDeque<(BatchBuilder, Vec<Client>)>);

impl Queue {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn batches(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn push(&mut self, client: Client, item: &[u8], batch_bytes: usize) {
        if self.0.back().is_none_or(|(batch, _)| batch.len() >= batch_bytes) {
            let mut batch = BatchBuilder::new();
            batch.begin(SessionId::ZERO, Sequence(1), Sequence(1));
            self.0.push_back((batch, Vec::new()));
        }
        let (batch, clients) = self.0.back_mut().expect("a batch is open");
        batch.push_bytes(item);
        clients.push(client);
    }

    pub(crate) fn pop(&mut self) -> (Batch, Vec<Client>) {
        let (mut batch, clients) = self.0.pop_front().expect("the queue is not empty");
        (batch.finish(), clients)
    }
}

/// The writes or keys of a batch.
pub(crate) fn items(batch: &Batch) -> impl Iterator<Item = &[u8]> {
    batch.bursts().flat_map(|burst| burst.commands()).map(|(_, item)| item)
}

/// A valid write, or the outcome of an invalid one.
pub(crate) fn parse_write(bytes: &[u8]) -> Result<Command<'_>, Outcome> {
    let malformed = Outcome::of(Outcome::MALFORMED);
    let command = Command::parse(bytes).map_err(|_| malformed)?;
    let value_bytes = match command {
        Command::Get { .. } => return Err(malformed),
        Command::Delete { .. } => 0,
        Command::Put { value, .. } | Command::Append { value, .. } | Command::CompareAndSet { value, .. } => {
            value.len()
        }
    };
    let fits = command.key().len() <= KEY_BYTES_MAX && value_bytes <= VALUE_BYTES_MAX;
    if fits { Ok(command) } else { Err(Outcome::of(TOO_LARGE)) }
}

impl Coordinator for EPaxos {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.sessions.in_progress(), self.store.bytes())
    }

    fn open_session(&mut self, session: SessionId, effects: &mut Effects) {
        self.journal.count(&Record::Sessions(Vec::new()));
        self.sessions.answer_opening(session, Record::Sessions, effects);
    }

    fn take_write(&mut self, _: Time, write: ClientWrite<'_>, effects: &mut Effects) {
        // The outcome is unknown until the execution replaces it.
        let outcome = parse_write(write.command).map(|_| Outcome::of(Outcome::EXPIRED));
        if self.sessions.admit(write, outcome, effects) {
            self.queue_write(write.client, write.command);
        }
    }

    fn take_read(&mut self, _: Time, client: Client, key: &[u8], _: &mut Effects) {
        if self.sessions.admit_read(client) {
            self.reads.queue.push(client, key, self.config.batch_bytes);
        }
    }

    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        let is_held = |key| self.store.registers.find(key).is_some();
        self.sessions.is_retry(write.client)
            || matches!(parse_write(write.command), Ok(Command::Delete { key }) if is_held(key))
    }
}

impl EPaxos {
    pub(crate) fn send_replies(&mut self, effects: &mut Effects) {
        // Consecutive answers of a session share a header.
        self.replies.sort_unstable_by_key(|(client, _)| *client);
        for (client, body) in self.replies.drain(..) {
            match body {
                ReplyBody::Written(outcome) => self.sessions.complete_with(client, outcome),
                ReplyBody::Found { .. } => self.sessions.complete(client),
            }
            // Early: registers reflect only commits that survive any crash.
            effects.reply_early(client.0, client.1, body);
        }
    }
}
