//! Packs commands into bursts, and bursts into batches, without an allocation per command.

use std::sync::Arc;

use bytes::BytesMut;
use qlab_kernel::batch::BURST_HEADER_BYTES;
use qlab_kernel::ids::Generation;
use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::{Batch, BatchBuilder, Command, Sequence, SessionId};

use super::lane::Op;
use crate::history::{ABSENT, KEY_BYTES, Kind, key_bytes};
use crate::object::Object;
use crate::sightings::Contexts;
use crate::values::Values;

/// Size of the buffers that small requests share.
const BUFFER_BYTES: usize = 64 << 10;
/// The size from which a request of a sweep takes no further command. A leader cannot split a request, and on a
/// slow link, the largest one would take longer to reach all replicas than their timeout.
const SWEEP_BYTES: usize = 128 << 10;

/// Packs the commands of one connection, of one kind, until the batch is full or taken.
#[derive(Debug)]
pub(crate) struct Packer {
    builder: BatchBuilder,
    /// Commands in the open batch.
    commands: u32,
    /// Most commands in one batch of a load; `None` during a sweep, which packs up to [`SWEEP_BYTES`].
    commands_max: Option<u32>,
    packed: Packed,
    /// The open burst: its session, the number that can continue it, and what it calls settled.
    burst: Option<(SessionId, Sequence, Sequence)>,
}

/// Requests of a load, and the commands in them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Packed {
    pub(crate) requests: u64,
    pub(crate) commands: u64,
}

impl Packer {
    pub(crate) fn new() -> Self {
        Self {
            builder: BatchBuilder::with_capacity(BUFFER_BYTES),
            commands: 0,
            commands_max: None,
            packed: Packed::default(),
            burst: None,
        }
    }

    /// Sets the most commands in one batch for a load, or `None` for a sweep.
    pub(crate) fn limit(&mut self, commands_max: Option<u32>) {
        self.commands_max = commands_max;
    }

    pub(crate) fn packed(&self) -> Packed {
        self.packed
    }

    /// Adds the opening of a session; returns the previous batch if that was full.
    pub(crate) fn open(&mut self, session: SessionId, generation: Generation) -> Option<Batch> {
        let full = self.make_room(0);
        self.builder.open(session, generation);
        self.burst = None;
        full
    }

    /// Adds a command of `len` bytes; returns the previous batch if that was full.
    pub(crate) fn push(
        &mut self,
        session: SessionId,
        number: Sequence,
        settled: Sequence,
        len: usize,
        write: impl FnOnce(&mut BytesMut),
    ) -> Option<Batch> {
        let is_full = match self.commands_max {
            Some(commands_max) => self.commands >= commands_max,
            None => self.builder.len() >= SWEEP_BYTES,
        };
        let full = if is_full { self.finish() } else { self.make_room(4 + len) };
        self.commands += 1;
        if self.burst != Some((session, number, settled)) {
            self.builder.begin(session, number, settled);
        }
        self.builder.push(len, write);
        self.burst = Some((session, number.next(), settled));
        full
    }

    /// Everything packed since the last batch, if anything.
    pub(crate) fn finish(&mut self) -> Option<Batch> {
        self.burst = None;
        let commands = std::mem::take(&mut self.commands);
        if commands > 0 && self.commands_max.is_some() {
            self.packed.requests += 1;
            self.packed.commands += u64::from(commands);
        }
        (!self.builder.is_empty()).then(|| self.builder.finish())
    }

    fn make_room(&mut self, body_bytes: usize) -> Option<Batch> {
        let fits = self.builder.len() + BURST_HEADER_BYTES + body_bytes <= BATCH_BYTES_MAX;
        if fits { None } else { self.finish() }
    }
}

/// Builds the commands of operations. Operations hold numbers only, so that a retry needs no stored command.
#[derive(Debug)]
pub(crate) struct CommandBuilder {
    pub(crate) values: Values,
    key: [u8; KEY_BYTES],
    value: Vec<u8>,
    expected: Vec<u8>,
    update: Vec<u8>,
    /// The context of each key, if writes carry them.
    pub(crate) contexts: Option<Contexts>,
    /// The object of all commands, if the load is not on registers.
    pub(crate) object: Option<Arc<dyn Object>>,
}

impl CommandBuilder {
    pub(crate) fn new(values: Values, contexts: Option<Contexts>) -> Self {
        let (key, value, expected, update) = ([0; KEY_BYTES], Vec::new(), Vec::new(), Vec::new());
        Self { values, key, value, expected, update, contexts, object: None }
    }

    /// The present command of an operation.
    pub(crate) fn command(&mut self, op: &Op) -> Command<'_> {
        if let Some(object) = &self.object {
            if op.kind == Kind::Get {
                return Command::Get { key: object.key() };
            }
            self.value.clear();
            self.value.extend(object.value(op.value));
            return Command::Put { key: object.key(), value: &self.value };
        }
        self.key = key_bytes(op.key);
        if op.kind == Kind::Get {
            return Command::Get { key: &self.key };
        }
        self.value.clear();
        if !op.deletes {
            self.values.write(op.value, &mut self.value);
        }
        if let Some(contexts) = &mut self.contexts {
            self.update.clear();
            let value = (!op.deletes).then_some(&self.value[..]);
            contexts.update(op.key, op.value, op.attempt_ns > op.sent_ns, value, &mut self.update);
            return Command::Put { key: &self.key, value: &self.update };
        }
        if op.deletes {
            return Command::Delete { key: &self.key };
        }
        if op.kind == Kind::Put {
            return Command::Put { key: &self.key, value: &self.value };
        }
        self.expected.clear();
        if op.expected != ABSENT {
            self.values.write(op.expected, &mut self.expected);
        }
        let expected = (op.expected != ABSENT).then_some(&self.expected[..]);
        Command::CompareAndSet { key: &self.key, expected, value: &self.value }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;

    use super::*;

    #[test]
    fn a_sweep_ends_a_request_at_the_size_of_the_largest_value() {
        let (mut packer, bytes) = (Packer::new(), 32 << 10);
        let mut push = |number| {
            packer.push(SessionId(1), Sequence(number), Sequence(1), bytes, |it| it.put_bytes(0, bytes))
        };
        assert_eq!(Vec::from_iter((1..=9).filter_map(&mut push).map(|batch| batch.commands())), [4, 4]);
    }
}
