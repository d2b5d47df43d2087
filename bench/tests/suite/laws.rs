//! What must hold between two predictions, whatever their figures are: for saturated loads, and for searches of a capacity.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::predict::{FAST, predict_in};
use crate::{cells, list, temp_dir};

/// Machines whose cores are full at about a thousand operations a second. The kernel does that work, so the build does not matter.
const SLOW: &str = "processor = 'reference'\nspeed = 20\nsync = '200us'\ndisk_bandwidth = '10 GB/s'\n\
                    costs.send_per_kb = '4ms'\ncosts.receive_per_kb = '4ms'\n";
const CELL: &str = "--connections 4 --datagram-bytes 1452 --repeats 1";
const WINDOW: &str = "--warmup 200ms --measure 500ms";
const SATURATED: &str = "--load closed:16 --value-bytes 1000";
const SEARCHED: &str = "--load capacity:p50=20ms --value-bytes 1000";
/// Two predictions of one thing differ by less. Two searches may end a step apart.
const NOISE: f64 = 0.87;

fn predicted(cluster: &str, flags: &str) -> Value {
    predicted_in(WINDOW, cluster, flags)
}

fn predicted_in(window: &str, cluster: &str, flags: &str) -> Value {
    predict_in(temp_dir().path(), cluster, &format!("{CELL} {window} {flags}")).exits(0).json()
}

/// The throughput or the capacity of each system.
fn rates(printed: &Value) -> BTreeMap<String, f64> {
    let (rows, key) = match list(&printed["capacities"]) {
        [] => (cells(printed), "throughput_per_s"),
        capacities => (capacities, "capacity_per_s"),
    };
    rows.iter().map(|row| (row["system"].as_str().unwrap().to_owned(), row[key].as_f64().unwrap())).collect()
}

fn assert_machines_and_fewer_replicas_help(window: &str, load: &str) {
    let flags = format!("--system unreplicated,raft {load}");
    let shared = format!("{SLOW}[[machine]]\ncores = 2\nreplicas = 'all'\nclients = true");
    let [apart, shared] = [SLOW, &shared].map(|cluster| rates(&predicted_in(window, cluster, &flags)));
    for system in ["unreplicated", "raft"] {
        assert!(apart[system] >= NOISE * shared[system], "{apart:?} {shared:?}");
    }
    assert!([&apart, &shared].iter().all(|it| it["unreplicated"] >= it["raft"]), "{apart:?} {shared:?}");
}

#[test]
fn saturated_a_machine_each_is_no_slower_than_one_and_a_single_server_no_slower_than_raft() {
    // A short queue moves in one or two batches, between which a single server is idle. The window must hold many batches.
    assert_machines_and_fewer_replicas_help(
        "--warmup 1s --measure 2s",
        "--load closed:512 --value-bytes 1000",
    );
}

#[test]
fn searched_a_machine_each_is_no_slower_than_one_and_a_single_server_no_slower_than_raft() {
    assert_machines_and_fewer_replicas_help(WINDOW, SEARCHED);
}

/// Asserts that no doubled resource harms Raft, and returns the output and the gains.
fn doubled(cluster: &str, flags: &str) -> (Value, BTreeMap<String, f64>) {
    let printed = predicted(cluster, &format!("--system raft --what-if {flags}"));
    let factors: BTreeMap<String, f64> =
        serde_json::from_value(printed["what_if"][0]["factors"].clone()).unwrap();
    assert!(factors.len() == 6 && factors.values().all(|factor| *factor >= NOISE), "{cluster}{factors:?}");
    (printed, factors)
}

/// The bottleneck must be `resource`, and doubling `cure` must help most.
fn assert_bottleneck_helps_most(cluster: &str, flags: &str, resource: &str, cure: &str) {
    let (printed, factors) = doubled(cluster, flags);
    let is_limited = |row: &&Value| {
        row["switches"]["doubled"].is_null()
            && row["fault_schedule"].is_null()
            && row["bottleneck"]["is_saturated"] == true
    };
    // Of a search, the lowest rate that failed.
    let lowest = cells(&printed)
        .iter()
        .filter(is_limited)
        .min_by_key(|row| row["offered_per_s"].as_f64().map(|it| it as u64));
    let named = &lowest.unwrap_or_else(|| panic!("{cluster}nothing limits it"))["bottleneck"];
    assert_eq!(named["resource"], resource, "{cluster}{named} {factors:?}");
    let is_less = |(other, factor): (&String, &f64)| other == cure || *factor < factors[cure];
    assert!(factors[cure] > 1.3 && factors.iter().all(is_less), "{cluster}{named} {factors:?}");
}

#[test]
fn saturated_the_named_bottleneck_helps_most_when_it_is_doubled_and_nothing_harms() {
    let slow_syncs = FAST.replace("200us", "3ms");
    for (cluster, flags, resource, cure) in [
        (SLOW.to_owned(), SATURATED, "loop", "speed"),
        (
            format!("{FAST}bandwidth = '16 Mbit/s'\n"),
            "--load closed:16 --value-bytes 2000",
            "link",
            "bandwidth",
        ),
        (
            format!("{FAST}flow_bandwidth = '8 Mbit/s'\n"),
            "--load closed:16 --value-bytes 2000",
            "link",
            "bandwidth",
        ),
        (FAST.replace("10 GB/s", "40 MB/s"), "--load closed:8 --value-bytes 40000", "disk", "disk_bandwidth"),
        (slow_syncs.clone(), "--load closed:4", "syncs", "syncs"),
        // The journals never rest here.
        (format!("{slow_syncs}round_trip = '20ms'\n"), SATURATED, "distance", "nearness"),
    ] {
        assert_bottleneck_helps_most(&cluster, flags, resource, cure);
    }
}

#[test]
fn searched_the_named_bottleneck_helps_most_when_it_is_doubled_and_nothing_harms() {
    assert_bottleneck_helps_most(SLOW, SEARCHED, "loop", "speed");
}

#[test]
fn nothing_that_is_doubled_raises_a_median() {
    // With half of this time, a replica may sync by itself, and reads would wait for that.
    let cluster = format!("{}round_trip = '1ms'\n", FAST.replace("200us", "900us"));
    for read_fraction in [0.0, 0.7] {
        doubled(&cluster, &format!("--load open:1000 --read-fraction {read_fraction}"));
    }
}
