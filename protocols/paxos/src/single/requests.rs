//! Client requests: a put claims a register, a get reads it.

use bytes::Bytes;
use qlab_kernel::command::{KEY_BYTES_MAX, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::{Command, Effects, Outcome, ReplyBody, Sequence, SessionId, Time, mutant};
use qlab_parts::coordinator::ClientWrite;
use qlab_parts::own_sessions::Client;
use qlab_parts::{Coordinator, Limits};

use super::commands::{CommandKind, Commands, Waiting};
use super::{Paxos, Value};
use crate::instances::RegisterProtocol;

impl Coordinator for Paxos {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.waiting, self.instances.registers.weight_bytes())
    }

    /// A request's identity makes it idempotent, so there is no session state to keep.
    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>) {
        effects.reply(session, Sequence::ZERO, ReplyBody::Written(Outcome::of(Outcome::OPENED)));
    }

    fn take_write(&mut self, now: Time, write: ClientWrite<'_>, effects: &mut Effects<Self>) {
        let client = write.client;
        let status = match Command::parse(write.command) {
            Ok(Command::Put { key, value } | Command::CompareAndSet { key, value, .. })
                if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX =>
            {
                TOO_LARGE
            }
            Ok(Command::Put { key, value }) => {
                return self.take(now, key, Waiting { client, kind: CommandKind::Put }, Some(value), effects);
            }
            Ok(Command::CompareAndSet { key, expected: None, value }) => {
                return self.take(
                    now,
                    key,
                    Waiting { client, kind: CommandKind::Swap },
                    Some(value),
                    effects,
                );
            }
            _ => Outcome::MALFORMED,
        };
        effects.reply(client.0, client.1, ReplyBody::Written(Outcome::of(status)));
    }

    /// A register with a chosen value does not change.
    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        matches!(
            Command::parse(write.command),
            Ok(Command::Put { key, .. } | Command::CompareAndSet { key, .. }) if self.instances.decided(key).is_some()
        )
    }

    fn take_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        let last_round = self.instances.journal.incarnation.last_round();
        let after = mutant!(last_round, "paxos: a read uses replies to requests sent before it", 0);
        self.take(now, key, Waiting { client, kind: CommandKind::Get { after } }, None, effects);
    }
}

impl Paxos {
    /// Takes a read, or a write that claims the register for `value`.
    fn take(
        &mut self,
        now: Time,
        key: &[u8],
        waiting: Waiting,
        value: Option<&[u8]>,
        effects: &mut Effects<Self>,
    ) {
        let client = waiting.client;
        if let Some((_, decided)) = self.instances.decided(key) {
            // Early: the value is durable on a quorum, whatever this replica loses in a crash.
            effects.reply_early(client.0, client.1, waiting.answer(decided));
            return;
        }
        let place = self.instances.registers.get_or_create(key);
        let claim = value.map(|value| {
            let bytes = Bytes::copy_from_slice(value);
            Value { session: client.0, sequence: client.1, bytes }
        });
        if let Some(attempt) = self.instances.attempts.get_mut(place) {
            let commands = &mut attempt.commands;
            commands.claim = commands.claim.take().or(claim);
            // A retry of a command that already waits is answered together with it.
            if commands.waiting.iter().all(|other| other.client != client) {
                commands.waiting.push(waiting);
                self.waiting += 1;
            }
            return;
        }
        self.waiting += 1;
        self.instances.attempts.begin(place, Commands { claim, waiting: vec![waiting] });
        if value.is_some() {
            self.propose(now, place);
        } else {
            self.start_read(now, place);
        }
    }
}
