//! The state and the limits of a member of ZooKeeper, and the removal of nodes.

use std::sync::Arc;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::OnceCell;

use super::client::Connection;
use super::session::Session;
use crate::client::{Client, Failure, Pending, Read, in_time};
use crate::contact::Contact;
use crate::product::{REMOVAL_STEP_MAX, field};
use crate::steward::{Choice, Condition, Naming, State, Steward, Survey};
use crate::stream;

/// The longest answer to a command of four letters that is read.
const REPORT_BYTES_MAX: u64 = 16 << 10;
/// Most deletions that are outstanding. A member stops reading from all its clients while 1,000 requests wait.
const DELETIONS_MAX: usize = 256;
/// The node that lists the members.
const CONFIGURATION: &[u8] = b"/zookeeper/config";

/// The state of a member is asked without a session, so one is opened only when it is needed.
pub(super) struct Administration {
    contact: Arc<Contact>,
    member: usize,
    connection: OnceCell<Arc<Connection>>,
}

impl Administration {
    pub(super) fn new(contact: Arc<Contact>, member: usize) -> Arc<Self> {
        Arc::new(Self { contact, member, connection: OnceCell::new() })
    }

    /// The answer to a command of four letters. By default, a member answers only `srvr`.
    async fn report(&self, command: &str) -> Result<String, Failure> {
        let mut stream = stream::open(&self.contact, self.member, &[]).await?;
        stream.write_all(command.as_bytes()).await?;
        stream.flush().await?;
        let mut report = Vec::new();
        // A member may close its stream without the last message of TLS.
        let _ = stream.take(REPORT_BYTES_MAX).read_to_end(&mut report).await;
        Ok(String::from_utf8_lossy(&report).into_owned())
    }

    fn connection(self: Arc<Self>) -> Pending<Arc<Connection>> {
        Box::pin(async move {
            self.connection
                .get_or_try_init(|| Connection::open(self.contact.clone(), self.member))
                .await
                .cloned()
        })
    }

    /// Does some work in the session, unless that ends first.
    fn in_session<T, Work>(
        self: Arc<Self>,
        work: impl FnOnce(Arc<Connection>) -> Work + Send + 'static,
    ) -> Pending<T>
    where
        Work: Future<Output = Result<T, Failure>> + Send,
    {
        Box::pin(async move {
            let connection = self.clone().connection().await?;
            connection.lifetime().within(work(connection.clone())).await
        })
    }

    /// How many of `wanted` further connections the member accepts from this host machine. They are opened, and closed again at once.
    async fn accepted(&self, wanted: u32) -> Result<u32, Failure> {
        let mut sessions = Vec::new();
        for count in 0..wanted {
            match Session::open(&self.contact, self.member).await {
                Ok(session) => sessions.push(session),
                Err(failure) if count == 0 => return Err(failure),
                // Beyond its limit, a member closes a connection without an answer.
                Err(_) => return Ok(count),
            }
        }
        Ok(wanted)
    }
}

impl Steward for Administration {
    fn survey(self: Arc<Self>) -> Pending<Survey> {
        Box::pin(async move {
            let report = self.report("srvr").await?;
            let read =
                self.clone().in_session(|it| async move { it.read(CONFIGURATION, Read::Latest).await });
            let listed = match read.await {
                Err(Failure::Refused(_)) => None,
                listed => listed?.map(|(text, _)| String::from_utf8_lossy(&text).into_owned()),
            };
            let is_alone = field(&report, "Mode") == Some("standalone");
            Ok(Survey {
                condition: condition(&report),
                version: Some(state(&report).version).filter(|version| !version.is_empty()),
                members: if is_alone { Some(1) } else { listed.as_deref().and_then(members) },
                ..Survey::default()
            })
        })
    }

    fn condition(self: Arc<Self>) -> Pending<Condition> {
        Box::pin(async move { Ok(condition(&self.report("srvr").await?)) })
    }

