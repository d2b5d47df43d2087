//! The laboratory's own limits set no result, or the row says that they do.

use serde_json::Value;

use crate::predict::{FAST, predict, predict_in};
use crate::{cells, list, temp_dir};

fn number(row: &Value, key: &str) -> f64 {
    row[key].as_f64().unwrap()
}

fn is_generator_bound(row: &Value) -> bool {
    list(&row["reasons"]).contains(&"GENERATOR_BOUND".into())
}

/// An open loop has had no queue that lasts this long. Its throughput would say less, because answers come in large batches.
fn assert_keeps_up(row: &Value, p99_ms: f64) {
    let p99_ns = number(&row["response_ns"], "p99");
    assert!(
        p99_ns < 1e6 * p99_ms && number(row, "errors") == 0.0 && !is_generator_bound(row),
        "{}: p99 {p99_ns} ns, {}",
        row["system"],
        row["reasons"]
    );
}

#[test]
fn near_replicas_with_slow_syncs_keep_up_while_their_disks_and_cores_have_room() {
    for (system, warmup, p99_ms) in
        [("gossip", "1s", 200.0), ("dynamo", "1s", 200.0), ("epaxos", "3s", 500.0)]
    {
        let flags =
            format!("--system {system} --load open:40k --keys 10000 --warmup {warmup} --measure 300ms");
        assert_keeps_up(&predict(&FAST.replace("200us", "50ms"), &flags)[0], p99_ms);
    }
}

#[test]
fn a_replica_with_a_quick_disk_allows_for_the_slow_disks_of_its_quorum() {
    let cluster = format!("{FAST}[[machine]]\n[[machine]]\ncount = 2\nsync = '50ms'\n");
    let flags =
        "--system abd --load open:30k --connections 3 --keys 10000 --value-bytes 16 --warmup 1s --measure 1s";
    assert_keeps_up(&predict(&cluster, flags)[0], 150.0);
}

#[test]
fn a_fault_that_slows_writes_makes_no_queue() {
    let flags = "--load open:18k --connections 1 --keys 2000 --value-bytes 16 --warmup 0s --measure 2s";
    for (system, fault) in [("dynamo", "slow-disk:0:50ms"), ("abd", "delay:20ms")] {
        let rows = predict(FAST, &format!("--system {system} {flags} --faults {fault}@500ms/1s"));
        assert_keeps_up(&rows[0], 250.0);
    }
}

#[test]
fn the_window_of_a_distant_generator_holds_a_round_trip_of_large_values() {
    let flags =
        "--system unreplicated --load open:1000 --value-bytes 128KiB --sites virginia --client-site tokyo";
    assert_keeps_up(&predict(FAST, &format!("{flags} --warmup 3s --measure 1s"))[0], 400.0);
}

#[test]
fn a_full_window_counts_against_the_generator_unless_the_system_has_a_long_queue() {
    let flags = "--system unreplicated --connections 1 --value-bytes 16 --warmup 1s --measure 500ms";
    let far =
        predict(FAST, &format!("{flags} --load open:60k --sites virginia --client-site tokyo")).remove(0);
    assert!(number(&far, "throughput_per_s") < 50_000.0 && is_generator_bound(&far), "{}", far["reasons"]);
    let narrow =
        predict(&format!("{FAST}bandwidth = '4 Mbit/s'\n"), &format!("{flags} --load open:20k")).remove(0);
    assert!(number(&narrow, "errors") > 0.0 && !is_generator_bound(&narrow), "{}", narrow["reasons"]);
}

#[test]
fn saturation_that_ends_at_the_window_is_a_lower_bound_in_every_round() {
    let flags =
        "--system unreplicated --connections 1 --value-bytes 16 --load saturate --measure 400ms --rounds 2";
    let rows = predict(&FAST.replace("200us", "50ms"), &format!("{flags} --warmup 200ms"));
    assert_eq!(Vec::from_iter(rows.iter().map(is_generator_bound)), [true; 2]);
}

#[test]
fn reads_of_many_siblings_wait_for_their_connection_and_lose_no_answer() {
    let flags = "--system dynamo --load closed:2048 --key-distribution hotspot:0.0001:0.9 --value-bytes 1024 \
                 --read-fraction 0.7 --connections 1 --warmup 0s --measure 200ms";
    let row = &cells(&predict_in(temp_dir().path(), FAST, flags).json()).to_vec()[0];
    assert!(number(&row["freshness"], "values_per_read") > 64.0, "the answers exceed the queue");
    assert_eq!([number(row, "retries"), number(row, "unknown")], [0.0; 2]);
}
