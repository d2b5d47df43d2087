//! How often two runs of one distribution are called different, and whether a real change is still found among their noise.

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::*;

const ROWS: usize = 12;
const PAIRS: usize = 100;

/// A figure, and its value for a number that is uniform from 0 to 1.
type Drawn = (&'static str, fn(f64) -> f64);

const WAITS: [Drawn; 2] = [("unavailable", |it| 150e6 + 300e6 * it), ("visible p99", |it| 30e6 / it.sqrt())];
/// The same share of failures within a factor of ten, and a fault from which every third round does not recover.
const FAILURES: [Drawn; 2] =
    [("failed share", |it| 0.002 + 0.018 * it), ("unrecovered", |it| (it < 0.33).into())];
/// A stall in every second round, and a tail without a mean.
const DETAILS: [Drawn; 2] =
    [("max", |it| if it < 0.5 { 9e6 } else { 400e6 * it }), ("p99.9", |it| 20e6 / it)];

/// Of pairs of runs with four rounds, those that are worse and those that are unknown. In the second run, the first figure of one row has a `factor`.
fn alarms(figures: &[Drawn], pairs: usize, factor: f64) -> [usize; 2] {
    let systems = Vec::from_iter((0..ROWS).map(|row| row.to_string()).chain([FLOOR.to_owned()]));
    let run = run_of((1..=4).flat_map(|round| systems.iter().map(move |it| cell_of(it, round, 1.0))));
    let figures = Vec::from_iter(figures.iter().map(|(name, value)| (Quantity::named(name).unwrap(), value)));
    let (mut runs, mut chance) =
        ([&run; 2].map(Measured::of), TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let steady = BTreeMap::from([(Quantity::named("throughput").unwrap(), 1.0)]);
    let found =
        Vec::from_iter((0..pairs).map(|_| {
            for round in runs.iter_mut().flat_map(|run| &mut run.figures) {
                round.clone_from(&steady);
                round.extend(figures.iter().map(|(it, value)| {
                    (it.clone(), value(f64::from(chance.next_u32()) / f64::from(u32::MAX)))
                }));
            }
            runs[1]
                .figures
                .iter_mut()
                .step_by(ROWS + 1)
                .for_each(|it| *it.get_mut(&figures[0].0).unwrap() *= factor);
            between(runs.each_ref(), Widening::default()).unwrap().outcome()
        }));
    [Outcome::Worse, Outcome::CannotTell].map(|kind| found.iter().filter(|it| **it == kind).count())
}

#[test]
fn equal_runs_are_worse_in_at_most_one_of_twenty_pairs_whatever_their_noise() {
    for figures in [&WAITS[..], &FAILURES[..1], &FAILURES[1..], &DETAILS] {
        let [worse, _] = alarms(figures, PAIRS, 1.0);
        assert!(20 * worse <= PAIRS, "{}: {worse}", figures[0].0);
    }
}

#[test]
fn a_thirtyfold_loss_in_one_row_is_found_among_that_noise() {
    assert_eq!(alarms(&WAITS, 10, 30.0), [10, 0]);
    assert_eq!(alarms(&FAILURES[..1], 10, 30.0).iter().sum::<usize>(), 10);
    assert_eq!(alarms(&FAILURES, 10, 30.0).iter().sum::<usize>(), 10);
}
