//! The laws of replicated objects and of copies of entries (C). Those that need a cluster are tests of `qlab-studies`.

use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::{Config as Cases, TestRng, TestRunner};
use qlab_gossip::delta::Delta;
use qlab_gossip::history::{Delivery, History, KINDS, Step, value};
use qlab_gossip::key::{Key, Kind};
use qlab_gossip::store::Store;
use qlab_gossip::{Actor, Life, Object};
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
