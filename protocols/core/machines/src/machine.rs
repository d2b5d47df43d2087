//! The trait of all state machines, and its limits.

use std::borrow::Cow;

use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_kernel::limits::{FRAME_BYTES_MAX, SESSION_WINDOW, SESSIONS_CEILING, SNAPSHOT_BYTES_MAX};
use qlab_kernel::{Image, Outcome, Section, WireError};

use crate::answers::value_bytes;

/// Bytes of a state machine's part of a snapshot. The rest is the session table.
pub const MACHINE_BYTES_MAX: usize = 4 << 30;

/// Bytes of the largest session table in a snapshot: 10 for each answer kept, 32 for each session.
const SESSIONS_BYTES_MAX: usize = SESSIONS_CEILING * (32 + 10 * SESSION_WINDOW as usize);
const IMAGE_HEADER_BYTES_MAX: usize = 1 << 10;

const _: () = assert!(IMAGE_HEADER_BYTES_MAX + SESSIONS_BYTES_MAX + MACHINE_BYTES_MAX <= SNAPSHOT_BYTES_MAX);
const _: () = assert!(value_bytes(VALUE_BYTES_MAX) <= FRAME_BYTES_MAX);

/// A deterministic state machine. Commands are untrusted input: it answers any bytes, and in the same way on all replicas.
/// A protocol that executes entries tentatively clones the state machine for each entry.
pub trait Machine: Clone {
    /// Creates a state machine in its initial state. The keys that clients choose are hashed with `hash_key`, which is the same
    /// on all replicas and unknown to clients.
    fn new(hash_key: u64) -> Self;

    /// Executes a command. The outcome of a command that it cannot parse is [`Outcome::MALFORMED`], and nothing changes. Its own
    /// statuses are below 128.
    fn apply(&mut self, command: &[u8]) -> Outcome;

    /// Whether only replicas may send this command. If a client sends it, it is malformed.
    fn is_internal(_command: &[u8]) -> bool {
        false
    }

    /// Whether the answer to this query should be delayed until it changes.
    fn is_pending(&self, _query: &[u8]) -> bool {
        false
    }

    /// Answers a query from the current state. The answer to a query that it cannot parse is [`Value::MALFORMED`].
    fn query(&self, command: &[u8]) -> Value<'_>;

    /// Asks the processor for the memory that the next few commands or queries need.
    fn prefetch_commands(&self, _commands: &[&[u8]]) {}

    /// Takes a snapshot of the state, of at most [`MACHINE_BYTES_MAX`] bytes. State machines that executed the same commands
    /// return equal snapshots.
    fn capture(&self) -> Image;

    /// Restores the state from the sections of a snapshot. Fails if `capture` cannot have written them.
    fn restore(sections: impl Iterator<Item = Section>) -> Result<Self, WireError>;
}

/// A query's result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    /// One of the state machine's own codes or of the [`Outcome`] constants.
    pub status: u8,
    /// At most [`VALUE_BYTES_MAX`] bytes.
    pub bytes: Cow<'a, [u8]>,
}

impl Value<'_> {
    /// The answer to a malformed query.
    pub const MALFORMED: Value<'static> = Value::of(Outcome::MALFORMED);

    /// An answer with a status and no value.
    #[must_use]
    pub const fn of(status: u8) -> Value<'static> {
        Value { status, bytes: Cow::Borrowed(&[]) }
    }
}
