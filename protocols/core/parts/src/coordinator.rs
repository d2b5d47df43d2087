//! Clients' requests at a replica that coordinates each command by itself, without a log.
//!
//! # A full store
//!
//! The limit of the store applies in one place: a coordinator refuses a write that does not fit into its own store. A replica never
//! refuses or ignores what a peer has admitted. Otherwise that write would wait for a quorum for ever, and with it the reads of its key.
//! A full replica still opens sessions, answers retries, and deletes keys that it holds.
//!
//! This is safe, because no protocol relies on a message being lost. A store can exceed its limit by the writes that are in progress
//! when it fills, and by what peers admit before they are full, too. Each replica that stores all keys admits at most its limit and the writes
//! in progress. So n replicas that are cut off from each other can admit n times that.
//!
//! A coordinator that stores only some keys, as in Dynamo with fewer copies than replicas, sees only its own share. If keys spread evenly, it
//! fills together with its peers. If it coordinates only keys that it does not store, nothing limits the stores of their homes.

use bytes::Bytes;
use qlab_kernel::command::{ABSENT, KEY_BYTES_MAX};
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{
    Batch, Command, Effects, Outcome, Protocol, Refusal, ReplyBody, Request, SessionId, Ticket, Time,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ConfigError;
use crate::config::in_range;
use crate::own_sessions::Client;
pub use crate::own_sessions::ClientWrite;
use crate::prefetch::AHEAD;
use crate::rewriting::RECORD_BYTES;

/// The default of [`Limits::commands_max`], which bounds the memory of commands. A host stops reading requests before it is reached.
pub const COMMANDS_IN_PROGRESS_MAX: usize = 1 << 18;

/// Limits of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, expecting = "a limit by its name, such as limits.commands_max")]
pub struct Limits {
    /// Maximum number of commands in progress. Beyond it, the replica refuses requests as busy.
    pub commands_max: usize,
    /// Sessions that a replica remembers, 1 to [`SESSIONS_MAX`]. When there are more, the client with the most sessions loses one.
    /// Single-decree Paxos needs no sessions.
    #[serde(skip)]
    pub sessions_max: usize,
    /// Maximum memory for all keys and values, in bytes. The replica refuses a client's write that does not fit. It still stores the writes
    /// that are in progress and those that other replicas have admitted.
    pub store_bytes_max: usize,
    /// Bytes of records after which all keys and values are rewritten, so that older records can be released. If the keys and
    /// values themselves are larger than this, their size counts instead.
    pub rewrite_log_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            commands_max: COMMANDS_IN_PROGRESS_MAX,
            sessions_max: SESSIONS_MAX,
            store_bytes_max: 4 << 30,
            rewrite_log_bytes: 64 << 20,
        }
    }
}

impl Limits {
    /// Checks that every limit is in its range.
    pub fn validate(&self) -> Result<(), ConfigError> {
        in_range("commands_max", self.commands_max, 1..=1 << 20)?;
        in_range("sessions_max", self.sessions_max, 1..=SESSIONS_MAX)?;
        in_range("store_bytes_max", self.store_bytes_max, 1 << 10..=1 << 40)?;
        in_range("rewrite_log_bytes", self.rewrite_log_bytes, 1..=1 << 32)
    }

    /// Bytes at which a record with several items is complete. Simulations rewrite often, and so have many ends of records.
    #[must_use]
    pub fn record_bytes(&self) -> usize {
        RECORD_BYTES.min(self.rewrite_log_bytes)
    }
}

/// A replica that coordinates the commands of its clients.
pub trait Coordinator: Protocol {
    /// The limits of this replica.
    fn limits(&self) -> &Limits;

    /// Number of commands in progress, and memory of all keys and values in bytes.
    fn load(&self) -> (usize, usize);

    /// Opens a session, and answers the client.
    fn open_session(&mut self, session: SessionId, effects: &mut Effects<Self>);

    /// Takes a write.
    fn take_write(&mut self, now: Time, write: ClientWrite<'_>, effects: &mut Effects<Self>);

    /// Takes a read of a valid key, which may be a retry.
    fn take_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>);

    /// Whether a full replica takes this write all the same: it is a retry, or it deletes a key that the replica holds.
    fn fits_full_store(&self, _write: ClientWrite<'_>) -> bool {
        false
    }

    /// The next commands have these keys.
    fn prefetch_keys<'a>(&self, _keys: impl Iterator<Item = &'a [u8]>) {}

    /// Takes a request, or refuses it as busy.
    fn on_request(&mut self, now: Time, ticket: Ticket, request: Request, effects: &mut Effects<Self>) {
        let is_write = matches!(request, Request::Write(_));
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let (waiting, store_bytes) = self.load();
        let is_crowded = waiting > 0 && waiting + batch.commands() > self.limits().commands_max;
        let is_full = is_write
            && store_bytes + batch.len() > self.limits().store_bytes_max
            && needs_space(self, &batch);
        if is_crowded || is_full {
            effects.refuse(ticket, batch, Refusal::Busy);
            return;
        }
        let mut ahead =
            batch.bursts().filter(|burst| !burst.opens_session()).flat_map(|burst| burst.commands());
        let mut taken = 0_usize;
        for burst in batch.bursts() {
            if is_write && burst.opens_session() {
                self.open_session(burst.session, effects);
                continue;
            }
            for (sequence, command) in burst.commands() {
                if taken.is_multiple_of(AHEAD) {
                    let group = ahead.by_ref().take(AHEAD);
                    self.prefetch_keys(
                        group.filter_map(|(_, command)| Some(Command::parse(command).ok()?.key())),
                    );
                }
                taken += 1;
                let client = (burst.session, sequence);
                if is_write {
                    self.take_write(now, ClientWrite { client, settled: burst.settled, command }, effects);
                } else {
                    parse_read(self, now, client, command, effects);
                }
            }
        }
    }
}

/// Whether any write of the batch can make the store grow. Sessions have a limit of their own, and a client opens one before it reads.
fn needs_space<P: Coordinator>(replica: &P, batch: &Batch) -> bool {
    batch.bursts().filter(|burst| !burst.opens_session()).any(|burst| {
        burst.commands().any(|(sequence, command)| {
            let write = ClientWrite { client: (burst.session, sequence), settled: burst.settled, command };
            !replica.fits_full_store(write)
        })
    })
}

fn parse_read<P: Coordinator>(
    replica: &mut P,
    now: Time,
    client: Client,
    command: &[u8],
    effects: &mut Effects<P>,
) {
    let status = match Command::parse(command) {
        Ok(Command::Get { key }) if key.len() <= KEY_BYTES_MAX => {
            return replica.take_read(now, client, key, effects);
        }
        Ok(Command::Get { .. }) => ABSENT,
        _ => Outcome::MALFORMED,
    };
    effects.reply(client.0, client.1, ReplyBody::Found { status, value: Bytes::new() });
}
