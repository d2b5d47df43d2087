//! Locks on real replicas: a run with its verdict, and a holder that is paused until its lease has ended.
//!
//! The holder is a separate process, so that SIGSTOP pauses it completely. It is this test program, started with the test `holder`.
//! Its clock continues during the pause. After SIGCONT it continues with the write that it was about to send.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Process, Stdio};
use std::time::Duration;

use laboratory::cluster::fleet::{CLIENT, Fleet, FleetSpec};
use laboratory::common::interrupt::Interrupt;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Batch, NodeId, Outcome, Request, Sequence, SessionId, Time, Wire};
use qlab_loadgen::clock::monotonic_ns;
use qlab_machines::MachineKind;
use qlab_machines::lock::{self, Command, Holder, LockId, Mode, OwnerId, Token};
use qlab_transport::{
    ClientEndpoint, ClientEvent, Fingerprint, Identity, LinkId, Options, ReplicaEntry, Roster, Socket,
};
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use crate::{ClusterDir, cluster, run};

const LOCK: LockId = LockId(1);
const TTL: Duration = Duration::from_millis(500);
const RENEWAL: Duration = Duration::from_millis(100);
/// A client that gets no answer within this time sends its request to the next replica.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// The environment variable with the path of the file that describes the cluster to the holder's process.
const CLUSTER: &str = "QLAB_TEST_CLUSTER";
/// Prefix of the holder's lines on standard output; other lines are from the test harness.
const LINE_PREFIX: &str = "holder: ";

/// The facts that a client's process needs.
#[derive(Serialize, Deserialize)]
struct Cluster {
    name: String,
    replicas: Vec<(Fingerprint, SocketAddr)>,
    identity: PathBuf,
    fenced: bool,
}

impl Cluster {
    fn endpoint(&self) -> ClientEndpoint {
        let identity = Identity::load(&self.identity).unwrap();
        let entries = (0..).map(NodeId).zip(&self.replicas);
        let entries = entries.map(|(node, (fingerprint, address))| ReplicaEntry {
            node,
            fingerprint: *fingerprint,
            address: *address,
        });
        let roster = Roster::new(self.name.clone(), entries.collect(), vec![identity.fingerprint()]).unwrap();
        let socket = Socket::bind(([127, 0, 0, 1], 0).into()).unwrap();
        ClientEndpoint::start(socket, identity, roster, Options::default()).unwrap()
    }
}

/// A client that sends one request at a time, to any replica that answers.
struct Client {
    endpoint: ClientEndpoint,
    replicas: u16,
    replica: u16,
    connection: Option<LinkId>,
    session: SessionId,
    next: Sequence,
}

/// Status, number and value of an answer.
type Answer = (u8, u64, Vec<u8>);

impl Client {
    fn open(cluster: &Cluster, number: u64) -> Self {
        let mut client = Self {
            endpoint: cluster.endpoint(),
            replicas: cluster.replicas.len() as u16,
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
            self.replica = (self.replica + 1) % self.replicas;
            pause(Duration::from_millis(20));
        }
        panic!("no replica answers {request:?}");
    }

    /// The answer; `None` if there is none in time, or if the replica refuses the request.
    fn attempt(&mut self, number: Sequence, request: &Request) -> Option<Answer> {
        let until = now() + ANSWER_TIMEOUT;
        match self.connection {
            Some(link) => self.endpoint.send(link, |sink| request.encode(sink)).ok()?,
            None => self.connection = Some(self.endpoint.dial(NodeId(self.replica)).unwrap()),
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

#[expect(clippy::disallowed_methods, reason = "leases end by time alone")]
fn pause(time: Duration) {
    std::thread::sleep(time);
}

fn now() -> Time {
    Time(monotonic_ns())
}

fn acquire(owner: OwnerId) -> Command<'static> {
    Command::Try { owner, lock: LOCK, mode: Mode::Exclusive }
}

fn store(fenced: bool, token: Token, value: &[u8]) -> Command<'_> {
    if fenced {
        Command::Write { register: LOCK, token, value }
    } else {
        Command::WriteUnfenced { register: LOCK, value }
    }
}

/// Takes the lock and reads the register. Renews its lease until a line arrives on standard input, then adds one to the register.
#[test]
#[ignore = "the tests below start it as a separate process"]
fn holder() {
    let Ok(path) = std::env::var(CLUSTER) else { return };
    let cluster: Cluster = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    hold(&cluster);
}

fn hold(cluster: &Cluster) {
    let mut client = Client::open(cluster, 2);
    let mut holder = Holder::new(TTL.as_nanos() as u64);
    holder.ask(client.next, now());
    let number = client.next;
    let (status, owner) = client.write(Command::Open { ttl_ns: TTL.as_nanos() as u64 });
    holder.hear(number, Outcome { status, number: owner }, now());
    let owner = OwnerId(owner);
    let (status, token) = client.write(acquire(owner));
    assert_eq!(status, lock::GRANTED);
    let value = client.read();
    // The last time that the holder checks its lease before it writes.
    assert!(holder.may_believe(now()));
    print_line(&format!("holds {token}"));
    let (line_received, received) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        std::io::stdin().read_line(&mut String::new()).unwrap();
        line_received.send(()).unwrap();
    });
    while received.recv_timeout(RENEWAL).is_err() {
        let number = client.next;
        holder.ask(number, now());
        let (status, _) = client.write(Command::Renew { owner });
        holder.hear(number, Outcome::of(status), now());
    }
    let (status, _) = client.write(store(cluster.fenced, Token(token), &(value + 1).to_le_bytes()));
    print_line(&format!("{} {}", status, holder.may_believe(now())));
}

