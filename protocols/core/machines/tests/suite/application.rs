//! What a host does for the lock service: it proposes ticks, and delays the answers of queries that wait.

use std::time::Duration;

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{Batch, Index, Outcome, Sequence, SessionId, Time};
use qlab_machines::answers::{Frames, NoClients};
use qlab_machines::lock::lease::TICK_INTERVAL;
use qlab_machines::lock::{self, Command, LockId, Mode, OwnerId, Token};
use qlab_machines::parked::{PARKED_MAX, PARKED_TIME_MAX};
use qlab_machines::{Application, MachineKind};
use strum::IntoEnumIterator;

const LOCK: LockId = LockId(7);
const FIRST: OwnerId = OwnerId(1);
const SECOND: OwnerId = OwnerId(2);

/// A replica that leads, with one client, whose next number is its own to count.
struct Host {
    application: Application,
    now: Time,
    index: Index,
    next: Sequence,
    frames: Frames,
}

impl Host {
    /// The answers since the last call: the number of each request, its status and its number.
    fn answers(&mut self) -> Vec<(u64, u8, u64)> {
        let mut taken = Vec::new();
        for frame in self.frames.take() {
            for answer in answers(&frame).map(Result::unwrap) {
                let numbers = answer.first.0..;
                match answer.body {
                    AnswerBody::Written(outcomes) => {
                        let outcomes = outcomes.iter().map(|outcome| (outcome.status, outcome.number));
                        taken.extend(numbers.zip(outcomes).map(|(n, (status, number))| (n, status, number)));
                    }
                    AnswerBody::Values(values) => {
                        taken.extend(numbers.zip(values.iter()).map(|(n, (status, value))| {
                            (n, status, value.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes)))
                        }))
                    }
                    other => panic!("{other:?}"),
                }
            }
        }
        taken
    }

    fn new() -> Self {
        let mut host = Self {
            application: Application::new(MachineKind::Locks, 0, SESSIONS_MAX),
            now: Time(1),
            index: Index::ZERO,
            next: Sequence(1),
            frames: Frames::default(),
        };
        host.apply(&Batch::of(SessionId(5), Sequence::ZERO, &[]));
        host.answers();
        host
    }

    fn apply(&mut self, batch: &Batch) {
        self.index = self.index.next();
        self.application.apply(self.index, batch, &mut self.frames);
        self.application.conclude(self.now, &mut self.frames);
    }

    fn batch(&mut self, command: Command<'_>) -> Batch {
        let number = self.next;
        self.next = number.next();
        Batch::of(SessionId(5), number, &[&command.to_bytes()])
    }

    fn run(&mut self, command: Command<'_>) -> Vec<(u64, u8, u64)> {
        let batch = self.batch(command);
        self.apply(&batch);
        self.answers()
    }

    fn query(&mut self, command: Command<'_>) -> Vec<(u64, u8, u64)> {
        let batch = self.batch(command);
        self.application.query(&batch, None, self.now, &mut self.frames);
        self.answers()
    }

    fn advance(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    fn ticks(&self) -> u64 {
        self.application.locks().expect("the application is the lock service").ticks()
    }
}

/// Two owners, the first of which holds the lock that the second waits for.
fn contended() -> Host {
    let mut host = Host::new();
    for (number, owner) in [(1, FIRST), (2, SECOND)] {
        assert_eq!(host.run(Command::Open { ttl_ns: 100_000_000 }), [(number, lock::OPENED, owner.0)]);
    }
    let acquire = |owner| Command::Acquire { owner, lock: LOCK, mode: Mode::Exclusive };
    assert_eq!(host.run(acquire(FIRST)), [(3, lock::GRANTED, 1)]);
    assert_eq!(host.run(acquire(SECOND)), [(4, lock::QUEUED, 0)]);
    host
}

#[test]
fn only_ticks_of_replicas_advance_service_time_and_each_tick_counts_once() {
    let mut host = Host::new();
    host.advance(TICK_INTERVAL);
    assert_eq!(host.application.propose(host.now), None, "no lease depends on time");
    assert_eq!(host.application.deadline(), None);
    host.run(Command::Open { ttl_ns: 100_000_000 });
    let from_client = host.run(Command::Tick { after: 0, elapsed_ns: 1_000_000 });
    assert_eq!((from_client, host.ticks()), (vec![(2, Outcome::MALFORMED, 0)], 0));
    let (one, other) =
        (host.application.propose(host.now).unwrap(), host.application.clone().propose(host.now));
    assert_eq!(other, None, "a proposed tick is not proposed again at once");
    host.apply(&one);
    host.apply(&one);
    assert_eq!(host.ticks(), 1);
    host.advance(TICK_INTERVAL - Duration::from_nanos(1));
    assert_eq!(host.application.propose(host.now), None);
    host.advance(Duration::from_nanos(1));
    assert_eq!(host.application.deadline(), Some(host.now));
    let lost = host.application.propose(host.now).unwrap();
    host.advance(TICK_INTERVAL);
    let again = host.application.propose(host.now).unwrap();
    host.apply(&again);
    host.apply(&lost);
    assert_eq!(host.ticks(), 2, "of two successors of the same tick, only one counts");
}

