//! The kill matrix: every seeded bug breaks a law in its list entry.

use std::panic::catch_unwind;

use qlab_kernel::mutants;

use crate::laws::*;
use crate::store::*;

/// Seeds within which a mutant must be found.
const SEEDS: u64 = 20;

type Law = fn(u64);

/// C6, for copies of entries.
const C6: &[Law] =
    &[copies_become_equal_to_the_entries_of_their_writer, copies_become_equal_after_their_writer_is_lost];

/// Each mutant, and the laws of which it must break at least one.
const MUTANTS: [(&str, &[Law]); 10] = [
    ("crdt: a merge sums the counters", &[merge_is_a_join]),
    ("crdt: a removal also removes concurrent additions", &[values_follow_the_specification]),
    ("crdt: adjacent ranges of dots are not joined", &[replicas_with_the_same_operations_have_equal_bytes]),
    ("gossip: entries reappear after their tombstones are collected", C6),
    ("gossip: entries are accepted from nodes that collected fewer tombstones", C6),
    ("gossip: nodes with equal versions do not compare their entries", C6),
    // Scenarios of the store, which need no seed.
    (
        "gossip: a batch of an earlier attempt counts",
        &[|_| a_late_batch_from_before_the_sender_went_back_hides_no_write()],
    ),
    (
        "gossip: a rewrite leaves out the knowledge",
        &[|_| no_dot_is_used_again_after_a_rewrite_without_own_writes()],
    ),
    (
        "gossip: a tombstone is removed before it is durable",
        &[|_| a_key_is_not_read_as_absent_before_its_tombstone_is_durable()],
    ),
    (
        "gossip: a tombstone is removed before concurrent writes have arrived",
        &[|_| a_late_concurrent_write_does_not_undo_a_deletion()],
    ),
];

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_seeded_bug_breaks_a_law_from_its_list_entry() {
    let mut errors = Vec::new();
    // Panics are the expected result, so they are not printed.
    std::panic::set_hook(Box::new(|_| {}));
    for (mutant, laws) in MUTANTS {
        // The result is meaningless if a law fails without the bug.
        if laws.iter().any(|law| is_broken(*law)) {
            errors.push(format!("a law is broken even without {mutant}"));
        }
        mutants::activate(Some(mutant));
        if !laws.iter().any(|law| is_broken(*law)) {
            errors.push(format!("no law detects {mutant}"));
        }
        mutants::activate(None);
    }
    drop(std::panic::take_hook());
    assert!(errors.is_empty(), "{errors:#?}");
}

fn is_broken(law: Law) -> bool {
    (0..SEEDS).any(|seed| catch_unwind(|| law(seed)).is_err())
}
