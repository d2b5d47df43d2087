//! Changes of the voters: their steps, the replicas that they leave behind, and elections that only a replica without a vote can win.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use qlab_driver::cluster::{Cluster, reliable};
use qlab_kernel::{Event, Index, Input, Members, NodeId, Protocol, Term, Wire};
use qlab_parts::snapshot::Chunk;
use qlab_raft::{Config, Membership, Message, Raft, Record};

use crate::{LEADER, cluster_of, nodes, time_out, write};

const LONG: Duration = Duration::from_secs(5);

/// Three voters, of which the first one leads, and a spare.
fn with_spare(pre_vote: bool) -> Cluster<Raft> {
    cluster_of(4, &Config { spares: 1, pre_vote, ..Config::default() })
}

fn leaders(cluster: &Cluster<Raft>) -> Vec<usize> {
    let is_up = |node: &usize| !cluster.disconnected.contains(NodeId(*node as u16));
    (0..cluster.members.len())
        .filter(is_up)
        .filter(|node| cluster.members[*node].core().is_leader())
        .collect()
}

/// The configurations in a replica's journal.
fn configurations(cluster: &Cluster<Raft>, node: usize) -> Vec<String> {
    let text = |(_, record): &(_, Record)| match record {
        Record::Configure { membership, .. } => Some(membership.to_string()),
        _ => None,
    };
    cluster.members[node].journal.iter().filter_map(text).collect()
}

#[test]
fn a_new_replica_votes_only_after_it_has_caught_up_and_writes_do_not_wait_for_it() {
    let mut cluster = with_spare(true);
    cluster.disconnected = nodes(&[2, 3]);
    cluster.members[LEADER].change_members(nodes(&[0, 1, 3]));
    write(&mut cluster, 1);
    cluster.pass(LONG);
    assert_eq!(configurations(&cluster, LEADER), ["{0, 1, 2} with learners {3}"]);
    assert_eq!(cluster.members[LEADER].state.index, Index(3), "the write is committed");
    cluster.disconnected = nodes(&[2]);
    cluster.pass(LONG);
    assert_eq!(configurations(&cluster, 3)[1..], ["{0, 1, 2} and {0, 1, 3}", "{0, 1, 3}"]);
    cluster.members[3].restart();
    cluster.pass(LONG);
    assert_eq!(
        cluster.members[3].core().members(),
        Some(Members { voters: nodes(&[0, 1, 3]), is_changing: false })
    );
}

#[test]
fn a_leader_that_is_removed_hands_over_without_a_timeout() {
    let mut cluster = with_spare(true);
    cluster.members[LEADER].change_members(nodes(&[1, 2, 3]));
    cluster.settle();
    assert!(matches!(leaders(&cluster)[..], [1..=3]));
    cluster.members[LEADER].restart();
    cluster.pass(LONG);
    assert!(cluster.members[1..].iter().all(|member| member.core().term() == Term(2)));
}

#[test]
fn a_leader_that_is_removed_asks_another_successor_if_the_first_has_failed() {
    let mut cluster = with_spare(true);
    let failed = Cell::new(None);
    cluster.network = Box::new(move |from, to, message| {
        if matches!(message, Message::TakeOver { .. }) && failed.get().is_none() {
            failed.set(Some(to));
        }
        (failed.get() != Some(from) && failed.get() != Some(to)).then_some(message)
    });
    cluster.members[LEADER].change_members(nodes(&[1, 2, 3]));
    cluster.settle();
    cluster.pass(Config::default().election_timeout_min - Duration::from_millis(1));
    assert!(matches!(leaders(&cluster)[..], [1..=3]), "{:?} lead", leaders(&cluster));
}

#[test]
fn a_change_waits_until_a_majority_of_the_new_voters_answers_a_new_leader() {
    let mut cluster = cluster_of(3, &Config::default());
    cluster.disconnected = nodes(&[2]);
    cluster.members[LEADER].give(Input::Yield { to: Some(NodeId(1)) });
    cluster.settle();
    cluster.members[1].change_members(nodes(&[1, 2]));
    cluster.pass(LONG);
    assert_eq!((leaders(&cluster), configurations(&cluster, 1)), (vec![1], Vec::new()));
    cluster.disconnected = nodes(&[]);
    cluster.pass(LONG);
    assert_eq!(configurations(&cluster, 2), ["{0, 1, 2} and {1, 2}", "{1, 2}"]);
}

#[test]
fn a_change_waits_for_a_voter_that_it_needs_and_that_answers_but_is_far_behind() {
    let mut cluster = cluster_of(3, &Config::default());
    cluster.network = Box::new(|_, to, message| {
        (to != NodeId(2) || matches!(message, Message::Heartbeat { .. })).then_some(message)
    });
    write(&mut cluster, 1);
    cluster.members[LEADER].change_members(nodes(&[0, 2]));
    cluster.pass(LONG);
    write(&mut cluster, 2);
    cluster.settle();
    assert_eq!(cluster.members[LEADER].state.index, Index(3), "both writes are committed");
    cluster.network = reliable();
    cluster.pass(LONG);
    assert_eq!(configurations(&cluster, 2), ["{0, 1, 2} and {0, 2}", "{0, 2}"]);
}

