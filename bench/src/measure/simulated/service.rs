//! Loads that resemble a service: a mix of sizes, bursts, compare-and-sets and a batch size.

use qlab_loadgen::mix::Class;

use super::{FAST, simulate};

const MS: u64 = 1_000_000;

#[test]
fn every_operation_counts_for_the_size_that_it_has_written_or_read() {
    // A large value takes 8 ms on each link.
    let cluster = "bandwidth = '100 Mbit/s'\nsync = '100us'";
    for (system, reads) in [("raft", 0.0), ("raft", 1.0), ("dynamo", 0.5)] {
        let cell = format!(
            "system = '{system}'\nkeys = 200\nvalue_bytes = '16:90%+100kB'\nread_fraction = {reads:?}\n\
             load = 'open:40/constant'\ngenerators = 2"
        );
        let row = simulate(cluster, 1, "10s", &cell).row;
        let [small, large] = [0, 1].map(|part| row.by_size[part].response_ns);
        assert_eq!(small.count + large.count, row.response_ns.count, "{cell}");
        assert!((20..=70).contains(&large.count), "{cell}: {large:?}");
        assert!(small.p50 < Some(2 * MS) && large.p50 > Some(7 * MS), "{cell}: {small:?} and {large:?}");
    }
}

#[test]
fn a_burst_multiplies_the_rate_and_has_a_p99_before_during_and_after_it() {
    // One request in each sync makes at most 1,000 operations per second.
    let cell = "system = 'raft'\nraft.entry_requests = 1\nraft.window_entries = 1\nkeys = 10\nconnections = 2\n\
                load = 'open:400/constant'\nfaults = 'overload:5@3s/600ms'";
    let row = simulate("bandwidth = '10 Gbit/s'\nsync = '900us'", 1, "9s", cell).row;
    assert!(row.response_ns.count.abs_diff(9 * 400 + 4 * 240) <= 1, "{:?}", row.response_ns);
    let burst = &row.faults[0];
    assert_eq!(burst.kind, "overload:5");
    let served_per_s = burst.answered.unwrap() as f64 / 0.6;
    let backlog = 0.6 * (2_000.0 - served_per_s);
    let expected_ns = 1e9 * (0.6 + backlog / (served_per_s - 400.0));
    assert!(
        (burst.recovered_ns.unwrap() as f64 / expected_ns - 1.0).abs() < 0.05,
        "{expected_ns}: {burst:?}"
    );
    let [before, during, after] =
        [burst.p99_before_ns, burst.p99_meanwhile_ns, burst.p99_after_ns].map(Option::unwrap);
    assert!(before.max(after) < 3 * MS && during > 500 * MS, "{burst:?}");
}

#[test]
fn a_share_of_the_operations_compare_and_set() {
    for system in ["raft", "caspaxos", "pbft"] {
        let cell = format!(
            "system = '{system}'\nkeys = 100\nread_fraction = 0.5\ncas_fraction = 0.2\nload = 'open:1k'"
        );
        let run = simulate(FAST, 1, "1s", &cell);
        let swaps = run.measured.outcome.recorder.class(Class::ReadModifyWrite).answered;
        assert!((150..250).contains(&swaps), "{system}: {swaps}");
    }
}

#[test]
fn a_deep_queue_fills_entries_to_their_limit_in_requests() {
    for system in ["raft", "multi-paxos", "pbft", "jolteon"] {
        let cell =
            format!("system = '{system}'\n{system}.entry_requests = 5\nkeys = 10\nload = 'closed:256'");
        let activity = simulate(FAST, 1, "500ms", &cell).row.activity.unwrap();
        let per_entry = activity.commands as f64 / activity.entries as f64;
        assert!((4.9..=5.0).contains(&per_entry), "{system}: {activity:?}");
    }
}

#[test]
fn small_values_wait_for_large_ones_no_longer_than_these_take_themselves() {
    let cluster = "bandwidth = '10 Gbit/s'\nround_trip = '1500us'\nsync = '1500us'";
    for system in ["raft", "multi-paxos", "caspaxos", "pbft"] {
        let with = |values| {
            let load = "keys = 500\nread_fraction = 0.5\nload = 'open:1k'";
            simulate(cluster, 1, "3s", &format!("system = '{system}'\nvalue_bytes = '{values}'\n{load}")).row
        };
        let (alone, small) = (with("200").response_ns, with("200:99%+50kB").by_size[0].response_ns);
        // A large value needs less than a millisecond for links, disks, ciphers and hashes.
        assert!(small.p99 < alone.p99.map(|ns| ns + MS), "{system}: {small:?} and {alone:?}");
    }
}
