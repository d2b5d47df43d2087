//! The benchmarks `commits/SYSTEM/N`, `writes/SYSTEM/N` and `decisions/SYSTEM/N`. One iteration replicates a
//! burst of N writes of 64 bytes.
//!
//! They time the protocol's rules alone, without encoding, state machine or real keys. Each family has its
//! own load, so compare them only between revisions.

use std::hint::black_box;
use std::ops::Range;

use bytes::Bytes;
use criterion::{BatchSize, Bencher, BenchmarkId, Criterion, SamplingMode, Throughput};
use qlab_causality::context::Put;
use qlab_engine::Pump;
use qlab_gossip::kv::GossipStore;
use qlab_kernel::{
    Batch, BatchBuilder, Command, Input, NodeId, Protocol, Request, Sequence, SessionId, Ticket,
};
use qlab_keys::{Authentication, Keyring};
use qlab_paxos::single::{self, FirstBallot};
use qlab_paxos::{CasPaxos, MultiPaxos, Paxos, multi};
use qlab_pbft::Pbft;
use qlab_quorum::{Abd, Dynamo, dynamo};
use qlab_raft::Raft;

const COMMAND_BYTES: usize = 64;
const BURSTS: [u64; 5] = [1, 16, 256, 1024, 4096];
/// Keys of the stores without a log. No two puts of a burst have the same key.
const KEYS: u64 = 4096;
const VALUE: [u8; COMMAND_BYTES] = [7; COMMAND_BYTES];

/// Returns whether criterion has run any of these benchmarks.
pub(super) fn measure(criterion: &mut Criterion) -> bool {
    let mut groups = Groups { criterion, has_run: false };
    logs(&mut groups);
    paxos(&mut groups);
    stores(&mut groups);
    groups.has_run
}

struct Groups<'a> {
    criterion: &'a mut Criterion,
    has_run: bool,
}

impl Groups<'_> {
    /// Adds a benchmark for each size of burst. `start` makes its routine, if the benchmark is selected.
    fn add<R: FnMut(&mut Bencher<'_>)>(&mut self, name: String, start: impl Fn(u64) -> R) {
        let mut group = self.criterion.benchmark_group(name);
        group.sampling_mode(SamplingMode::Flat);
        for burst in BURSTS {
            let mut routine = None;
            group.throughput(Throughput::Elements(burst));
            group.bench_function(BenchmarkId::from_parameter(burst), |bencher| {
                routine.get_or_insert_with(|| start(burst))(bencher);
            });
            self.has_run |= routine.is_some();
        }
        group.finish();
    }
}

fn paxos(groups: &mut Groups<'_>) {
    let config = single::Config::default();
    decisions(groups, Paxos::NAME, &config);
    let promised = single::Config { first_ballot: FirstBallot::Promised, ..config };
    decisions(groups, "paxos-promised", &promised);
}

fn logs(groups: &mut Groups<'_>) {
    commits::<Raft>(groups, &qlab_raft::Config::default(), 3, |_| Bytes::new());
    commits::<MultiPaxos>(groups, &multi::Config::default(), 3, |_| Bytes::new());
    // With simulated keys, which cost almost nothing: this is the cost of agreement alone.
    let keys = Keyring::simulated(4, 1, 1);
    let prover = keys.prover(0, Authentication::Macs);
    commits::<Pbft>(groups, &qlab_pbft::Config::new(keys), 4, |request| prover.prove(request));
}

fn stores(groups: &mut Groups<'_>) {
    writes::<Abd>(groups, &Default::default(), &VALUE, |_| {});
    writes::<CasPaxos>(groups, &Default::default(), &VALUE, |_| {});
    // These clients read nothing. With siblings, each of their writes would add one.
    let config = dynamo::Config { conflicts: dynamo::Conflicts::LastWriterWins, ..Default::default() };
    let update = Put { context: Default::default(), value: Some(Bytes::from_static(&VALUE)) };
    writes::<Dynamo>(groups, &config, &update.encoded(), |_| {});
    // Each burst is followed by rounds until all replicas have it.
    let config = qlab_gossip::kv::Config::default();
    writes::<GossipStore>(groups, &config, &VALUE, |pump| {
        let is_behind =
            |pump: &Pump<GossipStore>, node| pump.core(node).content() != pump.core(NodeId(0)).content();
        while is_behind(pump, NodeId(1)) || is_behind(pump, NodeId(2)) {
            pump.pass(config.node.round_interval);
        }
    });
}

