//! Worlds that violate an assumption of Raft must break a law.

use std::time::Duration;

use qlab_engine::Setup;
use qlab_raft::{Config, Raft, Reads};
use qlab_system::SendsBeforeSync;
use qlab_testing::control::Control;

#[test]
fn raft_elects_two_leaders_in_a_term_if_two_of_three_replicas_have_twins() {
    Control::<Raft> {
        nodes: [3, 3],
        with_defect: || Setup { twins: 2, ..Setup::default() },
        without_defect: Setup::default,
        faults: "partition,transfer",
        seeds: 20,
        laws: &["R1"],
    }
    .check();
}

#[test]
fn raft_loses_votes_and_entries_if_messages_do_not_wait_for_the_disk() {
    Control::<Raft> {
        nodes: [3, 3],
        with_defect: || Setup { byzantine: |_| Some(Box::new(SendsBeforeSync)), ..Setup::default() },
        without_defect: Setup::default,
        faults: "power-loss,blackout",
        seeds: 10,
        laws: &["R11", "R12", "R6"],
    }
    .check();
}

#[test]
fn raft_is_unsafe_if_a_replica_rejoins_with_an_empty_disk() {
    Control::<Raft> {
        nodes: [3, 3],
        with_defect: || Setup { rejoins_empty: true, ..Setup::default() },
        without_defect: Setup::default,
        faults: "wipe,partition",
        seeds: 10,
        laws: &["R11", "R12", "R6", "R4"],
    }
    .check();
}

#[test]
fn leases_allow_stale_reads_if_clocks_drift_more_than_configured() {
    Control::<Raft> {
        nodes: [3, 3],
        with_defect: || Setup { drift_factor: 50, ..lease() },
        without_defect: lease,
        faults: "clock-drift,partition",
        seeds: 60,
        laws: &["R13"],
    }
    .check();
}

fn lease() -> Setup<Raft> {
    let config = Config {
        reads: Reads::Lease,
        clock_drift_ppm: 10_000,
        election_timeout_max: Duration::from_millis(160),
        ..Config::default()
    };
    Setup { config: Some(config), ..Setup::default() }
}
