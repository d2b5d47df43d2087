//! Client requests. A write needs a session that was opened at this replica; a read needs none.

use bytes::Bytes;
use qlab_causality::context::Put;
use qlab_kernel::command::{DELETED, KEY_BYTES_MAX, STORED, TOO_LARGE};
use qlab_kernel::{Command, Effects, Outcome, SessionId, Time};
use qlab_parts::coordinator::ClientWrite;
use qlab_parts::own_sessions::Client;
use qlab_parts::{Coordinator, Limits};

use super::Dynamo;
use super::operation::Write;
use super::prefetch::Needs;
use super::record::Record;

impl Coordinator for Dynamo {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.sessions.in_progress(), self.store.weight_bytes())
    }

    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>) {
        self.sessions.answer_opening(session, |sessions| Record::Opened { sessions }, effects);
    }

    fn take_write(&mut self, now: Time, write: ClientWrite<'_>, effects: &mut Effects<Self>) {
        let command = self.scratch.copy(write.command);
        let parsed = self.parse_write(&command);
        let parsed_or_rejected = parsed.as_ref().map_err(|rejected| *rejected);
        let expected_outcome = parsed_or_rejected.and_then(|(key, write)| self.expected_outcome(key, write));
        let is_new = self.sessions.admit(write, expected_outcome, effects);
        if is_new && let Ok((key, parsed)) = parsed {
            self.begin_write(now, write.client, key, parsed, effects);
        }
    }

    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        let deletes = |(key, write): (Bytes, Write)| write.value.is_none() && self.store.get(&key).is_some();
        self.parse_write(&Bytes::copy_from_slice(write.command)).is_ok_and(deletes)
            || self.sessions.is_retry(write.client)
    }

    fn prefetch_keys<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.prefetch(keys.map(|key| (key, Needs::Values)));
    }

    fn take_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        if self.sessions.admit_read(client) {
            self.begin_read(now, client, key, effects);
        }
    }
}

impl Dynamo {
    /// Parses a put with its context. Any other command yields the outcome that rejects it.
    pub(super) fn parse_write(&self, command: &Bytes) -> Result<(Bytes, Write), Outcome> {
        // Only a put carries a context. Compare-and-set, append and delete commands do not.
        let malformed = || Outcome::of(Outcome::MALFORMED);
        let Ok(Command::Put { key, value }) = Command::parse(command) else { return Err(malformed()) };
        let update = Put::decode(command.slice_ref(value)).map_err(|_| malformed())?;
        if !update.has_valid_context(self.seat.members.len()) {
            return Err(malformed());
        }
        let value_bytes = update.value.as_ref().map_or(0, Bytes::len);
        if key.len() > KEY_BYTES_MAX || value_bytes > self.config.value_bytes_max(self.seat.members.len()) {
            return Err(Outcome::of(TOO_LARGE));
        }
        let outcome = Outcome::of(if update.value.is_some() { STORED } else { DELETED });
        Ok((command.slice_ref(key), Write { seen: update.context, value: update.value, outcome }))
    }
}
