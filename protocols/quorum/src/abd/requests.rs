//! Client requests. A write needs a session that was opened at this replica; a read needs none.

use qlab_kernel::command::{KEY_BYTES_MAX, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::{Command, Effects, Outcome, SessionId, Time};
use qlab_parts::coordinator::ClientWrite;
use qlab_parts::own_sessions::Client;
use qlab_parts::{Coordinator, Limits};

use super::Abd;
use super::operation::CommandKind;
use super::record::Record;

impl Coordinator for Abd {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.sessions.in_progress(), self.registers.weight_bytes())
    }

    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>) {
        self.sessions.answer_opening(session, |sessions| Record::Opened { sessions }, effects);
    }

    fn take_write(&mut self, now: Time, write: ClientWrite<'_>, effects: &mut Effects<Self>) {
        let parsed = parse_write(write.command);
        let expected_outcome = parsed.map(|(_, value)| CommandKind::of_write(value).outcome());
        let is_new = self.sessions.admit(write, expected_outcome, effects);
        if is_new && let Ok((key, value)) = parsed {
            self.begin_write(now, write.client, key, value, effects);
        }
    }

    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        let deletes = matches!(Command::parse(write.command), Ok(Command::Delete { key }) if self.registers.get(key).is_some());
        deletes || self.sessions.is_retry(write.client)
    }

    fn prefetch_keys<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.registers.prefetch(keys.map(|key| (key, true)));
    }

    fn take_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        if self.sessions.admit_read(client) {
            self.begin_read(now, client, key, effects);
        }
    }
}

/// Parses a put or a deletion: the key, and the value unless it is a deletion. Any other command yields the outcome that rejects it.
fn parse_write(command: &[u8]) -> Result<(&[u8], Option<&[u8]>), Outcome> {
    let (key, value) = match Command::parse(command) {
        Ok(Command::Put { key, value }) => (key, Some(value)),
        Ok(Command::Delete { key }) => (key, None),
        // Compare-and-set and append need consensus, which registers do not provide.
        _ => return Err(Outcome::of(Outcome::MALFORMED)),
    };
    let is_too_large = key.len() > KEY_BYTES_MAX || value.is_some_and(|value| value.len() > VALUE_BYTES_MAX);
    if is_too_large { Err(Outcome::of(TOO_LARGE)) } else { Ok((key, value)) }
}
