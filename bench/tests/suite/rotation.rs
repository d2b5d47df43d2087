//! Whole runs of Jolteon, whose replicas lead in turn.

use qlab_report::Output;
use qlab_report::View;
use qlab_report::pages::terminal::tables;
use qlab_system::Behaviour;
use serde_json::Value;
use strum::IntoEnumIterator;

use crate::{list, run, temp_dir};

const JOLTEON: &str = "--system jolteon --keys 8 --connections 4 --warmup 0s";

fn printed(flags: &str) -> Value {
    run(&format!("{JOLTEON} {flags}"), temp_dir().path())
}

/// The replicas that these faults have struck, in a run that must be linearizable.
fn victims(faults: &str, measure: &str) -> Vec<Option<u64>> {
    let load = "--load open:300 --read-fraction 0.5 --option jolteon.round_timeout_ms=250";
    let cell = &printed(&format!("{load} --faults {faults} --measure {measure}"))["cells"][0];
    assert_eq!(cell["verdict"], "linearizable", "{cell}");
    list(&cell["faults"]).iter().map(|fault| fault["node"].as_u64()).collect()
}

#[test]
fn jolteon_is_linearizable_under_each_byzantine_fault_of_a_numbered_replica() {
    let fault = |(turn, it): (u32, Behaviour)| format!("{}:2@{}ms/800ms", it.name(), 800 * turn);
    let faults = Vec::from_iter((1..).zip(Behaviour::iter()).map(fault));
    assert_eq!(victims(&faults.join(","), "5s"), [Some(2); 5]);
}

#[test]
fn faults_that_name_a_role_find_a_victim_although_leaders_rotate() {
    let victims = victims("pause-leader@500ms/500ms,kill-follower@700ms/300ms", "2s");
    assert!(matches!(victims[..], [Some(leader), Some(follower)] if leader != follower), "{victims:?}");
}

#[test]
fn voting_clients_hold_contended_locks_exclusively() {
    let cell = &printed("--machine locks --load closed:16 --measure 2s")["cells"][0];
    assert_eq!(cell["verdict"], "exclusive", "{cell}");
}

#[test]
fn a_row_with_rotating_leaders_has_its_busiest_replica_and_an_expected_latency_but_no_leader() {
    let printed = printed("--sites london+ireland --load open:200 --measure 1s");
    let cell = &printed["cells"][0];
    let cpu_us = |role: &str| cell["cpu_us_per_op_by_role"][role].as_f64().unwrap();
    assert!(cpu_us("leader") >= cpu_us("follower"), "{cell}");
    assert!(cell["leader_site"].is_null() && cell["expected_p50_ns"].is_u64(), "{cell}");
    let text = tables(&View::of(&serde_json::from_value::<Output>(printed).unwrap().cells), None);
    for words in ["roles=rotating", "leader or busiest", "each request to all replicas"] {
        assert!(text.contains(words), "{text}");
    }
}
