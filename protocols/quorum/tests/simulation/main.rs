//! ABD and Dynamo in the simulator.

#![cfg(feature = "simulation")]

use qlab_engine::{Choice, campaign};
use qlab_quorum::{Abd, Dynamo};
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    check_without_faults, expect_no_violation, expect_without_leader, schedule, swarm,
};

#[test]
fn abd_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    expect_without_leader::<Abd>(&swarm::<Abd>(0..500));
}

#[test]
fn dynamo_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    expect_without_leader::<Dynamo>(&swarm::<Dynamo>(0..500));
}

#[test]
fn thirteen_homes_of_dynamo_compare_every_range_in_time() {
    expect_no_violation::<Dynamo>(&[campaign::schedule::<Dynamo>(1_736_633_283_275, Choice::Swarm)]);
}

/// One home has three buckets that twelve others lack, and a comparison repairs one.
#[test]
fn dynamo_spreads_several_buckets_of_one_range_in_time() {
    expect_no_violation::<Dynamo>(&[schedule::<Dynamo>(50_008_977, Choice::Swarm)]);
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Abd>();
    check_equal_seeds::<Dynamo>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Abd>(&[]);
    check_drawn_fields::<Dynamo>(&[]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<Abd>();
    check_without_faults::<Dynamo>();
}
