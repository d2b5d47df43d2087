//! Scenarios for single-decree Paxos.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use qlab_driver::cluster::{Cluster, Member};
use qlab_kernel::{Command, Lsn, NodeId, Outcome, Protocol, ReplyBody, Sequence, SessionId, Term, command};
use qlab_parts::Limits;
use qlab_paxos::single::{Config, FirstBallot, Step, Value};
use qlab_paxos::{Ballot, Paxos};

use super::{GET, KEY, STORED, absent, ask, found, misbehaved, put, receive, written};

const TAKEN: ReplyBody = written(command::TAKEN);

fn ballot(round: u64, node: u16) -> Ballot {
    Ballot { round: Term(round), node: NodeId(node), incarnation: 1 }
}

fn value(session: u64, bytes: &'static [u8]) -> Value {
    Value { session: SessionId(session), sequence: Sequence(1), bytes: Bytes::from_static(bytes) }
}

#[test]
fn a_decision_takes_two_round_trips_or_one_if_the_first_ballot_is_promised() {
    for (first_ballot, round_trips) in [(FirstBallot::Prepare, [2]), (FirstBallot::Promised, [1])] {
        let mut cluster = Cluster::<Paxos>::new(3, &Config { first_ballot, ..Config::default() });
        let mut keys_by_round_trips = BTreeMap::new();
        for key in 0..30_u64 {
            let counters = |cluster: &Cluster<Paxos>| {
                ["round_trips", "decisions"].map(|name| cluster.members[0].counter(name))
            };
            let before = counters(&cluster);
            cluster.members[0].ask(1, key + 1, Command::Put { key: &key.to_le_bytes(), value: b"value" });
            let deliveries = cluster.settle() as u64;
            assert_eq!(cluster.members[0].take_answers(), [(1, key + 1, STORED)]);
            let [round_trips, decisions] = counters(&cluster);
            let counted = round_trips - before[0];
            assert_eq!((deliveries, decisions), (2 * counted, before[1] + 1));
            *keys_by_round_trips.entry(counted).or_insert(0) += 1;
        }
        let [minimum] = round_trips;
        assert_eq!(
            keys_by_round_trips.keys().next(),
            Some(&minimum),
            "{first_ballot:?}: {keys_by_round_trips:?}"
        );
        if first_ballot == FirstBallot::Promised {
            // This replica owns the first ballot of a third of the keys.
            assert!(
                (5..16).contains(&keys_by_round_trips[&1])
                    && keys_by_round_trips[&1] + keys_by_round_trips[&2] == 30,
                "{keys_by_round_trips:?}"
            );
        } else {
            assert_eq!(keys_by_round_trips.len(), 1, "{keys_by_round_trips:?}");
        }
    }
}

#[test]
fn the_first_value_of_a_register_is_final_and_every_replica_learns_it() {
    let mut cluster = Cluster::<Paxos>::new(3, &Config::default());
    assert_eq!(ask(&mut cluster, 2, (9, 1), GET), Some(absent()));
    assert_eq!(ask(&mut cluster, 0, (1, 1), put(b"first")), Some(STORED));
    cluster.members[1].ask(2, 1, put(b"second"));
    cluster.members[2].ask(9, 2, GET);
    cluster.members[2].ask(9, 3, Command::CompareAndSet { key: KEY, expected: None, value: b"third" });
    cluster.settle();
    assert_eq!(cluster.members[1].take_answers(), [(2, 1, TAKEN)]);
    let expected = [(9, 2, found(b"first")), (9, 3, written(command::MISMATCH))];
    assert_eq!(cluster.members[2].take_answers(), expected);
    // All replicas know the decision now and answer from memory. A retry of the first put gets the same reply at any replica.
    cluster.members[2].ask(9, 4, GET);
    cluster.members[2].ask(1, 1, put(b"first"));
    assert_eq!(cluster.members[2].take_answers(), [(9, 4, found(b"first")), (1, 1, STORED)]);
    assert_eq!(cluster.settle(), 0);
}

#[test]
fn commands_that_registers_do_not_support_are_malformed() {
    let mut replica = Member::<Paxos>::new(0, 3, Config::default());
    replica.ask(1, 1, Command::Delete { key: KEY });
    replica.ask(1, 2, Command::CompareAndSet { key: KEY, expected: Some(b"old"), value: b"new" });
    replica.ask(1, 3, Command::Put { key: &[0; command::KEY_BYTES_MAX + 1], value: b"" });
    while replica.sync() {}
    let malformed = written(Outcome::MALFORMED);
    let expected = [(1, 1, malformed.clone()), (1, 2, malformed), (1, 3, written(command::TOO_LARGE))];
    assert_eq!(replica.take_answers(), expected);
}

#[test]
fn a_restart_needs_only_the_records_after_the_last_rewrite() {
    let limits = Limits { rewrite_log_bytes: 2_000, ..Limits::default() };
    let mut replica = Member::<Paxos>::new(0, 3, Config { limits, ..Config::default() });
    for (round, key) in (0..400).map(|step| (step / 40 + 1, step as u8 % 40)) {
        receive(
            &mut replica,
            &[key],
            Step::Accept { ballot: ballot(round, 1), value: value(round, b"value") },
        );
    }
    let needed_from = replica.needed_from();
    assert!(needed_from > Lsn(100), "only the records before {needed_from} are released");
    let acceptors = |replica: &Member<Paxos>| (0..40).map(|key| replica.core().acceptor(&[key])).collect();
    let before: Vec<_> = acceptors(&replica);
    replica.restart();
    assert_eq!(before, acceptors(&replica));
}

#[test]
fn messages_with_the_ballot_of_another_proposer_are_rejected() {
    let mut replica = Member::<Paxos>::new(0, 3, Config::default());
    receive(&mut replica, KEY, Step::Prepare { ballot: ballot(5, 2) });
    receive(&mut replica, KEY, Step::Accept { ballot: Ballot::CHOSEN, value: value(7, b"forged") });
    receive(&mut replica, KEY, Step::Accepted { ballot: ballot(5, 1) });
    assert_eq!((misbehaved(&replica), replica.core().acceptor(KEY)), (3, None));
}

#[test]
fn the_interval_between_repetitions_grows_across_phases() {
    let config = Config { retry_interval: Duration::from_millis(100), ..Config::default() };
    let mut replica = Member::<Paxos>::new(0, 3, config);
    replica.ask(1, 1, put(b"value"));
    let mut intervals_ms = Vec::new();
    for repetition in 0..8 {
        if repetition == 3 {
            receive(&mut replica, KEY, Step::Promise { ballot: ballot(1, 0), accepted: None });
        }
        while replica.sync() {}
        replica.sends.clear();
        let deadline = replica.core().deadline().expect("the attempt has a timeout");
        let interval = Duration::from_nanos(deadline.0 - replica.now.0);
        intervals_ms.push(interval.as_millis());
        replica.pass(interval);
        while replica.sync() {}
        assert_eq!(replica.sends.len(), 2, "the step is not repeated to both silent peers");
    }
    assert_eq!(intervals_ms, [100, 100, 200, 100, 800, 1600, 3200, 3200]);
}

#[test]
fn full_acceptors_accept_a_write_that_its_coordinator_has_admitted() {
    let limits = Limits { store_bytes_max: 1 << 10, ..Limits::default() };
    super::check_full_acceptors(&mut Cluster::<Paxos>::new(3, &Config { limits, ..Config::default() }));
}
