//! Scenarios for ABD.

use std::time::Duration;

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use qlab_kernel::command::{ABSENT, DELETED, FOUND, STORED};
use qlab_kernel::path::Path;
use qlab_kernel::{Command, Input, Lsn, NodeId, NodeSet, Outcome, Refusal, ReplyBody};
use qlab_parts::Limits;
use qlab_quorum::Abd;
use qlab_quorum::abd::{Config, Message, Step, Tag, Version};

use super::{DELIVERED, GET, UNDER_WAY, ask, deliver_all, open, written};

type Cluster = qlab_driver::cluster::Cluster<Abd>;

fn cluster() -> Cluster {
    Cluster::new(3, &Config::default())
}

/// Opens a session and writes in it, undisturbed.
fn write(cluster: &mut Cluster, node: usize, session: u64, value: &[u8]) {
    assert_eq!(open(cluster, node, session), written(Outcome::OPENED));
    assert_eq!(ask(cluster, node, (session, 1), put(value)), written(STORED));
}

fn version(cluster: &Cluster, node: usize) -> Version {
    cluster.members[node].core().version(b"key")
}

const fn put(value: &[u8]) -> Command<'_> {
    Command::Put { key: b"key", value }
}

fn found(value: &'static [u8]) -> Option<ReplyBody> {
    Some(ReplyBody::Found { status: FOUND, value: Bytes::from_static(value) })
}

const ABSENT_KEY: Option<ReplyBody> = Some(ReplyBody::Found { status: ABSENT, value: Bytes::new() });

#[test]
fn a_read_without_contention_takes_one_round_trip_and_no_sync() {
    let mut cluster = cluster();
    write(&mut cluster, 0, 7, b"one");
    let (before, delivered) = (cluster.members[1].counter("round_trips"), cluster.delivered);
    cluster.members[1].ask(8, 1, GET);
    deliver_all(&mut cluster);
    assert_eq!(cluster.answer(), found(b"one"), "the read waits for a disk");
    assert_eq!(cluster.members[1].counter("round_trips") - before, 1);
    assert_eq!(cluster.members[1].counter("write_backs"), 0);
    assert_eq!(cluster.delivered - delivered, 4, "a read takes two requests and two answers");
}

#[test]
fn a_large_value_is_fetched_only_by_a_coordinator_that_lacks_it() {
    let (mut cluster, fetched) = (cluster(), Rc::new(Cell::new(0)));
    let counted = Rc::clone(&fetched);
    cluster.network = Box::new(move |_, _, message: Message| {
        let told = message.steps.iter().filter(|step| matches!(step, Step::Told { .. }));
        counted.set(counted.get() + told.count());
        Some(message)
    });
    let read = |cluster: &mut Cluster, sequence, value| {
        assert_eq!(ask(cluster, 1, (8, sequence), GET), found(value));
        fetched.take()
    };
    write(&mut cluster, 0, 6, &[1; 4096]);
    assert_eq!([1, 2, 3].map(|sequence| read(&mut cluster, sequence, &[1; 4096])), [0, 0, 0]);
    cluster.members[1].restart();
    cluster.settle();
    assert_eq!(read(&mut cluster, 3, &[1; 4096]), 0, "a restart has cost no copy");
    // The reader misses the next write.
    cluster.disconnected.insert(NodeId(1));
    write(&mut cluster, 0, 7, &[2; 4096]);
    cluster.disconnected.remove(NodeId(1));
    assert_eq!([4, 5].map(|sequence| read(&mut cluster, sequence, &[2; 4096])), [2, 0]);
}

#[test]
fn equal_tags_of_a_large_value_end_a_read_only_once_they_are_durable() {
    let mut cluster = cluster();
    open(&mut cluster, 0, 7);
    cluster.members[0].ask(7, 1, put(&[1; 4096]));
    deliver_all(&mut cluster);
    cluster.members[1].sync();
    cluster.members[1].ask(8, 1, GET);
    deliver_all(&mut cluster);
    assert!(cluster.members[1].take_answers().is_empty(), "only one disk holds the value");
    cluster.members[2].sync();
    deliver_all(&mut cluster);
    assert_eq!(cluster.members[1].take_answers().len(), 1);
    assert_eq!(cluster.members[1].counter("write_backs"), 0);
}

