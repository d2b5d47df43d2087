//! Commands to Valkey.
//!
//! `WAITAOF` blocks its connection. So reads have a connection of their own, and the writes that arrive while others are
//! outstanding are sent together, and share one wait.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use redis::aio::MultiplexedConnection;
use redis::{Cmd, Pipeline, Value, cmd};
use tokio::sync::{mpsc, oneshot};

use super::link::{call, checked, dial};
use super::{Config, Reads};
use crate::Settings;
use crate::client::{Client, Failure, Lifetime, Pending, Read};
use crate::contact::Contact;

/// Longest wait for the syncs of a write. Its outcome is unknown after that.
const WAIT_MS: u64 = 5_000;
/// The same for an administrator, whose caller wants the reason of a failure within seconds.
const SHORT_WAIT_MS: u64 = 1_500;
/// Most writes that share a wait.
const GROUP_MAX: usize = 4096;
/// Why an older server refuses a compare-and-set.
pub(super) const NO_CAS: &str = "compare-and-set needs SET with IFEQ, which Valkey has from version 8.1";

/// A write, and who waits for it.
type Write = (Cmd, oneshot::Sender<Result<Value, Failure>>);

/// What writes wait for: the syncs of the primary and of some replicas.
#[derive(Clone, Copy)]
struct Wait {
    replicas: usize,
    ms: u64,
}

pub(super) struct Connection {
    pub(super) contact: Arc<Contact>,
    pub(super) primary: MultiplexedConnection,
    /// The connection for usual reads, unless the primary answers them.
    replica: Option<MultiplexedConnection>,
    /// Takes the writes for another connection to the primary.
    writes: mpsc::UnboundedSender<Write>,
    lifetime: Lifetime,
}

impl Connection {
    pub(super) async fn open(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        /// Distributes the connections over the replicas.
        static TURN: AtomicUsize = AtomicUsize::new(0);
        let config = Config::of(&contact)?;
        let others = contact.endpoints.len() - 1;
        let replica = match config.reads {
            Reads::Primary => None,
            Reads::Replica if others == 0 => {
                return Err(Failure::Refused("there is no replica to read from".into()));
            }
            Reads::Replica => {
                Some((member + 1 + TURN.fetch_add(1, Ordering::Relaxed) % others) % (others + 1))
            }
        };
        Self::with(contact, member, replica, WAIT_MS).await
    }

    pub(super) async fn to_administer(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        Self::with(contact, member, None, SHORT_WAIT_MS).await
    }

    async fn with(
        contact: Arc<Contact>,
        member: usize,
        reader: Option<usize>,
        wait_ms: u64,
    ) -> Result<Arc<Self>, Failure> {
        let config = Config::of(&contact)?;
        let mut lifetime = Lifetime::default();
        let primary = dial(&contact, member, &mut lifetime).await?;
        let mut replica = None;
        if let Some(reader) = reader {
            let connection = dial(&contact, reader, &mut lifetime).await?;
            // In cluster mode, a replica answers reads only after this. Other servers may refuse it.
            let _ = call(&connection, &cmd("READONLY")).await;
            replica = Some(connection);
        }
        let wait = (config.settings == Settings::Comparable)
            .then(|| Wait { replicas: contact.endpoints.len() / 2, ms: wait_ms });
        let (connection, (writes, waiting)) =
            (dial(&contact, member, &mut lifetime).await?, mpsc::unbounded_channel());
        lifetime.spawn(async move {
            let Err(failure) = write_groups(connection, waiting, wait).await;
            failure
        });
        Ok(Arc::new(Self { contact, primary, replica, writes, lifetime }))
    }

    /// A command on a key, with room for this many bytes of values.
    pub(super) fn command(&self, name: &str, key: &[u8], value_bytes: usize) -> Cmd {
        let key = self.contact.key(key);
        let mut command = Cmd::with_capacity(5, 8 + key.len() + value_bytes);
        command.arg(name).arg(&key[..]);
        command
    }

