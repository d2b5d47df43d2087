//! The pace of hinted handoff and anti-entropy.

use bytes::Bytes;
use qlab_causality::VectorClock;
use qlab_causality::context::Put;
use qlab_kernel::path::Path;
use qlab_kernel::{Command, NodeId, NodeSet};
use qlab_quorum::dynamo::{Config, Conflicts};

use super::{Cluster, RETRY, cluster};
use crate::{DELIVERED, UNDER_WAY};

/// Replica 0 writes each key once, in a new session.
fn write(cluster: &mut Cluster, session: u64, keys: u64) {
    crate::open(cluster, 0, session);
    let value =
        Put { context: VectorClock::new().into(), value: Some(Bytes::from_static(&[7; 256])) }.encoded();
    for key in 1..=keys {
        cluster.members[0].ask(session, key, Command::Put { key: &key.to_le_bytes(), value: &value });
        cluster.settle();
    }
}

/// The last of three replicas is cut off, and has missed the first write of each key.
fn with_missed_keys(keys: u64) -> Cluster {
    let mut cluster = cluster(3, &Config { conflicts: Conflicts::LastWriterWins, ..Config::default() });
    cluster.disconnected.insert(NodeId(2));
    write(&mut cluster, 10, keys);
    cluster
}

fn has_converged(cluster: &Cluster) -> bool {
    cluster.members.iter().all(|member| member.counter("content") == cluster.members[0].counter("content"))
}

#[test]
fn acknowledgements_release_the_next_hints_and_a_silent_home_gets_few() {
    let mut cluster = with_missed_keys(4000);
    cluster.pass(RETRY * 2);
    let probes = cluster.members[0].counter("handoffs");
    assert!((1..200).contains(&probes), "{probes}");
    cluster.disconnected = NodeSet::EMPTY;
    cluster.pass(RETRY);
    assert!(has_converged(&cluster));
    assert_eq!(cluster.members[0].counter("handoffs"), probes + 4000);
}

#[test]
fn no_state_is_handed_off_while_it_is_under_way_or_the_home_is_unreachable() {
    for path in [UNDER_WAY, Path { is_connected: false, ..Path::UNKNOWN }] {
        let mut cluster = with_missed_keys(10);
        cluster.members[0].set_paths(&[DELIVERED, DELIVERED, path]);
        cluster.pass(RETRY * 20);
        assert_eq!(cluster.members[0].counter("handoffs"), 0);
        cluster.members[0].set_paths(&[]);
        cluster.disconnected = NodeSet::EMPTY;
        cluster.pass(RETRY / 4);
        assert!(has_converged(&cluster));
    }
}

#[test]
fn concurrent_writes_at_two_homes_cause_no_handoff() {
    let mut cluster = cluster(3, &Config::default());
    super::put(&mut cluster, 0, 1, &VectorClock::new(), Some(b"one"));
    super::put(&mut cluster, 1, 1, &VectorClock::new(), Some(b"two"));
    cluster.settle();
    cluster.pass(RETRY * 3);
    assert!(has_converged(&cluster));
    assert!(cluster.members.iter().all(|member| member.counter("handoffs") == 0));
}

#[test]
fn a_stand_in_is_asked_although_the_request_to_the_home_is_under_way() {
    let config = Config { copies: Some(2), quorum_write: 2, sloppy: true, ..Config::default() };
    let mut cluster = cluster(3, &config);
    let homes = Vec::from_iter(cluster.members[0].core().homes_of(b"key").iter());
    let coordinator = usize::from(homes[0].0);
    cluster.disconnected.insert(homes[1]);
    cluster.members[coordinator].set_paths(&[UNDER_WAY; 3]);
    super::put(&mut cluster, coordinator, 1, &VectorClock::new(), Some(b"one"));
    cluster.settle();
    assert_eq!(cluster.answer(), None);
    cluster.pass(RETRY);
    assert!(cluster.answer().is_some());
}

#[test]
fn a_comparison_is_repeated_at_once_until_missed_keys_and_missed_updates_are_repaired() {
    const KEYS: u64 = 2000;
    let interval = Config::default().anti_entropy_interval;
    let mut cluster = with_missed_keys(KEYS);
    for session in [11, 12] {
        // The coordinator loses its hints.
        cluster.members[0].restart();
        cluster.pass(interval * 2);
        cluster.disconnected = NodeSet::EMPTY;
        assert!(!has_converged(&cluster));
        cluster.pass(interval);
        assert!(has_converged(&cluster));
        let before = cluster.members[1].counter("comparisons");
        cluster.pass(interval * 5);
        assert_eq!(cluster.members[1].counter("comparisons"), before + 5);

        cluster.disconnected.insert(NodeId(2));
        write(&mut cluster, session, KEYS);
    }
}
