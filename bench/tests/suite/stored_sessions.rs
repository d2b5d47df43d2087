//! Clusters continue from the journals of a release, with their data and their sessions.
//!
//! Each sample is what [`Cluster::fill`] left: a snapshot, later entries, and open and evicted sessions with random numbers.
//! For the systems that it had, release 5b2630d8 writes the same bytes as a9cce771.

mod stores;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use qlab_causality::Dot;
use qlab_causality::context::{ClientContext, dot_number};
use qlab_driver::{Clients, News, Replica};
use qlab_journal::{BLOCK_BYTES, FileDisk, Identity, Journal, JournalOptions};
use qlab_kernel::client::{AnswerBody, AnswerBuilder, answers};
use qlab_kernel::ids::Generation;
use qlab_kernel::{
    Batch, BatchBuilder, Command, Index, Input, NodeId, NodeSet, Outcome, Refusal, Request, Seat, Sequence,
    SessionId, Ticket, Time, WallTime, Wire,
};
use qlab_keys::{Authentication, Keyring};
use qlab_machines::answers::NoClients;
use qlab_machines::{Answers, Application, Kv, MachineKind, Service, kv};
use qlab_node::systems::{Dynamo, EPaxos, Jolteon, MultiPaxos, Pbft, Raft, Unreplicated};
use qlab_system::System;

use crate::copy_of;
use crate::releases::stored;

const SESSIONS: u64 = 12;
const ROOM: usize = 4;
const SNAPSHOTS: &str = "snapshot_log_bytes = 600";
const CHECKPOINTS: &str = "snapshot_log_bytes = 600\ncheckpoint_bytes = 2000";
const REWRITES: &str = "limits.rewrite_log_bytes = 600";

