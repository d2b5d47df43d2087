//! Commands to Valkey.
//!
//! `WAITAOF` blocks its connection. So reads have a connection of their own, and the writes that arrive while others are
//! outstanding are sent together, and share one wait.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::link::{Link, checked};
use super::resp::{Commands, Reply};
use super::{Config, Reads};
use crate::client::{Client, Failure, Lifetime, Outcomes, Pending, Read};
use crate::contact::Contact;
use crate::outsider::Settings;

/// Longest wait for the syncs of a write. Its outcome is unknown after that.
const WAIT_MS: u64 = 5_000;
/// The same for an administrator, whose caller wants the reason of a failure within seconds.
const SHORT_WAIT_MS: u64 = 1_500;
/// Most calls whose writes share a wait.
const GROUP_MAX: usize = 4096;
/// Bytes of a `SET` besides its key and value, at most.
const SET_BYTES: usize = 32;
/// Why an older server refuses a compare-and-set.
pub(super) const NO_CAS: &str = "compare-and-set needs SET with IFEQ, which Valkey has from version 8.1";

/// Writes, and who waits for their replies.
type Writes = (Commands, oneshot::Sender<Replies>);
/// The reply to each of some writes, or why it has none.
type Replies = Vec<Result<Reply, Failure>>;

/// What writes wait for: the syncs of the primary and of some replicas.
#[derive(Clone, Copy)]
struct Wait {
    replicas: usize,
    ms: u64,
}

pub(super) struct Connection {
    pub(super) contact: Arc<Contact>,
    pub(super) primary: Arc<Link>,
    /// The connection for usual reads, unless the primary answers them.
    replica: Option<Arc<Link>>,
    /// Takes the writes for another connection to the primary.
    writes: mpsc::UnboundedSender<Writes>,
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
        // The reply on the last link shows that the server has accepted the links, and counts their memory.
        Self::with(contact, member, replica, Some("PING"), WAIT_MS).await
    }

    pub(super) async fn to_administer(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        Self::with(contact, member, None, None, SHORT_WAIT_MS).await
    }

    async fn with(
        contact: Arc<Contact>,
        member: usize,
        reader: Option<usize>,
        greeting: Option<&'static str>,
        wait_ms: u64,
    ) -> Result<Arc<Self>, Failure> {
        let config = Config::of(&contact)?;
        let mut lifetime = Lifetime::default();
        let primary = Link::dial(&contact, member, None, &mut lifetime).await?;
        let mut replica = None;
        if let Some(reader) = reader {
            // In cluster mode, a replica answers reads only after this. Other servers may refuse it.
            replica = Some(Link::dial(&contact, reader, Some("READONLY"), &mut lifetime).await?);
        }
        let wait = (config.settings == Settings::Comparable)
            .then(|| Wait { replicas: contact.endpoints.len() / 2, ms: wait_ms });
        let (connection, (writes, waiting)) =
            (Link::dial(&contact, member, greeting, &mut lifetime).await?, mpsc::unbounded_channel());
        lifetime.spawn(async move {
            let Err(failure) = write_groups(&connection, waiting, wait).await;
            failure
        });
        Ok(Arc::new(Self { contact, primary, replica, writes, lifetime }))
    }

    /// A command on a key.
    pub(super) fn command(&self, name: &str, key: &[u8], words: &[&[u8]]) -> Commands {
        let mut command = Commands::default();
        command.push_on(name, [self.contact.prefix.as_bytes(), key], words);
        command
    }

    fn write_all(&self, commands: Commands) -> impl Future<Output = Result<Replies, Failure>> + use<> {
        let (caller, result) = oneshot::channel();
        // If the connection has ended, the caller is dropped.
        let _ = self.writes.send((commands, caller));
        async { result.await.map_err(|_| Failure::closed()) }
    }

    fn write(&self, command: Commands) -> impl Future<Output = Result<Reply, Failure>> + use<> {
        let replies = self.write_all(command);
        async { replies.await?.remove(0) }
    }
}

