//! The laws find seeded bugs of performance.

use qlab_kernel::mutants::activate;

use super::{Law, simulate};
use crate::common::interrupt::Interrupt;

/// Each has its system, its first seed and its law. The search begins at the seed that found the bug
/// last, and goes on if a change gives that seed another run.
const MUTANTS: &[(&str, &str, u64, Law)] = &[
    ("transport: heartbeats wait behind the queue of a full link", "raft", 60_561, Law::BoundedRetries),
    ("transport: a partition slows the other links", "raft", 132, Law::HarmlessMinority),
    ("client: a move is for good", "gossip", 95, Law::Recovery),
    ("client: an idle session is kept", "epaxos", 10_226, Law::Recovery),
    ("client: a closed loop leaves a slow replica", "paxos", 60_959, Law::BoundedRetries),
];
const SEEDS_MAX: u64 = 200;

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "it names the seeds to store")]
fn every_mutant_breaks_its_law_in_a_seed_that_keeps_all_laws_without_it() {
    let (dir, interrupt) = (tempfile::tempdir().unwrap(), Interrupt::default());
    let mut missed = Vec::new();
    for (mutant, system, first_seed, law) in MUTANTS.iter().copied() {
        let broken = |mutant, seed| {
            activate(mutant);
            let simulation = simulate(system.parse().unwrap(), seed, dir.path(), &interrupt).unwrap();
            Vec::from_iter(simulation.violations.iter().map(|violation| violation.law))
        };
        let is_found =
            |seed: &u64| broken(Some(mutant), *seed).contains(&law) && broken(None, *seed).is_empty();
        match (first_seed..first_seed + SEEDS_MAX).find(is_found) {
            Some(seed) => println!("{mutant}: seed {seed} of {system}"),
            None => missed.push(mutant),
        }
    }
    assert_eq!(missed, [""; 0]);
}
