//! Client requests. A write needs a session that was opened at this replica; a read needs none.

use qlab_kernel::command::{KEY_BYTES_MAX, STORED, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::{Command, Effects, Outcome, SessionId, Time};
use qlab_parts::coordinator::ClientWrite;
use qlab_parts::own_sessions::Client;
use qlab_parts::{Coordinator, Limits};

use super::commands::{Commands, Waiting};
use super::{CasPaxos, Record};
use crate::attempts::Phase;
use crate::instances::RegisterProtocol;

impl Coordinator for CasPaxos {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.sessions.in_progress(), self.instances.registers.weight_bytes())
    }

    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>) {
        self.sessions.answer_opening(session, |sessions| Record::Opened { sessions }, effects);
    }

    fn take_write(&mut self, now: Time, write: ClientWrite<'_>, effects: &mut Effects<Self>) {
        let key = check(write.command);
        // The outcome is known when the write completes.
        let is_new = self.sessions.admit(write, key.map(|_| Outcome::of(STORED)), effects);
        if is_new && let Ok(key) = key {
            let command = self.instances.scratch.copy(write.command);
            self.add(now, key, Waiting { client: write.client, write: Some(command) });
        }
    }

    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        let deletes = matches!(Command::parse(write.command), Ok(Command::Delete { key }) if self.instances.registers.place(key).is_some());
        deletes || self.sessions.is_retry(write.client)
    }

    fn prefetch_keys<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.instances.registers.prefetch(keys.map(|key| (key, true)));
    }

    fn take_read(&mut self, now: Time, client: Client, key: &[u8], _: &mut Effects<Self>) {
        if self.sessions.admit_read(client) {
            self.add(now, key, Waiting { client, write: None });
        }
    }
}

impl CasPaxos {
    /// Adds a command to the attempt of its register.
    fn add(&mut self, now: Time, key: &[u8], waiting: Waiting) {
        let place = self.instances.registers.get_or_create(key);
        let is_read = waiting.write.is_none();
        let Some(attempt) = self.instances.attempts.get_mut(place) else {
            let commands = Commands { waiting: [waiting].into(), ..Commands::default() };
            self.instances.attempts.begin(place, commands);
            return self.continue_attempt(now, place);
        };
        attempt.commands.waiting.push(waiting);
        // A write does not wait for the answer to a question. The reads that wait for it take part in the change.
        if !is_read && matches!(attempt.phase, Phase::Reading { .. }) {
            self.propose(now, place);
        }
    }
}

/// The key of a write. Any command that no register can execute yields the outcome that rejects it.
fn check(command: &[u8]) -> Result<&[u8], Outcome> {
    let (key, value_bytes) = match Command::parse(command) {
        Ok(Command::Put { key, value } | Command::CompareAndSet { key, value, .. }) => (key, value.len()),
        Ok(Command::Append { key, value }) => (key, value.len()),
        Ok(Command::Delete { key }) => (key, 0),
        Ok(Command::Get { .. }) | Err(_) => return Err(Outcome::of(Outcome::MALFORMED)),
    };
    let fits = key.len() <= KEY_BYTES_MAX && value_bytes <= VALUE_BYTES_MAX;
    if fits { Ok(key) } else { Err(Outcome::of(TOO_LARGE)) }
}
