//! Locks on real replicas: a run with its verdict, and a holder that pauses until its lease has ended.

use std::time::Duration;

use laboratory::cluster::Cluster;
use laboratory::cluster::fleet::{CLIENT, Fleet, FleetSpec};
use laboratory::common::clock::wait;
use laboratory::common::interrupt::Interrupt;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Batch, NodeId, Outcome, Request, Sequence, SessionId, Time, Wire};
use qlab_loadgen::clock::monotonic_ns;
use qlab_machines::MachineKind;
use qlab_machines::lock::{self, Command, Holder, LockId, Mode, OwnerId, Token};
use qlab_transport::{ClientEndpoint, ClientEvent, LinkId};

use crate::predict::{FAST, predict};
use crate::sessions::endpoint;
use crate::{cells, cluster, run, temp_dir, wait_until};

const LOCK: LockId = LockId(1);
const REPLICAS: u16 = 3;
const RENEWAL: Duration = Duration::from_millis(100);
/// A client that gets no answer within this time sends its request to the next replica.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);

/// A client that sends one request at a time, to any replica that answers.
struct Client {
    endpoint: ClientEndpoint,
    replica: u16,
    connection: Option<LinkId>,
    session: SessionId,
    next: Sequence,
}

/// Status, number and value of an answer.
type Answer = (u8, u64, Vec<u8>);

impl Client {
    fn open(fleet: &Fleet, number: u64) -> Self {
        let mut client = Self {
            endpoint: endpoint(fleet),
            replica: 0,
            connection: None,
            session: SessionId::owned(CLIENT, number),
            next: Sequence(1),
        };
        let opening = Batch::of(client.session, Sequence::ZERO, &[]);
        let (status, ..) = client.send(Sequence::ZERO, Request::Write(opening));
        assert_eq!(status, Outcome::OPENED);
        client
    }

    fn write(&mut self, command: Command<'_>) -> (u8, u64) {
        let (number, batch) = self.batch(command);
        let (status, value, _) = self.send(number, Request::Write(batch));
        (status, value)
    }

    /// The value of the register as a number; 0 if it was never written.
    fn read(&mut self) -> u64 {
        let (number, batch) = self.batch(Command::Read { register: LOCK });
        let (_, _, bytes) = self.send(number, Request::Read(batch));
        bytes.get(8..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }

    fn batch(&mut self, command: Command<'_>) -> (Sequence, Batch) {
        let number = self.next;
        self.next = number.next();
        (number, Batch::of(self.session, number, &[&command.to_bytes()]))
    }

    fn send(&mut self, number: Sequence, request: Request) -> Answer {
        for _ in 0..100 {
            if let Some(answered) = self.attempt(number, &request) {
                return answered;
            }
            self.connection.take().into_iter().for_each(|link| self.endpoint.hang_up(link));
            self.replica = (self.replica + 1) % REPLICAS;
            wait(Duration::from_millis(20));
        }
        panic!("no replica answers {request:?}");
    }

    /// The answer; `None` if there is none in time, or if the replica refuses the request.
    fn attempt(&mut self, number: Sequence, request: &Request) -> Option<Answer> {
        let until = now() + ANSWER_TIMEOUT;
        match self.connection {
            Some(link) => self.endpoint.send(link, |sink| request.encode(sink)).ok()?,
            None => self.connection = Some(self.endpoint.dial(0, NodeId(self.replica)).unwrap()),
        }
        let mut events = Vec::new();
        while now() < until {
            self.endpoint.flush();
            self.endpoint.wait(None, until.since(now()));
            self.endpoint.receive(&mut events);
            for event in events.drain(..) {
                match event {
                    ClientEvent::Up(link) => self.endpoint.send(link, |sink| request.encode(sink)).unwrap(),
                    ClientEvent::Down { .. } => return None,
                    ClientEvent::Frame { frame, .. } => {
                        let answer = answers(&frame)
                            .map(Result::unwrap)
                            .find(|answer| answer.session == self.session && answer.first == number);
                        if let Some(answer) = answer {
                            return answered(&answer.body);
                        }
                    }
                }
            }
        }
        None
    }
}

fn answered(body: &AnswerBody<'_>) -> Option<Answer> {
    match body {
        AnswerBody::Written(outcomes) => {
            let outcome = outcomes.iter().next()?;
            Some((outcome.status, outcome.number, Vec::new()))
        }
        AnswerBody::Values(values) => values.iter().next().map(|(status, value)| (status, 0, value.to_vec())),
        AnswerBody::Refused(_) | AnswerBody::Moved(_) => None,
    }
}

fn now() -> Time {
    Time(monotonic_ns())
}

/// A client that knows how long it may rely on its lease.
struct Owner {
    client: Client,
    id: OwnerId,
    lease: Holder,
}

impl Owner {
    fn open(fleet: &Fleet, session: u64, ttl: Duration) -> Self {
        let (client, ttl_ns) = (Client::open(fleet, session), ttl.as_nanos() as u64);
        let mut owner = Self { client, id: OwnerId(0), lease: Holder::new(ttl_ns) };
        let opened = owner.extend(Command::Open { ttl_ns });
        assert_eq!(opened.status, lock::OPENED);
        Self { id: OwnerId(opened.number), ..owner }
    }

    fn extend(&mut self, command: Command<'_>) -> Outcome {
        let sequence = self.client.next;
        self.lease.ask(sequence, now());
        let (status, number) = self.client.write(command);
        self.lease.hear(sequence, Outcome { status, number }, now());
        Outcome { status, number }
    }

