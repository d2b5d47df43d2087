//! Coverage in simulated runs, whose true ratio is 1.

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::*;
use crate::tables::ratio_list::may_stop;

const RUNS: usize = 1_000;

/// The noise of each cluster: its luck, the correlation of neighbouring turns, and the share of turns that stall.
#[derive(Clone, Copy, Debug)]
struct Model {
    luck: f64,
    correlation: f64,
    stalls: f64,
}

const CORRELATED: Model = Model { luck: 0.0, correlation: 0.6, stalls: 0.0 };
const STALLING: Model = Model { luck: 0.0, correlation: 0.0, stalls: 0.05 };
const LUCKY: Model = Model { luck: 0.08, correlation: 0.0, stalls: 0.0 };
const MIXED: Model = Model { luck: 0.02, correlation: 0.5, stalls: 0.02 };

struct Chance(TestRng);

impl Chance {
    fn new() -> Self {
        Self(TestRng::deterministic_rng(RngAlgorithm::XorShift))
    }

    fn uniform(&mut self) -> f64 {
        (f64::from(self.0.next_u32()) + 0.5) / 2_f64.powi(32)
    }

    fn normal(&mut self) -> f64 {
        (-2.0 * self.uniform().ln()).sqrt() * (std::f64::consts::TAU * self.uniform()).cos()
    }

    /// A turn varies by 5 %, and the host machine by 20 %. Stalls have a Pareto distribution.
    fn round(&mut self, model: Model, cycles: usize, figure: TurnFigure) -> RoundRatio {
        let (luck, mut noise) = ([0; 2].map(|_| model.luck * self.normal()), [0; 2].map(|_| self.normal()));
        let cycles = Vec::from_iter((0..cycles).map(|_| {
            let host = 0.2 * self.normal();
            [0, 1].map(|side| {
                noise[side] = model.correlation * noise[side]
                    + (1.0 - model.correlation.powi(2)).sqrt() * self.normal();
                let speed = (host + luck[side] + 0.05 * noise[side]).exp();
                let stall = if self.uniform() < model.stalls { self.uniform().powf(-0.5) } else { 1.0 };
                let length_ns = (2e8 * stall) as u64;
                Turn {
                    operations: (1e4 * speed) as u64,
                    length_ns,
                    cpu_ns: length_ns,
                    p50_ns: Some((1e6 * stall / speed) as u64),
                    ..Turn::default()
                }
            })
        }));
        RoundRatio::of_cycles(&cycles, figure).unwrap()
    }
}

fn estimate(rounds: &[RoundRatio]) -> Estimate {
    Mean::of(rounds).unwrap().estimate(CONFIDENCE).unwrap()
}

/// The share of intervals that contain the truth must be within three standard errors of 95 %, or above. Wide intervals do not pass.
fn assert_covers(case: &str, half_width_max: f64, mut run: impl FnMut(&mut Chance) -> Estimate) {
    let mut chance = Chance::new();
    let all = Vec::from_iter((0..RUNS).map(|_| run(&mut chance)));
    let covered = all.iter().filter(|it| !it.is_significant()).count();
    let half_width = all.iter().map(|it| it.interval.end() - it.value).sum::<f64>() / RUNS as f64;
    eprintln!("{case}: {covered} of {RUNS}, ±{half_width:.3}");
    assert!(covered >= 930 && half_width <= half_width_max, "{case}");
}

#[test]
fn intervals_cover_the_truth_with_correlated_noise_heavy_tails_and_the_luck_of_clusters() {
    for (model, cycles, figure, half_width_max) in [
        (CORRELATED, &[5, 5, 5][..], TurnFigure::Throughput, 0.14),
        (STALLING, &[8, 8, 8], TurnFigure::Throughput, 0.35),
        (LUCKY, &[8, 8, 8], TurnFigure::CpuPerOp, 0.3),
        (MIXED, &[8, 8, 8], TurnFigure::P50, 0.14),
        (LUCKY, &[10, 10, 10, 1], TurnFigure::Throughput, 0.3),
        (CORRELATED, &[50], TurnFigure::Throughput, 0.06),
    ] {
        assert_covers(&format!("{model:?} {cycles:?} {figure:?}"), half_width_max, |chance| {
            estimate(&Vec::from_iter(cycles.iter().map(|it| chance.round(model, *it, figure))))
        });
    }
}

#[test]
fn intervals_cover_the_truth_when_a_precision_ends_the_run() {
    for (model, precision) in [(MIXED, 0.07), (LUCKY, 0.1), (LUCKY, 0.06)] {
        assert_covers(&format!("{model:?} {precision}"), precision, |chance| {
            let (mut rounds, mut is_narrow) = (Vec::new(), Vec::new());
            while !may_stop(rounds.len() as u32, |count| is_narrow[count as usize - 1]) {
                rounds.push(chance.round(model, 5, TurnFigure::Throughput));
                let Estimate { value, interval } = estimate(&rounds);
                is_narrow.push((interval.end() - value).exp_m1() <= precision);
            }
            estimate(&rounds)
        });
    }
}

#[test]
fn the_change_between_equal_runs_covers_0() {
    assert_covers("two runs", 0.25, |chance| {
        let [before, after] = [MIXED, LUCKY].map(|model| {
            Mean::of(&[5; 3].map(|it| chance.round(model, it, TurnFigure::Throughput))).unwrap()
        });
        after.since(before).unwrap().estimate(CONFIDENCE)
    });
}

#[test]
fn a_rare_stall_costs_throughput_in_full_and_widens_the_interval_of_rounds_that_agree() {
    let turn = Turn { operations: 100, length_ns: 1_000, p50_ns: Some(10), ..Turn::default() };
    let mut round = vec![[turn; 2]; 10];
    round[3][0] = Turn { length_ns: 11_000, p50_ns: Some(9_000), ..turn };
    let of = |figure, confidence| ratio_of_turns(&vec![round.clone(); 3], figure, confidence).unwrap();
    let [usual, sure] = [0.95, 0.99].map(|it| of(TurnFigure::Throughput, it));
    assert!(
        (usual.value.exp() - 0.5).abs() < 1e-9
            && usual.interval.end().exp() > 0.6
            && sure.reach() > usual.reach()
    );
    assert_eq!(of(TurnFigure::P50, 0.95).value, 0.0);
}
