//! Replicas are killed, paused and made Byzantine under load. Real processes give the verdicts, and predictions the times.

use laboratory::agent::Signal;
use laboratory::cluster::Cluster;
use laboratory::cluster::fleet::{Fleet, FleetSpec};
use laboratory::common::interrupt::Interrupt;
use laboratory::measure::nemesis::Nemesis;
use qlab_loadgen::clock::monotonic_ns;
use qlab_system::Behaviour;
use serde_json::Value;
use strum::IntoEnumIterator;
use tempfile::TempDir;

use crate::predict::{FAST, predict};
use crate::schedules::{faults_of, have_ended};
use crate::{cluster, ms, run_until, temp_dir};

/// The longest time in which PBFT answers a request, whatever the primary does: the timeouts of the client and of the backups, and
/// the time for agreement, each half a second.
const ANSWER_MS_MAX: u64 = 1500;

/// The row of real replicas that make snapshots within seconds. Every fault must strike, and the verdict must hold, which includes the
/// last read of each key and the hashes of the replicas.
fn survived(system: &str, faults: &str, flags: &str) -> Value {
    let load = "--read-fraction 0.5 --keys 200 --connections 4 --warmup 300ms";
    let flags = format!(
        "--system {system} --option {system}.snapshot_log_bytes=30000 --faults {faults} {load} {flags}"
    );
    let cell = run_until(&flags, temp_dir().path(), have_ended)["cells"][0].take();
    assert_eq!(faults_of(&cell).len(), faults.split(',').count(), "{cell}");
    cell
}

#[test]
fn no_write_is_lost_when_the_leader_is_killed_and_a_follower_is_paused() {
    for system in ["raft", "pbft"] {
        survived(system, "kill-leader@500ms/2s,pause-follower@3s/2s", "--load open:300 --measure 5500ms");
    }
}

#[test]
fn no_read_is_stale_when_a_paused_leader_continues_after_an_election() {
    for system in ["raft", "pbft"] {
        let cell =
            survived(system, "pause-leader@500ms/2s", "--load open:300 --measure 3500ms --durability memory");
        assert!(cell["activity"]["candidacies"].as_u64() > Some(0), "{cell}");
    }
}

#[test]
fn acknowledged_writes_are_recovered_after_all_replicas_were_killed() {
    for system in ["raft", "pbft"] {
        survived(system, "kill-all@1500ms/50ms", "--load open:300 --measure 3s");
    }
}

#[test]
fn raft_loses_no_write_with_a_partition_a_slow_disk_and_a_lossy_link() {
    let faults = "partition@500ms/1500ms,slow-disk@2s/2s,loss@3s/1s,delay:3ms@3s/1s";
    survived("raft", faults, "--load open:300 --measure 4500ms");
}

#[test]
fn correct_replicas_agree_whatever_the_primary_does_and_count_its_invalid_signatures() {
    for behaviour in Behaviour::iter() {
        let fault = format!("{}-leader@500ms/2s", behaviour.name());
        // Within a view only checkpoints are signed, and each signature is forged by chance.
        let flags = "--load open:100 --measure 2600ms --option pbft.checkpoint_entries=4";
        let cell = survived("pbft", &fault, flags);
        assert!(
            behaviour != Behaviour::Forging || cell["activity"]["misbehaved"].as_u64() > Some(0),
            "{cell}"
        );
    }
}

#[test]
fn pbft_answers_in_time_whatever_the_primary_does_and_replaces_one_that_ignores_requests() {
    for behaviour in Behaviour::iter() {
        let flags = "--system pbft --load open:50 --connections 4 --measure 4s";
        let cell = &predict(FAST, &format!("{flags} --faults {}-leader@500ms/3s", behaviour.name()))[0];
        assert!(
            ms(&cell["response_ns"]["max"]) < ANSWER_MS_MAX && faults_of(cell)[0]["failed"] == 0,
            "{cell}"
        );
        match behaviour {
            Behaviour::Silent | Behaviour::Censoring => {
                assert!(cell["activity"]["elected"].as_u64() > Some(0), "{cell}")
            }
            Behaviour::Slow => assert!(ms(&cell["response_ns"]["max"]) > 300, "{cell}"),
            _ => {}
        }
    }
}

/// Elections take longer than a transfer may, so a leader that only steps down has no successor in time.
#[test]
fn every_leadership_transfer_succeeds_under_load() {
    let transfers = |count: u32, apart_ms: u32| {
        Vec::from_iter((0..count).map(|it| format!("transfer-leader@{}ms/{apart_ms}ms", 500 + it * apart_ms)))
            .join(",")
    };
    for system in ["raft", "multi-paxos"] {
        let flags = format!(
            "--load closed:64 --measure 3600ms --option {system}.election_timeout_min_ms=1500 --option {system}.election_timeout_max_ms=2000"
        );
        survived(system, &transfers(3, 1000), &flags);
        let cluster = format!("{FAST}round_trip = '20ms'");
        let cell =
            &predict(&cluster, &format!("--system {system} {flags} --faults {}", transfers(10, 300)))[0];
        assert_eq!(faults_of(cell).iter().filter(|it| it["successor"].is_u64()).count(), 10, "{cell}");
    }
}

fn fleet(system: &str, replicas: u16, dir: &TempDir) -> Fleet {
    let spec =
        FleetSpec { durability: "fdatasync".into(), emulated_link: true, ..cluster(system, replicas, dir) };
    Fleet::start(spec, &Interrupt::default()).unwrap()
}

#[test]
fn only_replicas_started_with_byzantine_support_can_become_byzantine() {
    let dir = temp_dir();
    let mut fleet = fleet("pbft", 4, &dir);
    let refusal = fleet.set_behaviour(0, Some(Behaviour::Silent)).unwrap_err().to_string();
    assert!(refusal.contains("without support for Byzantine faults"), "{refusal}");
    fleet.stop().unwrap();
}

#[test]
fn a_replica_without_its_journal_cannot_restart_under_its_old_identity() {
    let dir = temp_dir();
    let mut fleet = fleet("raft", 3, &dir);
    fleet.signal(1, Signal::Kill).unwrap();
    std::fs::remove_dir_all(dir.path().join("fleet/journal-1")).unwrap();
    let refusal = format!("{:#}", fleet.restart(1).unwrap_err());
    assert!(refusal.contains("start the replica under a new identity"), "{refusal}");
}

#[test]
fn a_kill_strikes_even_if_its_whole_time_has_passed_in_a_stall_and_a_loss_is_missed() {
    let dir = temp_dir();
    let mut cluster = fleet("raft", 3, &dir);
    let mut nemesis = Nemesis::new(&"loss@500ms/50ms,kill-all@600ms/50ms".parse().unwrap(), 3, true);
    nemesis.begin(monotonic_ns() - 1_000_000_000);
    nemesis.act(&mut cluster).unwrap();
    nemesis.heal(&mut cluster).unwrap();
    let strikes = nemesis.into_strikes();
    assert!(strikes[0].at_ns.is_none() && strikes[1].victims.len() == 3, "{strikes:?}");
    assert!(strikes[1].until_ns > strikes[1].at_ns && strikes[1].at_ns.is_some(), "{strikes:?}");
    cluster.stop().unwrap();
}
