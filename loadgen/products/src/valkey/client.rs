//! Commands to Valkey.
//!
//! `WAITAOF` blocks its connection. So reads have a connection of their own, and the writes that arrive while others are
//! outstanding are sent together, and share one wait.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, Pipeline, RedisConnectionInfo, Value, cmd};
use tokio::sync::{mpsc, oneshot};

use super::{Config, Reads};
use crate::client::{Client, Failure, Lifetime, Pending, Read, in_time};
use crate::contact::Contact;
use crate::product::{Administrator, REMOVAL_STEP_MAX, State, field};
use crate::{Settings, stream};

/// Longest wait for the syncs of a write. Its outcome is unknown after that.
const WAIT_MS: u64 = 5_000;
/// The same for an administrator, whose caller wants the reason of a failure within seconds.
const SHORT_WAIT_MS: u64 = 1_500;
/// Most writes that share a wait.
const GROUP_MAX: usize = 4096;
/// Keys that one step of a scan visits.
const SCAN_COUNT: u32 = 1000;
/// Errors of a server that cannot execute a command now.
const BUSY: [&str; 5] = ["LOADING", "BUSY", "MASTERDOWN", "TRYAGAIN", "READONLY"];

/// A write, and who waits for it.
type Write = (Cmd, oneshot::Sender<Result<Value, Failure>>);

/// What writes wait for: the syncs of the primary and of some replicas.
#[derive(Clone, Copy)]
struct Wait {
    replicas: usize,
    ms: u64,
}

pub(super) struct Connection {
    contact: Arc<Contact>,
    primary: MultiplexedConnection,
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
        let config: Config = crate::read(&contact.options).map_err(Failure::Refused)?;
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
        let config: Config = crate::read(&contact.options).map_err(Failure::Refused)?;
        let mut lifetime = Lifetime::default();
        let primary = dial(&contact, member, &mut lifetime).await?;
        let mut replica = None;
        if let Some(reader) = reader {
            replica = Some(dial(&contact, reader, &mut lifetime).await?);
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
    fn command(&self, name: &str, key: &[u8], value_bytes: usize) -> Cmd {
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

async fn dial(
    contact: &Contact,
    member: usize,
    lifetime: &mut Lifetime,
) -> Result<MultiplexedConnection, Failure> {
    let mut info = RedisConnectionInfo::default().set_skip_set_lib_name();
    if let Some(user) = &contact.access.user {
        info = info.set_username(user);
    }
    if let Some(password) = &contact.access.password {
        info = info.set_password(password);
    }
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let stream = stream::open(contact, member, &[]).await?;
    let (connection, serving) =
        MultiplexedConnection::new_with_config(&info, stream, config).await.map_err(Failure::unknown)?;
    lifetime.spawn(async {
        serving.await;
        Failure::closed()
    });
    Ok(connection)
}

async fn call(connection: &MultiplexedConnection, command: &Cmd) -> Result<Value, Failure> {
    checked(connection.clone().send_packed_command(command).await.map_err(Failure::unknown)?)
}

/// A command that a server answers with an error was not executed.
fn checked(answer: Value) -> Result<Value, Failure> {
    let Value::ServerError(error) = answer else { return Ok(answer) };
    let reason = format!("{} {}", error.code(), error.details().unwrap_or_default());
    Err(if BUSY.contains(&error.code()) { Failure::Busy(reason) } else { Failure::Refused(reason) })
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

/// The state by the answer to `HELLO`, which a user may send who may not send `INFO`. It does not say whether a replica follows.
fn greeted(answer: Value) -> Result<State, Failure> {
    let fields: HashMap<String, Value> = redis::from_redis_value(answer).map_err(Failure::unknown)?;
    let text = |name| {
        fields
            .get(name)
            .and_then(|value| redis::from_redis_value_ref::<String>(value).ok())
            .unwrap_or_default()
    };
    Ok(State { leads: text("role") == "master", has_leader: true, term: 0, version: text("version") })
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
        Box::pin(async { Ok(written.await? != Value::Nil) })
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}

impl Administrator for Connection {
    fn state(self: Arc<Self>) -> Pending<State> {
        Box::pin(async move {
            let report = match call(&self.primary, &cmd("INFO")).await {
                Ok(Value::BulkString(report)) => report,
                Ok(_) => return Err(Failure::malformed()),
                Err(Failure::Refused(_)) => return greeted(call(&self.primary, &cmd("HELLO")).await?),
                Err(failure) => return Err(failure),
            };
            let report = String::from_utf8_lossy(&report);
            let is = |name, value| field(&report, name) == Some(value);
            let leads = is("role", "master");
            // A replica that has received the primary's state writes its log anew, and syncs nothing until then.
            let is_ready = is("loading", "0") && (leads || is("aof_rewrite_in_progress", "0"));
            Ok(State {
                leads,
                has_leader: is_ready && (leads || is("master_link_status", "up")),
                term: 0,
                version: field(&report, "valkey_version").unwrap_or_default().to_owned(),
            })
        })
    }

    fn claim_prefix(self: Arc<Self>) -> Pending<()> {
        Box::pin(async move {
            // This read gets the reason why a handshake has failed, and no key is left if it has.
            self.clone().get(b"claim", Read::Latest).await?;
            self.clone().put(&[(b"claim", b"")]).await
        })
    }

    fn remove_keys(self: Arc<Self>) -> Pending<u64> {
        Box::pin(async move {
            let (pattern, mut cursor, mut count) = (self.contact.key(b"*"), 0_u64, 0);
            loop {
                let mut scan = cmd("SCAN");
                scan.arg(cursor).arg("MATCH").arg(&pattern[..]).arg("COUNT").arg(SCAN_COUNT);
                let found =
                    redis::from_redis_value(in_time(REMOVAL_STEP_MAX, call(&self.primary, &scan)).await?);
                let (next, keys): (u64, Vec<Vec<u8>>) = found.map_err(Failure::unknown)?;
                if !keys.is_empty() {
                    in_time(REMOVAL_STEP_MAX, call(&self.primary, cmd("DEL").arg(&keys))).await?;
                }
                (cursor, count) = (next, count + keys.len() as u64);
                if cursor == 0 {
                    return Ok(count);
                }
            }
        })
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
