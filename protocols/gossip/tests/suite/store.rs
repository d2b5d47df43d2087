//! Scenarios for the key-value store.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use qlab_causality::{HybridTime, VectorClock};
use qlab_gossip::kv::message::{Cursor, Deltas, Digest};
use qlab_gossip::kv::objects::{ObjectKind, Reading};
use qlab_gossip::kv::{Config, GossipStore, Message, Record, Write};
use qlab_gossip::{Exchange, Life};
use qlab_kernel::command::{ABSENT, DELETED, FOUND, STORED};
use qlab_kernel::{Command, Input, NodeId, NodeSet, Outcome, Protocol, ReplyBody, WallTime, Wire};

type Cluster = qlab_driver::cluster::Cluster<GossipStore>;

/// Several rounds.
const A_WHILE: Duration = Duration::from_secs(2);

/// Three replicas, and a client with a session at each.
struct Store {
    cluster: Cluster,
    sessions: [u64; 3],
    sequence: u64,
}

impl Store {
    fn new(config: &Config) -> Self {
        let mut store = Self { cluster: Cluster::new(3, config), sessions: [0; 3], sequence: 0 };
        (0..3).for_each(|node| store.open(node));
        store
    }

    fn open(&mut self, node: usize) {
        self.sessions[node] += 1;
        self.cluster.members[node].open(self.sessions[node]);
        assert_eq!(self.written(node), [Outcome::OPENED]);
    }

    fn restart(&mut self, node: usize) {
        self.cluster.members[node].restart();
        self.open(node);
    }

    fn ask(&mut self, node: usize, command: Command<'_>) {
        self.sequence += 1;
        self.cluster.members[node].ask(self.sessions[node], self.sequence, command);
    }

    /// Syncs a replica's disk, and returns the statuses of the writes that it has answered.
    fn written(&mut self, node: usize) -> Vec<u8> {
        while self.cluster.members[node].sync() {}
        let status = |(_, _, body)| match body {
            ReplyBody::Written(outcome) => outcome.status,
            other => panic!("a write is answered with {other:?}"),
        };
        self.cluster.members[node].take_answers().into_iter().map(status).collect()
    }

    fn put(&mut self, node: usize, key: &str, value: &str) {
        self.ask(node, Command::Put { key: key.as_bytes(), value: value.as_bytes() });
        assert_eq!(self.written(node), [STORED]);
    }

    fn delete(&mut self, node: usize, key: &str) {
        self.ask(node, Command::Delete { key: key.as_bytes() });
        assert_eq!(self.written(node), [DELETED]);
    }

    fn get(&mut self, node: usize, key: &str) -> Option<Bytes> {
        self.ask(node, Command::Get { key: key.as_bytes() });
        while self.cluster.members[node].sync() {}
        match self.cluster.answer() {
            Some(ReplyBody::Found { status: FOUND, value }) => Some(value),
            Some(ReplyBody::Found { status: ABSENT, .. }) => None,
            other => panic!("a read is answered with {other:?}"),
        }
    }

    #[track_caller]
    fn assert_everywhere(&mut self, key: &str, value: Option<&str>) {
        for node in 0..3 {
            assert_eq!(self.get(node, key).as_deref(), value.map(str::as_bytes), "{key} at replica {node}");
        }
    }

    fn disconnect(&mut self, node: u16) {
        self.cluster.disconnected = NodeSet::from_iter([NodeId(node)]);
    }

    fn heal(&mut self) {
        self.cluster.disconnected = NodeSet::EMPTY;
        self.cluster.pass(5 * A_WHILE);
    }

    fn counter(&self, name: &str) -> u64 {
        self.cluster.members.iter().map(|member| member.counter(name)).sum()
    }
}

#[test]
fn puts_and_deletions_reach_every_replica_in_each_direction_of_exchange() {
    for exchange in [Exchange::Push, Exchange::Pull, Exchange::PushPull] {
        let mut store = Store::new(&qlab_gossip::Config { exchange, ..Default::default() }.into());
        store.put(0, "key", "value");
        assert_eq!(store.get(1, "key"), None, "the write has spread without a round");
        store.cluster.pass(A_WHILE);
        store.assert_everywhere("key", Some("value"));
        store.delete(2, "key");
        store.cluster.pass(A_WHILE);
        store.assert_everywhere("key", None);
    }
}

#[test]
fn a_write_is_neither_acknowledged_nor_read_before_it_is_durable() {
    let mut store = Store::new(&Config::default());
    store.ask(0, Command::Put { key: b"key", value: b"value" });
    store.ask(0, Command::Get { key: b"key" });
    assert_eq!(store.cluster.answer(), None);
    store.restart(0);
    assert_eq!(store.get(0, "key"), None);
}

