//! The three kinds of Paxos in the simulator: scenarios, short campaigns, and seeds that have shown a bug.

#![cfg(feature = "simulation")]

use qlab_engine::campaign::schedule_of_any_size;
use qlab_engine::{Choice, Schedule, Setup, Subject};
use qlab_machines::MachineKind;
use qlab_paxos::{CasPaxos, MultiPaxos, Paxos};
use qlab_testing::scenarios::check_scenarios;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    CALM_EVENTS, LASTING_EVENTS, check_without_faults, expect_no_violation, expect_operations,
    expect_without_leader, schedule, swarm, swarm_of, swarm_with_leaders, swarm_with_locks,
    thorough_swarm_in_variant,
};

#[test]
fn every_scenario_prints_the_output_in_its_text() {
    check_scenarios(&[MultiPaxos::SCENARIOS.unwrap(), Paxos::SCENARIOS.unwrap()]);
}

#[test]
fn paxos_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    expect_without_leader::<Paxos>(&swarm::<Paxos>(0..500));
}

#[test]
fn caspaxos_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    expect_without_leader::<CasPaxos>(&swarm::<CasPaxos>(0..500));
}

#[test]
fn multi_paxos_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    swarm_with_leaders::<MultiPaxos>(0..500, 20_000, &[LASTING_EVENTS, CALM_EVENTS].concat());
}

#[test]
fn multi_paxos_breaks_no_law_with_the_election_of_omni_paxos() {
    expect_operations::<MultiPaxos>(&thorough_swarm_in_variant::<MultiPaxos>("omni", 0..200), 10_000);
}

#[test]
fn multi_paxos_breaks_no_law_in_the_worlds_that_have_shown_its_bugs() {
    expect_no_violation::<MultiPaxos>(&[
        // The successor lacks 200 chosen slots when it is asked to take over.
        Schedule::of(1_798_291_035_713, Choice::Swarm, |_| 3),
        // A reply of a dead acceptor arrives a second late, just before the leader chooses its successor.
        schedule::<MultiPaxos>(50_005_013, Choice::Swarm),
        // Both possible successors have a gap, and have ignored a value for lack of room.
        schedule::<MultiPaxos>(203, "partition,one-way,partial,transfer".parse().unwrap()),
        // One promise elects a leader, and the messages of two elections take a whole timeout to read.
        schedule::<MultiPaxos>(77_002_869, Choice::Swarm),
        // A slow replica has 17,000 unread messages when the others have converged. The leader is watched only after it has read them.
        schedule_of_any_size::<MultiPaxos>(1_798_380_777_055, Choice::Swarm, Some("omni")),
        // The reports of phase 1 have so many parts that their round trips outlast the election timeout.
        schedule_of_any_size::<MultiPaxos>(50_038_883, Choice::Swarm, Some("omni")),
    ]);
}

#[test]
fn the_lock_service_breaks_no_law() {
    swarm_with_locks::<MultiPaxos>(0..200);
}

/// In this world the replies of six peers to heartbeats are more than the leader reads before the faults end.
#[test]
fn the_slowest_leader_of_seven_replicas_ends_all_leases() {
    let seed = 1_798_354_279_474;
    swarm_of::<MultiPaxos>(seed..seed + 1, || Setup { machine: MachineKind::Locks, ..Setup::default() });
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Paxos>();
    check_equal_seeds::<CasPaxos>();
    check_equal_seeds::<MultiPaxos>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Paxos>(&[]);
    check_drawn_fields::<CasPaxos>(&[]);
    // A variant changes this field.
    check_drawn_fields::<MultiPaxos>(&["election"]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<Paxos>();
    check_without_faults::<CasPaxos>();
    check_without_faults::<MultiPaxos>();
}