/// Sends the writes that have arrived as one pipeline, and answers them after the wait.
async fn write_groups(
    link: &Arc<Link>,
    mut writes: mpsc::UnboundedReceiver<Writes>,
    wait: Option<Wait>,
) -> Result<Infallible, Failure> {
    let (mut group, mut pipeline) = (Vec::new(), Commands::default());
    while writes.recv_many(&mut group, GROUP_MAX).await > 0 {
        pipeline.clear();
        group.iter().for_each(|(commands, _)| pipeline.append(commands));
        if let Some(Wait { replicas, ms }) = wait {
            // A replica reports its progress when a wait asks for it, which is before it syncs, and otherwise once a second. The question of
            // the second wait comes after that sync.
            let (replicas, ms) = (replicas.to_string(), ms.to_string());
            pipeline.push(&["WAIT", &replicas, &ms]);
            pipeline.push(&["WAITAOF", "1", &replicas, &ms]);
        }
        let mut replies = link.send(&pipeline).await?.into_iter();
        let synced = wait
            .zip(replies.as_slice().last())
            .map_or(Ok(()), |(wait, last)| are_synced(last.clone(), wait.replicas));
        for (commands, caller) in group.drain(..) {
            let own = replies.by_ref().take(commands.count);
            let _ = caller.send(
                own.map(|reply| checked(reply).and_then(|reply| synced.clone().map(|()| reply))).collect(),
            );
        }
    }
    Err(Failure::closed())
}

/// Checks the counts in the reply to `WAITAOF`. The writes before it were executed in any case.
fn are_synced(reply: Reply, replicas: usize) -> Result<(), Failure> {
    let reply = checked(reply).map_err(|failure| {
        Failure::unknown(format!("{failure} (--option valkey.settings=defaults does not wait for syncs)"))
    })?;
    match reply.items() {
        [Reply::Integer(1), Reply::Integer(count)]
            if usize::try_from(*count).is_ok_and(|it| it >= replicas) =>
        {
            Ok(())
        }
        _ => Err(Failure::unknown("too few members have synced a write in time")),
    }
}

impl Client for Connection {
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>> {
        let link = self.replica.as_ref().filter(|_| read == Read::Usual).unwrap_or(&self.primary);
        let reply = link.call(&self.command("GET", key, &[]));
        Box::pin(async move {
            // The connection must last until the reply.
            let (reply, _connection) = (reply.await?, self);
            match reply {
                Reply::Text(value) => Ok(Some(value)),
                Reply::Nil => Ok(None),
                _ => Err(Failure::malformed()),
            }
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (key, value) = pairs[0];
        let written = self.write(self.command("SET", key, &[value]));
        Box::pin(async { written.await.map(drop) })
    }

    fn pipelines(&self) -> bool {
        true
    }

    fn put_each(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Outcomes {
        let (prefix, count) = (self.contact.prefix.as_bytes(), pairs.len());
        let bytes = pairs.iter().map(|(key, value)| SET_BYTES + prefix.len() + key.len() + value.len());
        let mut commands = Commands { bytes: Vec::with_capacity(bytes.sum()), count: 0 };
        pairs.iter().for_each(|(key, value)| commands.push_on("SET", [prefix, key], &[value]));
        let written = self.write_all(commands);
        Box::pin(async move {
            match written.await {
                Ok(replies) => replies.into_iter().map(|reply| reply.map(drop)).collect(),
                Err(failure) => vec![Err(failure); count],
            }
        })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let written = self.write(match expected {
            Some(expected) => self.command("SET", key, &[value, b"IFEQ", expected]),
            None => self.command("SET", key, &[value, b"NX"]),
        });
        Box::pin(async {
            match written.await {
                Err(Failure::Refused(reason)) if reason.contains("syntax error") => {
                    Err(Failure::Refused(NO_CAS.into()))
                }
                reply => Ok(reply? != Reply::Nil),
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
        let counts = |local, replicas| {
            are_synced(Reply::List(vec![Reply::Integer(local), Reply::Integer(replicas)]), 1)
        };
        assert_eq!((counts(1, 1), counts(1, 2)), (Ok(()), Ok(())));
        assert!([counts(1, 0), counts(0, 2)].iter().all(|synced| matches!(synced, Err(Failure::Unknown(_)))));
    }
}
