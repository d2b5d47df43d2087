//! Scenarios with a few owners and locks.

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{BatchBuilder, Outcome, Sequence, SessionId, Time};
use qlab_machines::answers::Frames;
use qlab_machines::lock::lease::{CLOCK_DRIFT_PPM_MAX, TICK_NS_MAX, TTL_NS_MIN};
use qlab_machines::lock::register::{REGISTER_BYTES_MAX, REGISTERS_MAX};
use qlab_machines::lock::{
    self, ABORTED, CLAIMS_MAX, Command, Holder, LOCKS_MAX, LockId, Locks, Mode, OWNERS_MAX, OwnerId, Policy,
    Token, WAITERS_MAX,
};
use qlab_machines::{Machine, Service};

const TTL_NS: u64 = 10_000_000;
const ALICE: OwnerId = OwnerId(1);
const BOB: OwnerId = OwnerId(2);
const CAROL: OwnerId = OwnerId(3);
const A: LockId = LockId(10);
const B: LockId = LockId(11);

fn run(locks: &mut Locks, command: Command<'_>) -> (u8, u64) {
    let Outcome { status, number } = locks.apply(&command.to_bytes());
    (status, number)
}

fn wait(locks: &Locks, owner: OwnerId, lock: LockId) -> (u8, u64) {
    let value = locks.query(&Command::Wait { owner, lock }.to_bytes());
    (value.status, value.bytes.first_chunk().map_or(0, |number| u64::from_le_bytes(*number)))
}

fn acquire(owner: OwnerId, lock: LockId) -> Command<'static> {
    Command::Acquire { owner, lock, mode: Mode::Exclusive }
}

fn share(owner: OwnerId, lock: LockId) -> Command<'static> {
    Command::Acquire { owner, lock, mode: Mode::Shared }
}

fn tick(locks: &mut Locks, elapsed_ns: u64) {
    let tick = Command::Tick { after: locks.ticks(), elapsed_ns };
    assert_eq!(run(locks, tick), (lock::TICKED, locks.ticks()));
}

/// A service with Alice, Bob and Carol, the oldest first.
fn opened(policy: Policy) -> Locks {
    let mut locks = Locks::default();
    assert_eq!(run(&mut locks, Command::Policy(policy)), (lock::SET, 0));
    for owner in [ALICE, BOB, CAROL] {
        assert_eq!(run(&mut locks, Command::Open { ttl_ns: TTL_NS }), (lock::OPENED, owner.0));
    }
    locks
}

/// Alice and Bob each hold one lock, and Alice requests Bob's.
fn half_of_a_deadlock(policy: Policy) -> Locks {
    let mut locks = opened(policy);
    assert_eq!(run(&mut locks, acquire(ALICE, A)), (lock::GRANTED, 1));
    assert_eq!(run(&mut locks, acquire(BOB, B)), (lock::GRANTED, 2));
    run(&mut locks, acquire(ALICE, B));
    locks
}

/// Alice adds one to a counter under a lock, but is paused between reading and writing for longer than her lease. Meanwhile Bob
/// also adds one. Returns the outcomes of both writes, and the final counter.
fn two_increments(fenced: bool) -> ([u8; 2], u8) {
    let mut locks = opened(Policy::Detect);
    let mut holder = Holder::new(TTL_NS);
    holder.ask(Sequence(1), Time(0));
    holder.hear(Sequence(1), Outcome::of(lock::RENEWED), Time(1_000));
    let counter =
        |locks: &Locks| locks.register(A).and_then(|register| register.value.first().copied()).unwrap_or(0);
    let write = |locks: &mut Locks, token, value: &[u8]| {
        let fenced_write = Command::Write { register: A, token: Token(token), value };
        let command = if fenced { fenced_write } else { Command::WriteUnfenced { register: A, value } };
        run(locks, command).0
    };

    let (_, alice_token) = run(&mut locks, acquire(ALICE, A));
    let alice_read = counter(&locks);
    assert!(holder.may_believe(Time(2_000)), "Alice checks her lease, and is then paused");

    assert_eq!(run(&mut locks, acquire(BOB, A)), (lock::QUEUED, 0));
    tick(&mut locks, 1);
    for _ in 0..11 {
        assert_eq!(run(&mut locks, Command::Renew { owner: BOB }).0, lock::RENEWED);
        tick(&mut locks, 1_000_000);
    }
    let (status, bob_token) = wait(&locks, BOB, A);
    assert_eq!(status, lock::GRANTED);
    let bob_read = counter(&locks);
    let bob_write = write(&mut locks, bob_token, &[bob_read + 1]);
    assert_eq!(
        run(&mut locks, Command::Release { owner: BOB, lock: A, token: Token(bob_token) }).0,
        lock::RELEASED
    );

    let alice_write = write(&mut locks, alice_token, &[alice_read + 1]);
    assert!(!holder.may_believe(Time(11_000_000)), "a second check would show that the lease has ended");
    ([bob_write, alice_write], counter(&locks))
}

