//! The sizes and conditions that seeds draw.

use std::collections::BTreeSet;

use qlab_engine::Subject;
use qlab_engine::{Choice, Schedule, Setup, attempt, campaign};
use qlab_node::{systems, with_system};
use qlab_raft::Raft;
use qlab_testing::swarm::schedule;

#[test]
fn worlds_have_even_and_large_numbers_of_replicas() {
    let sizes: BTreeSet<usize> = (0..1000).map(|seed| schedule::<Raft>(seed, Choice::Swarm).nodes).collect();
    assert_eq!(Vec::from_iter(sizes), [1, 2, 3, 4, 5, 6, 7, 8, 9, 13]);
}

#[test]
fn few_worlds_have_large_values_and_some_have_the_largest() {
    let sizes = (0..1000).map(|seed| schedule::<Raft>(seed, Choice::Swarm).traffic.value_bytes);
    let large: Vec<usize> = sizes.filter(|bytes| *bytes > 100).collect();
    assert!(large.len() < 50 && large.contains(&qlab_kernel::command::VALUE_BYTES_MAX), "{large:?}");
}

#[test]
fn schedules_for_fixed_configurations_have_the_usual_sizes() {
    for seed in 0..1000 {
        let Schedule { nodes, traffic, .. } = campaign::schedule::<Raft>(seed, Choice::Swarm);
        assert!(nodes <= 7 && traffic.value_bytes <= 100, "seed {seed}");
    }
}

#[test]
fn every_built_in_system_gets_slow_disks_and_links() {
    for system in systems::NAMES {
        assert!(with_system!(*system, S => S::REACH.slowness).unwrap(), "{system}");
    }
}

#[test]
fn half_of_the_worlds_of_every_system_know_their_paths() {
    for system in systems::NAMES {
        let knows = |seed: &u64| {
            with_system!(*system, S => schedule::<S>(*seed, Choice::Swarm).paths.is_some()).unwrap()
        };
        let worlds = (0..1000).filter(knows).count();
        assert!((450..550).contains(&worlds), "{system}: {worlds}");
    }
}

/// Whether one of the first worlds that know their paths takes another course without that knowledge.
fn depends_on_paths<S: Subject>() -> bool {
    let digest = |schedule: &Schedule| attempt::<S>(schedule, &Setup::default()).digest;
    let known = (0..).map(|seed| schedule::<S>(seed, Choice::Swarm)).filter(|it| it.paths.is_some());
    known.take(10).any(|known| digest(&known) != digest(&Schedule { paths: None, ..known }))
}

#[test]
fn known_paths_change_a_world_only_through_its_cores() {
    for system in ["raft", "multi-paxos", "paxos", "caspaxos", "epaxos", "pbft", "jolteon", "abd", "dynamo"] {
        assert_eq!(with_system!(system, S => depends_on_paths::<S>()), Some(true), "{system}");
    }
    assert!(!depends_on_paths::<systems::Clock>(), "clocks ignore their paths");
}
