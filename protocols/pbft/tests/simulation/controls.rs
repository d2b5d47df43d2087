//! With more than f Byzantine replicas or twins, correct replicas must disagree.

use qlab_engine::Setup;
use qlab_pbft::Pbft;
use qlab_pbft::byzantine::{Equivocating, Forger};
use qlab_testing::control::Control;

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
