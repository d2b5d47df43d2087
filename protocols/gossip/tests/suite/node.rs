//! The interface between a node and its host, and the limits of a node.

use std::time::Duration;

use bytes::Bytes;
use qlab_driver::Driver;
use qlab_epidemic::{Network, World};
use qlab_gossip::history::{Value, value};
use qlab_gossip::key::Kind;
use qlab_gossip::{Config, Gossip, Life, Operation, Record, WriteError};
use qlab_kernel::command::{STORED, TOO_LARGE};
use qlab_kernel::{
    Batch, Command, Event, Input, Lsn, NodeId, NodeSet, Outcome, Protocol, ReplyBody, Request, Seat,
    Sequence, SessionId, Ticket, Time, WallTime,
};

fn seat(node: u16) -> Seat {
    Seat { me: NodeId(node), members: NodeSet::first(3), seed: 1 }
}

fn recovered(records: &[Record]) -> Driver<Gossip> {
    let last = Lsn(records.len() as u64);
    let records = records.iter().enumerate().map(|(at, record)| (Lsn(at as u64 + 1), *record));
    Driver::recover(seat(0), &Config::default(), Time(0), records, last)
}

/// Runs a burst on a node whose records are durable up to `durable`.
fn burst(node: &mut Driver<Gossip>, now: Time, durable: Lsn, request: Option<Request>) {
    let input = |request| Input::Request { ticket: Ticket(1), request, proof: Bytes::new() };
    node.burst(now, WallTime(now.0), durable, request.map(input));
}

#[test]
fn a_restart_begins_a_later_life_that_is_durable_before_the_first_message() {
    let mut node = recovered(&[]);
    let due = node.core().deadline().unwrap();
    burst(&mut node, due, Lsn::ZERO, None);
    let records: Vec<Record> = node.records().map(|(_, record)| *record).collect();
    assert_eq!((&records[..], node.take_sends().len()), (&[Record(Life::FIRST)][..], 0));
    burst(&mut node, due, Lsn(1), None);
    assert_eq!(node.records().len(), 0, "the life was recorded twice");
    assert!(node.take_sends().len() > 0);

    let restarted = recovered(&records);
    assert_eq!(restarted.core().node().actor().life, Life::FIRST.next());
}

#[test]
fn a_node_that_lost_its_disk_begins_a_later_life_when_a_peer_reports_the_old_one() {
    let mut world = World::new(3, Config::default(), Network::RELIABLE, 1, false);
    let count = |world: &mut World, by| {
        world.node(0).operate(&Bytes::from_static(b"c"), Operation::Count(by)).unwrap();
    };
    count(&mut world, 5);
    world.run(Duration::from_secs(2));
    world.stop(0);
    world.lose_disk(0);
    world.start(0, false);
    world.run(Duration::from_secs(5));
    assert_eq!(world.node(0).actor().life, Life(2));
    count(&mut world, 7);
    world.run(Duration::from_secs(5));
    for node in world.running() {
        let counter = node.object(Kind::GCounter, &Bytes::from_static(b"c")).unwrap();
        assert_eq!(value(counter), Value::Sum(12));
    }
}

fn batch(commands: &[&[u8]]) -> Batch {
    Batch::of(SessionId(1), Sequence(1), commands)
}

