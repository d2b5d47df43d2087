//! Replicated data types in random histories. Every way of delivery must give the same bytes, and every state the value of its
//! specification.

use qlab_gossip::history::{Delivery, History, KINDS, value};
use qlab_gossip::key::Kind;
use rand_pcg::Pcg32;
use serde_json::{Value, json};

use super::converged;

const REPLICAS: usize = 8;
/// Operations, merges, deliveries and restarts of one history.
const STEPS: usize = 500;
const HISTORIES_PER_WORLD: u64 = 10;

/// The rows of the study, from so many simulations of each size.
pub fn rows(worlds: u64) -> Vec<Value> {
    KINDS.into_iter().map(|kind| row(kind, worlds * HISTORIES_PER_WORLD)).collect()
}

fn row(kind: Kind, histories: u64) -> Value {
    let [mut operations, mut restarts, mut deliveries, mut differing, mut values, mut wrong_values] = [0; 6];
    for seed in 0..histories {
        let (history, mut chance) =
            (History::drawn(kind, REPLICAS, STEPS, &mut Pcg32::new(seed, 1)), Pcg32::new(seed, 2));
        let delivered = Delivery::ALL.map(|delivery| history.delivered(delivery, &mut chance));
        let of_all = history.specification(&(0..history.events.len()).collect());
        operations += history.events.len();
        restarts += history.ended.len();
        deliveries += delivered.len();
        differing += delivered.iter().filter(|state| state.encode() != delivered[0].encode()).count();
        values += delivered.len() + history.replicas.len();
        wrong_values += delivered.iter().filter(|state| value(state) != of_all).count();
        wrong_values += history
            .replicas
            .iter()
            .filter(|it| value(&it.state) != history.specification(&it.visible))
            .count();
    }
    json!({
        "kind": name(kind),
        "replicas": REPLICAS,
        "histories": histories,
        "operations": operations,
        "restarts": restarts,
        "deliveries": deliveries,
        "differing": differing,
        "values": values,
        "wrong_values": wrong_values,
        "verdict": converged(differing + wrong_values == 0),
    })
}

pub(super) const fn name(kind: Kind) -> &'static str {
    match kind {
        Kind::Own => "own",
        Kind::GrowSet => "grow-set",
        Kind::GCounter => "g-counter",
        Kind::PnCounter => "pn-counter",
        Kind::LwwRegister => "lww-register",
        Kind::MvRegister => "mv-register",
        Kind::OrSet => "or-set",
    }
}