#[test]
fn a_paused_holder_is_fenced_off_after_its_lease_has_ended() {
    assert_eq!(two_increments(true), ([lock::WRITTEN, lock::FENCED], 1));
    assert_eq!(two_increments(false), ([lock::WRITTEN; 2], 1), "without tokens, an increment is lost");
}

#[test]
fn a_lease_starts_at_the_tick_after_its_renewal() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, acquire(ALICE, A));
    run(&mut locks, acquire(BOB, A));
    // This tick may have been measured before anyone came.
    tick(&mut locks, 10 * TTL_NS);
    tick(&mut locks, TTL_NS);
    run(&mut locks, Command::Renew { owner: BOB });
    tick(&mut locks, TTL_NS * CLOCK_DRIFT_PPM_MAX / 1_000_000 - 1);
    assert_eq!(wait(&locks, BOB, A), (lock::QUEUED, 0), "Alice's lease has a nanosecond left");
    tick(&mut locks, 1);
    assert_eq!(wait(&locks, BOB, A), (lock::GRANTED, 2));
    assert_eq!(run(&mut locks, Command::Renew { owner: ALICE }), (lock::NO_OWNER, 0));
    assert_eq!(run(&mut locks, acquire(ALICE, A)), (lock::NO_OWNER, 0));
}

#[test]
fn a_late_tick_is_refused_and_the_time_of_one_tick_is_limited() {
    let mut locks = opened(Policy::Detect);
    tick(&mut locks, 1);
    let late = Command::Tick { after: 0, elapsed_ns: TICK_NS_MAX };
    assert_eq!(run(&mut locks, late), (lock::LATE, 1));
    assert_eq!(locks.owners().count(), 3);
    let mut locks = Locks::default();
    run(&mut locks, Command::Open { ttl_ns: 2 * TICK_NS_MAX });
    tick(&mut locks, 0);
    tick(&mut locks, u64::MAX);
    assert_eq!(locks.owners().count(), 1);
}

#[test]
fn closing_or_restarting_an_owner_grants_its_locks_to_the_next_claims() {
    for ending in [Command::Close { owner: ALICE }, Command::Restart { owner: ALICE }] {
        let mut locks = opened(Policy::Detect);
        run(&mut locks, acquire(ALICE, B));
        run(&mut locks, acquire(ALICE, A));
        run(&mut locks, share(BOB, A));
        run(&mut locks, share(CAROL, A));
        run(&mut locks, acquire(BOB, B));
        run(&mut locks, ending);
        assert_eq!(wait(&locks, BOB, A), (lock::GRANTED, 3));
        assert_eq!(wait(&locks, CAROL, A), (lock::GRANTED, 4));
        assert_eq!(wait(&locks, BOB, B), (lock::GRANTED, 5));
        run(&mut locks, Command::Close { owner: BOB });
        run(&mut locks, Command::Close { owner: CAROL });
        assert_eq!(locks.locks().count(), 0);
    }
}

#[test]
fn owners_whose_leases_end_together_get_no_locks_from_each_other() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, acquire(ALICE, A));
    run(&mut locks, acquire(BOB, A));
    tick(&mut locks, 0);
    run(&mut locks, acquire(CAROL, A));
    run(&mut locks, Command::Renew { owner: CAROL });
    tick(&mut locks, 2 * TTL_NS);
    assert_eq!(wait(&locks, CAROL, A), (lock::GRANTED, 2), "Bob was not granted the lock in between");
}

#[test]
fn readers_do_not_starve_a_writer() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, share(ALICE, A));
    assert_eq!(run(&mut locks, acquire(BOB, A)), (lock::QUEUED, 0));
    assert_eq!(run(&mut locks, share(CAROL, A)), (lock::QUEUED, 1));
    let attempt = Command::Try { owner: CAROL, lock: A, mode: Mode::Shared };
    assert_eq!(run(&mut locks, attempt), (lock::QUEUED, 1), "Carol already waits");
    run(&mut locks, Command::Withdraw { owner: CAROL, lock: A });
    assert_eq!(run(&mut locks, attempt), (lock::TAKEN, 0));
    assert_eq!(
        run(&mut locks, Command::Release { owner: ALICE, lock: A, token: Token(1) }).0,
        lock::RELEASED
    );
    assert_eq!(wait(&locks, BOB, A), (lock::GRANTED, 2));
}

