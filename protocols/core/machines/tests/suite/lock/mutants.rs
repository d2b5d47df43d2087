//! The kill matrix: every seeded bug breaks the law in its list entry within `SEEDS_MAX` seeds.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use qlab_kernel::mutants::activate;

use super::clocks::{check_clock_run, random_clock_run, worst_clocks};
use super::laws::{Violation, check_steps};
use super::steps::random_steps;

const SEEDS_MAX: u64 = 400;
/// Number of disjoint ranges of seeds. Each bug must be found in every range.
const RANGES: u64 = 5;

/// A way to try a seed.
type Trial = fn(u64) -> Result<(), Violation>;

/// The name of each seeded bug, the law that it breaks, and the runs in which this is visible.
const MUTANTS: [(&str, &str, Trial); 13] = [
    ("locks: a write with an old token is accepted", "L1", on_random_steps),
    ("locks: tokens are reused after a snapshot is restored", "L1", on_random_steps),
    ("locks: a client counts its lease from the reply instead of the request", "L2", on_random_clocks),
    ("locks: the service counts a lease from the last tick instead of the next one", "L2", on_random_clocks),
    ("locks: two ticks count the same period of time", "L2", on_random_clocks),
    ("locks: leases ignore clock drift", "L2", on_the_worst_clocks),
    ("locks: a client that does not hold a lock can release it", "L3", on_random_steps),
    ("locks: an owner keeps its locks after its lease has ended", "L4", on_random_steps),
    ("locks: only one of several waiting shared claims is granted", "L5", on_random_steps),
    ("locks: shared claims overtake a waiting exclusive claim", "L5", on_random_steps),
    ("locks: an exclusive lock can be shared", "L6", on_random_steps),
    ("locks: the victim of a deadlock keeps its locks", "L7", on_random_steps),
    ("locks: deadlocks are not detected", "L7", on_random_steps),
];

fn on_random_steps(seed: u64) -> Result<(), Violation> {
    check_steps(&chosen(seed, random_steps()))
}

fn on_random_clocks(seed: u64) -> Result<(), Violation> {
    check_clock_run(&chosen(seed, random_clock_run()))
}

fn on_the_worst_clocks(_: u64) -> Result<(), Violation> {
    let (holder_end_ns, service_end_ns) = worst_clocks(10_000);
    if holder_end_ns <= service_end_ns {
        Ok(())
    } else {
        Err("L2: a holder relies on a lease that has ended".to_owned())
    }
}

/// The value that the strategy generates from a seed.
fn chosen<S: Strategy>(seed: u64, strategy: S) -> S::Value {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    strategy.new_tree(&mut runner).expect("the strategy rejects no values").current()
}

/// For each range, the number of seeds until a law is broken, and the violation.
fn find_violations(trial: Trial) -> Vec<(u64, Violation)> {
    let range = |range: u64| {
        let found = (0..SEEDS_MAX).find_map(|seed| Some((seed + 1, trial(range << 32 | seed).err()?)));
        found.unwrap_or((u64::MAX, "none".to_owned()))
    };
    (0..RANGES).map(range).collect()
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_seeded_bug_breaks_its_law() {
    let mut failures = Vec::new();
    for (name, law, trial) in MUTANTS {
        activate(Some(name));
        let mut kills = find_violations(trial);
        activate(None);
        kills.sort_unstable_by_key(|(seeds, _)| *seeds);
        let (median, most) = (kills[kills.len() / 2].0, kills[kills.len() - 1].0);
        let mut laws: Vec<&str> = kills.iter().map(|(_, broken)| &broken[..2]).collect();
        laws.sort_unstable();
        laws.dedup();
        eprintln!("| {name} | {} | {median} | {most} |", laws.join(", "));
        if most > SEEDS_MAX || !laws.contains(&law) {
            failures.push(format!("{name}: {law} was expected within {SEEDS_MAX} seeds, found {kills:?}"));
        }
        assert_eq!(trial(0), Ok(()), "without {name}, no law is broken");
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
