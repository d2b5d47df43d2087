//! Raft in the simulator: scenarios, short campaigns, and seeds that have shown a bug.

#![cfg(feature = "simulation")]

mod controls;

use qlab_engine::{Choice, Subject};
use qlab_raft::Raft;
use qlab_testing::scenarios::check_scenarios;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    CALM_EVENTS, LASTING_EVENTS, check_without_faults, expect_events, expect_no_violation, schedule,
    swarm_of_variant, swarm_with_leaders, swarm_with_locks,
};

#[test]
fn every_scenario_prints_the_output_in_its_text() {
    check_scenarios(Raft::SCENARIOS.as_slice());
}

#[test]
fn raft_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    swarm_with_leaders::<Raft>(
        0..500,
        20_000,
        &[LASTING_EVENTS, CALM_EVENTS, &["truncated its log"]].concat(),
    );
}

#[test]
fn raft_breaks_no_law_while_its_voters_change_under_every_fault() {
    let summary = swarm_of_variant::<Raft>("membership", 0..250);
    assert!(summary.faults()["reconfigure"] > 1_000);
    expect_events::<Raft>(&summary, &["changed the voters in a calm world", "truncated its log"]);
}

#[test]
fn the_lock_service_breaks_no_law() {
    swarm_with_locks::<Raft>(0..300);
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
