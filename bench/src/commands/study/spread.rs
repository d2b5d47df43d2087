//! Gossip among up to 10,000 simulated nodes.

use bytes::Bytes;
use qlab_gossip::{Config, Exchange, Operation};
use qlab_report::Quartet;
use qlab_report::format::numbers::{Z_95, wilson};
use qlab_studies::epidemic::{self, Network, ROUNDS_MAX, Spread, World};
use serde_json::{Value, json};

use super::converged;
use crate::common::clock::{Stopwatch, milliseconds};

/// Sizes of clusters, half a power of ten apart.
const NODES: [usize; 6] = [32, 100, 316, 1_000, 3_162, 10_000];
const EXCHANGES: [(&str, Exchange); 3] =
    [("push", Exchange::Push), ("pull", Exchange::Pull), ("push-pull", Exchange::PushPull)];
const FANOUT: usize = 3;
/// Periods in which nodes probe each other.
const PERIODS: u32 = 500;

/// The rounds until one update has reached half, 99 % and all of the nodes.
pub(super) fn rounds(worlds: u64) -> Vec<Value> {
    let row = |(name, exchange): (&str, Exchange), nodes: usize| {
        let world = |seed| {
            epidemic::spread(nodes, epidemic::without_probes(exchange, FANOUT), Network::RELIABLE, seed)
        };
        let spreads: Vec<Spread> = (0..worlds).map(world).collect();
        let to =
            |share: usize| Quartet::of(spreads.iter().map(|spread| spread.rounds[share].into()).collect());
        let bytes = Quartet::of(spreads.iter().map(|spread| spread.bytes_per_node).collect());
        json!({
            "exchange": name,
            "nodes": nodes,
            "fanout": FANOUT,
            "worlds": worlds,
            "rounds_to_half": to(0),
            "rounds_to_most": to(1),
            "rounds_to_all": to(2),
            "expected_rounds": epidemic::expected_rounds(exchange, nodes, FANOUT),
            "mean_field_rounds": epidemic::mean_field_rounds(exchange, nodes, FANOUT),
            "bytes_per_node": bytes.map(|bytes| bytes.p50),
            "verdict": converged(spreads.iter().all(|spread| spread.rounds[2] < ROUNDS_MAX)),
        })
    };
    EXCHANGES.into_iter().flat_map(|exchange| NODES.map(|nodes| row(exchange, nodes))).collect()
}

/// How often live nodes are suspected and declared dead, because messages are lost.
pub(super) fn errors(_worlds: u64) -> Vec<Value> {
    let row = |nodes: usize, loss_percent: u32| {
        let found = epidemic::errors(nodes, loss_percent, PERIODS, 1);
        let share = |events| {
            let (low, high) = wilson(events, found.probes, Z_95);
            json!({ "events": events, "low": low, "high": high })
        };
        json!({
            "nodes": nodes,
            "loss_percent": loss_percent,
            "probes": found.probes,
            "unanswered": share(found.unanswered),
            "unanswered_expected": epidemic::expected_unanswered(loss_percent, Config::default().proxies as i32),
            "declared_dead": share(found.declared_dead),
        })
    };
    [32, 128].into_iter().flat_map(|nodes| [0, 5, 10, 20, 30].map(|loss| row(nodes, loss))).collect()
}

/// The messages of a large cluster in which one node writes in each round.
pub(super) fn scale(_worlds: u64) -> Vec<Value> {
    let (nodes, rounds, writers, loss_percent) = (10_000, 100, 20, 1);
    let (watch, config) = (Stopwatch::start(), Config::default());
    let interval = config.round_interval;
    let mut world = World::new(nodes, config, Network { loss_percent, ..Network::RELIABLE }, 1, false);
    for round in 0..rounds {
        let writer = world.node(round % writers * (nodes / writers));
        writer
            .operate(&Bytes::from_static(b"count"), Operation::Count(1))
            .expect("a counter fits every store");
        world.run(interval);
    }
    let (messages, bytes) = world.sent();
    vec![json!({
        "nodes": nodes,
        "rounds": rounds,
        "writers": writers,
        "loss_percent": loss_percent,
        "messages": messages,
        "bytes": bytes,
        "elapsed_ms": milliseconds(watch.elapsed()),
        "verdict": converged(world.running().all(|node| node.store().writers() == writers)),
    })]
}
