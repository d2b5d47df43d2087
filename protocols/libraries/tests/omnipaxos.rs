//! Two faults of the crate `omnipaxos`, without any code of quorumlab. The adapter works around both. If a new version of the crate
//! fails one of these tests, remove that workaround.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, Snapshot, StopSign, Storage, StorageOp, StorageResult};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};

#[derive(Clone, Copy, Debug)]
struct Number(u32);

impl Entry for Number {
    type Snapshot = Numbers;
}

#[derive(Clone, Debug)]
struct Numbers(Vec<u32>);

impl Snapshot<Number> for Numbers {
    fn create(entries: &[Number]) -> Self {
        Self(entries.iter().map(|entry| entry.0).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        true
    }
}

#[derive(Default)]
struct Content {
    /// The entries after the trimmed ones.
    log: Vec<Number>,
    trimmed: usize,
    compacted: usize,
    decided: usize,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    snapshot: Option<Numbers>,
}

/// Outlives a restart.
#[derive(Clone, Default)]
struct Disk(Rc<RefCell<Content>>);

macro_rules! single_writes {
    ($($method:ident($($argument:ident: $type:ty),*) => $operation:ident;)*) => {$(
        fn $method(&mut self, $($argument: $type),*) -> StorageResult<()> {
            self.write_atomically(vec![StorageOp::$operation($($argument),*)])
        }
    )*};
}

impl Storage<Number> for Disk {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Number>>) -> StorageResult<()> {
        let it = &mut *self.0.borrow_mut();
        for operation in operations {
            match operation {
                StorageOp::AppendEntry(entry) => it.log.push(entry),
                StorageOp::AppendEntries(entries) => it.log.extend(entries),
                StorageOp::AppendOnPrefix(length, entries) => {
                    _ = it.log.splice(length - it.trimmed.., entries)
                }
                StorageOp::Trim(length) => {
                    it.log.drain(..it.log.len().min(length - it.trimmed));
                    it.trimmed = length;
                }
                StorageOp::SetPromise(ballot) => it.promise = Some(ballot),
                StorageOp::SetAcceptedRound(ballot) => it.accepted = Some(ballot),
                StorageOp::SetDecidedIndex(length) => it.decided = length,
                StorageOp::SetCompactedIdx(length) => it.compacted = length,
                StorageOp::SetSnapshot(snapshot) => it.snapshot = snapshot,
                StorageOp::SetStopsign(sign) => assert_eq!(sign, None),
            }
        }
        Ok(())
    }

    single_writes! {
        append_entry(entry: Number) => AppendEntry;
        append_entries(entries: Vec<Number>) => AppendEntries;
        append_on_prefix(length: usize, entries: Vec<Number>) => AppendOnPrefix;
        trim(length: usize) => Trim;
        set_promise(ballot: Ballot) => SetPromise;
        set_accepted_round(ballot: Ballot) => SetAcceptedRound;
        set_decided_idx(length: usize) => SetDecidedIndex;
        set_compacted_idx(length: usize) => SetCompactedIdx;
        set_snapshot(snapshot: Option<Numbers>) => SetSnapshot;
        set_stopsign(sign: Option<StopSign>) => SetStopsign;
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Number>> {
        let it = self.0.borrow();
        Ok(it.log.get(from - it.trimmed..to - it.trimmed).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Number>> {
        self.get_entries(from, self.0.borrow().trimmed + self.get_log_len()?)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().log.len())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().decided)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().compacted)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().promise)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().accepted)
    }

    fn get_snapshot(&self) -> StorageResult<Option<Numbers>> {
        Ok(self.0.borrow().snapshot.clone())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }
}

struct Cluster {
    disks: [Disk; 3],
    nodes: [OmniPaxos<Number, Disk>; 3],
}

/// The library elects the replica with the highest number.
const LEADER: usize = 2;

fn start(place: usize, disk: &Disk) -> OmniPaxos<Number, Disk> {
    let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
    let (election_tick_timeout, resend_message_tick_timeout) = (1, 4);
    let server = ServerConfig {
        pid: place as u64 + 1,
        election_tick_timeout,
        resend_message_tick_timeout,
        ..ServerConfig::default()
    };
    cluster.build_for_server(server, disk.clone()).unwrap()
}

impl Cluster {
    fn with_a_leader() -> Self {
        let disks = <[Disk; 3]>::default();
        let mut cluster = Self { nodes: std::array::from_fn(|place| start(place, &disks[place])), disks };
        cluster.pass(10);
        assert_eq!(cluster.nodes[0].get_current_leader(), Some((LEADER as u64 + 1, true)));
        cluster
    }

    /// Delivers messages until there are none, except to the replica `deaf`.
    fn settle(&mut self, deaf: Option<usize>) {
        loop {
            let mut messages = Vec::new();
            self.nodes.iter_mut().for_each(|node| node.take_outgoing_messages(&mut messages));
            if messages.is_empty() {
                return;
            }
            for message in messages {
                let to = message.get_receiver() as usize - 1;
                if Some(to) != deaf {
                    self.nodes[to].handle_incoming(message);
                }
            }
        }
    }

    fn pass(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.settle(None);
            self.nodes.iter_mut().for_each(OmniPaxos::tick);
        }
        self.settle(None);
    }

    fn append(&mut self, number: u32, deaf: Option<usize>) {
        self.nodes[LEADER].append(Number(number)).unwrap();
        self.settle(deaf);
    }

    fn decided(&self, place: usize) -> Vec<u32> {
        let numbers = |entry| match entry {
            LogEntry::Decided(Number(number)) => vec![number],
            LogEntry::Snapshotted(it) => Numbers::clone(&it.snapshot).0,
            other => panic!("{other:?}"),
        };
        self.nodes[place].read_decided_suffix(0).unwrap_or_default().into_iter().flat_map(numbers).collect()
    }
}

#[test]
fn a_follower_that_catches_up_by_a_delta_loses_its_decided_entries() {
    let mut cluster = Cluster::with_a_leader();
    cluster.append(1, None);
    assert_eq!(cluster.decided(0), [1]);
    cluster.append(2, Some(0));
    cluster.nodes[0].reconnected(LEADER as u64 + 1);
    cluster.pass(10);
    assert_eq!([cluster.decided(LEADER), cluster.decided(0)], [vec![1, 2], vec![2]]);
}

#[test]
fn a_candidate_that_restarts_before_anyone_has_heard_it_never_follows_the_leader_again() {
    let mut cluster = Cluster::with_a_leader();
    cluster.nodes[0].try_become_leader();
    cluster.nodes[0] = start(0, &cluster.disks[0]);
    cluster.pass(100);
    cluster.append(1, None);
    cluster.pass(100);
    assert_eq!([cluster.decided(LEADER), cluster.decided(0)], [vec![1], vec![]]);
}
