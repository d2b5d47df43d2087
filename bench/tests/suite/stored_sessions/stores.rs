//! The same for stores without a log. Each sample is what the `fill` of its kind left in its release.

use qlab_causality::VectorClock;
use qlab_causality::context::{Put, Reading};
use qlab_kernel::ids::Generation;
use qlab_kernel::{Batch, Command, Outcome, Request, Sequence, SessionId};
use qlab_machines::kv;
use qlab_node::systems::{Abd, CasPaxos, Dynamo, GossipStore, Paxos};
use qlab_system::System;

use super::{Cluster, REWRITES, session};
use crate::copy_of;
use crate::releases::stored;

/// The odd ones are deleted, if the store can delete.
const KEYS: u8 = 4;

/// A cluster with one open session. Sessions of these stores end with their replica.
struct Store<S: System> {
    cluster: Cluster<S>,
    session: SessionId,
    sequence: Sequence,
}

impl<S: System> Store<S> {
    fn open(mut cluster: Cluster<S>, life: u64) -> Self {
        let session = session(life);
        assert_eq!(cluster.write(Batch::opening(session, Generation::ZERO)).status, Outcome::OPENED);
        Self { cluster, session, sequence: Sequence::ZERO }
    }

    fn batch(&mut self, command: Command<'_>) -> Batch {
        self.sequence = self.sequence.next();
        Batch::of(self.session, self.sequence, &[&command.to_bytes()])
    }

    fn write(&mut self, command: Command<'_>, status: u8) {
        let batch = self.batch(command);
        assert_eq!(self.cluster.write(batch).status, status, "{}: {command:?}", S::NAME);
    }

    fn get(&mut self, key: u8) -> Vec<u8> {
        let batch = self.batch(Command::Get { key: &[key] });
        self.cluster.ask(Request::Read(batch)).1
    }
}

/// Two lives after the sample, the store has what `fill` wrote in each. `check` looks at one key.
fn assert_continues<S: System>(options: &str, fill: fn(&mut Store<S>, u8), check: fn(&mut Store<S>, u8)) {
    for release in ["5d937c44", "ba9cc8c8"] {
        let dir = copy_of(&stored(release).join("replicas").join(S::NAME));
        for life in 1..3 {
            let mut store = Store::open(Cluster::start(dir.path(), options), life.into());
            (life * KEYS..(life + 1) * KEYS).for_each(|key| fill(&mut store, key));
            (0..(life + 1) * KEYS).for_each(|key| check(&mut store, key));
            store.cluster.stop();
        }
    }
}

fn fill_register<S: System>(store: &mut Store<S>, key: u8) {
    for value in [b"old", b"new"] {
        store.write(Command::Put { key: &[key], value }, kv::STORED);
    }
    if key % 2 == 1 {
        store.write(Command::Delete { key: &[key] }, kv::DELETED);
    }
}

fn check_register<S: System>(store: &mut Store<S>, key: u8) {
    let expected: &[u8] = if key % 2 == 1 { b"" } else { b"new" };
    assert_eq!(store.get(key), expected, "{}: key {key}", S::NAME);
}

fn fill_decision(store: &mut Store<Paxos>, key: u8) {
    store.write(Command::Put { key: &[key], value: b"first" }, kv::STORED);
}

fn reading(store: &mut Store<Dynamo>, key: u8) -> Reading {
    Reading::decode(store.get(key).into()).unwrap()
}

fn update(store: &mut Store<Dynamo>, key: u8, context: VectorClock, value: Option<&'static str>) {
    let status = if value.is_some() { kv::STORED } else { kv::DELETED };
    let update = Put { context: context.into(), value: value.map(Into::into) };
    store.write(Command::Put { key: &[key], value: &update.encoded() }, status);
}

fn fill_siblings(store: &mut Store<Dynamo>, key: u8) {
    update(store, key, VectorClock::new(), Some("replaced"));
    let context = reading(store, key).context;
    update(store, key, VectorClock::new(), Some("concurrent"));
    update(store, key, context, Some("latest"));
    if key % 2 == 1 {
        let context = reading(store, key).context;
        update(store, key, context, None);
    }
}

#[test]
fn stores_of_a_release_keep_their_values_and_deletions() {
    assert_continues::<Abd>(REWRITES, fill_register, check_register);
    assert_continues::<CasPaxos>("", fill_register, check_register);
    assert_continues::<GossipStore>("", fill_register, check_register);
    assert_continues("", fill_decision, |store, key| assert_eq!(store.get(key), b"first"));
    assert_continues(REWRITES, fill_siblings, |store, key| {
        let expected: &[&str] = if key % 2 == 1 { &[] } else { &["concurrent", "latest"] };
        assert_eq!(reading(store, key).values, expected, "key {key}");
    });
}
