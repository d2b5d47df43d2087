//! The two laws of comparing, for runs with any noise.

use proptest::prelude::*;

use super::*;

const SYSTEMS: [&str; 5] = [FLOOR, "raft", "abd", "pbft", "etcd"];
const ROUNDS: usize = 5;
const METRICS: [(&str, f64); 7] = [
    ("throughput", 1e5),
    ("capacity", 1e5),
    ("p50", 1e6),
    ("p99", 5e6),
    ("unavailable", 2e8),
    ("failed share", 0.01),
    ("max", 5e7),
];

/// The outcome of one metric of raft and that of the whole comparison, as numbers that grow with their gravity. `noise` has the logarithm
/// of a factor for each run, round and system. `losses` has one for each system in the second run.
fn gravity(metric: usize, has_floor: bool, noise: &[f64], losses: [f64; 5]) -> [usize; 2] {
    let systems = &SYSTEMS[usize::from(!has_floor)..];
    let run = run_of(
        (1..=ROUNDS as u32)
            .flat_map(|round| systems.iter().map(move |it| cell_of(it, round, 1.0).offered(1.0))),
    );
    let (mut runs, mut noise) = ([&run; 2].map(Measured::of), noise.iter());
    let quantity = Quantity::named(METRICS[metric].0).unwrap();
    for (place, run) in runs.iter_mut().enumerate() {
        for (figures, cell) in run.figures.iter_mut().zip(&run.cells) {
            let loss = place as f64 * losses[SYSTEMS.iter().position(|it| *it == cell.system).unwrap()];
            let value = METRICS[metric].1 * (noise.next().unwrap() + quantity.loss(loss)).exp();
            *figures =
                BTreeMap::from([(Quantity::named("hand-off p50").unwrap(), 1.0), (quantity.clone(), value)]);
        }
    }
    let comparison = between(runs.each_ref(), Widening::default()).unwrap();
    let order = [Outcome::Better, Outcome::Passed, Outcome::CannotTell, Outcome::Worse];
    let own = of_raft(&comparison, METRICS[metric].0).outcome().unwrap_or(Outcome::Passed);
    [own, comparison.outcome()].map(|outcome| order.iter().position(|it| *it == outcome).unwrap())
}

fn noise() -> impl Strategy<Value = Vec<f64>> {
    (0.001..0.5).prop_flat_map(|size: f64| prop::collection::vec(-size..size, 2 * ROUNDS * SYSTEMS.len()))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn a_larger_loss_in_a_row_never_gives_a_milder_result(
        metric in 0..METRICS.len(), has_floor: bool, noise in noise(), mut losses in prop::array::uniform5(-0.3..0.8), further in 0.0..1.0,
    ) {
        let smaller = gravity(metric, has_floor, &noise, losses);
        losses[1] += further;
        let larger = gravity(metric, has_floor, &noise, losses);
        prop_assert!(larger[0] >= smaller[0] && larger[1] >= smaller[1], "{smaller:?} became {larger:?}");
    }

    #[test]
    fn a_loss_in_another_system_than_the_baseline_never_gives_a_milder_result(
        metric in 0..METRICS.len(), has_floor: bool, noise in noise(), own in -0.3..0.8, others in prop::array::uniform3(0.0..1.0),
    ) {
        let alone = gravity(metric, has_floor, &noise, [0.0, own, 0.0, 0.0, 0.0]);
        let shared = gravity(metric, has_floor, &noise, [0.0, own, others[0], others[1], others[2]]);
        prop_assert!(shared[0] == alone[0] && shared[1] >= alone[1], "{alone:?} became {shared:?}");
    }
}
