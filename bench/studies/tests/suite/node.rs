//! A node in a cluster: its lives and its limits.

use std::time::Duration;

use bytes::Bytes;
use qlab_gossip::history::{Value, value};
use qlab_gossip::key::Kind;
use qlab_gossip::{Config, Life, Operation, WriteError};
use qlab_studies::epidemic::{Network, World};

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