#[test]
fn a_wait_query_is_answered_when_the_lock_is_granted() {
    let mut host = contended();
    let wait = Command::Wait { owner: SECOND, lock: LOCK };
    assert_eq!(host.query(wait), []);
    assert_eq!(host.query(Command::Wait { owner: FIRST, lock: LOCK }), [(6, lock::GRANTED, 1)]);
    host.advance(Duration::from_millis(1));
    assert_eq!(host.run(Command::Renew { owner: FIRST }), [(7, lock::RENEWED, 0)]);
    let release = Command::Release { owner: FIRST, lock: LOCK, token: Token(1) };
    assert_eq!(host.run(release), [(8, lock::RELEASED, 0), (5, lock::GRANTED, 2)]);
    host.apply(&Batch::default());
    assert_eq!(host.answers(), [], "each query is answered once");
}

#[test]
fn a_wait_query_is_answered_after_the_maximum_time_even_if_the_claim_still_waits() {
    let mut host = contended();
    assert_eq!(host.query(Command::Wait { owner: SECOND, lock: LOCK }), []);
    host.advance(PARKED_TIME_MAX - Duration::from_nanos(1));
    host.application.conclude(host.now, &mut host.frames);
    assert_eq!(host.answers(), []);
    host.advance(Duration::from_nanos(1));
    host.application.conclude(host.now, &mut host.frames);
    assert_eq!(host.answers(), [(5, lock::QUEUED, 0)]);
}

#[test]
fn a_client_with_too_many_queries_does_not_displace_the_query_of_another() {
    const BATCHES: usize = 2;
    const QUERIES: usize = 40_000;
    let mut host = contended();
    assert_eq!(host.query(Command::Wait { owner: SECOND, lock: LOCK }), []);
    let wait = Command::Wait { owner: SECOND, lock: LOCK }.to_bytes();
    for batch in 0..BATCHES {
        let first = Sequence((1_000 + batch * QUERIES) as u64);
        let batch = Batch::of(SessionId::owned(2, 1), first, &vec![&wait[..]; QUERIES]);
        host.application.query(&batch, None, host.now, &mut host.frames);
    }
    let answered = host.answers();
    assert_eq!(answered.len(), BATCHES * QUERIES + 1 - PARKED_MAX);
    assert!(
        answered.iter().all(|(number, ..)| *number >= 1_000),
        "the query of the other client still waits"
    );
}

#[test]
fn a_waiting_owner_gets_the_lock_when_the_lease_of_the_holder_ends() {
    let mut host = contended();
    let mut waited = Duration::ZERO;
    while host.application.locks().unwrap().lock(LOCK).unwrap().holders()[0].owner == FIRST {
        host.run(Command::Renew { owner: SECOND });
        host.advance(TICK_INTERVAL);
        waited += TICK_INTERVAL;
        let tick = host.application.propose(host.now).unwrap();
        host.apply(&tick);
        assert!(waited < Duration::from_secs(1), "the lease of the holder does not end");
    }
    assert!(waited > Duration::from_millis(100));
}

#[test]
fn another_replica_restores_a_snapshot_with_its_service_time() {
    let mut host = contended();
    host.advance(TICK_INTERVAL);
    let tick = host.application.propose(host.now).unwrap();
    host.apply(&tick);
    let mut copy = Application::new(MachineKind::Locks, 0, SESSIONS_MAX);
    copy.restore(host.index, host.application.capture()).unwrap();
    copy.conclude(host.now, &mut NoClients);
    assert_eq!((copy.chain(), copy.capture()), (host.application.chain(), host.application.capture()));
    assert_eq!(copy.deadline(), Some(host.now + TICK_INTERVAL));
    assert!(copy.kv().is_none() && copy.restore(Index(1), copy.capture()).is_err());
}

#[test]
fn state_machines_are_parsed_from_their_names_and_unknown_names_are_refused() {
    for kind in MachineKind::iter() {
        assert_eq!(kind.to_string().parse(), Ok(kind));
    }
    let refused = "lock".parse::<MachineKind>().unwrap_err().to_string();
    assert_eq!(refused, "there is no state machine \"lock\"; choose kv or locks");
}
