//! Clock synchronisation in the simulator.

#![cfg(feature = "simulation")]

use std::time::Duration;

use qlab_clocks::byzantine::FalseTime;
use qlab_clocks::sync::{self, Clock};
use qlab_engine::Setup;
use qlab_kernel::{NodeId, NodeSet};
use qlab_system::Byzantine;
use qlab_testing::control::Control;
use qlab_testing::seeds::{check_drawn_fields, check_equal_seeds};
use qlab_testing::swarm::{check_without_faults, expect_faults_except, swarm};

#[test]
fn clocks_break_no_law_in_a_swarm_with_false_references() {
    // Clocks that jump or change their rates void every bound; clocks write no records, so that no journal can be damaged; and
    // datagrams overtake each other in any weather.
    let without_effect =
        ["bit-flip", "clock-jump", "clock-strobe", "disk-full", "read-error", "reorder", "sync-error"];
    expect_faults_except::<Clock>(&without_effect, &swarm::<Clock>(0..300));
}

/// With one reference, its time defines the scale. Of five references, two that report the same false time are outvoted.
#[test]
fn a_false_time_is_adopted_from_a_single_reference_but_not_from_two_of_five() {
    Control::<Clock> {
        nodes: [7, 7],
        with_defect: || Setup { byzantine: false_below::<1>, ..with_references(1) },
        without_defect: || Setup { byzantine: false_below::<2>, ..with_references(5) },
        faults: "loss,duplicate",
        seeds: 10,
        laws: &["T1"],
    }
    .check();
}

fn with_references(references: usize) -> Setup<Clock> {
    let config = sync::Config {
        references: NodeSet::first(references),
        poll_interval: Duration::from_millis(50),
        ..sync::Config::default()
    };
    Setup { config: Some(config), byzantine_replicas: Some(0), ..Setup::default() }
}

fn false_below<const N: u16>(node: NodeId) -> Option<Box<dyn Byzantine<Clock>>> {
    (node.0 < N).then(|| Box::new(FalseTime::Shifted(5_000_000)) as Box<_>)
}

#[test]
fn equal_seeds_give_equal_worlds() {
    check_equal_seeds::<Clock>();
}

#[test]
fn seeds_vary_every_field_of_the_configuration() {
    check_drawn_fields::<Clock>(&["references"]);
}

#[test]
fn worlds_without_faults_stay_calm() {
    check_without_faults::<Clock>();
}
