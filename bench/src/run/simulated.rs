//! Measures how updates spread among nodes that gossip in simulated worlds, where rounds are synchronous as in the literature, up to 10,000 nodes.

use qlab_gossip::Config;
use qlab_report::{Cell, Durability, Gossip, Quartet, Validity, Verdict};
use qlab_studies::epidemic::{self, Errors, Network, ROUNDS_MAX, Spread};

use crate::plan::GossipSetup;
use crate::trial::Trial;

/// Number of worlds of a measurement; in each of them one update spreads.
const WORLDS: u64 = 20;

/// Measures simulated worlds. Every seed has worlds of its own.
pub fn measure(trial: &Trial<'_>, setup: &GossipSetup) -> anyhow::Result<Cell> {
    let (seed, owned_setup) = (trial.seed(), setup.clone());
    let measured =
        trial.interrupt.run_interruptible(move || (spreads(&owned_setup, seed), errors(&owned_setup, seed)));
    let (spreads, errors) = measured.ok_or_else(|| anyhow::anyhow!("interrupted"))?;
    let config = epidemic::without_probes(setup.exchange(), setup.fanout as usize);
    let round_ns = config.round_interval.as_nanos() as f64;
    let to = |share: usize| {
        Quartet::of(spreads.iter().map(|spread| f64::from(spread.rounds[share]) * round_ns).collect())
    };
    let bytes = Quartet::of(spreads.iter().map(|spread| spread.bytes_per_node).collect());
    let has_reached_all = spreads.iter().all(|spread| spread.rounds[2] < ROUNDS_MAX);
    let nodes = setup.simulated_nodes as usize;
    let figures = Gossip {
        round_ms: config.round_interval.as_millis() as u64,
        half_ns: to(0),
        most_ns: to(1),
        all_ns: to(2),
        expected_rounds: epidemic::expected_rounds(setup.exchange(), nodes, setup.fanout as usize),
        bytes_per_node: bytes.map_or(0.0, |bytes| bytes.p50),
        probes: errors.probes,
        unanswered: Some(errors.unanswered),
        unanswered_expected: (errors.probes > 0)
            .then(|| epidemic::expected_unanswered(setup.loss_percent, Config::default().proxies as i32)),
        false_deaths: errors.declared_dead,
        detection_ns: None,
    };
    Ok(Cell {
        replicas: setup.simulated_nodes,
        durability: Some(Durability::Memory),
        load: String::new(),
        value_bytes: 0,
        gossip: Some(figures),
        verdict: if has_reached_all { Verdict::Converged } else { Verdict::Violated },
        judged_ops: WORLDS,
        // No figure depends on the host machine.
        validity: Validity::Valid,
        ..trial.row()
    })
}

fn spreads(setup: &GossipSetup, seed: u64) -> Vec<Spread> {
    let end = seed.wrapping_mul(WORLDS);
    let network = Network { loss_percent: setup.loss_percent, ..Network::RELIABLE };
    let config = epidemic::without_probes(setup.exchange(), setup.fanout as usize);
    let world = |back| {
        epidemic::spread(setup.simulated_nodes as usize, config.clone(), network, end.wrapping_sub(back))
    };
    (1..=WORLDS).map(world).collect()
}

/// Counts the suspicions among nodes that are all alive, if the plan asks for that.
fn errors(setup: &GossipSetup, seed: u64) -> Errors {
    match setup.simulated_periods {
        0 => Errors { probes: 0, unanswered: 0, declared_dead: 0 },
        periods => epidemic::errors(setup.simulated_nodes as usize, setup.loss_percent, periods, seed),
    }
}
