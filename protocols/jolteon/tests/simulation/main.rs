//! Jolteon in the simulator.

#![cfg(feature = "simulation")]

use qlab_engine::{Choice, Setup};
use qlab_jolteon::Jolteon;
use qlab_testing::control::Control;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    BYZANTINE_EVENTS, LASTING_EVENTS, expect_no_violation, schedule, swarm_with_leaders, swarm_with_locks,
};

#[test]
fn jolteon_breaks_no_law_in_a_swarm_with_byzantine_replicas_and_clients() {
    swarm_with_leaders::<Jolteon>(0..200, 5_000, &[LASTING_EVENTS, BYZANTINE_EVENTS].concat());
}

#[test]
fn the_lock_service_breaks_no_law() {
    swarm_with_locks::<Jolteon>(0..220);
}

#[test]
fn jolteon_reads_the_most_keys_of_any_world_with_two_leaders_lost() {
    let world = schedule::<Jolteon>(158_116_531_228, Choice::Swarm);
    assert_eq!((world.nodes, world.keys), (7, 120));
    expect_no_violation::<Jolteon>(&[world]);
}

/// Without Jolteon's own laws, so that replicas must really apply different entries.
#[test]
fn replicas_of_jolteon_disagree_with_f_plus_one_twins() {
    fn twins(twins: usize) -> Setup<Jolteon> {
        Setup { twins, byzantine_replicas: Some(0), checks_own_laws: false, ..Setup::default() }
    }
    Control::<Jolteon> {
        nodes: [4, 4],
        with_defect: || twins(2),
        without_defect: || twins(1),
        faults: "partition",
        seeds: 40,
        laws: &["G5"],
    }
    .check();
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Jolteon>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Jolteon>(&["keys"]);
}

/// With tiny tables, the vouches for a partly valid request are displaced before a leader proposes it.
#[test]
fn wary_leaders_propose_no_request_whose_vouches_are_forgotten() {
    let seed = 7_000_911;
    qlab_testing::swarm::swarm::<Jolteon>(seed..seed + 1);
}