#[test]
fn reads_share_the_write_back_of_a_large_value() {
    let (mut cluster, sent) = (cluster(), Rc::new(Cell::new(0)));
    cluster.disconnected.insert(NodeId(1));
    write(&mut cluster, 0, 6, &[1; 4096]);
    cluster.disconnected = NodeSet::from_iter([NodeId(0)]);
    let counted = Rc::clone(&sent);
    cluster.network = Box::new(move |_, to, message: Message| {
        let stores =
            message.steps.iter().filter(|step| to == NodeId(1) && matches!(step, Step::Store { .. }));
        counted.set(counted.get() + stores.count());
        Some(message)
    });
    (1..=3).for_each(|sequence| cluster.members[2].ask(8, sequence, GET));
    deliver_all(&mut cluster);
    assert!(cluster.members[2].take_answers().is_empty(), "only one reachable disk holds the value");
    cluster.settle();
    assert_eq!((cluster.members[2].take_answers().len(), sent.get()), (3, 1));
}

#[test]
fn reads_of_a_large_value_that_wait_for_another_share_one_fetch() {
    let (mut cluster, fetched) = (cluster(), Rc::new(Cell::new(0)));
    write(&mut cluster, 0, 5, &[0; 4096]);
    cluster.disconnected.insert(NodeId(1));
    write(&mut cluster, 0, 6, &[1; 4096]);
    cluster.disconnected = NodeSet::EMPTY;
    let counted = Rc::clone(&fetched);
    cluster.network = Box::new(move |from, _, message: Message| {
        let told = message.steps.iter().filter(|step| from == NodeId(0) && matches!(step, Step::Told { .. }));
        counted.set(counted.get() + told.count());
        Some(message)
    });
    (1..=9).for_each(|sequence| cluster.members[1].ask(8, sequence, GET));
    cluster.settle();
    assert_eq!((cluster.members[1].take_answers().len(), fetched.get()), (9, 2));
}

#[test]
fn a_write_is_acknowledged_when_it_is_durable_at_a_write_quorum() {
    let mut cluster = cluster();
    open(&mut cluster, 0, 7);
    cluster.members[0].ask(7, 1, put(b"one"));
    deliver_all(&mut cluster);
    assert_eq!(cluster.answer(), None, "no disk holds the write");
    cluster.members[0].sync();
    deliver_all(&mut cluster);
    assert_eq!(cluster.answer(), None, "only one disk holds the write");
    cluster.members[2].sync();
    deliver_all(&mut cluster);
    assert_eq!(cluster.answer(), written(STORED));
}

#[test]
fn a_read_that_finds_different_versions_writes_back_the_latest() {
    let mut cluster = cluster();
    open(&mut cluster, 0, 7);
    cluster.members[0].ask(7, 1, put(b"half"));
    // The replicas report their tags. Then only the writer's own disk stores the value.
    cluster.deliver();
    cluster.deliver();
    cluster.members[0].sends.clear();
    cluster.members[0].sync();
    assert_eq!(version(&cluster, 1).value, None);
    cluster.disconnected.insert(NodeId(2));
    assert_eq!(ask(&mut cluster, 1, (8, 1), GET), found(b"half"));
    assert_eq!(cluster.members[1].counter("write_backs"), 1);
    assert_eq!(version(&cluster, 1).value.as_deref(), Some(&b"half"[..]), "the value was not written back");
}

#[test]
fn a_retried_write_gets_the_same_answer_and_no_second_tag() {
    let mut cluster = cluster();
    write(&mut cluster, 0, 7, b"one");
    let tag = version(&cluster, 0).tag;
    assert_eq!(ask(&mut cluster, 0, (7, 1), put(b"one")), written(STORED));
    assert_eq!(version(&cluster, 0).tag, tag);
}

