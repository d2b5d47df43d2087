//! Compares the number of rounds that an update takes to reach all nodes, and the error rate of SWIM, with the literature.

use qlab_gossip::Exchange;
use qlab_report::format::numbers::wilson;
use qlab_studies::epidemic::{
    Errors, Network, Spread, World, errors, expected_rounds, expected_unanswered, mean_field_rounds, spread,
    without_probes,
};

/// Two-sided normal quantile of 99.9 %.
const Z_999: f64 = 3.29;
const EXCHANGES: [Exchange; 3] = [Exchange::Push, Exchange::Pull, Exchange::PushPull];

/// The median number of rounds until all nodes know the update.
fn median_rounds(exchange: Exchange, nodes: usize) -> f64 {
    let run = |seed| spread(nodes, without_probes(exchange, 3), Network::RELIABLE, seed);
    let mut rounds: Vec<u32> = (0..9).map(|seed| run(seed).rounds[2]).collect();
    rounds.sort_unstable();
    f64::from(rounds[rounds.len() / 2])
}

#[test]
fn s2_the_number_of_rounds_matches_the_literature() {
    for exchange in EXCHANGES {
        for nodes in [64, 256, 1024] {
            let median = median_rounds(exchange, nodes);
            let (expected, field) =
                (expected_rounds(exchange, nodes, 3), mean_field_rounds(exchange, nodes, 3));
            let context = format!("{exchange:?}, {nodes} nodes: {median} rounds");
            assert!(median <= 1.25 * expected, "{context}, expected {expected:.2}");
            assert!((median - f64::from(field)).abs() <= 1.5, "{context}, not {field}");
        }
    }
}

#[test]
fn message_loss_increases_only_the_number_of_rounds() {
    let lossy = Network { loss_percent: 30, ..Network::RELIABLE };
    let Spread { rounds, .. } = spread(256, without_probes(Exchange::PushPull, 3), lossy, 1);
    let reliable = spread(256, without_probes(Exchange::PushPull, 3), Network::RELIABLE, 1).rounds;
    assert!(rounds[2] >= reliable[2] && rounds[2] <= 4 * reliable[2], "{rounds:?} against {reliable:?}");
}

#[test]
fn equal_seeds_give_equal_worlds() {
    let run = |seed| {
        let mut world =
            World::new(30, without_probes(Exchange::PushPull, 2), Network::UNRELIABLE, seed, false);
        world.run(std::time::Duration::from_secs(5));
        world.sent()
    };
    assert_eq!(run(3), run(3));
    assert_ne!(run(3), run(4));
}

#[test]
fn probes_of_live_nodes_fail_as_often_as_expected() {
    let Errors { probes, unanswered, .. } = errors(50, 10, 100, 1);
    let (low, high) = wilson(unanswered, probes, Z_999);
    let expected = expected_unanswered(10, 3);
    assert!(low <= expected && expected <= high, "{unanswered} of {probes}: not {expected}");
}

#[test]
fn live_nodes_are_rarely_declared_dead() {
    let Errors { probes, declared_dead, .. } = errors(50, 20, 100, 1);
    let (_, high) = wilson(declared_dead, probes, Z_999);
    assert!(high < 0.01, "{declared_dead} of {probes}");
}

#[test]
fn no_node_is_suspected_without_message_loss() {
    let Errors { probes, unanswered, declared_dead } = errors(20, 0, 50, 1);
    assert!(probes >= 20 * 49);
    assert_eq!((unanswered, declared_dead), (0, 0));
}