#[test]
fn an_acknowledged_write_survives_a_restart_and_then_spreads() {
    let mut store = Store::new(&Config::default());
    store.put(0, "key", "value");
    store.restart(0);
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("key", Some("value"));
}

#[test]
fn a_write_wins_against_one_that_its_replica_has_seen_from_a_faster_clock() {
    let mut store = Store::new(&Config::default());
    store.cluster.members[0].wall = WallTime(3_600_000_000_000);
    store.put(0, "key", "an hour ahead");
    store.cluster.pass(A_WHILE);
    store.restart(1);
    store.put(1, "key", "later");
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("key", Some("later"));
}

#[test]
fn both_sides_of_a_partition_answer_and_converge_after_it() {
    let mut store = Store::new(&Config::default());
    store.disconnect(2);
    store.cluster.members[2].wall = WallTime(1_000);
    store.put(0, "shared", "earlier");
    store.put(2, "shared", "later");
    store.put(0, "own", "majority");
    store.cluster.pass(10 * A_WHILE);
    assert_eq!(store.get(2, "own"), None);
    store.heal();
    store.assert_everywhere("shared", Some("later"));
    store.assert_everywhere("own", Some("majority"));
}

#[test]
fn overwritten_versions_are_not_sent() {
    let mut store = Store::new(&Config::default());
    (0..100).for_each(|version| store.put(0, "key", &version.to_string()));
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("key", Some("99"));
    assert_eq!(store.counter("exchanged"), 2, "one version for each peer");
}

#[test]
fn an_exchange_goes_back_after_a_lost_batch() {
    let mut store = Store::new(&Config { batch_bytes: 1, ..Config::default() });
    (0..20).for_each(|key| store.put(0, &key.to_string(), "value"));
    let mut batches = 0;
    store.cluster.network = Box::new(move |_, _, message| {
        batches += usize::from(matches!(message, Message::Deltas(_)));
        Some(message).filter(|message| !matches!(message, Message::Deltas(_)) || batches % 5 != 0)
    });
    store.cluster.pass(5 * A_WHILE);
    (0..20).for_each(|key| store.assert_everywhere(&key.to_string(), Some("value")));
}

