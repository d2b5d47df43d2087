//! Gossip in the simulator.

#![cfg(feature = "simulation")]

use qlab_engine::Setup;
use qlab_gossip::GossipStore;
use qlab_testing::control::Control;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{check_without_faults, expect_events, expect_without_leader, swarm};

#[test]
fn gossip_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    let summary = swarm::<GossipStore>(0..500);
    expect_events::<GossipStore>(&summary, &["acted by itself", "sessions expired"]);
    expect_without_leader::<GossipStore>(&summary);
}

/// Dots and versions are numbered within a life. If a node starts the same life twice, it uses numbers twice.
#[test]
fn gossip_uses_numbers_twice_if_a_node_rejoins_with_an_empty_disk() {
    Control::<GossipStore> {
        nodes: [5, 5],
        with_defect: || Setup { rejoins_empty: true, ..Setup::default() },
        without_defect: Setup::default,
        faults: "wipe,partition",
        seeds: 40,
        laws: &["C2", "C6", "L", "S1"],
    }
    .check();
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<GossipStore>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<GossipStore>(&[]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<GossipStore>();
}
