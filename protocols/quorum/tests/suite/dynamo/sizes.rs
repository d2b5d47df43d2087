//! The largest values.

use qlab_kernel::Wire;
use qlab_kernel::command::{STORED, TOO_LARGE, VALUE_BYTES_MAX};
use qlab_kernel::limits::RECORD_BYTES_MAX;
use qlab_quorum::dynamo::Config;

use super::{NO_CONTEXT, cluster, put, read, status, write};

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
