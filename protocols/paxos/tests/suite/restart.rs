//! What Multi-Paxos replicas know after a restart.

use std::time::Duration;

use qlab_driver::cluster::{Cluster, Member};
use qlab_kernel::{Index, NodeId, NodeSet};
use qlab_paxos::multi::{Config, Record};
use qlab_paxos::{Ballot, MultiPaxos};

use super::put;

const SECOND: Duration = Duration::from_secs(1);

/// Waits for a connected leader, and returns its number.
pub(super) fn elect(cluster: &mut Cluster<MultiPaxos>) -> usize {
    cluster.pass(SECOND);
    let leads = |at: &usize| {
        cluster.members[*at].core().is_leader() && !cluster.disconnected.contains(NodeId(*at as u16))
    };
    (0..cluster.members.len()).find(leads).expect("a replica leads")
}

/// Fills `slots` slots, each with a value of `value_bytes`.
pub(super) fn write(cluster: &mut Cluster<MultiPaxos>, leader: usize, slots: u64, value_bytes: usize) {
    for sequence in 1..=slots {
        cluster.members[leader].ask(1, sequence, put(&vec![leader as u8; value_bytes]));
        cluster.settle();
    }
}

/// Restarts all replicas. Returns how many slots the next leader proposes again.
fn lose_power(cluster: &mut Cluster<MultiPaxos>) -> usize {
    cluster.pass(SECOND);
    let state = cluster.members[0].state;
    cluster.members.iter_mut().for_each(Member::restart);
    let leader = elect(cluster);
    assert!(cluster.members.iter().all(|member| member.state == state));
    let leader = &cluster.members[leader];
    let is_proposal = |record: &Record| match record {
        Record::Accept { ballot, .. } => *ballot == leader.core().promised(),
        _ => false,
    };
    leader.journal.iter().filter(|(_, record)| is_proposal(record)).count()
}

#[test]
fn after_a_power_loss_the_leader_proposes_only_the_last_slots_again() {
    let mut cluster = Cluster::<MultiPaxos>::new(3, &Config::default());
    let leader = elect(&mut cluster);
    write(&mut cluster, leader, 1000, 100);
    assert!(cluster.members.iter().all(|member| member.journal.len() <= 1025));
    assert_eq!(lose_power(&mut cluster), 1000 % 48);
}

#[test]
fn a_power_loss_costs_no_more_after_each_replica_has_missed_slots() {
    let mut cluster = Cluster::<MultiPaxos>::new(3, &Config::default());
    for absent in 0..3 {
        cluster.disconnected.insert(NodeId(absent));
        let leader = elect(&mut cluster);
        write(&mut cluster, leader, 300, 100);
        cluster.disconnected = NodeSet::EMPTY;
        cluster.pass(SECOND);
    }
    assert!(lose_power(&mut cluster) < 48);
}

#[test]
fn a_restarted_replica_applies_the_chosen_value_and_not_the_one_that_it_accepted() {
    let mut cluster = Cluster::<MultiPaxos>::new(3, &Config::default());
    let first = elect(&mut cluster);
    cluster.disconnected.insert(NodeId(first as u16));
    write(&mut cluster, first, 1, 100);
    let second = elect(&mut cluster);
    write(&mut cluster, second, 200, 100);
    let state = cluster.members[second].state;
    cluster.disconnected = NodeSet::EMPTY;
    cluster.pass(SECOND);
    cluster.members[first].restart();
    assert!(cluster.members[first].core().chosen() > Index(150));
    cluster.pass(SECOND);
    assert_eq!(cluster.members[first].state, state);
}

#[test]
fn journals_without_records_of_chosen_values_start_their_replicas() {
    let mut cluster = Cluster::<MultiPaxos>::new(3, &Config::default());
    let leader = elect(&mut cluster);
    write(&mut cluster, leader, 200, 100);
    for member in &mut cluster.members {
        member.journal.retain(|(_, record)| !matches!(record, Record::Accept { ballot: Ballot::CHOSEN, .. }));
    }
    assert_eq!(lose_power(&mut cluster), 200);
}
