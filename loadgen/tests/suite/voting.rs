//! Whole runs over QUIC against four replicas, one of which may send wrong answers, be silent or vanish. Instead of a
//! protocol there is one lock: all replicas execute the requests that the primary receives at once, in one order.

use std::collections::{HashMap, HashSet};
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::client::{AnswerBody, AnswerBuilder, answers, split_request};
use qlab_kernel::{NodeId, Outcome as Written, Refusal, Request, SessionId, Time};
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::run::{Moment, Outcome, Spec, run};
use qlab_loadgen::targets::Reach;
use qlab_loadgen::targets::memory::{Engine, Store};
use qlab_loadgen::targets::voting::Voting;
use qlab_machines::answers::Frames;
use qlab_parts::Votes;
use qlab_parts::votes::introduction::Introduction;
use qlab_parts::votes::withholding::{Delivery, Withheld};
use qlab_transport::{Arrival, LinkId};

use crate::replicas::{self, Replicas, Serve};
use crate::virtually;

const REPLICAS: u16 = 4;
const MATCHING: usize = 2;
/// Time after which the backups replace a primary that does not execute requests.
const VIEW_TIMEOUT: Duration = Duration::from_millis(40);
/// Each of two connections then ends more often than the client's timeout.
const CLOSING_INTERVAL: Duration = Duration::from_millis(35);

#[derive(Default)]
struct Replica {
    store: Store,
    /// Connections of clients, in order of arrival.
    connections: Vec<LinkId>,
    /// The connection over which each session sent its last request.
    routes: HashMap<SessionId, LinkId>,
    withheld: HashMap<LinkId, Withheld>,
}

#[derive(Default)]
struct State {
    replicas: Vec<Replica>,
    primary: u16,
    /// Whether the primary executes no requests.
    is_silent: bool,
    /// When the backups replace the primary.
    view_ends_ns: Option<u64>,
    /// When the primary next closes a connection, while it is replica 1.
    closes_at_ns: Option<u64>,
    /// The replica that sends wrong answers.
    byzantine: Option<u16>,
    /// Number of requests that backups received.
    backups_asked: u64,
    requests: u64,
    /// The sessions of all executed requests, and those that a backup has received.
    executed: HashSet<SessionId>,
    introduced: HashSet<SessionId>,
    /// A replica that is to stop.
    stopping: Option<u16>,
    chooses_responders: bool,
    /// A replica that gives no results.
    mute: Option<u16>,
    /// Frames with results that were sent at once.
    answers: u64,
}

/// The replicas. The test shares their state.
#[derive(Clone)]
struct Cluster(Arc<Mutex<State>>);

/// Stands for a client's authenticator.
fn prove(request: &Request) -> Bytes {
    let (Request::Write(batch) | Request::Read(batch)) = request;
    let sum = batch.bytes().iter().fold(0_u64, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into()));
    Bytes::copy_from_slice(&sum.to_le_bytes())
}

impl Serve for Cluster {
    fn take(&mut self, me: u16, arrival: Arrival, replicas: &mut Replicas) {
        self.0.lock().unwrap().take(me, arrival, replicas);
    }

    fn tick(&mut self, replicas: &mut Replicas) {
        let mut state = self.0.lock().unwrap();
        if state.view_ends_ns.is_some_and(|at_ns| at_ns <= monotonic_ns()) {
            state.change_view(replicas);
        }
        if state.primary == 1 && state.closes_at_ns.is_some_and(|at_ns| at_ns <= monotonic_ns()) {
            state.close_oldest_connection(replicas);
        }
        let stopping = state.stopping.take();
        // Other threads of the model run while a replica stops.
        drop(state);
        stopping.into_iter().for_each(|me| replicas.stop(me));
    }
}

impl State {
    fn take(&mut self, me: u16, arrival: Arrival, replicas: &mut Replicas) {
        let replica = &mut self.replicas[usize::from(me)];
        match arrival {
            Arrival::ClientUp { client, .. } => replica.connections.push(client),
            Arrival::ClientDown(client) => {
                replica.connections.retain(|other| *other != client);
                replica.routes.retain(|_, other| *other != client);
            }
            Arrival::Client { from, frame } if let Some(delivery) = Delivery::of_frame(&frame) => {
                match delivery {
                    Delivery::Withhold => _ = replica.withheld.entry(from).or_default(),
                    Delivery::Send => {
                        let kept = replica.withheld.remove(&from).unwrap_or_default();
                        kept.into_frames().for_each(|frame| replicas.reply(me, from, &frame));
                    }
                }
            }
            Arrival::Client { from, frame }
                if let Some(Introduction(session)) = Introduction::of_frame(&frame) =>
            {
                replica.routes.insert(session, from);
                self.introduced.insert(session);
            }
            // A subscription.
            Arrival::Client { from, frame } if frame.is_empty() => {
                replicas.reply(me, from, &moved(Some(self.primary)))
            }
            Arrival::Client { from, frame } => {
                let (request, proof) = split_request(frame).expect("the generator sends only requests");
                assert_eq!(proof, prove(&request), "the proof does not belong to the request");
                let (Request::Write(batch) | Request::Read(batch)) = &request;
                replica.routes.extend(batch.bursts().map(|burst| (burst.session, from)));
                self.requests += 1;
                if me != self.primary {
                    self.relay(me, from, &request, replicas);
                }
                if !self.is_silent {
                    self.execute(&request, replicas);
                }
            }
            _ => {}
        }
    }