fn print_line(what: &str) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "\n{LINE_PREFIX}{what}").unwrap();
    out.flush().unwrap();
}

/// A holder's process.
struct HolderProcess {
    child: Child,
    lines: std::io::Lines<BufReader<std::process::ChildStdout>>,
}

impl HolderProcess {
    fn start(cluster: &Path) -> Self {
        let mut child = Process::new(std::env::current_exe().unwrap())
            .args(["--exact", "locks::holder", "--ignored", "--nocapture"])
            .env(CLUSTER, cluster)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    /// The next line that it prints.
    fn next_line(&mut self) -> String {
        let line = self.lines.find_map(|line| Some(line.unwrap().strip_prefix(LINE_PREFIX)?.to_owned()));
        line.expect("the holder prints a line before it ends")
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.child.id().cast_signed()).unwrap(), signal).unwrap();
    }

    fn resume(&mut self) {
        self.child.stdin.take().unwrap().write_all(b"\n").unwrap();
        self.signal(Signal::CONT);
    }
}

impl Drop for HolderProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The result of a write by a holder whose lease has ended.
#[derive(Debug, PartialEq, Eq)]
struct StaleWrite {
    /// Status of the write.
    status: u8,
    /// Whether the holder still relied on its lease after the write.
    relies_on_lease: bool,
    /// Final value of the register: 1 after the stale holder's write, 10 after the write of the next holder.
    value: u64,
}

/// A holder reads the register and is paused until its lease has ended. The next holder takes the lock and adds 10. Then the first
/// holder continues, and writes the value that it had read plus 1.
fn write_after_lease(fenced: bool) -> StaleWrite {
    let dir = ClusterDir::new();
    let spec = FleetSpec { machine: MachineKind::Locks, ..cluster("raft", 3, &dir) };
    let fleet = Fleet::start(spec, &Interrupt::default()).unwrap();
    let roster = fleet.roster().unwrap();
    let cluster = Cluster {
        name: roster.cluster().to_owned(),
        replicas: roster.replicas().iter().map(|replica| (replica.fingerprint, replica.address)).collect(),
        identity: dir.path().join("client.key"),
        fenced,
    };
    fleet.client().save(&cluster.identity).unwrap();
    let path = dir.path().join("cluster.json");
    std::fs::write(&path, serde_json::to_vec(&cluster).unwrap()).unwrap();
    let result = take_over(&cluster, &path);
    fleet.stop().unwrap();
    result
}

fn take_over(cluster: &Cluster, path: &Path) -> StaleWrite {
    let mut client = Client::open(cluster, 1);
    let (status, owner) = client.write(Command::Open { ttl_ns: 60_000_000_000 });
    assert_eq!(status, lock::OPENED);
    let owner = OwnerId(owner);
    let mut holder = HolderProcess::start(path);
    let stale = holder.next_line();
    let stale: u64 = stale.strip_prefix("holds ").unwrap().parse().unwrap();
    // The holder keeps the lock as long as it renews its lease.
    pause(2 * TTL);
    assert_eq!(client.write(acquire(owner)).0, lock::TAKEN);
    holder.signal(Signal::STOP);
    let token = loop {
        pause(Duration::from_millis(20));
        if let (lock::GRANTED, token) = client.write(acquire(owner)) {
            break token;
        }
    };
    assert!(token > stale, "tokens only grow");
    let value = client.read() + 10;
    let (status, _) = client.write(store(cluster.fenced, Token(token), &value.to_le_bytes()));
    assert_eq!(status, lock::WRITTEN);
    holder.resume();
    let line = holder.next_line();
    let (status, relies_on_lease) = line.split_once(' ').unwrap();
    StaleWrite {
        status: status.parse().unwrap(),
        relies_on_lease: relies_on_lease.parse().unwrap(),
        value: client.read(),
    }
}

#[test]
fn writes_of_a_holder_whose_lease_has_ended_are_rejected_by_their_token() {
    assert_eq!(
        write_after_lease(true),
        StaleWrite { status: lock::FENCED, relies_on_lease: false, value: 10 }
    );
}

#[test]
fn without_tokens_a_holder_whose_lease_has_ended_overwrites_a_later_update() {
    assert_eq!(
        write_after_lease(false),
        StaleWrite { status: lock::WRITTEN, relies_on_lease: false, value: 1 }
    );
}

#[test]
fn a_run_with_locks_has_a_verdict_and_records_hand_overs_and_deaths() {
    let out = ClusterDir::new();
    let plan = out.path().join("locks.toml");
    let text = "name = \"small-locks\"\nwarmup = \"300ms\"\nmeasure = \"1500ms\"\n[[cell]]\nname = \"held\"\nmachine = \"locks\"\n\
                system = [\"raft\", \"multi-paxos\"]\nkeys = 4\nload = \"closed:16\"\nlease_ms = 100\nholder_dies_every = 50\n";
    std::fs::write(&plan, text).unwrap();
    let printed = run(plan.to_str().unwrap(), &out.path().join("results"));
    let cells = printed["cells"].as_array().unwrap();
    assert_eq!(cells.len(), 2);
    for cell in cells {
        assert_eq!(cell["verdict"], "exclusive", "{cell}");
        assert_eq!(cell["switches"]["machine"], "locks");
        assert!(cell["judged_ops"].as_u64().unwrap() > 50, "{cell}");
        assert!(cell["hand_off_ns"]["count"].as_u64().unwrap() > 10, "{cell}");
        // A third of its lease may have passed when a holder dies.
        assert!(cell["freed_ns"]["max"].as_u64().unwrap() > 60_000_000, "{cell}");
    }
}
