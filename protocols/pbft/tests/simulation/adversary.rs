//! The general adversary of PBFT, twins, and partitions by view.

use std::time::Duration;

use qlab_engine::campaign::schedule;
use qlab_engine::schedule::Traffic;
use qlab_engine::{Outcome, Schedule, Setup, Subject, attempt, campaign};
use qlab_pbft::byzantine::draw_adversary;
use qlab_pbft::{Config, Pbft};
use rand::SeedableRng;
use rand_pcg::Pcg32;

/// One second of partitions, with four replicas, two clients and a window of two entries.
fn small_world(seed: u64, setup: Setup<Pbft>) -> Outcome {
    let drawn = schedule::<Pbft>(seed, "partition".parse().expect("the fault exists"));
    let mut schedule = Schedule {
        nodes: 4,
        clients: 2,
        keys: 1,
        traffic: Traffic::LEAST,
        fault_phase: Duration::from_secs(1),
        injections: Vec::new(),
        ..drawn
    };
    schedule.conditions.partitions_by_view = true;
    let config = Config {
        view_timeout: Duration::from_millis(100),
        status_interval: Duration::from_millis(50),
        log_window: 2,
        window_entries: 2,
        checkpoint_entries: 1,
        ..Config::new(Pbft::config(&mut Pcg32::seed_from_u64(seed), 4).keys)
    };
    attempt(&schedule, &Setup { config: Some(config), byzantine_clients: Some(0), ..setup })
}

fn one_adversary() -> Setup<Pbft> {
    Setup { byzantine_replicas: Some(1), draw_behaviour: draw_adversary, ..Setup::default() }
}

#[test]
fn one_adversary_breaks_no_law_while_replicas_lag_beyond_their_window() {
    let summary = campaign(0..100, &|seed| small_world(seed, one_adversary()), &|_| ());
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    for event in ["messages lost to partitions by view", "installed a snapshot", "saw misbehaviour"] {
        assert!(summary.marks.count(event) > 0, "event {event:?} never happened");
    }
}

#[test]
fn seeds_draw_twins_that_break_no_law() {
    let summary = campaign(0..50, &|seed| small_world(seed, Setup::default()), &|_| ());
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    assert!(summary.marks.count("replicas with a twin") > 0);
}

#[test]
fn without_the_laws_of_pbft_two_pairs_of_twins_break_only_common_laws() {
    let laws = |checks_own_laws| {
        let setup = || Setup { twins: 2, checks_own_laws, ..Setup::default() };
        let failures = campaign(0..30, &|seed| small_world(seed, setup()), &|_| ()).failures;
        Vec::from_iter(failures.into_iter().map(|failure| failure.law))
    };
    let (all, common) = (laws(true), laws(false));
    assert!(all.iter().any(|law| law.starts_with('B')), "{all:?}");
    assert!(common.iter().any(|law| law.starts_with("G5")), "{common:?}");
    assert!(!common.iter().any(|law| law.starts_with('B')), "{common:?}");
}

/// B5 (a replica prepares nothing against its new view) finds this bug at the first prepare. Without the laws of PBFT, the adversary
/// must carry the attack through to G5 (all replicas apply the same entries).
#[cfg(feature = "mutants")]
#[test]
#[ignore = "can take minutes, and a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "the number of worlds is a result")]
fn the_adversary_makes_replicas_execute_different_entries_if_backups_prepare_against_their_plan() {
    use rayon::prelude::*;

    const SEEDS_MAX: u64 = 100_000;
    const SEEDS_AT_ONCE: usize = 200;

    let violation = |seed| small_world(seed, Setup { checks_own_laws: false, ..one_adversary() }).violation;
    qlab_kernel::mutants::activate(Some("pbft: a lagging backup prepares against the plan of its view"));
    let found = (0..SEEDS_MAX).step_by(SEEDS_AT_ONCE).find_map(|first| {
        let seeds = (first..first + SEEDS_AT_ONCE as u64).into_par_iter();
        // In some worlds the bug stalls the cluster instead.
        seeds.find_map_first(|seed| Some((seed, violation(seed).filter(|it| it.law.starts_with("G5"))?)))
    });
    qlab_kernel::mutants::activate(None);
    let (seed, found) = found.expect("some world breaks G5");
    println!("world {}: {}: {}", seed + 1, found.law, found.what);
    assert_eq!(violation(seed), None, "the same world without the bug");
}