#[test]
fn a_removed_replica_changes_no_term_even_while_there_is_no_leader() {
    for pre_vote in [true, false] {
        let mut cluster = with_spare(pre_vote);
        cluster.members[LEADER].change_members(nodes(&[0, 1, 3]));
        cluster.pass(LONG);
        assert_eq!((leaders(&cluster), cluster.members[1].core().term()), (vec![LEADER], Term(1)));
        assert_eq!(cluster.members[2].core().role(), if pre_vote { "pre-candidate" } else { "candidate" });
        // Only the removed replica's timer runs, and the others have long lost their leader.
        time_out(&mut cluster, 2, LONG);
        assert_eq!([1, 3].map(|node| cluster.members[node].core().term()), [Term(1); 2]);
    }
}

#[test]
fn a_learner_gets_one_snapshot_at_the_given_rate_although_the_log_grows_meanwhile() {
    let config = Config {
        spares: 1,
        retained_log_bytes: 0,
        snapshot_chunk_bytes: 1_000,
        learner_bytes_per_second: 50_000,
        ..Config::default()
    };
    let mut cluster = cluster_of(4, &config);
    cluster.members[LEADER].snapshot_bytes = 50_000;
    write(&mut cluster, 1);
    cluster.settle();
    cluster.members[LEADER].change_members(nodes(&[0, 1, 3]));
    let mut steps = 0;
    while cluster.members[LEADER].core().membership() != Membership::of(nodes(&[0, 1, 3])) && steps < 500 {
        steps += 1;
        write(&mut cluster, 1 + steps);
        cluster.pass(Duration::from_millis(10));
    }
    let installed = cluster.members[3].events.iter().filter(|event| matches!(event, Event::Installed(_)));
    assert!(installed.count() == 1 && (95..110).contains(&steps), "{steps} steps");
}

/// Only the first leader holds the joint configuration. The second leader's first entry has reached only the learner.
#[test]
fn a_learner_is_elected_if_its_log_keeps_every_voter_from_winning() {
    let mut cluster = with_spare(true);
    let is_joint =
        |message: &Message| matches!(message, Message::Configure { membership, .. } if membership.is_joint());
    cluster.network = Box::new(move |_, _, message| (!is_joint(&message)).then_some(message));
    cluster.members[LEADER].change_members(nodes(&[0, 1, 3]));
    cluster.settle();
    assert!(cluster.members[LEADER].core().membership().is_joint());
    cluster.disconnected = nodes(&[0]);
    let is_lost = |to, message: &Message| to == NodeId(2) && matches!(message, Message::Append { .. });
    cluster.network = Box::new(move |_, to, message| (!is_lost(to, &message)).then_some(message));
    time_out(&mut cluster, 1, LONG);
    assert_eq!([0, 2, 3].map(|node| cluster.members[node].core().last().term), [Term(1), Term(1), Term(2)]);
    (cluster.disconnected, cluster.network) = (nodes(&[1]), reliable());
    cluster.pass(LONG);
    assert!(cluster.members[3].events.iter().any(|event| matches!(event, Event::Elected(_))));
    assert!(matches!(leaders(&cluster)[..], [0 | 2]), "the learner has handed over to a voter");
}

/// Five voters become three. The last entry has reached one follower when the leader fails.
#[test]
fn removed_replicas_without_pre_vote_do_not_outrun_the_only_possible_winner() {
    let election_timeout_max = Duration::from_millis(160);
    let mut cluster = cluster_of(5, &Config { pre_vote: false, election_timeout_max, ..Config::default() });
    let is_lost = |to, message: &Message| {
        to == NodeId(1) && matches!(message, Message::Configure { membership, .. } if !membership.is_joint())
    };
    cluster.network = Box::new(move |_, to, message| (!is_lost(to, &message)).then_some(message));
    cluster.members[LEADER].change_members(nodes(&[0, 1, 2]));
    cluster.pass(Duration::from_secs(1));
    (cluster.disconnected, cluster.network) = (nodes(&[0]), reliable());
    cluster.pass(Duration::from_millis(500));
    assert_eq!(leaders(&cluster), [2]);
}

/// Journals that hold these bytes must open in every later release.
#[test]
fn the_records_of_configurations_keep_their_encoding() {
    let hex =
        |record: &Record| record.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let membership =
        Membership { voters: nodes(&[0, 1, 3]), outgoing: nodes(&[0, 1, 2]), learners: nodes(&[4]) };
    let sets = "0b0000000000000007000000000000001000000000000000";
    let configure = Record::Configure { index: Index(9), term: Term(2), membership };
    assert_eq!(hex(&configure), format!("0309000000000000000200000000000000{sets}"));
    let chunk =
        Chunk { index: Index(9), term: Term(2), offset: 0, total_bytes: 1, bytes: Bytes::from_static(b"s") };
    let end = Record::SnapshotEnd { chunk, replaces_log: true, membership };
    let chunk = "09000000000000000200000000000000000000000000000001000000000000000100000073";
    assert_eq!(hex(&end), format!("0401{sets}{chunk}"));
    assert!(
        [configure, end]
            .iter()
            .all(|record| Record::decode_all(record.to_bytes().into()).as_ref() == Ok(record))
    );
}
