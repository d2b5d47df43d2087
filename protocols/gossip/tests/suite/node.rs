//! The interface between a node and its host.

use bytes::Bytes;
use qlab_driver::Driver;
use qlab_gossip::history::{Value, value};
use qlab_gossip::key::Kind;
use qlab_gossip::{Config, Gossip, Life, Record};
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