    /// A backup refuses the request and names the primary. It starts a view change if the primary is silent.
    fn relay(&mut self, me: u16, from: LinkId, request: &Request, replicas: &mut Replicas) {
        self.backups_asked += 1;
        let (Request::Write(batch) | Request::Read(batch)) = request;
        self.introduced.extend(batch.bursts().map(|burst| burst.session));
        let mut refused = AnswerBuilder::new();
        let primary = Refusal::NotLeader(Some(NodeId(self.primary)));
        batch.bursts().for_each(|burst| refused.refuse(&burst, primary));
        replicas.reply(me, from, &refused.finish());
        if self.is_silent {
            self.view_ends_ns.get_or_insert(monotonic_ns() + VIEW_TIMEOUT.as_nanos() as u64);
        }
    }

    /// Frames over the other connections show that the primary still runs. They are many, so the client reads some after the end.
    fn close_oldest_connection(&mut self, replicas: &mut Replicas) {
        self.closes_at_ns = Some(monotonic_ns() + CLOSING_INTERVAL.as_nanos() as u64);
        let replica = &mut self.replicas[usize::from(self.primary)];
        let oldest = replica.connections.remove(0);
        replica.routes.retain(|_, client| *client != oldest);
        let frame = moved(None);
        for client in &replica.connections {
            (0..2_000).for_each(|_| replicas.reply(self.primary, *client, &frame));
        }
        replicas.close(self.primary, oldest);
    }

    fn change_view(&mut self, replicas: &mut Replicas) {
        self.primary = (self.primary + 1) % REPLICAS;
        (self.is_silent, self.view_ends_ns) = (false, None);
        for me in 0..REPLICAS {
            let frame = moved(Some(self.primary));
            for client in &self.replicas[usize::from(me)].connections {
                replicas.reply(me, *client, &frame);
            }
        }
    }

    fn execute(&mut self, request: &Request, replicas: &mut Replicas) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let session = batch.bursts().next().expect("no request is empty").session;
        self.executed.insert(session);
        for me in 0..REPLICAS {
            let mut frames = Frames::default();
            let replica = &mut self.replicas[usize::from(me)];
            replica.store.answer(request, &mut frames);
            let route = replica.routes.get(&session).or(replica.connections.last()).copied();
            for frame in frames.take() {
                let frame = if self.byzantine == Some(me) { alter(&frame) } else { frame };
                let Some(client) = route.filter(|_| self.mute != Some(me)) else { continue };
                if let Some(withheld) = replica.withheld.get_mut(&client) {
                    withheld.push(Time(monotonic_ns()), frame);
                } else {
                    self.answers += 1;
                    replicas.reply(me, client, &frame);
                }
            }
        }
    }
}

fn moved(primary: Option<u16>) -> Bytes {
    let mut moved = AnswerBuilder::new();
    moved.moved(primary.map(NodeId));
    moved.finish()
}

/// A frame with a wrong answer to every command, and with a wrong leader.
fn alter(frame: &[u8]) -> Bytes {
    let mut altered = AnswerBuilder::new();
    altered.moved(Some(NodeId(3)));
    for answer in answers(frame).map(Result::unwrap) {
        match answer.body {
            AnswerBody::Written(outcomes) => {
                altered.begin_written(answer.session, answer.first, answer.index);
                outcomes.iter().for_each(|_| altered.push_outcome(Written::of(Written::EXPIRED)));
            }
            AnswerBody::Values(values) => {
                altered.begin_values(answer.session, answer.first, answer.index);
                values.iter().for_each(|(status, value)| altered.push_value(status, &vec![7; value.len()]));
            }
            _ => {}
        }
    }
    altered.finish()
}

fn spec(load: &str) -> Spec {
    Spec { timeout: Duration::from_millis(100), ..crate::spec(load) }
}

/// Runs the load against a cluster whose primary is replica 1. Returns the state at the end.
fn execute(spec: Spec, prepare: fn(&mut State), observe: fn(Moment, &mut State)) -> (Outcome, State) {
    let replicas = (0..REPLICAS).map(|_| Replica::default()).collect();
    let mut state = State { replicas, primary: 1, ..State::default() };
    prepare(&mut state);
    let cluster = Cluster(Arc::new(Mutex::new(state)));
    virtually(async move || {
        let client = replicas::start(REPLICAS, cluster.clone());
        let votes = Votes::new(REPLICAS.into(), MATCHING);
        let mut target = Voting::start(client, vec![(votes, prove)], 2, Reach::Near).unwrap();
        if cluster.0.lock().unwrap().chooses_responders {
            target.choose_responders();
        }
        let observe = |moment, _| observe(moment, &mut cluster.0.lock().unwrap());
        let outcome = run(target, &spec, None, observe, pending()).await.unwrap();
        (outcome, std::mem::take(&mut *cluster.0.lock().unwrap()))
    })
}