/// Numbers in no order.
fn session(number: u64) -> SessionId {
    SessionId::owned(0, (number + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 16)
}

/// An opening as release a9cce771 sent it.
fn earlier_opening(session: SessionId) -> Batch {
    let mut batch = BatchBuilder::new();
    batch.begin(session, Sequence::ZERO, Sequence::ZERO);
    batch.finish()
}

/// Each session writes a key of its own.
fn put(number: u64, sequence: u64, value: &[u8]) -> Batch {
    let command = Command::Put { key: &number.to_le_bytes(), value }.to_bytes();
    Batch::of(session(number), Sequence(sequence), &[&command])
}

struct Client(AnswerBuilder);

impl Answers for Client {
    fn room(&mut self, _: SessionId, _: usize) -> Option<&mut AnswerBuilder> {
        Some(&mut self.0)
    }
}

impl Clients for Client {
    fn refuse(&mut self, _: Ticket, _: &Batch, _: Refusal) {}
    fn moved(&mut self, _: Option<NodeId>) {}
}

struct Cluster<S: System> {
    replicas: Vec<(Replica<S>, Journal<FileDisk>)>,
    inputs: Vec<Vec<Input<S::Message>>>,
    keys: Keyring,
    client: Client,
    now: Time,
    restored: usize,
}

impl<S: System> Cluster<S> {
    fn start(dir: &Path, options: &str) -> Self {
        let members = NodeSet::first(S::ABOUT.replicas as usize);
        let (keys, now) = (Keyring::simulated(members.len(), 1, 1), Time(1));
        let mut config = toml::from_str(options).unwrap();
        S::set_keys(&mut config, keys.clone());
        let (mut client, mut restored) = (Client(AnswerBuilder::new()), 0);
        let recover = |me: NodeId| {
            let (dir, identity) = (dir.join(me.to_string()), Identity { cluster: 1, node: me });
            fs::create_dir_all(&dir).unwrap();
            let options =
                JournalOptions { segment_bytes: 4 * BLOCK_BYTES as u64, ..JournalOptions::new(identity) };
            let (journal, records) = Journal::open(FileDisk::open(&dir).unwrap(), options).unwrap();
            let records = records.into_iter().map(|(lsn, bytes)| (lsn, Wire::decode_all(bytes).unwrap()));
            let (seat, store) =
                (Seat { me, members, seed: me.0.into() }, Application::new(MachineKind::Kv, 1, ROOM));
            let mut replica = Replica::recover(seat, &config, store, now, records, journal.durable());
            replica
                .serve(
                    None,
                    || now,
                    &mut client,
                    |news, _| restored += usize::from(matches!(news, News::Restored)),
                )
                .unwrap();
            (replica, journal)
        };
        let replicas = members.iter().map(recover).collect();
        let inputs = members.iter().map(|_| Vec::new()).collect();
        let mut cluster = Self { replicas, inputs, keys, client, now, restored };
        cluster.pass(1_000);
        cluster
    }

    /// Records count as durable at once, and reach the disk in groups, which keeps the samples small.
    fn pass(&mut self, steps: usize) {
        for _ in 0..steps {
            self.now = self.now + Duration::from_millis(3);
            for (node, (replica, journal)) in self.replicas.iter_mut().enumerate() {
                let durable = replica.driver().last();
                replica.burst((self.now, WallTime(self.now.0)), durable, self.inputs[node].drain(..), |_| {});
                replica.driver().records().for_each(|(lsn, record)| journal.append(lsn, record).unwrap());
                if replica.driver().last().0 >= journal.durable().0 + 12 {
                    journal.commit().unwrap();
                    journal.release_below(replica.driver().needed_from());
                }
                for sent in replica.driver_mut().take_sends() {
                    let input = Input::Message { from: NodeId(node as u16), message: sent.message };
                    self.inputs[usize::from(sent.to.0)].push(input);
                }
                replica.serve(None, || self.now, &mut self.client, |_, _| {}).unwrap();
            }
        }
    }

    fn stop(self) {
        for (replica, mut journal) in self.replicas {
            journal.commit().unwrap();
            journal.release_below(replica.driver().needed_from());
            journal.commit().unwrap();
        }
    }

    /// The outcome of a write or the value of a read, on which all answers agree.
    fn ask(&mut self, request: Request) -> (Outcome, Vec<u8>) {
        let proof = self.keys.prover(0, Authentication::Macs).prove(&request);
        let leader = self.replicas.iter().position(|(replica, _)| replica.leads()).unwrap_or(0);
        let receivers =
            if S::EVERY_REPLICA_ANSWERS { &mut self.inputs[..] } else { &mut self.inputs[leader..=leader] };
        for inputs in receivers {
            inputs.push(Input::Request { ticket: Ticket(1), request: request.clone(), proof: proof.clone() });
        }
        self.client.0 = AnswerBuilder::new();
        // After a restart, PBFT first changes its view.
        let is_answered = (0..100).any(|_| {
            self.pass(30);
            !self.client.0.is_empty()
        });
        assert!(is_answered, "{}", S::NAME);
        let frame = self.client.0.finish();
        let results = answers(&frame).filter_map(|answer| match answer.unwrap().body {
            AnswerBody::Written(outcomes) => outcomes.iter().next().map(|outcome| (outcome, Vec::new())),
            AnswerBody::Values(values) => {
                values.iter().next().map(|(status, it)| (Outcome::of(status), it.to_vec()))
            }
            _ => None,
        });
        let mut results: Vec<_> = results.collect();
        results.dedup();
        assert_eq!(results.len(), 1, "{}: {results:?}", S::NAME);
        results.remove(0)
    }

    fn write(&mut self, batch: Batch) -> Outcome {
        self.ask(Request::Write(batch)).0
    }

    fn fill(&mut self, numbers: std::ops::Range<u64>, opening: impl Fn(u64) -> Batch) {
        for number in numbers {
            assert_eq!(self.write(opening(number)).status, Outcome::OPENED);
            assert_eq!(self.write(put(number, 1, b"old")).status, kv::STORED);
            assert_eq!(self.write(put(number, 2, b"new")).status, kv::STORED);
        }
    }

    /// Sends the opening and the first write of each session again. They must change nothing.
    fn replay(&mut self, numbers: std::ops::Range<u64>, opening: impl Fn(u64) -> Batch) {
        for number in numbers {
            self.write(opening(number));
            self.write(put(number, 1, b"old"));
            let get = Command::Get { key: &number.to_le_bytes() }.to_bytes();
            let (_, value) = self.ask(Request::Read(Batch::of(session(number), Sequence(3), &[&get])));
            assert_eq!(value, b"new", "{}: session {number}", S::NAME);
        }
    }
}

/// A store after more sessions than release a9cce771 remembered as evicted.
fn store_after_a_long_log() -> Service<Kv> {
    let mut store = Service::new(1, ROOM);
    let log = (0..5_000).flat_map(|number| [earlier_opening(session(number)), put(number, 1, b"old")]);
    log.zip(1..).for_each(|(batch, index)| store.apply(Index(index), &batch, &mut NoClients));
    store
}

fn snapshot_hash(store: &Service<Kv>) -> String {
    let mut hasher = blake3::Hasher::new();
    store.capture().into_sections().iter().for_each(|section| _ = hasher.update(section));
    hasher.finalize().to_string()
}

/// Fills a session in a generation above the floor that the cluster names, and returns that generation.
fn open<S: System>(cluster: &mut Cluster<S>, number: u64) -> Generation {
    let refusal = cluster.write(Batch::opening(session(1_000 + number), Generation::ZERO));
    let generation = Generation(refusal.number).next();
    cluster.fill(number..number + 1, |_| Batch::opening(session(number), generation));
    generation
}

fn assert_continues<S: System>(release: &str, options: &str, opening: fn(u64) -> Batch, has_snapshots: bool) {
    let dir = copy_of(&stored(release).join("replicas").join(S::NAME));
    let mut cluster = Cluster::<S>::start(dir.path(), options);
    assert_eq!(cluster.restored == cluster.replicas.len(), has_snapshots, "{}", S::NAME);
    cluster.replay(0..SESSIONS, opening);
    let later = SESSIONS..2 * SESSIONS;
    let generations: BTreeMap<_, _> =
        later.clone().map(|number| (number, open(&mut cluster, number))).collect();
    cluster.stop();
    let mut cluster = Cluster::<S>::start(dir.path(), options);
    cluster.replay(0..SESSIONS, opening);
    cluster.replay(later, |number| Batch::opening(session(number), generations[&number]));
}

fn assert_all_continue(release: &str, opening: fn(u64) -> Batch) {
    assert_continues::<Unreplicated>(release, SNAPSHOTS, opening, true);
    assert_continues::<Raft>(release, SNAPSHOTS, opening, true);
    assert_continues::<MultiPaxos>(release, SNAPSHOTS, opening, true);
    assert_continues::<Pbft>(release, CHECKPOINTS, opening, true);
    assert_continues::<Jolteon>(release, CHECKPOINTS, opening, true);
    assert_continues::<EPaxos>(release, REWRITES, opening, false);
}

#[test]
fn clusters_of_releases_keep_their_data_and_open_new_sessions() {
    assert_all_continue("a9cce771", |number| earlier_opening(session(number)));
    for release in ["5d937c44", "ba9cc8c8"] {
        assert_all_continue(release, |number| Batch::opening(session(number), Generation(number)));
    }
}

/// The last write is prepared at all replicas and committed at none. The backups have voted for the next view, and their votes were lost.
#[test]
fn pbft_continues_from_the_middle_of_a_view_change() {
    for release in ["ba9cc8c8/view-change", "later/view-change"] {
        let opening = |number| Batch::opening(session(number), Generation(number));
        assert_continues::<Pbft>(release, CHECKPOINTS, opening, true);
    }
}

#[test]
fn a_stored_snapshot_with_generations_keeps_its_evicted_sessions_closed() {
    let opening = |number| Batch::opening(session(number), Generation(number));
    assert_continues::<Unreplicated>("later", SNAPSHOTS, opening, true);
}

/// Two writes that do not know each other, and a third that replaces the first and one that never arrives.
/// The sample is what this left; its last two writes are deltas.
fn write_siblings(cluster: &mut Cluster<Dynamo>) {
    assert_eq!(cluster.write(Batch::opening(session(0), Generation::ZERO)).status, Outcome::OPENED);
    let mut context = ClientContext::default();
    for (sequence, value) in [(1, "replaced"), (2, "concurrent"), (3, "latest")] {
        let mut update = Vec::new();
        let known = if value == "latest" { &context } else { &ClientContext::default() };
        known.put(&mut update, Some(value.as_bytes()));
        let outcome = cluster.write(put(0, sequence, &update));
        if value == "replaced" {
            context.add_write(outcome.number, (), |()| {});
            context.add_write(dot_number(Dot { node: NodeId(2), count: 7 }), (), |()| {});
        }
    }
}

#[test]
fn a_stored_journal_with_deltas_gives_each_replica_of_dynamo_its_siblings() {
    let sample = stored("later").join("replicas/dynamo");
    let (stored_dir, new_dir) = (copy_of(&sample), tempfile::tempdir().unwrap());
    let mut cluster = Cluster::start(new_dir.path(), "");
    write_siblings(&mut cluster);
    cluster.stop();
    for dir in [stored_dir, new_dir] {
        for (replica, _) in &Cluster::<Dynamo>::start(dir.path(), "").replicas {
            let state = replica.driver().core().state(&0_u64.to_le_bytes());
            let values = Vec::from_iter(state.values().map(|content| content.value.clone().unwrap()));
            assert_eq!(values, ["concurrent", "latest"]);
            assert_eq!(state.ahead(), [Dot { node: NodeId(2), count: 7 }]);
        }
    }
}

#[test]
fn a_log_with_random_sessions_gives_the_snapshot_that_it_gave_in_release_a9cce771() {
    assert_eq!(
        snapshot_hash(&store_after_a_long_log()),
        "b691cef344108fd9e144bdb9c4992da51a43e5adf3837fd3c87c796e2f0b47b5"
    );
}