#[test]
pub(crate) fn a_late_batch_from_before_the_sender_went_back_hides_no_write() {
    let mut store = Store::new(&Config::default());
    store.disconnect(0);
    let mut deliver = |to: usize, (after, until), attempt, writes: &[(&'static str, u64)]| {
        let write = |&(key, count): &(&'static str, u64)| {
            let written_at = HybridTime { physical_ns: count, counter: 0 };
            (Bytes::from(key), Write { written_at, origin: NodeId(0), count, value: Some("value".into()) })
        };
        let mut knowledge = VectorClock::new();
        knowledge.raise(NodeId(0), 3);
        let deltas = Deltas {
            after: Cursor { life: Life::FIRST, position: after },
            until,
            attempt,
            writes: writes.iter().map(write).collect(),
            knowledge: (until == 4).then_some(knowledge),
        };
        store.cluster.members[to].give(Input::Message { from: NodeId(0), message: Message::Deltas(deltas) });
    };
    deliver(1, (0, 4), 0, &[("moved", 1), ("a", 2), ("b", 3)]);
    // The first batch to replica 2 was lost. When the sender goes back, a write that never leaves it has moved the first register.
    deliver(2, (0, 3), 1, &[("a", 2)]);
    deliver(2, (3, 4), 0, &[("b", 3)]);
    store.cluster.pass(5 * A_WHILE);
    assert!(store.get(2, "moved").is_some());
}

#[test]
pub(crate) fn a_key_is_not_read_as_absent_before_its_tombstone_is_durable() {
    let mut store = Store::new(&Config::default());
    store.put(0, "key", "value");
    store.cluster.pass(A_WHILE);
    store.delete(0, "key");
    // The disk of replica 2 stalls once the tombstone has arrived.
    for _ in 0..200 {
        for (node, member) in store.cluster.members.iter_mut().enumerate() {
            member.pass(A_WHILE / 100);
            while node != 2 && member.sync() {}
        }
        store.cluster.deliver();
    }
    store.ask(2, Command::Get { key: b"key" });
    assert_eq!(store.cluster.answer(), None);
}

/// The first replica has filled the window of an exchange. Its peers have acknowledged one batch each, and then nothing.
fn with_a_slow_peer() -> (Store, Config) {
    let config = Config { batch_bytes: 1, window_bytes: 200, ..Config::default() };
    let mut store = Store::new(&config);
    (0..50).for_each(|key| store.put(0, &key.to_string(), "value"));
    let mut acknowledged = NodeSet::EMPTY;
    store.cluster.network = Box::new(move |from, to, message| match message {
        Message::Received { .. } if acknowledged.contains(from) => None,
        Message::Received { .. } if to == NodeId(0) => {
            acknowledged.insert(from);
            Some(message)
        }
        // Rounds acknowledge batches, too.
        Message::Round { .. } if acknowledged.contains(from) => None,
        _ => Some(message),
    });
    store.cluster.pass(config.node.round_interval + Duration::from_millis(10));
    (store, config)
}

#[test]
fn a_slow_peer_has_several_batches_in_flight_and_delays_writes_but_not_reads() {
    let (mut store, config) = with_a_slow_peer();
    let sent = store.cluster.members[0].counter("exchanged");
    assert!((6..30).contains(&sent), "{sent} writes were sent within two windows");
    store.ask(0, Command::Put { key: b"waits", value: &[7; 100] });
    assert_eq!((store.written(0), store.counter("throttled")), (vec![], 1));
    assert!(store.get(0, "0").is_some());

    store.cluster.network = qlab_driver::cluster::reliable();
    store.cluster.pass(config.node.round_interval);
    assert_eq!(store.written(0), [STORED]);
}

#[test]
fn a_peer_that_stops_answering_no_longer_delays_writes() {
    let (mut store, config) = with_a_slow_peer();
    store.disconnect(0);
    store.cluster.pass(config.node.probe_interval);
    store.put(0, "key", &"7".repeat(100));
    assert_eq!(store.counter("throttled"), 0);
}

#[test]
fn the_journal_stays_short_and_keeps_every_register() {
    let mut config = Config::default();
    config.limits.rewrite_log_bytes = 1_000;
    let mut store = Store::new(&config);
    store.put(0, "old", "value");
    (0..1_000).for_each(|version| store.put(0, "key", &version.to_string()));
    let records = store.cluster.members[0].needed_records().count();
    assert!(records < 100, "the journal keeps {records} records");
    store.restart(0);
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("old", Some("value"));
    store.assert_everywhere("key", Some("999"));
}

#[test]
fn a_tombstone_stays_until_every_replica_has_it() {
    let mut store = Store::new(&Config::default());
    store.put(2, "key", "value");
    store.cluster.pass(A_WHILE);
    store.disconnect(2);
    store.delete(0, "key");
    store.cluster.pass(10 * A_WHILE);
    assert_eq!(store.counter("tombstones"), 2);
    store.heal();
    assert_eq!(store.counter("tombstones"), 0);
    (0..3).for_each(|node| store.restart(node));
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("key", None);
    assert!(store.cluster.members.iter().all(|member| member.core().registers().count() == 0));
    assert_eq!(store.cluster.members[0].core().content(), store.cluster.members[2].core().content());
}

#[test]
pub(crate) fn a_late_concurrent_write_does_not_undo_a_deletion() {
    let mut store = Store::new(&Config::default());
    let late = Rc::new(RefCell::new(Vec::new()));
    let delayed = Rc::clone(&late);
    store.cluster.network = Box::new(move |from, to, message| match message {
        Message::Deltas(_) if to == NodeId(0) => {
            delayed.borrow_mut().push(Input::Message { from, message });
            None
        }
        _ => Some(message),
    });
    store.put(2, "key", "earlier");
    store.cluster.pass(A_WHILE);
    store.cluster.members[0].wall = WallTime(1_000);
    store.delete(0, "key");
    store.cluster.pass(A_WHILE);
    late.take().into_iter().for_each(|input| store.cluster.members[0].give(input));
    store.assert_everywhere("key", None);
}

#[test]
pub(crate) fn no_dot_is_used_again_after_a_rewrite_without_own_writes() {
    let mut config = Config::default();
    config.limits.rewrite_log_bytes = 1_000;
    let mut store = Store::new(&config);
    store.put(0, "key", "value");
    store.cluster.pass(A_WHILE);
    // These writes replace the only one of replica 0, and begin a rewrite there.
    for _ in 0..2 {
        store.put(1, "key", &"7".repeat(700));
        store.cluster.pass(A_WHILE);
    }
    store.restart(0);
    store.put(0, "next", "value");
    store.cluster.pass(A_WHILE);
    store.assert_everywhere("next", Some("value"));
}

#[test]
fn commands_that_need_consensus_are_malformed() {
    let mut store = Store::new(&Config::default());
    store.ask(0, Command::Append { key: b"key", value: b"value" });
    assert_eq!(store.written(0), [Outcome::MALFORMED]);
}

#[test]
fn the_journal_of_a_node_without_a_store_opens() {
    let stored = vec![7, 0, 0, 0];
    assert_eq!(Record::decode_all(stored.into()), Ok(Record::Life(Life(7))));
}

#[test]
fn a_request_waits_for_a_long_exchange_with_another_peer_while_its_batches_keep_arriving() {
    let at = |position| Cursor { life: Life::FIRST, position };
    let batch = |count| {
        let write = Write { written_at: HybridTime::default(), origin: NodeId(1), count, value: None };
        let writes = [(Bytes::new(), write)].into_iter().collect();
        Message::Deltas(Deltas {
            after: at(0),
            until: count,
            attempt: 0,
            writes,
            knowledge: Some(VectorClock::new()),
        })
    };
    let digest = Digest { knowledge: VectorClock::new(), cursor: at(0) };
    let offer = Message::Round { digest, pulls: false, offer: Some(at(9)) };
    for (batch_bytes, ends) in [(1, true), (1, false), (1000, true)] {
        let config = Config { batch_bytes, ..Config::default() };
        let member = &mut Cluster::new(3, &config).members[0];
        let mut asked_after = |wait, from, message| -> Vec<u16> {
            member.now = member.now + wait;
            member.give_and_sync(Input::Message { from: NodeId(from), message });
            let pulls =
                member.sends.drain(..).filter(|it| matches!(it.message, Message::Round { pulls: true, .. }));
            pulls.map(|it| it.to.0).collect()
        };
        asked_after(Duration::ZERO, 1, batch(1));
        assert_eq!(asked_after(Duration::ZERO, 1, offer.clone()), [1]);
        let at_once = asked_after(Duration::ZERO, 2, offer.clone());
        let later = if ends {
            asked_after(Duration::ZERO, 1, batch(2))
        } else {
            let round = config.node.round_interval;
            let mut further = batch(2);
            if let Message::Deltas(deltas) = &mut further {
                deltas.knowledge = None;
            }
            assert_eq!(asked_after(round * 3 / 4, 1, further), [0; 0]);
            assert_eq!(asked_after(round * 3 / 4, 2, offer.clone()), [0; 0]);
            asked_after(round / 4, 2, offer.clone())
        };
        assert_eq!((at_once, later), if batch_bytes == 1 { (vec![], vec![2]) } else { (vec![2], vec![]) });
    }
}

impl Store {
    fn add(&mut self, node: usize, kind: ObjectKind, number: u64) {
        self.ask(node, Command::Put { key: &kind.key(b"name"), value: &number.to_be_bytes() });
    }

    fn numbers(&mut self, node: usize, kind: ObjectKind) -> Vec<u64> {
        self.ask(node, Command::Get { key: &kind.key(b"name") });
        while self.cluster.members[node].sync() {}
        let Some(ReplyBody::Found { status: FOUND, value }) = self.cluster.answer() else {
            panic!("no object")
        };
        let reading = Reading::decode(&value).unwrap();
        assert_eq!(usize::from(reading.replica.0), node);
        reading.numbers
    }
}

#[test]
fn objects_keep_each_acknowledged_add_once_through_a_partition_and_restarts() {
    for (kind, expected) in [(ObjectKind::GrowSet, &[1, 2, 4, 16][..]), (ObjectKind::GCounter, &[23])] {
        let mut store = Store::new(&Config::default());
        store.disconnect(0);
        for (node, number) in [(0, 1), (0, 2), (1, 4)] {
            store.add(node, kind, number);
            assert_eq!(store.written(node), [STORED]);
        }
        // The crash comes before the sync.
        store.add(0, kind, 8);
        store.restart(0);
        store.add(0, kind, 16);
        assert_eq!(store.written(0), [STORED]);
        store.heal();
        store.restart(2);
        for node in 0..3 {
            assert_eq!(store.numbers(node, kind), expected, "{kind:?} at replica {node}");
        }
    }
}

#[test]
fn a_read_of_an_object_waits_for_the_disk() {
    let mut store = Store::new(&Config::default());
    store.add(0, ObjectKind::GCounter, 1);
    store.ask(0, Command::Get { key: &ObjectKind::GCounter.key(b"name") });
    assert!(store.cluster.members[0].take_answers().is_empty());
}

#[test]
fn an_object_takes_no_deletion_and_no_value_but_a_number() {
    let (mut store, key) = (Store::new(&Config::default()), ObjectKind::GrowSet.key(b"name"));
    store.ask(0, Command::Delete { key: &key });
    store.ask(0, Command::Put { key: &key, value: b"short" });
    assert_eq!(store.written(0), [Outcome::MALFORMED; 2]);
}
