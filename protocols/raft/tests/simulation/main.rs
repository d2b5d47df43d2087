//! Raft in the simulator: scenarios, short campaigns, and seeds that have shown a bug.
//!
//! They answer soon after an edit. Longer campaigns, which must reach every fault and event, are in
//! `qlab-node`.

#![cfg(feature = "simulation")]

mod controls;

use qlab_engine::{Choice, Subject};
use qlab_raft::Raft;
use qlab_testing::scenarios::check_scenarios;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    check_without_faults, expect_events, expect_no_violation, expect_operations, schedule, swarm,
    swarm_in_variant,
};

#[test]
fn every_scenario_prints_the_output_in_its_text() {
    check_scenarios(Raft::SCENARIOS.as_slice());
}

#[test]
fn raft_breaks_no_law_in_a_swarm() {
    let summary = swarm::<Raft>(0..100);
    expect_events::<Raft>(&summary, &["elected", "truncated its log", "installed a snapshot"]);
    expect_operations::<Raft>(&summary, 4_000);
}

#[test]
fn raft_breaks_no_law_while_its_voters_change() {
    let summary = swarm_in_variant::<Raft>("membership", 0..40);
    assert!(summary.faults()["reconfigure"] > 100);
}

/// The last entry before the end of the faults is lost, and no client waits for it.
#[test]
fn raft_transfers_its_leadership_to_a_follower_that_lacks_the_last_entry() {
    expect_no_violation::<Raft>(&[schedule::<Raft>(3_156_185_451_389, Choice::Swarm)]);
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Raft>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    // Variants change these fields.
    check_drawn_fields::<Raft>(&["learner_bytes_per_second", "pre_vote", "spares"]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<Raft>();
}
