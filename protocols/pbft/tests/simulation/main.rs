//! PBFT in the simulator: scenarios, a short campaign, and seeds that have shown a bug.

#![cfg(feature = "simulation")]

mod adversary;
mod controls;

use qlab_engine::{Choice, Subject, campaign};
use qlab_pbft::Pbft;
use qlab_testing::scenarios::check_scenarios;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{
    BYZANTINE_EVENTS, LASTING_EVENTS, expect_no_violation, schedule, swarm_with_leaders,
};

#[test]
fn every_scenario_prints_the_output_in_its_text() {
    check_scenarios(Pbft::SCENARIOS.as_slice());
}

#[test]
fn pbft_breaks_no_law_in_a_swarm_with_byzantine_replicas_and_clients() {
    swarm_with_leaders::<Pbft>(0..300, 5_000, &[LASTING_EVENTS, BYZANTINE_EVENTS].concat());
}

#[test]
fn pbft_breaks_no_law_in_the_worlds_that_have_shown_its_bugs() {
    let world = |seed| schedule::<Pbft>(seed, Choice::Swarm);
    expect_no_violation::<Pbft>(&[
        // A client's retries add as many entries in each status interval as one report lets a lagging replica take.
        campaign::schedule::<Pbft>(7_101_890, Choice::Swarm),
        // A crash undoes a replica's entry into a view. It then enters the view with another plan of a Byzantine primary.
        campaign::schedule::<Pbft>(7_125_979, Choice::Swarm),
        // In these three, a Byzantine client floods while a replica is faulty. Relays must end, and the view timeouts of the correct
        // replicas must stay close to each other.
        world(8_406_365),
        world(8_432_151),
        world(8_724_315),
        // Two of seven replicas take no part, and a faulty client makes two others leave every view after their timeouts.
        world(31_006_409),
        // The primary is cut off from a backup and answers no client. Snapshots are smaller than a few entries.
        world(32_005_145),
        // Two faulty clients send MACs that are valid at only some replicas, and could each end a view of every primary.
        world(33_013_770),
        // The adversary gets a vote with a certificate for a sequence number near 2⁴⁷, and must build no view from it.
        world(50_002_071),
        // A Byzantine client fills an entry with 160 kB, which a small simulated journal would not take.
        world(50_039_630),
    ]);
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Pbft>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Pbft>(&["keys"]);
}