fn assert_successful(outcome: &Outcome) {
    let counters = &outcome.counters;
    assert_eq!(
        (counters.unknown, counters.errors, counters.malformed, counters.foreign, counters.expired),
        (0, 0, 0, 0, 0)
    );
    assert!(outcome.verified && outcome.recorder.total().completed > 100);
}

#[test]
fn wrong_answers_of_a_backup_are_ignored_and_only_the_primary_gets_requests() {
    let (outcome, state) = execute(spec("closed:32"), |state| state.byzantine = Some(2), |_, _| {});
    assert_successful(&outcome);
    assert_eq!((outcome.counters.redirects, outcome.counters.timeouts), (0, 0));
    assert_eq!(state.introduced, state.executed, "backups cannot tell which generator has a session");
    assert!(state.requests > 10 * state.backups_asked, "backups received other requests, too");
}

#[test]
fn wrong_answers_of_the_primary_are_ignored() {
    assert_successful(&execute(spec("open:2000"), |state| state.byzantine = Some(1), |_, _| {}).0);
}

#[test]
fn requests_to_a_silent_primary_go_to_all_replicas_and_then_to_the_next_primary() {
    let (outcome, _) = execute(
        spec("open:2000"),
        |_| {},
        |moment, state| match moment {
            Moment::MeasureStart => state.is_silent = true,
            Moment::MeasureEnd => assert_eq!(state.primary, 2, "the silent primary was not replaced"),
            _ => {}
        },
    );
    assert_successful(&outcome);
    assert!(outcome.counters.timeouts > 0 && outcome.counters.redirects >= 2);
    assert_eq!(outcome.counters.disconnects, 0);
}

#[test]
fn a_silent_primary_that_closes_its_connections_in_turn_is_replaced() {
    let (outcome, _) = execute(
        spec("open:2000"),
        |_| {},
        |moment, state| match moment {
            Moment::MeasureStart => (state.is_silent, state.closes_at_ns) = (true, Some(0)),
            Moment::MeasureEnd => assert_eq!(state.primary, 2, "the silent primary was not replaced"),
            _ => {}
        },
    );
    assert_successful(&outcome);
}

#[test]
fn connections_that_are_replaced_while_the_primary_answers_cause_no_timeout() {
    let (outcome, _) = execute(
        spec("open:2000"),
        |_| {},
        |moment, state| {
            if moment == Moment::MeasureStart {
                state.closes_at_ns = Some(0);
            }
        },
    );
    assert_successful(&outcome);
    let counters = outcome.counters;
    assert!(counters.redirects > 10 && counters.timeouts == 0 && counters.retries < 100, "{counters:?}");
}

#[test]
fn the_loss_of_a_primary_disconnects_no_client() {
    let (outcome, state) = execute(
        spec("open:1000"),
        |_| {},
        |moment, state| {
            if moment == Moment::MeasureStart {
                (state.is_silent, state.stopping) = (true, Some(1));
            }
        },
    );
    assert_successful(&outcome);
    assert_eq!(outcome.counters.disconnects, 0);
    assert_eq!(state.primary, 2);
}

#[test]
fn a_run_can_start_with_three_of_four_replicas() {
    assert_successful(&execute(spec("closed:8"), |state| state.stopping = Some(3), |_, _| {}).0);
}

impl State {
    fn responding_backup(&self) -> Option<u16> {
        let responders =
            Vec::from_iter((0..REPLICAS).filter(|me| self.replicas[usize::from(*me)].withheld.is_empty()));
        assert!(responders.len() == MATCHING && responders.contains(&self.primary), "{responders:?}");
        responders.into_iter().find(|me| *me != self.primary)
    }
}

#[test]
fn a_busy_client_gets_fewer_answers_and_repeats_no_request_if_a_responder_falls_silent_or_stops() {
    let faults: [fn(Moment, &mut State); 2] = [
        |moment, state| {
            if moment == Moment::MeasureStart {
                state.mute = state.responding_backup();
            }
        },
        |moment, state| {
            if moment == Moment::MeasureStart {
                state.stopping = state.responding_backup();
                state.mute = state.stopping;
            }
        },
    ];
    for fault in faults {
        let (outcome, state) = execute(spec("open:12000"), |state| state.chooses_responders = true, fault);
        assert_successful(&outcome);
        assert_eq!((outcome.counters.retries, outcome.counters.timeouts), (0, 0));
        assert!(
            2 * state.answers < 5 * state.requests,
            "{} answers to {} requests",
            state.answers,
            state.requests
        );
    }
}