    /// The limit applies to each address. No report says how many connections this host machine has, so a trial decides where the reports do not.
    fn admit(self: Arc<Self>, connections: u32, hosts: u32, reserve: u32) -> Pending<()> {
        Box::pin(async move {
            // The connections of a member that fails move to the next one.
            let (connections, members) = (connections.div_ceil(hosts), self.contact.endpoints.len() as u32);
            let needed = connections.min(2 * connections.div_ceil(members));
            let settings = self.report("conf").await?;
            let limit =
                settings.lines().find_map(|line| line.strip_prefix("maxClientCnxns=")?.parse::<u32>().ok());
            let open =
                field(&self.report("srvr").await?, "Connections").and_then(|count| count.parse::<u32>().ok());
            let accepted = match (limit, open) {
                (Some(0), _) => return Ok(()),
                (Some(limit), Some(open)) if limit.saturating_sub(open) >= needed + reserve => return Ok(()),
                (Some(limit), _) if limit < needed + reserve => limit,
                _ => self.accepted(needed + reserve).await?,
            };
            if accepted == needed + reserve {
                return Ok(());
            }
            Err(Failure::Refused(format!(
                "it accepts only {accepted} connections from this address (maxClientCnxns, by default 60), and the load may open {needed}"
            )))
        })
    }

    fn marker(self: Arc<Self>) -> Pending<Option<Bytes>> {
        self.in_session(|it| async move {
            Ok(it.read(it.parent.as_bytes(), Read::Latest).await?.map(|(value, _)| value))
        })
    }

    fn mark(self: Arc<Self>, marker: Bytes) -> Pending<()> {
        self.in_session(|it| async move { it.store(it.parent.as_bytes(), &marker).await })
    }

    /// The node of the prefix stays while it has children.
    fn unmark(self: Arc<Self>) -> Pending<()> {
        self.in_session(|it| async move {
            it.delete([it.parent.clone().into_bytes()].into_iter()).await.map(drop)
        })
    }

    fn remove(self: Arc<Self>, choice: Choice) -> Pending<u64> {
        self.in_session(move |it| async move {
            let (mut keys, mut count) = (it.children(it.parent.as_bytes()).await?, 0);
            keys.retain(|key| choice.has(key));
            for keys in keys.chunks(DELETIONS_MAX) {
                let paths: Vec<_> = keys.iter().map(|key| it.path(key)).collect();
                count += in_time(REMOVAL_STEP_MAX, it.delete(paths.into_iter())).await?;
            }
            Ok(count)
        })
    }

    fn runs(self: Arc<Self>, naming: Naming) -> Pending<Vec<Vec<u8>>> {
        let prefix = self.contact.prefix.trim_start_matches('/');
        let (above, beginning) = prefix.rsplit_once('/').unwrap_or(("", prefix));
        let (above, beginning) = (format!("/{above}"), beginning.to_owned());
        self.in_session(move |it| async move {
            let name = |node: &Bytes| {
                let key = [node.strip_prefix(beginning.as_bytes())?, b"/"].concat();
                Some(key[..naming(&key)?].to_vec())
            };
            Ok(it.children(above.as_bytes()).await?.iter().filter_map(name).collect())
        })
    }

    fn state(self: Arc<Self>) -> Pending<State> {
        Box::pin(async move { Ok(state(&self.report("srvr").await?)) })
    }
}

/// Reads the answer to `srvr`. A member without a leader reports no mode.
fn state(report: &str) -> State {
    let mode = field(report, "Mode");
    let version = field(report, "Zookeeper version").and_then(|version| version.split(['-', ',']).next());
    State {
        leads: matches!(mode, Some("leader" | "standalone")),
        has_leader: mode.is_some(),
        term: 0,
        version: version.unwrap_or_default().to_owned(),
    }
}

/// The same as a condition. The upper half of a transaction's id is the epoch of its leader.
fn condition(report: &str) -> Condition {
    let transaction =
        field(report, "Zxid").and_then(|id| u64::from_str_radix(id.strip_prefix("0x")?, 16).ok());
    Condition {
        leads: state(report).leads,
        lacks_leader: report.contains("not currently serving"),
        term: transaction.map(|id| id >> 32),
        ..Condition::default()
    }
}

/// The number of members that a configuration lists; `None` if it lists none.
fn members(configuration: &str) -> Option<u32> {
    let count = configuration.lines().filter(|line| line.starts_with("server.")).count();
    u32::try_from(count).ok().filter(|count| *count > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_gives_the_number_of_members() {
        let listed =
            "server.1=a:2888:3888:participant\nserver.2=b:2888:3888:observer;0.0.0.0:2181\nversion=0";
        assert_eq!((members(listed), members("")), (Some(2), None));
    }

    #[test]
    fn the_epoch_is_the_term() {
        assert_eq!(condition("Zxid: 0x30000002a\nMode: follower\n").term, Some(3));
        assert!(condition("This ZooKeeper instance is not currently serving requests\n").lacks_leader);
    }
}