#[test]
fn a_lock_is_released_only_by_its_holder_with_the_current_token() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, acquire(ALICE, A));
    let release = |owner, token| Command::Release { owner, lock: A, token: Token(token) };
    assert_eq!(run(&mut locks, release(BOB, 1)), (lock::NOT_HELD, 0));
    assert_eq!(run(&mut locks, release(ALICE, 0)), (lock::NOT_HELD, 0));
    assert_eq!(run(&mut locks, release(ALICE, 1)), (lock::RELEASED, 0));
    assert_eq!(run(&mut locks, acquire(ALICE, A)), (lock::GRANTED, 2));
    assert_eq!(run(&mut locks, release(ALICE, 1)), (lock::NOT_HELD, 0), "the token of the earlier grant");
    assert_eq!(wait(&locks, ALICE, A), (lock::GRANTED, 2));
}

#[test]
fn a_shared_claim_cannot_become_exclusive() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, share(ALICE, A));
    assert_eq!(run(&mut locks, acquire(ALICE, A)), (lock::OTHER_MODE, 0));
    run(&mut locks, acquire(BOB, B));
    assert_eq!(
        run(&mut locks, share(BOB, B)),
        (lock::GRANTED, 2),
        "an exclusive claim covers a shared request"
    );
}

#[test]
fn the_youngest_owner_in_a_deadlock_becomes_the_victim() {
    let mut locks = half_of_a_deadlock(Policy::Detect);
    assert_eq!(wait(&locks, ALICE, B), (lock::QUEUED, 0));
    assert_eq!(locks.waits_for(ALICE).collect::<Vec<_>>(), [BOB]);
    assert_eq!(
        run(&mut locks, acquire(BOB, A)),
        (ABORTED, 0),
        "Bob completes the deadlock and is the younger owner"
    );
    assert_eq!(wait(&locks, ALICE, B), (lock::GRANTED, 3));
    assert_eq!(run(&mut locks, acquire(BOB, B)), (ABORTED, 0));
    assert_eq!(run(&mut locks, Command::Restart { owner: BOB }), (lock::RESTARTED, 0));
    assert_eq!(run(&mut locks, acquire(BOB, B)), (lock::QUEUED, 0));
}

#[test]
fn the_victim_need_not_be_the_owner_that_completed_the_deadlock() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, acquire(ALICE, A));
    run(&mut locks, acquire(CAROL, B));
    run(&mut locks, acquire(CAROL, A));
    run(&mut locks, acquire(BOB, A));
    assert_eq!(
        run(&mut locks, acquire(ALICE, B)),
        (lock::GRANTED, 3),
        "Carol is the victim and loses lock B"
    );
    assert_eq!(wait(&locks, CAROL, B), (ABORTED, 0));
    assert_eq!(wait(&locks, BOB, A), (lock::QUEUED, 0), "Bob is not part of the deadlock");
}

#[test]
fn wait_die_aborts_an_owner_that_would_wait_for_an_older_one() {
    let mut locks = half_of_a_deadlock(Policy::WaitDie);
    assert_eq!(wait(&locks, ALICE, B), (lock::QUEUED, 0), "the older owner may wait");
    assert_eq!(run(&mut locks, acquire(BOB, A)), (ABORTED, 0));
    assert_eq!(wait(&locks, ALICE, B), (lock::GRANTED, 3));
}

#[test]
fn wound_wait_aborts_a_younger_holder_if_an_older_owner_needs_its_lock() {
    let mut locks = half_of_a_deadlock(Policy::WoundWait);
    assert_eq!(wait(&locks, ALICE, B), (lock::GRANTED, 3));
    assert_eq!(wait(&locks, BOB, B), (ABORTED, 0));
    run(&mut locks, Command::Restart { owner: BOB });
    assert_eq!(run(&mut locks, acquire(BOB, A)), (lock::QUEUED, 0), "the younger owner may wait");
    let stale = Command::Write { register: B, token: Token(2), value: b"late" };
    run(&mut locks, Command::Write { register: B, token: Token(3), value: b"new" });
    assert_eq!(run(&mut locks, stale), (lock::FENCED, 3), "the token of the victim is fenced off");
}

#[test]
fn the_policy_cannot_change_while_owners_are_open() {
    let mut locks = opened(Policy::WaitDie);
    assert_eq!(run(&mut locks, Command::Policy(Policy::Detect)), (lock::IN_USE, 0));
    for owner in [ALICE, BOB, CAROL] {
        run(&mut locks, Command::Close { owner });
    }
    assert_eq!(run(&mut locks, Command::Policy(Policy::Detect)), (lock::SET, 0));
}

