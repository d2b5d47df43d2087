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
            conclusion(&between(runs.each_ref(), None).unwrap())
        }));
    [Conclusion::Worse, Conclusion::Unknown].map(|kind| found.iter().filter(|it| **it == kind).count())
}

/// At most 5 % of the pairs are worse, and the counts are those that the manual states.
#[track_caller]
fn check_equal(figures: &[Drawn], stated: [usize; 2]) {
    let found = alarms(figures, PAIRS, 1.0);
    assert!(20 * found[0] <= PAIRS && found == stated, "{found:?}");
}

#[test]
fn equal_waits_are_seldom_worse() {
    check_equal(&WAITS, [2, 0]);
}

#[test]
fn equal_failures_are_seldom_worse() {
    check_equal(&FAILURES[..1], [1, 2]);
    // A row that never failed in the first run, and does in half of the second, must not pass.
    check_equal(&FAILURES[1..], [0, 62]);
}

#[test]
fn equal_details_are_seldom_named() {
    check_equal(&DETAILS, [0, 5]);
}

#[test]
fn a_thirtyfold_loss_in_one_row_is_found_among_that_noise() {
    assert_eq!(alarms(&WAITS, 10, 30.0), [10, 0]);
    assert!(alarms(&FAILURES[..1], 10, 30.0)[0] >= 8);
    assert_eq!(alarms(&FAILURES, 10, 30.0).iter().sum::<usize>(), 10);
}
