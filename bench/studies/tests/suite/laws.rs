//! The laws of replicated objects (C4, C6), membership (S1) and gossip (S2, S3) in a cluster.

use std::time::Duration;

use bytes::Bytes;
use qlab_gossip::history::{Value, value};
use qlab_gossip::key::{Key, Kind};
use qlab_gossip::member_state::Health;
use qlab_gossip::{Actor, Config, Exchange, Life, Operation};
use qlab_kernel::NodeId;
use qlab_studies::epidemic::{Network, World};
use rand::RngExt;
use rand_pcg::Pcg32;

/// C4: A node restarts without its entries and adds an element. Its earlier additions must remain.
pub(crate) fn no_dot_is_used_twice(seed: u64) {
    let mut world = World::new(3, Config::default(), Network::RELIABLE, seed, false);
    let name = Bytes::from_static(b"set");
    let add = |world: &mut World, element: &'static [u8]| {
        world
            .node(0)
            .operate(&name, Operation::Add(Bytes::from_static(element)))
            .expect("the store has space");
    };
    add(&mut world, b"before");
    world.run(Duration::from_secs(2));
    world.stop(0);
    world.start(0, false);
    add(&mut world, b"after");
    world.run(Duration::from_secs(2));
    for node in world.running() {
        let set = node.object(Kind::OrSet, &name).expect("the node knows the set");
        let both = Value::Elements(["before", "after"].map(Bytes::from).into());
        assert_eq!(value(set), both, "two additions have the same dot: {set:?}");
    }
}

/// A cluster with an unreliable network.
fn unreliable_cluster(nodes: usize, exchange: Exchange, seed: u64) -> World {
    // Messages and digests are small, so that both are cut. Tombstones are collected soon, so that nodes miss many deletions.
    let config = Config {
        exchange,
        message_bytes_max: 700,
        digest_writers_max: 3,
        tombstone_retention: Duration::from_millis(400),
        ..Config::default()
    };
    let mut world = World::new(nodes, config, Network::UNRELIABLE, seed, false);
    world.checks_invariants = true;
    world
}

fn write_randomly(world: &mut World, node: usize, chance: &mut Pcg32) {
    let random_value = |chance: &mut Pcg32| Bytes::from(vec![chance.random_range(0..20_u8); 30]);
    let name = Bytes::from_static(b"object");
    let operation = match chance.random_range(0..8) {
        0 => Operation::Grow(random_value(chance)),
        1 => Operation::Count(chance.random_range(0..9)),
        2 => Operation::Increment(chance.random_range(0..9)),
        3 => Operation::Decrement(chance.random_range(0..9)),
        4 => Operation::WriteLast { time: world.now().0, value: random_value(chance) },
        5 => Operation::Write(random_value(chance)),
        6 => Operation::Add(random_value(chance)),
        _ => Operation::Remove(random_value(chance)),
    };
    world.node(node).operate(&name, operation).expect("the store has space");
    let own = Bytes::from(vec![chance.random_range(0..6_u8)]);
    let now = world.now();
    if chance.random_range(0..3) == 0 {
        world.node(node).delete(now, own).expect("the store has space");
    } else {
        world.node(node).set(own, random_value(chance)).expect("the store has space");
    }
}

/// A cluster after a phase of faults and writes, and a phase without faults in which it recovers.
fn cluster_after_faults(nodes: usize, exchange: Exchange, seed: u64) -> World {
    let mut world = unreliable_cluster(nodes, exchange, seed);
    let mut chance = Pcg32::new(seed, 11);
    for _ in 0..30 {
        let node = chance.random_range(0..nodes);
        match (chance.random_range(0..12), world.runs(node)) {
            (0, true) => world.stop(node),
            (_, false) => world.start(node, false),
            (1, _) => world.cut_off(0..chance.random_range(0..nodes)),
            (2, _) => world.cut_off([]),
            _ => write_randomly(&mut world, node, &mut chance),
        }
        world.run(Duration::from_millis(chance.random_range(0..600)));
    }
    for node in 0..nodes {
        if !world.runs(node) {
            world.start(node, false);
        }
    }
    world.cut_off([]);
    world.network = Network { loss_percent: 5, ..Network::RELIABLE };
    world.run(Duration::from_secs(30));
    world
}

/// S2: All nodes hold the same objects and consider each other alive.
pub(crate) fn gossip_converges(seed: u64) {
    let exchange = [Exchange::Push, Exchange::Pull, Exchange::PushPull][seed as usize % 3];
    let mut world = cluster_after_faults(5, exchange, seed);
    world.network = Network::RELIABLE;
    world.run(Duration::from_secs(60));
    let bytes = |world: &mut World, node: usize| {
        let mut bytes = Vec::new();
        world.node(node).encode_objects(&mut bytes);
        bytes
    };
    for node in 1..5 {
        let (first, other) = (bytes(&mut world, 0), bytes(&mut world, node));
        assert_eq!(first, other, "S2: nodes 0 and {node} hold different objects");
    }
    for node in world.running() {
        for other in 0..5 {
            let state = node.membership().state(NodeId(other));
            assert_eq!(state.health, Health::Alive, "S1: node {other} is not considered alive");
        }
    }
}

