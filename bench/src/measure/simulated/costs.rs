//! What a fault, a deep queue or a late answer may cost.

use super::{FAST, simulate, simulate_after};

const MS: u64 = 1_000_000;
const NARROW: &str = "bandwidth = '100 Mbit/s'\nsync = '200us'";

#[test]
fn an_opening_that_is_answered_after_the_timeout_counts() {
    for system in ["pbft", "jolteon", "raft"] {
        let load = "connections = 1\nkeys = 1\nload = 'closed:1'\nclient_timeout_ms = 100";
        let run = simulate(
            &format!("{FAST}\nround_trip = '60ms'"),
            1,
            "1s",
            &format!("system = '{system}'\n{load}"),
        );
        assert!(run.row.throughput_per_s > Some(0.0), "{system}");
    }
}

#[test]
fn a_deep_queue_on_a_full_link_keeps_the_throughput_and_the_leader() {
    for system in ["raft", "multi-paxos", "caspaxos", "epaxos", "abd", "pbft", "jolteon", "dynamo", "gossip"]
    {
        // Concurrent writes of a key would stay as siblings, which is more work.
        let keys = if system == "dynamo" { "key_distribution = 'fresh'" } else { "keys = 20" };
        let [short, deep] = [8, 256].map(|outstanding| {
            let load = format!("{keys}\nvalue_bytes = 65536\nload = 'closed:{outstanding}'");
            // The first 256 values alone need a link for 1.3 s, and Raft sends each twice.
            simulate_after("3s", NARROW, 1, "5s", &format!("system = '{system}'\n{load}"))
        });
        let [short_per_s, deep_per_s] = [&short, &deep].map(|run| run.row.throughput_per_s.unwrap());
        assert!(deep_per_s >= 0.8 * short_per_s, "{system}: {deep_per_s} against {short_per_s}");
        let [few, many] = [short, deep].map(|run| run.samples.last().unwrap().census.elections);
        assert_eq!(few, many, "{system}: elections");
    }
}

#[test]
fn backups_relay_no_request_of_a_client_that_knows_its_primary() {
    let cell = "system = 'pbft'\nkeys = 20\nvalue_bytes = 4096\nread_fraction = 0.5\nload = 'closed:64'";
    let run = simulate(FAST, 1, "500ms", cell);
    assert_eq!(["PrePrepare", "Relay"].map(|kind| run.messages.contains_key(kind)), [true, false]);
}

/// An unordered read goes to 2f + 1 replicas, and an ordered one to the primary alone, where a parcel counts once. Half of the operations are reads.
#[test]
fn a_read_of_pbft_goes_to_three_replicas_unless_it_is_ordered() {
    for (is_unordered, expected) in [(true, 2.7..3.3), (false, 0.1..1.1)] {
        let load = "keys = 100\nread_fraction = 0.5\nload = 'closed:64'";
        let cell = format!("system = 'pbft'\n{load}\npbft.unordered_reads = {is_unordered}");
        let run = simulate(FAST, 1, "1s", &cell);
        let reads = run.samples.last().unwrap().census.answers as f64 / 2.0;
        let copies = run.messages["client's read"] as f64 / reads;
        assert!(expected.contains(&copies), "{cell}: {copies} copies of a read");
    }
}

#[test]
fn a_busy_primary_lets_no_request_time_out() {
    let cell = "system = 'pbft'\nkeys = 100\nvalue_bytes = 65536\nload = 'closed:256'";
    let row = simulate("bandwidth = '2 Gbit/s'\nsync = '2ms'", 1, "2s", cell).row;
    assert_eq!(row.retries, Some(0), "{:?}", row.response_ns);
}

#[test]
fn byzantine_systems_recover_from_a_partition_at_a_third_of_their_capacity() {
    for system in ["pbft", "jolteon"] {
        let (cluster, cell) = (
            format!("{FAST}\nspeed = 0.05"),
            format!("system = '{system}'\nkeys = 100\nread_fraction = 0.5"),
        );
        let capacity_per_s =
            simulate(&cluster, 1, "1s", &format!("{cell}\nload = 'closed:2048'")).row.throughput_per_s;
        let load = format!(
            "load = 'open:{:.0}/constant'\nfaults = 'partition@500ms/1500ms'",
            capacity_per_s.unwrap() / 3.0
        );
        let row = simulate(&cluster, 1, "6s", &format!("{cell}\n{load}")).row;
        let recovered_ns = row.faults[0].recovered_ns;
        assert!(
            row.unknown == 0 && recovered_ns.is_some_and(|ns| ns <= 3500 * MS),
            "{system}: {:?}",
            row.faults
        );
    }
}

#[test]
fn clients_find_a_restarted_cluster_soon_however_long_it_was_down() {
    for system in ["raft", "pbft", "jolteon", "abd"] {
        for down_ms in [1700, 2300, 2900, 4100] {
            let faults = format!("faults = 'kill-all@500ms/{down_ms}ms'");
            let cell =
                format!("system = '{system}'\nkeys = 10\nconnections = 2\nload = 'open:200'\n{faults}");
            let fault = simulate(FAST, 1, "6s", &cell).row.faults.remove(0);
            assert!(fault.unavailable_ns.is_some_and(|ns| ns <= (down_ms + 700) * MS), "{cell}: {fault:?}");
        }
    }
}

#[test]
fn a_restart_costs_no_write_of_a_session_that_was_idle() {
    let cell = "system = 'abd'\nkeys = 10\nload = 'open:4/constant'\nfaults = 'kill-all@600ms/100ms'";
    let row = simulate(FAST, 1, "8s", cell).row;
    // Each of the three replicas shows its restart to one of the 16 connections.
    assert!(row.unknown <= 3, "{}", row.unknown);
}

#[test]
fn a_follower_that_catches_up_over_a_narrow_link_does_not_stall_the_clients() {
    for system in ["raft", "multi-paxos"] {
        let load = "keys = 1000\nvalue_bytes = 2048\nload = 'open:1000'\nfaults = 'kill-follower@1s/5s'";
        let row = simulate(NARROW, 1, "10s", &format!("system = '{system}'\n{load}")).row;
        assert!(row.response_ns.p99 <= Some(100 * MS), "{system}: {:?}", row.response_ns);
    }
}

#[test]
fn a_replica_of_dynamo_catches_up_soon_and_gets_its_clients_back() {
    let cell = "system = 'dynamo'\nkeys = 20000\nload = 'open:10k'\nfaults = 'kill:2@500ms/2s'";
    let run = simulate(FAST, 1, "6s", cell);
    assert!(run.row.convergence.after_load_ns.is_some_and(|ns| ns <= 1000 * MS), "{:?}", run.row.convergence);
    // Each of the five clients of that replica leaves it, and returns.
    assert_eq!(run.row.redirects, Some(10));
}
