//! Short random schedules in which recoveries compete. The simulator's timeouts rarely let several of them overlap.
//!
//! `EPAXOS_SCHEDULES=number` runs more of them.

use qlab_engine::laws::Laws;
use qlab_kernel::{Input, NodeId, Time};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use super::Net;
use crate::Config;

#[test]
fn competing_recoveries_keep_all_laws_and_any_majority_finishes_them() {
    let schedules = std::env::var("EPAXOS_SCHEDULES").map_or(500, |number| number.parse().unwrap());
    for seed in 0..schedules {
        assert!(std::panic::catch_unwind(|| explore(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn replicas_keep_answering_after_all_have_lost_durable_records() {
    for seed in 0..300 {
        let chance = &mut Pcg32::seed_from_u64(seed);
        let mut nodes: Vec<usize> = (0..*[3, 5].choose(chance).unwrap()).collect();
        let mut net = Net { has_laws: false, ..Net::new(nodes.len()) };
        for round in 0..80 {
            for at in (0..nodes.len()).filter(|_| round == 50) {
                let journal = &mut net.replicas[at].journal;
                journal.truncate(chance.random_range(0..=journal.len()) >> (seed % 3 * 3));
                net.restart(at);
                net.flying.clear();
            }
            nodes.shuffle(chance);
            act(&mut net, &nodes, chance);
            net.hop(&nodes);
        }
        net.ticks(100, &nodes);
        assert!(nodes.iter().all(|at| net.core(*at).sessions.in_progress() == 0), "seed {seed}");
    }
}

fn explore(seed: u64) {
    let chance = &mut Pcg32::seed_from_u64(seed);
    let mut nodes: Vec<usize> = (0..*[3, 4, 5, 5, 5, 7].choose(chance).unwrap()).collect();
    let mut config = Config { retained_bytes: 0, window_instances: Some(2), ..Config::default() };
    config.limits.rewrite_log_bytes = 50;
    let (mut net, majority) = (Net::with(nodes.len(), &config), nodes.len() / 2 + 1);
    let mut late = Vec::new();
    for _ in 0..chance.random_range(5..60) {
        nodes.shuffle(chance);
        let among = &nodes[..majority + 1 - chance.random_range(0..4_usize).div_ceil(2)];
        act(&mut net, among, chance);
        for _ in 0..chance.random_range(1..=6) {
            late.extend(net.flying.iter().cloned());
            net.hop(among);
        }
        late.extend(net.flying.drain(..));
        late.sample(chance, seed as usize % 3).for_each(|flying| net.deliver(flying.clone()));
    }
    finish(&mut net, &nodes[..majority]);
    finish(&mut net, &nodes);
}

fn act(net: &mut Net, among: &[usize], chance: &mut Pcg32) {
    let (at, core) = (among[0], net.core(among[0]));
    let open = core.instances.iter().filter(|(_, it)| it.decision.is_none());
    let open: Vec<_> = open.map(|(id, _)| id).collect();
    match (chance.random_range(0..20), open.choose(chance)) {
        (0, _) => net.restart(at),
        (1, _) => net.ticks(5, among),
        (2, _) => among.iter().for_each(|at| net.give(*at, Input::Timeout)),
        // A proposal that few replicas receive tends to get rivals.
        (3..7, _) => {
            net.append(at, "a");
            net.hops(1, &among[..chance.random_range(1..=among.len())]);
        }
        (7..17, Some(id)) => net.recover(at, *id),
        _ => net.append(at, ["a", "a", "b", "ab"].choose(chance).unwrap()),
    }
}

pub(super) fn finish(net: &mut Net, among: &[usize]) {
    for ticks in 0.. {
        let replicas: Vec<_> =
            among.iter().map(|at| (NodeId(*at as u16), Time(0), &net.replicas[*at].core)).collect();
        let Some(missing) = net.laws.missing(&replicas).unwrap() else { return };
        assert!(ticks < 300, "{missing}");
        net.ticks(1, among);
    }
}
