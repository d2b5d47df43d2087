//! The laws find seeded bugs of performance.

use qlab_kernel::mutants::activate;

use super::{Conditions, Law, simulate_alone};
use crate::common::interrupt::Interrupt;

/// Each has its system, a seed whose conditions show the bug, and its law. Few seeds draw such conditions, and
/// any change of the stack gives a seed another schedule. So the search keeps the conditions, and varies the
/// seed of the runs.
const MUTANTS: &[(&str, &str, u64, Law)] = &[
    ("transport: heartbeats wait behind the queue of a full link", "raft", 60_629, Law::BoundedRetries),
    ("transport: a partition slows the other links", "raft", 132, Law::HarmlessMinority),
    ("client: a move is for good", "gossip", 95, Law::Recovery),
    ("client: an idle session is kept", "epaxos", 22_767, Law::Recovery),
    ("client: a closed loop leaves a slow replica", "paxos", 60_959, Law::BoundedRetries),
];
const SEEDS_MAX: u64 = 200;

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "it shows how close a search came to its limit")]
fn every_mutant_breaks_its_law_in_a_seed_that_keeps_all_laws_without_it() {
    let (dir, interrupt) = (tempfile::tempdir().unwrap(), Interrupt::default());
    let mut missed = Vec::new();
    for (mutant, system, first_seed, law) in MUTANTS.iter().copied() {
        // Tiny values among the others would leave room on a link that must be full.
        let mut conditions = Conditions::draw_sizes(system.parse().unwrap(), first_seed, false).unwrap();
        let mut broken = |mutant, seed| {
            activate(mutant);
            conditions.seed = seed;
            let simulation = simulate_alone(&conditions, dir.path(), &interrupt).unwrap();
            Vec::from_iter(simulation.violations.iter().map(|violation| violation.law))
        };
        let is_found = |seed: u64| broken(Some(mutant), seed).contains(&law) && broken(None, seed).is_empty();
        match (first_seed..first_seed + SEEDS_MAX).position(is_found) {
            Some(misses) => println!("{mutant}: found after {misses} other seeds"),
            None => missed.push(mutant),
        }
    }
    assert_eq!(missed, [""; 0]);
}