#[test]
fn writes_with_a_token_that_was_never_granted_are_refused() {
    let mut locks = opened(Policy::Detect);
    run(&mut locks, acquire(ALICE, A));
    for token in [Token(0), Token(2), Token(u64::MAX)] {
        assert_eq!(run(&mut locks, Command::Write { register: A, token, value: b"x" }), (lock::FORGED, 0));
    }
    assert_eq!(locks.register(A), None);
}

#[test]
fn commands_that_would_exceed_a_limit_are_refused_and_change_nothing() {
    let full = |locks: &mut Locks, command: Command<'_>, status| {
        let before = locks.clone();
        assert_eq!(run(locks, command), (status, 0), "{command:?}");
        assert!(*locks == before, "{command:?} changed the state");
    };
    let mut locks = Locks::default();
    for _ in 0..OWNERS_MAX {
        run(&mut locks, Command::Open { ttl_ns: TTL_NS_MIN });
    }
    full(&mut locks, Command::Open { ttl_ns: TTL_NS_MIN }, lock::FULL);
    for owner in 0..=WAITERS_MAX as u64 {
        run(&mut locks, acquire(OwnerId(1 + owner), A));
    }
    full(&mut locks, acquire(OwnerId(OWNERS_MAX as u64), A), lock::FULL);
    run(&mut locks, Command::Close { owner: ALICE });
    assert_eq!(
        run(&mut locks, acquire(OwnerId(OWNERS_MAX as u64), A)),
        (lock::QUEUED, WAITERS_MAX as u64 - 1)
    );

    let (mut locks, mut taken) = (Locks::default(), 0);
    for owner in 1..=(LOCKS_MAX / CLAIMS_MAX) as u64 {
        run(&mut locks, Command::Open { ttl_ns: TTL_NS_MIN });
        for _ in 0..CLAIMS_MAX {
            taken += 1;
            assert_eq!(run(&mut locks, acquire(OwnerId(owner), LockId(taken))), (lock::GRANTED, taken));
        }
    }
    run(&mut locks, Command::Open { ttl_ns: TTL_NS_MIN });
    let fresh = OwnerId((LOCKS_MAX / CLAIMS_MAX) as u64 + 1);
    full(&mut locks, acquire(fresh, LockId(0)), lock::FULL);
    full(&mut locks, share(ALICE, LockId(taken)), lock::FULL);
    assert_eq!(run(&mut locks, acquire(fresh, LockId(1))), (lock::QUEUED, 0));

    let write = |register, value| Command::WriteUnfenced { register: LockId(register), value };
    for register in 0..REGISTERS_MAX as u64 {
        run(&mut locks, write(register, b"x"));
    }
    full(&mut locks, write(REGISTERS_MAX as u64, b"x"), lock::FULL);
    full(&mut locks, write(0, &[0; REGISTER_BYTES_MAX + 1]), lock::TOO_LARGE);
    assert_eq!(run(&mut locks, write(0, &[0; REGISTER_BYTES_MAX])), (lock::WRITTEN, 0));
}

/// Sends one command with a number, as often as one likes.
fn send(service: &mut Service<Locks>, number: u64, command: Option<Command<'_>>) -> Outcome {
    let mut batch = BatchBuilder::new();
    batch.begin(SessionId(7), Sequence(number), Sequence(number.min(1)));
    command.iter().for_each(|command| batch.push_bytes(&command.to_bytes()));
    let mut frames = Frames::default();
    service.apply(service.chain().index.next(), &batch.finish(), &mut frames);
    let frame = frames.take().next().unwrap();
    let answer = answers(&frame).next().unwrap().unwrap();
    let AnswerBody::Written(outcomes) = answer.body else { panic!("{answer:?}") };
    outcomes.iter().next().unwrap()
}

#[test]
fn a_repeated_request_is_executed_once() {
    let mut service = Service::default();
    send(&mut service, 0, None);
    let open = Command::Open { ttl_ns: TTL_NS };
    let release = Command::Release { owner: ALICE, lock: A, token: Token(1) };
    for (number, command, status) in
        [(1, open, lock::OPENED), (2, acquire(ALICE, A), lock::GRANTED), (3, release, lock::RELEASED)]
    {
        let first = send(&mut service, number, Some(command));
        assert_eq!(first.status, status);
        assert_eq!(send(&mut service, number, Some(command)), first);
    }
    let again = send(&mut service, 4, Some(acquire(ALICE, A)));
    assert_eq!(again, Outcome { status: lock::GRANTED, number: 2 });
    assert_eq!(send(&mut service, 2, Some(acquire(ALICE, A))).number, 1, "the first answer is repeated");
    assert_eq!(
        send(&mut service, 3, Some(release)).status,
        lock::RELEASED,
        "a repeated release does not release the new grant"
    );
    assert_eq!(wait(service.machine(), ALICE, A), (lock::GRANTED, 2));
}
