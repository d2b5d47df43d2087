//! Writes of a key with many siblings.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use qlab_kernel::{Lsn, NodeId, NodeSet, Outgoing, Wire};
use qlab_quorum::dynamo::{Config, Message};

use super::{Cluster, NO_CONTEXT, cluster, put, read, values, write};

const VALUE: &[u8] = &[7; 1000];

fn with_siblings(config: &Config, count: u64) -> Cluster {
    let mut cluster = cluster(3, config);
    (1..=count).for_each(|sequence| _ = write(&mut cluster, 0, sequence, &NO_CONTEXT, VALUE));
    cluster
}

/// Counts the bytes to replica 2 from now on.
fn count_bytes(cluster: &mut Cluster) -> Rc<Cell<usize>> {
    let sum = Rc::new(Cell::new(0));
    let counted = Rc::clone(&sum);
    cluster.network = Box::new(move |_, to, message: Message| {
        counted.set(counted.get() + if to == NodeId(2) { message.to_bytes().len() } else { 0 });
        Some(message)
    });
    sum
}

#[test]
fn a_write_sends_and_records_only_its_own_value_and_a_restart_finds_all() {
    let mut cluster = with_siblings(&Config::default(), 50);
    let sent = count_bytes(&mut cluster);
    write(&mut cluster, 0, 51, &NO_CONTEXT, VALUE);
    assert!((1000..1100).contains(&sent.get()), "{}", sent.get());
    for member in &mut cluster.members {
        let longest = member.journal.iter().map(|(_, record)| record.to_bytes().len()).max();
        assert!(longest < Some(1100), "{longest:?}");
        let before = member.core().state(b"key");
        member.restart();
        assert_eq!((before.values().len(), member.core().state(b"key")), (51, before.clone()));
    }
}

#[test]
fn one_state_closes_the_gap_before_many_deltas() {
    let mut cluster = with_siblings(&Config::default(), 49);
    cluster.disconnected.insert(NodeId(2));
    write(&mut cluster, 0, 50, &NO_CONTEXT, VALUE);
    cluster.disconnected = NodeSet::EMPTY;
    let sent = count_bytes(&mut cluster);
    (51..=70).for_each(|sequence| put(&mut cluster, 0, sequence, &NO_CONTEXT, Some(VALUE)));
    cluster.settle();
    assert_eq!(values(&cluster, 2).len(), 70);
    // One state of 70 values, and each of the 20 deltas twice.
    assert!(sent.get() < 120_000, "{}", sent.get());
}

#[test]
fn a_late_report_of_a_gap_gets_no_value_that_was_deleted_meanwhile() {
    let mut cluster = with_siblings(&Config::default(), 9);
    cluster.disconnected.insert(NodeId(2));
    write(&mut cluster, 0, 10, &NO_CONTEXT, VALUE);
    cluster.disconnected = NodeSet::EMPTY;
    let reports = Rc::new(RefCell::new(Vec::new()));
    let delayed = Rc::clone(&reports);
    cluster.network = Box::new(move |from, to, message| {
        if from != NodeId(2) {
            return Some(message);
        }
        delayed.borrow_mut().push(Outgoing { to, after: Lsn::ZERO, message });
        None
    });
    (11..=12).for_each(|sequence| _ = write(&mut cluster, 0, sequence, &NO_CONTEXT, VALUE));
    let (_, reading) = read(&mut cluster, 0, 1);
    put(&mut cluster, 0, 13, &reading.context, None);
    cluster.settle();

    let sent = count_bytes(&mut cluster);
    cluster.members[2].sends.extend(reports.take());
    cluster.settle();
    assert!((1..VALUE.len()).contains(&sent.get()), "{}", sent.get());
}
