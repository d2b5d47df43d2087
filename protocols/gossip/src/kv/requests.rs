//! Client requests. A write needs a session that was opened at this replica; a read needs none.

use bytes::Bytes;
use qlab_causality::Dot;
use qlab_causality::context::dot_number;
use qlab_kernel::command::{ABSENT, DELETED, FOUND, KEY_BYTES_MAX, STORED, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::{Command, Effects, Outcome, ReplyBody, SessionId, Time, mutant};
use qlab_parts::coordinator::ClientWrite;
use qlab_parts::own_sessions::Client;
use qlab_parts::{Coordinator, Limits};

use super::feed::Position;
use super::objects::is_reserved;
use super::record::Change;
use super::{GossipStore, Record, Write};

impl Coordinator for GossipStore {
    fn limits(&self) -> &Limits {
        &self.config.limits
    }

    fn load(&self) -> (usize, usize) {
        (self.sessions.in_progress(), self.registers.weight_bytes())
    }

    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>) {
        self.sessions.answer_opening(session, |sessions| Record::Store(Change::Opened { sessions }), effects);
    }

    fn take_write(&mut self, _: Time, request: ClientWrite<'_>, effects: &mut Effects<Self>) {
        let origin = self.seat.me;
        let dot = Dot { node: origin, count: self.knowledge.get(origin) + 1 };
        let share;
        let parsed = match parse_write(request.command) {
            Ok((key, value)) if is_reserved(key) => {
                share = value.and_then(|value| self.objects.share(key, value, self.node.actor(), dot));
                share.as_ref().map(|share| (&share.key[..], Some(&share.value[..]))).ok_or(Outcome::MALFORMED)
            }
            parsed => parsed,
        };
        let (key, value) = match parsed {
            Ok(parsed) => parsed,
            Err(status) => {
                self.sessions.admit(request, Err(Outcome::of(status)), effects);
                return;
            }
        };
        // The register adds its copy of the value.
        let write = Write { written_at: self.clock.tick(self.wall.0), origin, count: dot.count, value: None };
        let status = if value.is_some() { STORED } else { DELETED };
        let number = if is_reserved(key) { dot_number(dot) } else { write.version().count };
        let outcome = Outcome { status, number };
        if self.sessions.admit(request, Ok(outcome), effects) {
            self.knowledge.raise(origin, write.count);
            self.journal.note_winner(
                key,
                self.registers.overwrite(key, &write, value),
                &mut self.objects,
                &self.config,
                effects,
            );
            let position = self.registers.end();
            mutant!("gossip: a write is acknowledged before it is durable", position = 0);
            self.unacknowledged.push_back((position, request.client, outcome));
            mutant!("gossip: a write is acknowledged before it is durable", { self.acknowledge(effects) });
        }
    }

    fn fits_full_store(&self, write: ClientWrite<'_>) -> bool {
        let deletes = matches!(Command::parse(write.command), Ok(Command::Delete { key }) if self.registers.get(key).is_some());
        deletes || self.sessions.is_retry(write.client)
    }

    fn prefetch_keys<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.registers.prefetch(keys);
    }

    fn take_read(&mut self, _: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        if is_reserved(key) {
            return self.answer_read(client, self.read_object(key), self.registers.end(), effects);
        }
        let register = self.registers.get(key);
        let body = match register.and_then(|register| register.write.value.clone()) {
            Some(value) => ReplyBody::Found { status: FOUND, value },
            None => ReplyBody::Found { status: ABSENT, value: Bytes::new() },
        };
        self.answer_read(client, body, register.map_or(0, |register| register.position), effects);
    }
}

impl GossipStore {
    pub(crate) fn read_object(&self, key: &[u8]) -> ReplyBody {
        self.objects.read(key, self.seat.me)
    }

    /// The answer shows writes up to this position of the feed.
    fn answer_read(
        &mut self,
        client: Client,
        body: ReplyBody,
        position: Position,
        effects: &mut Effects<Self>,
    ) {
        if position <= self.journal.durable_position() {
            // Early: those writes are durable.
            effects.reply_early(client.0, client.1, body);
        } else {
            self.late_reads.push((client, body));
        }
    }

    /// **When a write is acknowledged**: once it is durable in this replica's journal.
    pub(super) fn acknowledge(&mut self, effects: &mut Effects<Self>) {
        let durable = self.journal.durable_position();
        while let Some((_, client, outcome)) = self.unacknowledged.pop_front_if(|(at, ..)| *at <= durable) {
            self.sessions.complete(client);
            // Early: the write is durable.
            effects.reply_early(client.0, client.1, ReplyBody::Written(outcome));
        }
    }
}

/// The key of a put or delete, and the value of a put. The error is the status that rejects the command.
fn parse_write(command: &[u8]) -> Result<(&[u8], Option<&[u8]>), u8> {
    let (key, value) = match Command::parse(command) {
        Ok(Command::Put { key, value }) => (key, Some(value)),
        Ok(Command::Delete { key }) => (key, None),
        _ => return Err(Outcome::MALFORMED),
    };
    let fits = key.len() <= KEY_BYTES_MAX && value.is_none_or(|value| value.len() <= VALUE_BYTES_MAX);
    if fits { Ok((key, value)) } else { Err(TOO_LARGE) }
}
