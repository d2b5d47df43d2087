//! How soon clients find another replica, in virtual time, and whose part of an outage that is.

use crate::predict::{FAST, predict};
use crate::schedules::faults_of;
use crate::sites::{FAR, predicted};
use crate::{ms, qlab_in, temp_dir};

#[test]
fn clients_at_every_site_reach_a_new_leader_within_a_round_trip_of_its_election() {
    let sites = "--sites virginia+ireland+california+tokyo+frankfurt --replicas 5 --client-site all";
    for cell in
        predicted(&format!("{sites} --system raft,multi-paxos --faults lose-site:virginia@1s --measure 8s"))
    {
        for site in (1..5).map(|site| &cell["by_site"][site]) {
            // The longest round trip takes 235 ms, and the timeout 3.76 s.
            assert!(ms(&site["losses"][0]["client_ns"]) < 300, "{site}");
        }
        let [protocol_ns, client_ns] =
            ["protocol_ns", "client_ns"].map(|part| cell["outages"][0][part].as_u64().unwrap());
        assert_eq!(cell["faults"][0]["unavailable_ns"], protocol_ns + client_ns);
        assert!(protocol_ns > 3 * 235_000_000, "{cell}");
    }
}

#[test]
fn distant_clients_leave_a_dead_replica_early_unless_their_timeout_is_set() {
    let load = "--load open:50/constant --connections 4 --read-fraction 0.5 --warmup 500ms";
    for system in ["abd", "pbft --client-site ireland"] {
        let flags = format!("{FAR} {load} --system {system} --faults kill:0@1s/5s --measure 7s");
        for (timeout, expected_ms) in [("", 150..600), ("--client-timeout 1.5s", 1_000..1_900)] {
            let cell = &predict(FAST, &format!("{flags} {timeout}"))[0];
            assert!(expected_ms.contains(&ms(&cell["outages"][0]["client_ns"])), "{timeout}: {cell}");
        }
    }
}

#[test]
fn pbft_is_unavailable_as_long_whether_or_not_it_answers_reads_without_its_primary() {
    let load = "--load open:50/constant --connections 4 --read-fraction 0.5 --warmup 500ms --measure 7s";
    let flags = format!("{FAR} {load} --system pbft --client-site ireland --faults kill:0@1s/5s");
    let [unordered, ordered] = [true, false].map(|option| {
        let cell = &predict(FAST, &format!("{flags} --option pbft.unordered_reads={option}"))[0];
        ms(&faults_of(cell)[0]["unavailable_ns"])
    });
    assert!(ordered > 1_000 && unordered.abs_diff(ordered) < 100, "{unordered} and {ordered} ms");
}

#[test]
fn a_run_whose_fault_never_struck_does_not_pass() {
    // No replica leads while the second fault is due.
    let flags = "run --system raft --keys 20 --load open:100 --warmup 100ms --measure 3s --repeats 1 --json \
                 --slo unavailable=1h --faults kill-all@500ms/1500ms,pause-leader@700ms/100ms";
    let printed = qlab_in(temp_dir().path(), flags).exits(3).never_says("keeps").json();
    let untested = printed["untested"][0].as_str().unwrap();
    assert!(untested.contains("pause-leader@700ms/100ms never struck"), "{printed}");
}