#[test]
fn a_session_is_valid_only_at_the_replica_that_opened_it_until_a_restart() {
    let mut cluster = cluster();
    write(&mut cluster, 0, 7, b"one");
    let expired = written(Outcome::EXPIRED);
    assert_eq!(ask(&mut cluster, 1, (7, 2), put(b"elsewhere")), expired);
    cluster.members[0].restart();
    assert_eq!(ask(&mut cluster, 0, (7, 2), put(b"late")), expired);
    assert_eq!(open(&mut cluster, 0, 7), expired, "a late copy of the opening opened the session again");
    assert_eq!(ask(&mut cluster, 2, (8, 1), GET), found(b"one"));
}

#[test]
fn deleted_and_unwritten_keys_are_absent() {
    let mut cluster = cluster();
    assert_eq!(ask(&mut cluster, 0, (8, 1), GET), ABSENT_KEY);
    write(&mut cluster, 0, 7, b"one");
    assert_eq!(ask(&mut cluster, 0, (7, 2), Command::Delete { key: b"key" }), written(DELETED));
    assert_eq!(ask(&mut cluster, 1, (8, 2), GET), ABSENT_KEY);
}

#[test]
fn compare_and_set_and_append_are_rejected() {
    let mut cluster = cluster();
    open(&mut cluster, 0, 7);
    let swap = Command::CompareAndSet { key: b"key", expected: None, value: b"one" };
    for (sequence, command) in [(1, swap), (2, Command::Append { key: b"key", value: b"one" })] {
        assert_eq!(ask(&mut cluster, 0, (7, sequence), command), written(Outcome::MALFORMED));
    }
}

#[test]
fn a_replica_in_a_minority_answers_only_after_it_reaches_a_majority() {
    let mut cluster = cluster();
    write(&mut cluster, 0, 7, b"one");
    cluster.disconnected = [NodeId(1), NodeId(2)].into_iter().collect();
    cluster.members[0].ask(7, 2, put(b"two"));
    assert_eq!(ask(&mut cluster, 0, (8, 1), GET), None);
    cluster.disconnected = NodeSet::EMPTY;
    cluster.pass(Duration::from_secs(1));
    assert_eq!(cluster.members[0].take_answers().len(), 2, "both operations complete after a retry");
}

#[test]
fn writes_of_different_replicas_and_incarnations_have_different_tags() {
    let mut cluster = cluster();
    // Each replica chooses its tag before it learns of the other writes: a peer that holds no version answers its first request.
    let steps = vec![Step::ToldTag { round: (1 << 40) | 1, tag: Tag::ZERO }];
    let answer = Message { steps };
    for node in 0..3 {
        open(&mut cluster, node, 10 + node as u64);
    }
    for (node, replica) in (0..3).zip(&mut cluster.members) {
        replica.ask(10 + u64::from(node), 1, put(&[node]));
        let from = NodeId((u16::from(node) + 1) % 3);
        replica.give(Input::Message { from, message: answer.clone() });
    }
    cluster.settle();
    let first = [0, 1, 2].map(|node| version(&cluster, node));
    assert_eq!(first[0].tag.timestamp, 1, "all replicas chose the first timestamp");
    assert_eq!((&first[0], &first[1]), (&first[2], &first[2]), "the highest replica number wins");
    cluster.members[2].restart();
    write(&mut cluster, 2, 20, b"later");
    assert_eq!(version(&cluster, 2).tag.incarnation, 2);
}