#[test]
fn replies_to_writes_contain_their_version_and_reads_are_refused() {
    let mut node = recovered(&[]);
    let commands =
        [b"one", b"two", &[0; 5000][..]].map(|value| Command::Put { key: b"set", value }.to_bytes());
    let request = Request::Write(batch(&[&commands[0], &commands[1], &commands[2], b"?"]));
    burst(&mut node, Time(0), Lsn::ZERO, Some(request));
    assert_eq!(node.take_replies().count(), 0, "the node replied before its life was durable");
    let learned = Event::Learned { writer: NodeId(0), life: 1, version: 2 };
    assert_eq!(node.take_events().collect::<Vec<_>>(), [learned]);
    burst(&mut node, Time(0), Lsn(1), None);
    let outcomes: Vec<(u8, u64)> = node
        .take_replies()
        .map(|reply| match &reply.body {
            ReplyBody::Written(outcome) => (outcome.status, outcome.number),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(outcomes, [(STORED, 1), (STORED, 2), (TOO_LARGE, 0), (Outcome::MALFORMED, 0)]);
    let set = node.core().node().object(Kind::GrowSet, &Bytes::from_static(b"set")).unwrap();
    assert_eq!(value(set), Value::Elements(["one", "two"].map(Bytes::from).into()));

    burst(&mut node, Time(0), Lsn(1), Some(Request::Read(batch(&[b"x"]))));
    assert_eq!(node.take_refusals().count(), 1);
}

#[test]
fn observers_receive_each_suspicion_and_each_failure_once() {
    let mut node = recovered(&[]);
    let mut events = Vec::new();
    // The peers never answer.
    while let Some(due) = node.core().deadline().filter(|due| *due < Time(20_000_000_000)) {
        let durable = node.last();
        burst(&mut node, due, durable, None);
        events.extend(node.take_events());
    }
    for peer in [NodeId(1), NodeId(2)] {
        let of_peer: Vec<&Event> = events
            .iter()
            .filter(|event| matches!(event, Event::Suspected(of) | Event::DeclaredDead(of) if *of == peer))
            .collect();
        assert_eq!(of_peer, [&Event::Suspected(peer), &Event::DeclaredDead(peer)]);
    }
    let counters = node.core().counters(Time(0));
    assert!(counters.contains(&("declared_dead", 2)), "{counters:?}");
}

#[test]
fn s4_an_object_larger_than_a_message_spreads_in_parts() {
    let mut world = World::new(4, Config::default(), Network::RELIABLE, 1, false);
    let name = Bytes::from_static(b"set");
    let elements: Vec<Bytes> = (0..60_u8).map(|element| Bytes::from(vec![element; 100])).collect();
    for element in &elements {
        world.node(0).operate(&name, Operation::Add(element.clone())).unwrap();
    }
    world.node(0).operate(&name, Operation::Remove(elements[0].clone())).unwrap();
    world.run(Duration::from_secs(10));
    for node in world.running() {
        let set = node.object(Kind::OrSet, &name).unwrap();
        assert_eq!(value(set), Value::Elements(elements[1..].iter().cloned().collect()));
        node.check();
    }
}

#[test]
fn s4_entries_spread_from_more_writers_than_a_digest_can_list() {
    let config = Config { digest_writers_max: 4, ..Config::default() };
    let mut world = World::new(20, config, Network::RELIABLE, 1, false);
    for node in 0..20 {
        world.node(node).operate(&Bytes::from_static(b"c"), Operation::Count(1)).unwrap();
    }
    world.run(Duration::from_secs(20));
    assert!(world.running().all(|node| node.store().writers() == 20));
}

#[test]
fn s4_a_full_node_refuses_writes_and_never_exceeds_its_limit() {
    let config = Config { store_bytes_max: 2000, ..Config::default() };
    let mut world = World::new(2, config, Network::RELIABLE, 1, false);
    let value = Bytes::from(vec![7; 300]);
    let written = (0..10_u8)
        .take_while(|key| world.node(0).set(Bytes::from(vec![*key]), value.clone()).is_ok())
        .count();
    assert_eq!(written, 4);
    assert_eq!(
        world.node(0).set(Bytes::from_static(b"more"), value.clone()),
        Err(WriteError::Full { store_bytes_max: 2000 })
    );
    world.node(1).set(Bytes::from_static(b"own"), value).unwrap();
    world.run(Duration::from_secs(5));
    for node in world.running() {
        assert!(node.store().bytes() <= 2000);
        node.check();
    }
}

#[test]
fn writes_larger_than_a_message_are_refused_and_change_no_object() {
    let mut world = World::new(2, Config::default(), Network::RELIABLE, 1, false);
    let name = Bytes::from_static(b"set");
    let large = Operation::Add(Bytes::from(vec![0; 1100]));
    assert!(matches!(world.node(0).operate(&name, large), Err(WriteError::TooLarge { .. })));
    assert!(matches!(
        world.node(0).set(Bytes::from(vec![0; 300]), Bytes::new()),
        Err(WriteError::TooLarge { .. })
    ));
    assert_eq!(world.node(0).object(Kind::OrSet, &name), None);
}