/// S3: Assertions in the store and in the simulated cluster check every step.
pub(crate) fn the_knowledge_of_a_writer_never_decreases(seed: u64) {
    let world = cluster_after_faults(4, Exchange::PushPull, seed);
    let writers = |node: &qlab_gossip::Node| node.store().digest(Actor::MIN, 1000).summaries;
    let all: Vec<_> = world.running().map(writers).collect();
    assert!(all.windows(2).all(|pair| pair[0] == pair[1]), "S3: the summaries of the nodes differ: {all:#?}");
}

/// C6: A node is partitioned while keys are deleted and their tombstones are collected.
pub(crate) fn deleted_entries_stay_deleted(seed: u64) {
    let mut chance = Pcg32::new(seed, 13);
    let config = Config {
        tombstone_retention: Duration::from_millis(100),
        message_bytes_max: 700,
        digest_writers_max: 3,
        ..Config::default()
    };
    let mut world = World::new(4, config, Network::RELIABLE, seed, false);
    let keys: Vec<Bytes> =
        (0..chance.random_range(2..30)).map(|key: u8| Bytes::from(vec![key; 20])).collect();
    for key in &keys {
        world.node(0).set(key.clone(), Bytes::from(vec![1; 20])).expect("the store has space");
    }
    world.run(Duration::from_secs(3));
    world.cut_off([3]);
    let now = world.now();
    let deleted: Vec<&Bytes> = keys.iter().filter(|_| chance.random_range(0..2) == 0).collect();
    for key in &deleted {
        world.node(0).delete(now, (*key).clone()).expect("the store has space");
    }
    world.run(Duration::from_secs(3));
    world.node(0).set(Bytes::from_static(b"later"), Bytes::new()).expect("the store has space");
    world.cut_off([]);
    world.run(Duration::from_secs(5));
    let writer = Actor { node: NodeId(0), life: Life::FIRST };
    for node in world.running() {
        for key in &keys {
            let known = node.store().value(writer, &Key::own(key.clone())).is_some();
            assert_eq!(known, !deleted.contains(&key), "C6: {key:?} at {}", node.actor());
        }
    }
}

/// S1: Lost messages lead to many suspicions. Assertions in the simulated cluster check every incarnation.
pub(crate) fn only_a_node_itself_raises_its_incarnation(seed: u64) {
    let mut world =
        World::new(6, Config::default(), Network { loss_percent: 40, ..Network::RELIABLE }, seed, false);
    world.checks_invariants = true;
    world.run(Duration::from_secs(60));
    let unanswered: u64 = world.running().map(|node| node.membership().counters().unanswered).sum();
    assert!(unanswered > 0, "every probe was acknowledged, so the test proves nothing");
}

/// S1: The time limit consists of two rounds of probes, the timeout of a suspicion, and the time for a rumour to spread.
pub(crate) fn every_crashed_node_is_declared_dead(seed: u64) {
    let nodes = 10;
    let config = Config::default();
    let mut world =
        World::new(nodes, config.clone(), Network { loss_percent: 5, ..Network::RELIABLE }, seed, false);
    world.run(Duration::from_secs(2));
    world.stop(3);
    let periods = (2 * nodes as u32 - 1) + config.suspicion_multiplier * 4 + 4;
    world.run(config.probe_interval * periods);
    for node in world.running() {
        assert_eq!(
            node.membership().state(NodeId(3)).health,
            Health::Dead,
            "completeness: {} does not consider the crashed node dead",
            node.actor()
        );
    }
}

/// S1: A node is partitioned until all others consider it dead. After the partition it refutes this, and all consider it alive.
pub(crate) fn live_nodes_refute_suspicions(seed: u64) {
    let mut world = World::new(6, Config::default(), Network::RELIABLE, seed, false);
    world.checks_invariants = true;
    world.cut_off([2]);
    world.run(Duration::from_secs(40));
    let dead = |world: &World| {
        world.running().filter(|node| node.membership().state(NodeId(2)).health == Health::Dead).count()
    };
    assert_eq!(dead(&world), 5, "some nodes do not consider the partitioned node dead");
    world.cut_off([]);
    world.run(Duration::from_secs(20));
    for node in world.running() {
        for other in 0..6 {
            assert_eq!(
                node.membership().state(NodeId(other)).health,
                Health::Alive,
                "accuracy: node {other} is not considered alive"
            );
        }
    }
}
