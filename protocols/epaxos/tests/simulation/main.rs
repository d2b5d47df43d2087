//! EPaxos* in the simulator.

#![cfg(feature = "simulation")]

use qlab_epaxos::EPaxos;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{check_without_faults, expect_without_leader, swarm};

#[test]
fn epaxos_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    expect_without_leader::<EPaxos>(&swarm::<EPaxos>(0..500));
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<EPaxos>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<EPaxos>(&[]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<EPaxos>();
}

/// After a power loss, three slow replicas recover the same instances. Without a back-off, their retries outgrow their answers.
#[test]
fn competing_recoveries_of_slow_replicas_finish() {
    let seed = 2_380_740_006_302;
    swarm::<EPaxos>(seed..seed + 1);
}

/// With tiny limits, two replicas recover the same instances, and each question must be repeated.
#[test]
fn competing_recoveries_with_a_full_queue_finish() {
    let seed = 1_799_454_298;
    swarm::<EPaxos>(seed..seed + 1);
}
