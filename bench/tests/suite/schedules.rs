//! Whole runs with the faults that strike several replicas, overlap, or change the voters.

use serde_json::Value;

use crate::predict::{FAST, predict, predict_in};
use crate::{cells, list, qlab_in, run, run_until, temp_dir};

const LOAD: &str = "--load open:300 --keys 50 --read-fraction 0.5 --connections 4 --warmup 0s";

/// Whether all faults of a row have struck and ended.
pub(crate) fn have_ended(cell: &Value) -> bool {
    list(&cell["faults"]).iter().all(|fault| fault["at_ns"].is_u64() && fault["until_ns"].is_u64())
}

/// Expects a verdict that holds, and returns the effects of the faults, all of which must have struck and ended.
pub(crate) fn faults_of(cell: &Value) -> &[Value] {
    assert!(cell["verdict"] == "linearizable" || cell["verdict"] == "converged", "{cell}");
    assert!(have_ended(cell), "{cell}");
    list(&cell["faults"])
}

pub(crate) const STORES: &str =
    "unreplicated,raft,multi-paxos,pbft,jolteon,abd,caspaxos,paxos,epaxos,dynamo,gossip";

/// The rows of a run in which all replicas end once. Every key is written again several times afterwards.
fn after_an_outage(fault: &str, flags: &str, code: i32) -> Vec<Value> {
    let load = "--load open:500 --keys 10 --connections 4 --warmup 0s --measure 1400ms";
    let flags = format!("run {flags} --repeats 1 {load} --faults {fault}@500ms/50ms --json");
    cells(&qlab_in(temp_dir().path(), &flags).exits(code).json()).to_vec()
}

#[test]
fn no_store_loses_a_synced_write_when_the_power_fails() {
    let cells = after_an_outage("power-loss", &format!("--system {STORES} --read-fraction 0.5"), 0);
    assert_eq!(cells.iter().map(|cell| faults_of(cell).len()).sum::<usize>(), 11);
}

#[test]
fn every_store_without_syncs_is_violated_by_a_power_failure_although_its_keys_are_only_overwritten() {
    expect_violations(&format!("--system {STORES}"), 11);
}

#[test]
fn eventual_stores_without_syncs_are_violated_by_a_power_failure_although_their_reads_may_be_stale() {
    expect_violations("--system dynamo,gossip --read-fraction 0.5", 2);
}

fn expect_violations(flags: &str, count: usize) {
    let cells = after_an_outage("power-loss", &format!("{flags} --durability buffered"), 1);
    assert_eq!(cells.len(), count);
    cells.iter().for_each(|cell| assert_eq!(cell["verdict"], "VIOLATED", "{cell}"));
}

#[test]
fn writes_without_syncs_survive_a_kill_of_all_replicas() {
    let cells = after_an_outage("kill-all", "--system raft,dynamo --durability buffered", 0);
    assert_eq!(cells.iter().map(|cell| faults_of(cell).len()).sum::<usize>(), 2);
}

#[test]
fn raft_replaces_a_leader_whose_messages_reach_only_one_of_three_followers() {
    let flags = "--system raft --replicas 4 --faults cut-one-way:leader-others@500ms/4s --measure 4600ms";
    let cell = &predict(FAST, &format!("{LOAD} {flags}"))[0];
    assert!(faults_of(cell)[0]["unavailable_ns"].as_u64().unwrap() < 1_500_000_000, "{cell}");
}

#[test]
fn a_fault_that_ends_does_not_undo_one_that_lasts() {
    // Replica 0 is cut off, also after its restart, and replica 1 is down until the later of its kills ends. So there is no majority.
    let faults = "partition:0@500ms/2500ms,kill:0@600ms/100ms,kill:1@700ms/300ms,pause:2@800ms/100ms,kill:1@900ms/2100ms";
    let cells = predict(FAST, &format!("--system abd {LOAD} --faults {faults} --measure 3500ms"));
    let faults = faults_of(&cells[0]);
    assert!(faults[0]["unavailable_ns"].as_u64() > Some(2_000_000_000), "{faults:?}");
    assert!(faults[2]["until_ns"].as_u64() >= Some(3_000_000_000), "{faults:?}");
}

