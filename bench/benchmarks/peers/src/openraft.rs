//! The crate `openraft` on a runtime with one thread.

use std::fmt::{self, Debug, Display};
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::entry::RaftEntry;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{
    Config, EmptyNode, EntryPayload, LogState, OptionalSend, Raft, RaftLogReader, RaftNetworkFactory,
    RaftNetworkV2, RaftSnapshotBuilder, SnapshotPolicy, StoredMembership,
};
use tokio::runtime::{Builder, Runtime};

use crate::{Cluster, command};

openraft::declare_raft_types!(
    /// The types of the cluster.
    pub Types: D = Command, R = (), Node = EmptyNode,
);

type Node = Raft<Types, Counter>;

/// Three replicas of the crate `openraft`.
pub struct Openraft {
    runtime: Runtime,
    nodes: Vec<Node>,
    /// Number of commands that the leader has applied.
    applied: Arc<AtomicU64>,
    #[cfg(test)]
    logs: Vec<Log>,
}

impl Cluster for Openraft {
    type Burst = Vec<Command>;

    fn name() -> String {
        "openraft".into()
    }

    fn start() -> Self {
        let runtime =
            Builder::new_current_thread().enable_time().build().expect("a thread needs no resources");
        let logs: Vec<_> = (0..3).map(|_| Log::default()).collect();
        let counters: Vec<_> = (0..3).map(|_| Counter::default()).collect();
        let applied = counters[0].applied.clone();
        let nodes = runtime.block_on(start(&logs, counters));
        Self {
            runtime,
            nodes,
            applied,
            #[cfg(test)]
            logs,
        }
    }

    fn encode(numbers: Range<u64>) -> Self::Burst {
        numbers.map(|number| Command(command(number).into())).collect()
    }

    fn commit(&mut self, burst: Self::Burst) {
        self.runtime.block_on(async {
            let mut replies = self.nodes[0].client_write_many(burst).await.expect("the leader runs");
            while let Some(reply) = replies.try_next().await.expect("the leader runs") {
                reply.expect("the leader does not change");
            }
        });
    }

    fn applied(&self) -> u64 {
        self.applied.load(Ordering::Relaxed)
    }
}

/// Starts the replicas, and waits until the first one leads.
async fn start(logs: &[Log], counters: Vec<Counter>) -> Vec<Node> {
    let config = Arc::new(Config {
        // No timeout expires while the benchmark does something else.
        enable_tick: false,
        // All entries of a burst fit in one message.
        max_payload_entries: 1 << 12,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    });
    let network = Network::default();
    let mut nodes = Vec::new();
    for ((id, log), counter) in (0..).zip(logs).zip(counters) {
        let node = Raft::new(id, config.clone(), network.clone(), log.clone(), counter).await;
        nodes.push(node.expect("an empty log can be read"));
    }
    network.nodes.set(nodes.clone()).expect("the nodes are set only here");
    let members = [0, 1, 2].map(|id| (id, EmptyNode {}));
    nodes[0].initialize(std::collections::BTreeMap::from(members)).await.expect("the cluster is new");
    nodes[0].wait(None).current_leader(0, "the first replica leads").await.expect("all replicas vote");
    nodes
}

/// A command in the log of a replica.
#[derive(Clone, Debug)]
pub struct Command(pub Bytes);

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// Calls the other replicas directly.
#[derive(Clone, Default)]
struct Network {
    nodes: Arc<OnceLock<Vec<Node>>>,
}

/// Calls one replica.
struct Connection {
    network: Network,
    to: usize,
}

impl Connection {
    fn node(&self) -> Result<&Node, RPCError<Types>> {
        let node = self.network.nodes.get().map(|nodes| &nodes[self.to]);
        node.ok_or_else(|| Unreachable::from_string("the replica has not started").into())
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Connection {
        Connection { network: self.clone(), to: usize::try_from(target).expect("there are three replicas") }
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        self.node()?.append_entries(request).await.map_err(|error| Unreachable::new(&error).into())
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.node()?.vote(request).await.map_err(|error| Unreachable::new(&error).into())
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(Unreachable::new(&no_snapshots()).into())
    }
}

/// A log that is never compacted: the index of an entry is its place.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    vote: Option<VoteOf<Types>>,
    entries: Vec<EntryOf<Types>>,
}

impl Log {
    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let place = |index: &u64| usize::try_from(*index).expect("the log is in memory");
        let content = self.lock();
        let end = match range.end_bound() {
            Bound::Included(last) => place(last) + 1,
            Bound::Excluded(end) => place(end),
            Bound::Unbounded => usize::MAX,
        };
        let range = (range.start_bound().map(place), Bound::Excluded(end.min(content.entries.len())));
        Ok(content.entries.get(range).unwrap_or_default().to_vec())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_log_id = self.lock().entries.last().map(RaftEntry::log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.lock().entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let kept = last.map_or(0, |last| last.index + 1);
        self.lock().entries.truncate(usize::try_from(kept).expect("the log is in memory"));
        Ok(())
    }

    async fn purge(&mut self, _: LogIdOf<Types>) -> io::Result<()> {
        Err(no_snapshots())
    }
}

/// A state machine that counts the commands.
#[derive(Default)]
struct Counter {
    applied: Arc<AtomicU64>,
    last: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
}

impl RaftStateMachine<Types> for Counter {
    type SnapshotData = ();
    type SnapshotBuilder = NoSnapshots;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(_) => {
                    self.applied.fetch_add(1, Ordering::Relaxed);
                }
                EntryPayload::Membership(members) => {
                    self.membership = StoredMembership::new(self.last, members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> NoSnapshots {
        NoSnapshots
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, _: ()) -> io::Result<()> {
        Err(no_snapshots())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

/// Refuses to build a snapshot.
struct NoSnapshots;

impl RaftSnapshotBuilder<Types> for NoSnapshots {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        Err(no_snapshots())
    }
}

fn no_snapshots() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "the cluster takes no snapshots")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{check_log, commit_bursts};

    #[test]
    fn all_replicas_apply_the_commands_in_order() {
        let cluster = commit_bursts::<Openraft>();
        let last = cluster.logs[0].lock().entries.last().map(|entry| entry.log_id.index);
        for (node, log) in cluster.nodes.iter().zip(&cluster.logs) {
            let wait = node.wait(None);
            cluster.runtime.block_on(wait.applied_index(last, "all commands are applied")).unwrap();
            check_log(log.lock().entries.iter().filter_map(|entry| match &entry.payload {
                EntryPayload::Normal(Command(bytes)) => Some(&bytes[..]),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            }));
        }
    }
}
