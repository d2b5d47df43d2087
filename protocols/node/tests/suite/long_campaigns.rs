//! Campaigns that would make the tests of their protocol's crate too slow.

use qlab_raft::Raft;
use qlab_testing::swarm::{
    CALM_EVENTS, LASTING_EVENTS, expect_events, swarm_with_leaders, swarm_with_locks,
    thorough_swarm_in_variant,
};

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
    let summary = thorough_swarm_in_variant::<Raft>("membership", 0..250);
    assert!(summary.faults()["reconfigure"] > 1_000);
    expect_events::<Raft>(&summary, &["changed the voters in a calm world", "truncated its log"]);
}

#[test]
fn the_lock_service_breaks_no_law_on_raft() {
    swarm_with_locks::<Raft>(0..300);
}
