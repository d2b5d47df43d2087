//! The laws of replicated objects (C), membership (S1) and gossip (S2, S3).

use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::{Config as Cases, TestRng, TestRunner};
use qlab_epidemic::{Network, World};
use qlab_gossip::history::{Delivery, History, KINDS, Step, Value, value};
use qlab_gossip::key::{Key, Kind};
use qlab_gossip::membership::Health;
use qlab_gossip::store::{Delta, Store};
use qlab_gossip::{Actor, Config, Exchange, Life, Object, Operation};
use qlab_kernel::NodeId;
use rand::RngExt;
use rand_pcg::Pcg32;

/// Runs the test on random values, which the seed determines. Shrinks a value for which the test fails.
fn for_all<S: Strategy>(seed: u64, cases: u32, strategy: &S, test: impl Fn(S::Value)) {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = Cases { cases, failure_persistence: None, ..Cases::default() };
    let rng = TestRng::from_seed(proptest::test_runner::RngAlgorithm::ChaCha, &bytes);
    let mut runner = TestRunner::new_with_rng(config, rng);
    let outcome = runner.run(strategy, |value| {
        test(value);
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
}

/// Number of replicas in short histories, which can be shrunk.
const REPLICAS: usize = 3;

/// Fewer than 40 steps with an object of this kind.
fn steps(kind: Kind) -> impl Strategy<Value = Vec<Step>> {
    let step = any::<u64>().prop_map(move |seed| Step::draw(kind, REPLICAS, &mut Pcg32::new(seed, 1)));
    prop::collection::vec(step, 0..40)
}

fn for_all_histories(seed: u64, test: impl Fn(History)) {
    for kind in KINDS {
        for_all(seed, 60, &steps(kind), |steps| {
            let mut history = History::new(kind, REPLICAS);
            steps.iter().for_each(|step| history.step(step));
            test(history);
        });
        test(History::drawn(kind, 8, 300, &mut Pcg32::new(seed, 1)));
    }
}

fn bottom(kind: Kind) -> Object {
    Object::bottom(kind).expect("a kind of object")
}

/// Whether `small` ⊑ `large`.
fn is_within(small: &Object, large: &Object) -> bool {
    join(large, small) == *large
}

fn join(a: &Object, b: &Object) -> Object {
    let mut join = a.clone();
    join.merge(b);
    join
}

/// C1: `merge` is commutative, associative and idempotent, and never removes anything.
pub(crate) fn merge_is_a_join(seed: u64) {
    for_all_histories(seed, |history| {
        let [a, b, c] = [0, 1, 2].map(|replica| &history.replicas[replica].state);
        assert_eq!(join(a, b), join(b, a), "not commutative");
        assert_eq!(join(&join(a, b), c), join(a, &join(b, c)), "not associative");
        assert_eq!(join(a, a), *a, "not idempotent");
        assert_eq!(join(&join(a, b), b), join(a, b), "not idempotent");
        assert!(is_within(a, &join(a, b)), "a merge removed something");
        for event in &history.events {
            assert!(is_within(a, &join(a, &event.delta)), "{:?} removed something", event.operation);
        }
    });
}

/// C2: Deltas in any order, repeated or in groups, and full states all lead to the same state.
pub(crate) fn replicas_with_the_same_operations_have_equal_bytes(seed: u64) {
    for_all_histories(seed, |history| {
        let mut chance = Pcg32::new(seed, 3);
        let [causal, others @ ..] =
            Delivery::ALL.map(|delivery| (delivery, history.delivered(delivery, &mut chance)));
        for (delivery, other) in others {
            assert_eq!(other, causal.1, "{delivery:?}: the same deltas lead to another state");
            assert_eq!(other.encode(), causal.1.encode(), "{delivery:?}: equal states have different bytes");
        }
        for replica in history.replicas.iter().chain(&history.ended) {
            assert_eq!(
                history.join_of(&replica.visible),
                replica.state,
                "the state differs from the join of its deltas"
            );
        }
    });
}

/// C3: Compares the value with the specification after every step, at every replica.
pub(crate) fn values_follow_the_specification(seed: u64) {
    for kind in KINDS {
        for_all(seed, 60, &steps(kind), |steps| {
            let mut history = History::new(kind, REPLICAS);
            for step in &steps {
                history.step(step);
                for replica in &history.replicas {
                    let expected = history.specification(&replica.visible);
                    assert_eq!(value(&replica.state), expected, "of {:?}", replica.visible);
                }
            }
        });
    }
}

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

/// C5: Encoded states decode to equal states. Other bytes that decode are the encoding of the decoded state.
pub(crate) fn encodings_are_canonical(seed: u64) {
    for_all_histories(seed, |history| {
        let all = history.events.iter().map(|event| &event.delta);
        let mut last = bottom(history.kind);
        for state in all.chain(history.replicas.iter().map(|replica| &replica.state)) {
            let bytes = state.encode();
            assert_eq!(
                Object::decode(history.kind, bytes.clone()).as_ref(),
                Ok(state),
                "decoding returned another state"
            );
            assert_eq!(
                bytes == last.encode(),
                *state == last,
                "equality of bytes differs from equality of states"
            );
            last = state.clone();
            let mut chance = Pcg32::new(seed, 5);
            let mut damaged = bytes.to_vec();
            let at = chance.random_range(0..damaged.len());
            damaged[at] ^= 1 << chance.random_range(0..8);
            if let Ok(other) = Object::decode(history.kind, damaged.clone().into()) {
                assert_eq!(other.encode(), damaged, "a state has two encodings");
            }
        }
    });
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

/// C6: A writer sets and deletes values and collects tombstones. Copies receive small deltas from each other, late, repeated and
/// out of order, and then all entries of the writer.
pub(crate) fn copies_become_equal_to_the_entries_of_their_writer(seed: u64) {
    for_all_copies(seed, Copies::check_with_writer);
}

/// C6: The same, but the writer stops before the copies have all its entries.
pub(crate) fn copies_become_equal_after_their_writer_is_lost(seed: u64) {
    for_all_copies(seed, Copies::check_without_writer);
}

fn for_all_copies(seed: u64, check: fn(&mut Copies)) {
    let moves = prop::collection::vec((0_u8..12, any::<u8>(), any::<u8>()), 0..120);
    for_all(seed, 150, &moves, |moves| {
        let mut copies = Copies::new();
        for (what, a, b) in moves {
            copies.step(what, usize::from(a), usize::from(b));
        }
        check(&mut copies);
    });
}

const WRITER: Actor = Actor { node: NodeId(0), life: Life::FIRST };

struct Copies {
    /// The first store belongs to the writer.
    stores: Vec<Store>,
    in_flight: Vec<(usize, Delta)>,
}

impl Copies {
    fn new() -> Self {
        Self { stores: (0..4).map(|_| Store::new(1 << 20)).collect(), in_flight: Vec::new() }
    }

    fn key(at: usize) -> Key {
        Key::own(Bytes::from(vec![(at % 6) as u8]))
    }

    fn step(&mut self, what: u8, a: usize, b: usize) {
        match what {
            0..3 => {
                self.stores[0].write(WRITER, Self::key(a), Some(Bytes::from(vec![b as u8])));
            }
            3 | 4 if self.stores[0].value(WRITER, &Self::key(a)).is_some() => {
                self.stores[0].write(WRITER, Self::key(a), None);
            }
            5 => {
                let version = self.stores[0].summary(WRITER).version;
                self.stores[0].collect_tombstones(WRITER, version.saturating_sub(b as u64 % 4));
            }
            6..9 => {
                let (from, to) = (b % 4, 1 + a % 3);
                let known = self.stores[to].summary(WRITER);
                let deltas = self.stores[from].deltas(&[known], a as u64, 70 + a % 40);
                self.in_flight.extend(deltas.into_iter().map(|delta| (to, delta)));
            }
            9.. if !self.in_flight.is_empty() => {
                let (to, delta) = self.in_flight[a % self.in_flight.len()].clone();
                self.stores[to].apply(delta);
            }
            _ => {}
        }
    }

    /// Exchanges entries between the copies alone, until all of them must hold the same entries.
    fn check_without_writer(&mut self) {
        let pairs = [(1, 2), (2, 3), (3, 1), (2, 1), (3, 2), (1, 3)];
        for salt in 0..1_000 {
            for (from, to) in pairs {
                self.send_delta(from, to, salt);
            }
        }
        let held = |copy: usize| self.stores[copy].entries().collect::<Vec<_>>();
        for copy in 2..4 {
            assert_eq!(held(copy), held(1), "C6: copies 1 and {copy} differ");
            self.stores[copy].check();
        }
    }

    /// Sends the entries that one store has and another lacks. Returns whether there were any.
    fn send_delta(&mut self, from: usize, to: usize, salt: u64) -> bool {
        let known = self.stores[to].summary(WRITER);
        let delta = self.stores[from].deltas(&[known], salt, 100).pop();
        delta.map(|delta| self.stores[to].apply(delta)).is_some()
    }

    /// Sends all entries of the writer to every copy. The copies must then hold the same values as the writer.
    fn check_with_writer(&mut self) {
        for to in 1..self.stores.len() {
            let deltas = (0..10_000).take_while(|salt| self.send_delta(0, to, *salt)).count();
            assert!(deltas < 10_000, "C6: copy {to} never receives all entries");
            for key in (0..6).map(Self::key) {
                let (copy, own) = (self.stores[to].value(WRITER, &key), self.stores[0].value(WRITER, &key));
                assert_eq!(copy, own, "C6: copy {to} has another value under {key:?}");
            }
            self.stores[to].check();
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