/// One request for each command, because the measurement includes the packing of requests.
fn requests<M>(sequences: Range<u64>, prove: impl Fn(&Request) -> Bytes) -> Vec<Input<M>> {
    let mut builder = BatchBuilder::new();
    sequences
        .map(|sequence| {
            builder.begin(SessionId(1), Sequence(sequence), Sequence(1));
            builder.push_bytes(&VALUE);
            let request = Request::Write(builder.finish());
            let proof = prove(&request);
            Input::Request { ticket: Ticket(1), request, proof }
        })
        .collect()
}

fn commits<P: Protocol>(
    groups: &mut Groups<'_>,
    config: &P::Config,
    nodes: usize,
    prove: impl Fn(&Request) -> Bytes + Copy,
) {
    groups.add(format!("commits/{}", P::NAME), |burst| {
        let mut pump = Pump::<P>::new(nodes, config);
        let leader = pump.leader();
        let mut next = 1;
        move |bencher| {
            // New requests in each iteration: a replica does not execute a request twice.
            let new_requests = || {
                next += burst;
                requests(next - burst..next, prove)
            };
            let commit = |requests: Vec<Input<P::Message>>| {
                for request in requests {
                    pump.give(leader, request);
                }
                let before = pump.applied(leader);
                pump.settle();
                assert!(black_box(pump.applied(leader)) > before, "nothing was committed");
            };
            bencher.iter_batched(new_requests, commit, BatchSize::LargeInput);
        }
    });
}

/// One put in each request, each to another key.
fn puts(sequences: Range<u64>, value: &[u8]) -> Vec<Batch> {
    let (mut builder, settled) = (BatchBuilder::new(), Sequence(sequences.start));
    sequences
        .map(|sequence| {
            builder.begin(SessionId(1), Sequence(sequence), settled);
            builder.push_bytes(&Command::Put { key: &(sequence % KEYS).to_le_bytes(), value }.to_bytes());
            builder.finish()
        })
        .collect()
}

/// Gives the requests to the first replica, and runs until it has answered each.
fn write<P: Protocol>(pump: &mut Pump<P>, requests: &[Batch]) {
    let node = pump.leader();
    let before = pump.replies(node);
    for batch in requests {
        let (ticket, request) = (Ticket(1), Request::Write(batch.clone()));
        pump.give(node, Input::Request { ticket, request, proof: Bytes::new() });
    }
    pump.settle();
    assert_eq!(black_box(pump.replies(node)) - before, requests.len() as u64, "a request has no answer");
}

/// Puts to a store without a log. `spread` brings them to the replicas that the acknowledgements have not
/// waited for.
fn writes<P: Protocol>(
    groups: &mut Groups<'_>,
    config: &P::Config,
    value: &[u8],
    spread: impl Fn(&mut Pump<P>) + Copy,
) {
    groups.add(format!("writes/{}", P::NAME), |burst| {
        let mut pump = Pump::<P>::new(3, config);
        write(&mut pump, &[Batch::of(SessionId(1), Sequence::ZERO, &[])]);
        let mut next = 1;
        move |bencher| {
            let new_requests = || {
                next += burst;
                puts(next - burst..next, value)
            };
            let replicate = |requests: Vec<Batch>| {
                write(&mut pump, &requests);
                spread(&mut pump);
            };
            bencher.iter_batched(new_requests, replicate, BatchSize::LargeInput);
        }
    });
}

/// Each iteration has a new cluster, because a register is decided only once.
fn decisions(groups: &mut Groups<'_>, name: &str, config: &single::Config) {
    groups.add(format!("decisions/{name}"), |burst| {
        let requests = puts(1..burst + 1, &VALUE);
        move |bencher| {
            let cluster = || Pump::<Paxos>::new(3, config);
            let decide = |mut pump: Pump<Paxos>| {
                write(&mut pump, &requests);
                pump
            };
            bencher.iter_batched(cluster, decide, BatchSize::LargeInput);
        }
    });
}
