//! Whole runs over QUIC, against replicas that share one store. The test chooses the leader.

use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::client::AnswerBuilder;
use qlab_kernel::{NodeId, Refusal, Request, Wire};
use qlab_loadgen::history::{ABSENT, End, Kind};
use qlab_loadgen::run::{Moment, Outcome, Spec, run};
use qlab_loadgen::targets::Reach;
use qlab_loadgen::targets::memory::{Engine, Store};
use qlab_loadgen::targets::quic::Quic;
use qlab_machines::answers::Frames;
use qlab_transport::Arrival;

use crate::replicas::{self, Replicas, Serve};
use crate::{spec, virtually};

const REPLICAS: u16 = 3;
/// Stands for no replica.
const NONE: u16 = u16::MAX;

/// The test's control over the replicas.
#[derive(Clone)]
struct Control {
    /// Clients learn it only from refused requests.
    leader: Arc<AtomicU16>,
    /// A replica that is to stop.
    stopping: Arc<AtomicU16>,
}

struct Cluster {
    store: Store,
    control: Control,
}

impl Cluster {
    fn answer(&mut self, me: u16, frame: Bytes) -> Vec<Bytes> {
        let request = Request::decode_all(frame).expect("the generator sends only requests");
        let leader = self.control.leader.load(Relaxed);
        if leader == me {
            let mut frames = Frames::default();
            self.store.answer(&request, &mut frames);
            return frames.take().collect();
        }
        let (Request::Write(batch) | Request::Read(batch)) = &request;
        let mut answers = AnswerBuilder::new();
        let refusal = Refusal::NotLeader(Some(NodeId(leader)));
        batch.bursts().for_each(|burst| answers.refuse(&burst, refusal));
        vec![answers.finish()]
    }
}

impl Serve for Cluster {
    fn take(&mut self, me: u16, arrival: Arrival, replicas: &mut Replicas) {
        if let Arrival::Client { from, frame } = arrival {
            self.answer(me, frame).iter().for_each(|answer| replicas.reply(me, from, answer));
        }
    }

    fn tick(&mut self, replicas: &mut Replicas) {
        let stopping = self.control.stopping.swap(NONE, Relaxed);
        if stopping != NONE {
            replicas.stop(stopping);
        }
    }
}

/// Runs the load against a cluster that replica 1 leads. `observe` may change that.
fn execute(load: &str, observe: fn(Moment, &Control)) -> Outcome {
    let control = Control { leader: Arc::new(AtomicU16::new(1)), stopping: Arc::new(AtomicU16::new(NONE)) };
    let spec = Spec { timeout: Duration::from_millis(500), ..spec(load) };
    virtually(async move || {
        let client = replicas::start(REPLICAS, Cluster { store: Store::default(), control: control.clone() });
        let target =
            Quic::start(client, vec![(0..REPLICAS).map(NodeId).collect()], 3, Reach::Near, false).unwrap();
        run(target, &spec, None, |moment, _| observe(moment, &control), pending()).await.unwrap()
    })
}

/// No read returns a value that was overwritten, by a write that ended, before the read began.
fn assert_reads_are_fresh(outcome: &Outcome) {
    let mut started = HashMap::new();
    let mut writes: BTreeMap<u32, Vec<(u64, u64, u64)>> = BTreeMap::new();
    for op in outcome.history.iter().filter(|op| op.kind == Kind::Put) {
        assert_eq!(op.end, End::Ok);
        started.insert(op.value, (op.sent_ns, op.completed_ns));
        writes.entry(op.key).or_default().push((op.sent_ns, op.completed_ns, op.value));
    }
    for read in outcome.history.iter().filter(|op| op.kind == Kind::Get && op.value != ABSENT) {
        let (sent_ns, completed_ns) = started[&read.value];
        assert!(sent_ns <= read.completed_ns, "a value was read before it was written");
        let overwritten =
            writes[&read.key].iter().any(|(sent, done, _)| *sent > completed_ns && *done < read.sent_ns);
        assert!(!overwritten, "{read:?} is stale");
    }
}

#[test]
fn connections_find_the_leader_and_all_operations_are_answered() {
    let outcome = execute("closed:32", |_, _| {});
    assert!(outcome.counters.redirects >= 2, "two of three connections start at followers");
    assert_eq!((outcome.counters.unknown, outcome.counters.errors, outcome.counters.malformed), (0, 0, 0));
    assert!(outcome.verified && outcome.recorder.total().completed > 100);
    assert_reads_are_fresh(&outcome);
}

#[test]
fn a_change_of_leader_loses_no_operation_and_repeats_none() {
    let outcome = execute("open:2000", |moment, control| match moment {
        Moment::MeasureStart => control.leader.store(2, Relaxed),
        Moment::MeasureEnd => control.leader.store(0, Relaxed),
        _ => {}
    });
    assert!(outcome.counters.redirects >= 8 && outcome.counters.retries > 0);
    assert_eq!((outcome.counters.unknown, outcome.counters.errors), (0, 0));
    let total = outcome.recorder.total();
    assert_eq!(total.answered, total.offered());
    assert!(outcome.verified);
    assert_reads_are_fresh(&outcome);
}

#[test]
fn a_connection_to_a_lost_replica_is_replaced_by_one_to_the_next() {
    let outcome = execute("open:1000", |moment, control| {
        if moment == Moment::MeasureStart {
            control.leader.store(0, Relaxed);
            control.stopping.store(1, Relaxed);
        }
    });
    assert!(outcome.counters.disconnects > 0);
    assert_eq!((outcome.counters.unknown, outcome.counters.errors), (0, 0));
    assert!(outcome.verified);
    assert_reads_are_fresh(&outcome);
}
