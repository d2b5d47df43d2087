//! The largest values.

use bytes::Bytes;
use qlab_causality::context::Put;
use qlab_kernel::command::{STORED, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::limits::RECORD_BYTES_MAX;
use qlab_kernel::{Command, NodeId, Wire};
use qlab_quorum::dynamo::Config;

use super::{NO_CONTEXT, cluster, put, read, status, values, write};

#[test]
fn concurrent_first_writes_of_a_key_fit_into_a_record() {
    for (replicas, expected) in [(7, STORED), (9, TOO_LARGE)] {
        let mut cluster = cluster(replicas, &Config::default());
        (0..replicas).for_each(|node| put(&mut cluster, node, 1, &NO_CONTEXT, Some(&[7; VALUE_BYTES_MAX])));
        cluster.settle();
        assert_eq!(status(cluster.answer()), Some(expected));
        let longest = cluster.members[0].journal.iter().map(|(_, record)| record.to_bytes().len()).max();
        assert!(longest <= Some(RECORD_BYTES_MAX), "{longest:?}");
    }
}

#[test]
fn a_value_that_was_stored_can_be_replaced_by_one_of_its_size() {
    let mut cluster = cluster(7, &Config::default());
    write(&mut cluster, 0, 1, &NO_CONTEXT, &[7; VALUE_BYTES_MAX]);
    let (_, reading) = read(&mut cluster, 0, 1);
    put(&mut cluster, 0, 2, &reading.context, Some(&[8; VALUE_BYTES_MAX]));
    cluster.settle();
    assert_eq!(status(cluster.answer()), Some(STORED));
}

#[test]
fn a_rewrite_puts_a_full_key_into_a_record_of_its_own() {
    let mut config = Config::default();
    config.limits.rewrite_log_bytes = 1 << 20;
    let mut cluster = cluster(7, &config);
    let update =
        Put { context: NO_CONTEXT.clone().into(), value: Some(Bytes::from(vec![7; 120 << 10])) }.encoded();
    let put_other = |cluster: &mut super::Cluster, sequence: u64| {
        cluster.members[0].ask(0, sequence, Command::Put { key: &sequence.to_le_bytes(), value: &update });
        cluster.settle();
    };
    (1..=2).for_each(|sequence| put_other(&mut cluster, sequence));
    for node in 0..7 {
        put(&mut cluster, node, if node == 0 { 3 } else { 1 }, &NO_CONTEXT, Some(&[7; VALUE_BYTES_MAX]));
    }
    (4..30).for_each(|sequence| put_other(&mut cluster, sequence));
    let longest = cluster.members[0].journal.iter().map(|(_, record)| record.to_bytes().len()).max().unwrap();
    assert!((7 * VALUE_BYTES_MAX..=RECORD_BYTES_MAX).contains(&longest), "{longest}");
    cluster.members[0].restart();
    assert_eq!(values(&cluster, 0).len(), 7);
}

#[test]
fn a_home_that_misses_replacements_does_not_pile_up_the_deltas_of_a_coordinator() {
    let mut cluster = cluster(3, &Config { read_repair: false, ..Config::default() });
    cluster.network = Box::new(|from, to, message| (from == NodeId(0) || to == NodeId(0)).then_some(message));
    for sequence in 1..10 {
        write(&mut cluster, 0, sequence, &NO_CONTEXT, &[7; VALUE_BYTES_MAX]);
        let (_, reading) = read(&mut cluster, 2, sequence);
        write(&mut cluster, 2, sequence, &reading.context, &[0; 200]);
    }
    assert!(values(&cluster, 1).len() <= 3, "{} values", values(&cluster, 1).len());
}