#[test]
fn a_fault_that_can_have_no_effect_is_not_tested() {
    let sites = "--sites virginia+ireland+tokyo";
    for (flags, others, idle) in [
        ("", "kill:2@500ms/900ms", "pause:2@700ms/200ms"),
        ("", "kill:2@500ms/900ms", "kill:2@700ms/200ms"),
        ("", "kill:2@500ms/900ms", "partition:2@700ms/700ms"),
        ("", "kill:2@500ms/900ms", "cut:leader-2@700ms/200ms"),
        ("", "kill-leader@500ms/900ms", "slow-disk:0:50ms@700ms/200ms"),
        ("", "kill:1@500ms/900ms,kill:2@500ms/900ms", "partition:0@700ms/200ms"),
        ("", "kill:2@500ms/900ms", "pause:2@500ms/200ms"),
        ("", "pause:2@500ms/900ms", "pause:2@700ms/200ms"),
        ("", "pause:2@500ms/900ms", "cut-one-way:0-2@700ms/200ms"),
        ("", "partition:2@500ms/900ms", "cut:0-2@700ms/200ms"),
        ("", "kill-all@500ms/900ms", "loss@700ms/200ms"),
        ("", "kill-all@500ms/900ms", "power-loss@700ms/200ms"),
        ("", "grow@1s/400ms", "kill:3@500ms/200ms"),
        (sites, "lose-site:tokyo@500ms/900ms", "pause:2@700ms/200ms"),
        (sites, "kill:2@500ms/900ms", "lose-site:tokyo@700ms/200ms"),
    ] {
        let flags = format!(
            "--system raft {flags} --load open:100 --warmup 100ms --measure 2500ms --faults {idle},{others}"
        );
        let printed = predict_in(temp_dir().path(), FAST, &flags).exits(3).json();
        let untested = Vec::from_iter(list(&printed["untested"]).iter().map(|it| it.as_str().unwrap()));
        let never_struck = Vec::from_iter(untested.iter().filter(|it| it.contains("never struck")));
        assert!(never_struck.len() == 1 && never_struck[0].contains(idle), "{flags}: {untested:?}");
    }
}

#[test]
fn a_fault_that_outlasts_the_kill_of_its_victim_is_tested() {
    for fault in ["pause:2", "partition:2", "kill:2"] {
        let flags =
            format!("--system raft {LOAD} --faults kill:2@500ms/500ms,{fault}@700ms/900ms --measure 2500ms");
        assert_eq!(faults_of(&predict(FAST, &flags)[0]).len(), 2);
    }
}

#[test]
fn every_fault_of_a_random_schedule_strikes() {
    for seed in 0..12 {
        let flags = format!("--system abd --load open:100 --warmup 0s --faults random:{seed}");
        assert!(faults_of(&predict(FAST, &flags)[0]).len() > 1);
    }
}

#[test]
fn each_overload_adds_its_load() {
    let out = temp_dir();
    let flags = "--system unreplicated --load open:1000/constant --keys 50 --warmup 0s --measure 2s";
    let printed = run(&format!("{flags} --faults overload@500ms/200ms,overload@1s/400ms"), out.path());
    let operations = cells(&printed)[0]["response_ns"]["count"].as_u64().unwrap();
    assert!(operations.abs_diff(2_600) < 100, "{operations}");
}

#[test]
fn a_random_schedule_is_printed_and_keeps_the_verdict() {
    let ended = qlab_in(temp_dir().path(), &format!("run --faults random:3 {LOAD} --measure 5s --json"));
    let cell = ended.row();
    let schedule = cell["fault_schedule"].as_str().unwrap();
    ended.says(&format!("--faults {schedule}\n"));
    assert_eq!((&cell["verdict"], schedule.split(',').count()), (&"linearizable".into(), 3));
}

#[test]
fn the_voters_change_while_a_replica_is_down_and_stay_changed_after_a_power_failure() {
    let out = temp_dir();
    let faults = "kill-follower@500ms/1500ms,replace-follower@700ms/2s,replace-leader@2700ms/2s,power-loss@4700ms/50ms,grow@4800ms/4s,shrink@8800ms/2s";
    let printed = run_until(&format!("{LOAD} --faults {faults} --measure 11s"), out.path(), have_ended);
    let faults = faults_of(&cells(&printed)[0]);
    assert_eq!(faults[1]["node"], faults[0]["node"], "the replica that is down is replaced");
    for (fault, spare) in [(1, 3), (2, 4), (4, 5)] {
        assert!(faults[fault]["successor"] == spare && faults[fault]["caught_up_ns"].is_u64(), "{faults:?}");
    }
}

#[test]
fn omni_paxos_elects_the_one_connected_replica_whose_log_is_behind_and_raft_does_not() {
    // The follower falls behind only if the others store a write between the first cut and the rest, so Raft gets a second for that.
    // Omni-Paxos would elect the follower in so long a time, and needs no write to show that it is not stuck.
    for (system, first_ms, must_be_stuck) in
        [("raft", 500, true), ("multi-paxos --option multi-paxos.election=omni", 1400, false)]
    {
        let first = format!("cut:leader-follower@{first_ms}ms/{}ms", 4500 - first_ms);
        let faults = format!("{first},cut:leader-others@1500ms/3s,cut:others-others@1500ms/3s");
        let flags = format!("--system {system} --replicas 5 {LOAD} --faults {faults} --measure 4600ms");
        let cell = &predict(FAST, &flags)[0];
        let is_stuck = faults_of(cell)[2]["unavailable_ns"].as_u64() > Some(2_800_000_000);
        assert_eq!(is_stuck, must_be_stuck, "{cell}");
    }
}