    fn acquire(&mut self) -> (u8, u64) {
        self.client.write(Command::Try { owner: self.id, lock: LOCK, mode: Mode::Exclusive })
    }
}

/// A holder renews its lease, and then pauses. The next holder writes 10. Then the first one continues, and writes 1.
///
/// Returns false if the lease ended before the pause, because the host machine stood still.
fn writes_after_its_lease(ttl: Duration) -> bool {
    let dir = temp_dir();
    let spec = FleetSpec { machine: MachineKind::Locks, ..cluster("raft", REPLICAS, &dir) };
    let fleet = Fleet::start(spec, &Interrupt::default()).unwrap();
    let (mut next, mut first) =
        (Owner::open(&fleet, 1, Duration::from_secs(60)), Owner::open(&fleet, 2, ttl));
    let ((granted, stale), until) = (first.acquire(), now() + 2 * ttl);
    while now() < until {
        wait(RENEWAL);
        first.extend(Command::Renew { owner: first.id });
    }
    let mut attempt = next.acquire();
    if !first.lease.may_believe(now()) {
        return false;
    }
    assert_eq!([granted, attempt.0], [lock::GRANTED, lock::TAKEN], "a holder that renews keeps the lock");

    wait_until("the end of the lease", || {
        attempt = next.acquire();
        attempt.0 == lock::GRANTED
    });
    assert!(attempt.1 > stale && !first.lease.may_believe(now()));
    let [one, ten] = [1, 10].map(u64::to_le_bytes);
    let fenced = |token, value| Command::Write { register: LOCK, token: Token(token), value };
    assert_eq!(next.client.write(fenced(attempt.1, &ten)).0, lock::WRITTEN);
    assert_eq!((first.client.write(fenced(stale, &one)).0, next.client.read()), (lock::FENCED, 10));
    let unfenced = Command::WriteUnfenced { register: LOCK, value: &one };
    assert_eq!((first.client.write(unfenced).0, next.client.read()), (lock::WRITTEN, 1));
    fleet.stop().unwrap();
    true
}

#[test]
fn only_a_token_keeps_a_holder_whose_lease_has_ended_from_overwriting_a_later_update() {
    assert!([500, 2_000, 8_000].map(Duration::from_millis).into_iter().any(writes_after_its_lease));
}

#[test]
fn a_run_with_locks_has_a_verdict_and_records_hand_overs_and_deaths() {
    let out = temp_dir();
    let plan = out.path().join("locks.toml");
    let text = "name = \"small-locks\"\nwarmup = \"300ms\"\nmeasure = \"1500ms\"\n[[cell]]\nname = \"held\"\nmachine = \"locks\"\n\
                system = [\"raft\", \"multi-paxos\"]\nkeys = 4\nload = \"closed:16\"\nlease_ms = 100\nholder_dies_every = 50\n";
    std::fs::write(&plan, text).unwrap();
    let printed = run(plan.to_str().unwrap(), &out.path().join("results"));
    let predicted = predict(&format!("{FAST}round_trip = '2ms'"), plan.to_str().unwrap());
    assert_eq!([cells(&printed).len(), predicted.len()], [2; 2]);
    for cell in cells(&printed).iter().chain(&predicted) {
        assert!(cell["verdict"] == "exclusive" && cell["switches"]["machine"] == "locks", "{cell}");
    }
    for cell in predicted {
        assert!(cell["judged_ops"].as_u64().unwrap() > 50, "{cell}");
        assert!(cell["hand_off_ns"]["count"].as_u64().unwrap() > 10, "{cell}");
        // A third of its lease may have passed when a holder dies.
        assert!(cell["freed_ns"]["max"].as_u64().unwrap() > 60_000_000, "{cell}");
    }
}

#[test]
fn a_load_that_tries_its_locks_counts_the_failures() {
    let flags = "--system raft --machine locks --acquire queue,try --keys 1 --load closed:16 --warmup 0s --measure 500ms";
    let [queueing, trying] = &predict(FAST, flags)[..] else { panic!("two rows are expected") };
    assert_eq!([&queueing["verdict"], &trying["verdict"]], ["exclusive"; 2]);
    assert!(queueing["counters"]["failed_tries"].is_null(), "{queueing}");
    let [failed, granted] =
        [&trying["counters"]["failed_tries"], &trying["judged_ops"]].map(|it| it.as_u64().unwrap());
    assert!(granted > 0 && failed > granted, "{trying}");
}

#[test]
fn no_timer_runs_while_a_cluster_stands_still_and_leases_go_on_afterwards() {
    let (dir, ttl) = (temp_dir(), Duration::from_secs(3));
    let spec = FleetSpec { machine: MachineKind::Locks, ..cluster("raft", REPLICAS, &dir) };
    let mut fleet = Fleet::start(spec, &Interrupt::default()).unwrap();
    let mut next = Owner::open(&fleet, 1, Duration::from_secs(600));
    assert_eq!(Owner::open(&fleet, 2, ttl).acquire().0, lock::GRANTED);

    fleet.stand_still().unwrap();
    let mut sent = || fleet.statuses().unwrap()[0].iter().map(|it| it.transport.peer_frames_out).sum::<u64>();
    // A tick may have been under way.
    wait_until("a pause without any message", || {
        let before = sent();
        wait(ttl);
        sent() == before
    });
    fleet.resume().unwrap();
    // If each tick had to wait as long as the pause, this would take minutes.
    wait_until("the end of the lease", || next.acquire().0 == lock::GRANTED);
    fleet.stop().unwrap();
}
