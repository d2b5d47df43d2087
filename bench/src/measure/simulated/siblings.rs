//! The clients of a store that keeps siblings.

use super::{FAST, simulate};

/// The values that a read finds on average, and the operations per second.
fn siblings(cell: &str, generators: u32) -> (f64, f64) {
    let cell = format!(
        "system = 'dynamo'\nread_fraction = 0.5\nconnections = 12\ngenerators = {generators}\n{cell}"
    );
    let row = simulate(FAST, 1, "500ms", &cell).row;
    (row.freshness.values_per_read.unwrap(), row.throughput_per_s.unwrap())
}

#[test]
fn four_generators_make_as_many_siblings_as_one() {
    for cell in [
        "keys = 300\nkey_distribution = 'conflict:50%'\nload = 'closed:64'",
        "keys = 300\nkey_distribution = 'zipf:1.5'\nload = 'closed:64'",
        "keys = 4\nload = 'closed:4'",
        "keys = 300\nkey_distribution = 'conflict:50%'\nload = 'open:4000'",
    ] {
        let [(one, one_per_s), (four, four_per_s)] = [1, 4].map(|generators| siblings(cell, generators));
        let ratios = [(four - 1.0) / (one - 1.0), four_per_s / one_per_s];
        assert!(
            ratios.iter().all(|ratio| (0.8..1.25).contains(ratio)),
            "{cell}: {one} and {four}, {ratios:?}"
        );
    }
}

#[test]
fn writes_of_unknown_outcome_do_not_fill_a_key_for_good() {
    // Replica 0 stores writes that it cannot acknowledge, and is killed. Three of these values fill the key.
    let cell = "system = 'dynamo'\ndynamo.quorum_write = 2\nkeys = 1\nvalue_bytes = 80000\nconnections = 3\n\
                load = 'open:100/constant'\nfaults = 'partition:0@500ms/400ms,kill:0@700ms/300ms'";
    let counters = simulate(FAST, 1, "4s", cell).measured.outcome.counters;
    assert!(counters.unknown >= 3 && (1..10).contains(&counters.full), "{counters:?}");
    assert!((1..=counters.full).contains(&counters.rereads), "{counters:?}");
    let operations = counters.completed + counters.errors + counters.unknown;
    assert_eq!(operations + counters.rereads, counters.sent, "a read after a refusal is no operation");
}