    fn write(&self, command: Cmd) -> impl Future<Output = Result<Value, Failure>> + use<> {
        let (caller, result) = oneshot::channel();
        // If the connection has ended, the caller is dropped.
        let _ = self.writes.send((command, caller));
        async { result.await.map_err(|_| Failure::closed())? }
    }
}

/// Sends the writes that have arrived as one pipeline, and answers them after the wait.
async fn write_groups(
    mut connection: MultiplexedConnection,
    mut writes: mpsc::UnboundedReceiver<Write>,
    wait: Option<Wait>,
) -> Result<Infallible, Failure> {
    let (mut group, mut callers, mut pipeline) = (Vec::new(), Vec::new(), Pipeline::new());
    while writes.recv_many(&mut group, GROUP_MAX).await > 0 {
        pipeline.clear();
        for (command, caller) in group.drain(..) {
            pipeline.add_command(command);
            callers.push(caller);
        }
        if let Some(Wait { replicas, ms }) = wait {
            // A replica reports its progress when a wait asks for it, which is before it syncs, and otherwise once a second. The question of
            // the second wait comes after that sync.
            pipeline.cmd("WAIT").arg(replicas).arg(ms).cmd("WAITAOF").arg(1).arg(replicas).arg(ms);
        }
        let answers = connection.send_packed_commands(&pipeline, 0, pipeline.len()).await;
        let mut answers = answers.map_err(Failure::unknown)?;
        let synced = wait.map_or(Ok(()), |wait| are_synced(answers.pop().unwrap_or_default(), wait.replicas));
        for (caller, answer) in callers.drain(..).zip(answers) {
            let _ = caller.send(checked(answer).and_then(|answer| synced.clone().map(|()| answer)));
        }
    }
    Err(Failure::closed())
}

/// Checks the counts in the answer to `WAITAOF`. The writes before it were executed in any case.
fn are_synced(answer: Value, replicas: usize) -> Result<(), Failure> {
    let answer = checked(answer).map_err(|failure| {
        Failure::unknown(format!("{failure} (--option valkey.settings=defaults does not wait for syncs)"))
    })?;
    match answer.as_sequence() {
        Some([Value::Int(1), Value::Int(count)])
            if usize::try_from(*count).is_ok_and(|it| it >= replicas) =>
        {
            Ok(())
        }
        _ => Err(Failure::unknown("too few members have synced a write in time")),
    }
}

impl Client for Connection {
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>> {
        let command = self.command("GET", key, 0);
        Box::pin(async move {
            let connection = self.replica.as_ref().filter(|_| read == Read::Usual).unwrap_or(&self.primary);
            match call(connection, &command).await? {
                Value::BulkString(value) => Ok(Some(value.into())),
                Value::Nil => Ok(None),
                _ => Err(Failure::malformed()),
            }
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (key, value) = pairs[0];
        let mut command = self.command("SET", key, value.len());
        command.arg(value);
        let written = self.write(command);
        Box::pin(async { written.await.map(drop) })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let mut command = self.command("SET", key, 2 * value.len());
        match expected {
            Some(expected) => command.arg(value).arg("IFEQ").arg(expected),
            None => command.arg(value).arg("NX"),
        };
        let written = self.write(command);
        Box::pin(async {
            match written.await {
                Err(Failure::Refused(reason)) if reason.contains("syntax error") => {
                    Err(Failure::Refused(NO_CAS.into()))
                }
                answer => Ok(answer? != Value::Nil),
            }
        })
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_too_few_members_have_synced_has_an_unknown_outcome() {
        let counts =
            |local, replicas| are_synced(Value::Array(vec![Value::Int(local), Value::Int(replicas)]), 1);
        assert_eq!((counts(1, 1), counts(1, 2)), (Ok(()), Ok(())));
        assert!([counts(1, 0), counts(0, 2)].iter().all(|synced| matches!(synced, Err(Failure::Unknown(_)))));
    }
}
