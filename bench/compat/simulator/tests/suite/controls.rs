//! Positive controls: worlds with a defect must break a law, and the same worlds without the defect must not.
//!
//! The controls for crash faults use Raft. Those for Byzantine faults use PBFT and Jolteon, where f + 1 Byzantine replicas or twins make the others disagree.

use std::time::Duration;

use qlab_clocks::byzantine::FalseTime;
use qlab_clocks::sync::{self, Clock};
use qlab_engine::campaign::schedule;
use qlab_engine::{Schedule, Setup, Subject, attempt};
use qlab_gossip::Gossip;
use qlab_jolteon::Jolteon;
use qlab_kernel::{NodeId, NodeSet};
use qlab_pbft::Pbft;
use qlab_pbft::byzantine::{Equivocating, Forger};
use qlab_raft::{Config, Raft, Reads};
use qlab_system::{Byzantine, SendsBeforeSync};
use rayon::prelude::*;

/// A defect that must break a law.
struct Control<S: Subject> {
    /// Worlds with the defect.
    with_defect: fn() -> Setup<S>,
    /// The same worlds without the defect.
    without_defect: fn() -> Setup<S>,
    /// Number of replicas with the defect, and without it.
    nodes: [usize; 2],
    faults: &'static str,
    seeds: u64,
    /// Numbers of the laws of which at least one must be broken in some world.
    laws: &'static [&'static str],
}

impl<S: Subject> Control<S> {
    /// The number of the law that a world breaks.
    fn broken_law(&self, seed: u64, nodes: usize, setup: &Setup<S>) -> Option<String> {
        let choice = self.faults.parse().expect("the names of faults are valid");
        let schedule = Schedule { nodes, ..schedule::<S>(seed, choice) };
        let violation = attempt(&schedule, setup).violation?;
        Some(violation.law.split(' ').next().expect("a law begins with its number").to_owned())
    }

    fn check(&self) {
        let seeds = (0..self.seeds).into_par_iter();
        let broken =
            seeds.clone().filter_map(|seed| self.broken_law(seed, self.nodes[0], &(self.with_defect)()));
        // Other laws may be broken first in some worlds, such as the one that replicas converge.
        assert!(broken.any(|law| self.laws.contains(&law.as_str())), "none of {:?} is broken", self.laws);
        seeds.for_each(|seed| {
            let broken = self.broken_law(seed, self.nodes[1], &(self.without_defect)());
            assert_eq!(broken, None, "seed {seed} without the defect");
        });
    }
}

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

/// Laws that are broken if correct replicas disagree.
const DISAGREEMENT_LAWS: &[&str] = &["B1", "G5", "G1", "B3", "B6"];

/// All Byzantine replicas send conflicting proposals and vote for both.
fn equivocating(byzantine_replicas: usize, twins: usize) -> Setup<Pbft> {
    Setup {
        byzantine_replicas: Some(byzantine_replicas),
        twins,
        draw_behaviour: |me, nodes, config, _| {
            Some(Box::new(Equivocating::new(Forger { me, nodes, config: config.clone() })))
        },
        ..Setup::default()
    }
}

#[test]
fn correct_replicas_disagree_with_f_plus_one_byzantine_replicas() {
    Control::<Pbft> {
        nodes: [4, 4],
        with_defect: || equivocating(2, 0),
        without_defect: || equivocating(1, 0),
        faults: "loss",
        seeds: 40,
        laws: DISAGREEMENT_LAWS,
    }
    .check();
}

#[test]
fn correct_replicas_disagree_with_f_plus_one_twins() {
    for (faults, seeds) in [("loss,partial,pause", 100), ("partition", 10)] {
        Control::<Pbft> {
            nodes: [4, 4],
            with_defect: || equivocating(0, 2),
            without_defect: || equivocating(0, 1),
            faults,
            seeds,
            laws: DISAGREEMENT_LAWS,
        }
        .check();
    }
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
fn one_byzantine_replica_breaks_a_cluster_of_three_but_not_of_four() {
    Control::<Pbft> {
        nodes: [3, 4],
        // The laws of PBFT on its quorums would end most worlds before replicas disagree.
        with_defect: || Setup { checks_own_laws: false, ..equivocating(1, 0) },
        without_defect: || equivocating(1, 0),
        faults: "loss",
        seeds: 20,
        laws: DISAGREEMENT_LAWS,
    }
    .check();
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

/// Dots and versions are numbered within a life. If a node starts the same life twice, it uses numbers twice.
#[test]
fn gossip_uses_numbers_twice_if_a_node_rejoins_with_an_empty_disk() {
    Control::<Gossip> {
        nodes: [5, 5],
        with_defect: || Setup { rejoins_empty: true, ..Setup::default() },
        without_defect: Setup::default,
        faults: "wipe,partition",
        seeds: 40,
        laws: &["C2", "C6", "L", "S1"],
    }
    .check();
}