#[test]
fn rewritten_records_are_released_and_a_restart_recovers_all_registers() {
    let limits = Limits { rewrite_log_bytes: 400, ..Limits::default() };
    let mut cluster = Cluster::new(3, &Config { limits, ..Config::default() });
    open(&mut cluster, 0, 7);
    for sequence in 1..200 {
        ask(&mut cluster, 0, (7, sequence), put(&sequence.to_le_bytes()));
    }
    let needed_from = cluster.members[0].needed_from();
    assert!(needed_from > Lsn(100), "only the records before {needed_from} are released");
    cluster.members[0].restart();
    assert_eq!(version(&cluster, 0).value.as_deref(), Some(&199_u64.to_le_bytes()[..]));
    assert_eq!(open(&mut cluster, 0, 7), written(Outcome::EXPIRED), "the session was not rewritten");
}

#[test]
fn a_full_replica_refuses_requests_as_busy() {
    let with = |limits| Cluster::new(3, &Config { limits, ..Config::default() });
    let mut cluster = with(Limits { commands_max: 1, ..Limits::default() });
    cluster.members[0].ask(8, 1, GET);
    cluster.members[0].ask(8, 2, GET);
    assert_eq!(cluster.members[0].refusals, [Refusal::Busy]);
    let mut cluster = with(Limits { store_bytes_max: 1 << 10, ..Limits::default() });
    write(&mut cluster, 0, 7, &[0; 950]);
    cluster.members[0].ask(7, 2, put(b"more"));
    assert_eq!(cluster.members[0].refusals, [Refusal::Busy]);
    assert_eq!(ask(&mut cluster, 0, (7, 3), Command::Delete { key: b"key" }), written(DELETED));
    assert_eq!(ask(&mut cluster, 0, (7, 4), put(b"more")), written(STORED));
}

#[test]
fn full_replicas_store_a_write_that_its_coordinator_has_admitted() {
    let limits = Limits { store_bytes_max: 1 << 10, ..Limits::default() };
    let mut cluster = Cluster::new(3, &Config { limits, ..Config::default() });
    cluster.disconnected.insert(NodeId(0));
    write(&mut cluster, 1, 7, &[1; 700]);
    cluster.disconnected.remove(NodeId(0));
    write(&mut cluster, 0, 8, &[2; 700]);
    assert_eq!(ask(&mut cluster, 1, (9, 1), GET), found(&[2; 700]));
    assert_eq!(ask(&mut cluster, 0, (8, 1), put(&[2; 700])), written(STORED), "a retry needs no space");
}

#[test]
fn a_read_quorum_of_one_requires_a_write_quorum_of_all() {
    let mut cluster = Cluster::new(3, &Config { quorum_read: Some(1), ..Config::default() });
    write(&mut cluster, 0, 7, b"one");
    cluster.disconnected.insert(NodeId(2));
    let answer = ask(&mut cluster, 0, (7, 2), put(b"two"));
    assert_eq!(answer, None, "the write was acknowledged without replica 2");
}

#[test]
fn unexpected_answers_are_ignored() {
    let mut cluster = cluster();
    let steps = vec![Step::Stored { round: 1, tag: Tag::ZERO }];
    cluster.members[0].give(Input::Message { from: NodeId(1), message: Message { steps } });
    assert_eq!(version(&cluster, 0), Version::default());
}

#[test]
fn a_request_is_repeated_soon_if_lost_late_if_arrived_and_never_while_under_way() {
    let mut cluster = cluster();
    let coordinator = &mut cluster.members[0];
    coordinator.ask(8, 1, GET);
    let mut repeats = |path, intervals| {
        coordinator.set_paths(&[path, path, UNDER_WAY]);
        coordinator.sends.clear();
        (0..intervals).for_each(|_| coordinator.pass(Config::default().retry_interval));
        assert!(coordinator.sends.iter().all(|sent| sent.to == NodeId(1)));
        coordinator.sends.len()
    };
    assert_eq!(repeats(UNDER_WAY, 20), 0);
    assert_eq!(repeats(Path { is_connected: false, ..Path::UNKNOWN }, 20), 0);
    assert_eq!(repeats(Path::UNKNOWN, 1), 1);
    assert_eq!(repeats(DELIVERED, 7), 0);
    assert_eq!(repeats(DELIVERED, 1), 1);
}
