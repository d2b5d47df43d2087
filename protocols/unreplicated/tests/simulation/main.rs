//! The unreplicated server in the simulator.

#![cfg(feature = "simulation")]

use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{check_without_faults, expect_operations, swarm, swarm_with_locks};
use qlab_unreplicated::Unreplicated;

#[test]
fn the_unreplicated_server_breaks_no_law_in_a_swarm() {
    expect_operations::<Unreplicated>(&swarm::<Unreplicated>(0..200), 5_000);
}

#[test]
fn the_lock_service_breaks_no_law() {
    swarm_with_locks::<Unreplicated>(0..100);
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Unreplicated>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Unreplicated>(&[]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<Unreplicated>();
}
