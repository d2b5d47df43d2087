//! The interface between a node and its host.

use qlab_driver::Driver;
use qlab_gossip::Life;
use qlab_gossip::kv::{Config, GossipStore, Record};
use qlab_kernel::{Event, Lsn, NodeId, NodeSet, Protocol, Seat, Time, WallTime};

fn seat(node: u16) -> Seat {
    Seat { me: NodeId(node), members: NodeSet::first(3), seed: 1 }
}

fn recovered(records: &[Record]) -> Driver<GossipStore> {
    let last = Lsn(records.len() as u64);
    let records = records.iter().enumerate().map(|(at, record)| (Lsn(at as u64 + 1), record.clone()));
    Driver::recover(seat(0), &Config::default(), Time(0), records, last)
}

/// Runs a burst on a node whose records are durable up to `durable`.
fn burst(node: &mut Driver<GossipStore>, now: Time, durable: Lsn) {
    node.burst(now, WallTime(now.0), durable, std::iter::empty());
}

#[test]
fn a_restart_begins_a_later_life_that_is_durable_before_the_first_message() {
    let mut node = recovered(&[]);
    let due = node.core().deadline().unwrap();
    burst(&mut node, due, Lsn::ZERO);
    let records: Vec<Record> = node.records().map(|(_, record)| record.clone()).collect();
    assert_eq!((&records[..], node.take_sends().len()), (&[Record::Life(Life::FIRST)][..], 0));
    burst(&mut node, due, Lsn(1));
    assert_eq!(node.records().len(), 0, "the life was recorded twice");
    assert!(node.take_sends().len() > 0);

    let restarted = recovered(&records);
    assert_eq!(restarted.core().node().actor().life, Life::FIRST.next());
}

#[test]
fn observers_receive_each_suspicion_and_each_failure_once() {
    let mut node = recovered(&[]);
    let mut events = Vec::new();
    // The peers never answer.
    while let Some(due) = node.core().deadline().filter(|due| *due < Time(20_000_000_000)) {
        let durable = node.last();
        burst(&mut node, due, durable);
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
