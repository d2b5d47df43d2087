//! The sizes of the deltas and states of replicated data types, and the time to merge them.

use std::hint::black_box;

use bytes::Bytes;
use qlab_gossip::history::{Value, value};
use qlab_gossip::key::Kind;
use qlab_gossip::{Actor, Life, Object, Operation};
use qlab_kernel::NodeId;
use qlab_report::Quartet;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;
use serde_json::json;

use super::{converged, payloads};
use qlab_probes::clock::Stopwatch;

/// The types, and the numbers of items with which each is measured.
const SIZES: [(Kind, &[usize]); 6] = [
    (Kind::GrowSet, &[10, 1_000, 10_000]),
    (Kind::GCounter, &[10, 1_000, 10_000]),
    (Kind::PnCounter, &[10, 1_000, 10_000]),
    (Kind::LwwRegister, &[1]),
    (Kind::MvRegister, &[1, 10, 1_000]),
    (Kind::OrSet, &[10, 1_000, 10_000]),
];
const ELEMENT_BYTES: usize = 16;
/// The writers of a set on each side.
const WRITERS: usize = 8;
/// Most measurements of a time. With fewer worlds, there is one for each.
const BATCHES_MAX: u64 = 15;
/// Most merges of one measurement.
const MERGES: usize = 1_000;
/// Most items in all states into which one measurement merges.
const BATCH_ELEMENTS: usize = 200_000;

/// The rows of the study, from so many simulations of each size.
pub fn rows(worlds: u64) -> Vec<serde_json::Value> {
    let batches = worlds.min(BATCHES_MAX);
    SIZES
        .into_iter()
        .flat_map(|(kind, sizes)| sizes.iter().map(move |size| row(kind, *size, batches)))
        .collect()
}

fn row(kind: Kind, size: usize, batches: u64) -> serde_json::Value {
    let specimens = Specimens::new(kind, size);
    let Specimens { ours, theirs, next } = &specimens;
    let states = vec![std::slice::from_ref(theirs); MERGES.min(BATCH_ELEMENTS / size)];
    let deltas: Vec<&[Object]> = next.iter().map(Vec::as_slice).collect();
    let times = |rows: &[&[Object]]| Quartet::of((0..batches).map(|_| merge_ns(ours, rows)).collect());
    json!({
        "kind": payloads::name(kind),
        "elements": size,
        "element_bytes": if is_counter(kind) { 0 } else { ELEMENT_BYTES },
        "delta_bytes": Quartet::of(next.iter().flatten().map(|delta| delta.encode().len() as f64).collect()),
        "state_bytes": ours.encode().len(),
        "merge_delta_ns": times(&deltas),
        "merge_state_ns": times(&states),
        "verdict": converged(specimens.converge(kind, size)),
    })
}

/// The mean time of a merge. Each row is merged into a copy of its own, because a merge changes the state.
fn merge_ns(state: &Object, rows: &[&[Object]]) -> f64 {
    let mut copies = vec![state.clone(); rows.len()];
    let watch = Stopwatch::start();
    for (copy, row) in copies.iter_mut().zip(rows) {
        row.iter().for_each(|other| copy.merge(other));
    }
    let elapsed = watch.elapsed();
    black_box(copies);
    elapsed.as_nanos() as f64 / rows.iter().map(|row| row.len()).sum::<usize>() as f64
}

/// Two states of one size that share half of their items, and the operations that follow.
struct Specimens {
    ours: Object,
    theirs: Object,
    /// A row of deltas for each of several replicas that begin with `ours`. They are so few that its size hardly changes.
    next: Vec<Vec<Object>>,
}

impl Specimens {
    fn new(kind: Kind, size: usize) -> Self {
        let mut ours = bottom(kind);
        (0..size / 2).for_each(|at| grow(&mut ours, kind, at, actor(kind, at, 0)));
        let mut theirs = ours.clone();
        (size / 2..size).for_each(|at| grow(&mut ours, kind, at, actor(kind, at, 0)));
        (size..items(size)).for_each(|at| grow(&mut theirs, kind, at, actor(kind, at, 1)));
        let mut chance = Pcg32::seed_from_u64(size as u64);
        let operations = match kind {
            // One write is enough to replace all values.
            Kind::LwwRegister | Kind::MvRegister => 1,
            _ => size.div_ceil(10),
        };
        let replicas = (MERGES / operations).min(BATCH_ELEMENTS / size);
        let next = (0..replicas).map(|_| deltas_after(&ours, kind, (size, operations), &mut chance));
        Self { next: next.collect(), ours, theirs }
    }

    /// Whether both orders of merging give the same bytes, and the right value.
    fn converge(&self, kind: Kind, size: usize) -> bool {
        let merged = |into: &Object, from: &Object| {
            let mut into = into.clone();
            into.merge(from);
            into
        };
        let both = merged(&self.ours, &self.theirs);
        let items = items(size);
        let expected = match kind {
            _ if is_counter(kind) => Value::Sum(items as i128),
            // Both writes have the same time, so the higher writer wins.
            Kind::LwwRegister => Value::Elements([element(items - 1)].into()),
            _ => Value::Elements((0..items).map(element).collect()),
        };
        both.encode() == merged(&self.theirs, &self.ours).encode() && value(&both) == expected
    }
}

/// The deltas of a sequence of operations on a state of this size.
fn deltas_after(
    state: &Object,
    kind: Kind,
    (size, operations): (usize, usize),
    chance: &mut Pcg32,
) -> Vec<Object> {
    let mut state = state.clone();
    let operate = |_| {
        let at = chance.random_range(0..size);
        let delta = state.operate(actor(kind, at, 0), draw_operation(kind, at, chance));
        state.merge(&delta);
        delta
    };
    (0..operations).map(operate).collect()
}

/// The number of different items in both specimens of this size.
const fn items(size: usize) -> usize {
    size + size - size / 2
}

const fn is_counter(kind: Kind) -> bool {
    matches!(kind, Kind::GCounter | Kind::PnCounter)
}

fn bottom(kind: Kind) -> Object {
    Object::bottom(kind).expect("own entries have no size")
}

/// Adds the item with the number `at` to a state.
fn grow(state: &mut Object, kind: Kind, at: usize, actor: Actor) {
    let operation = match kind {
        Kind::Own => unreachable!("own entries are no objects"),
        Kind::GrowSet => Operation::Grow(element(at)),
        Kind::GCounter => Operation::Count(1),
        Kind::PnCounter => Operation::Increment(1),
        Kind::LwwRegister => Operation::WriteLast { time: 1, value: element(at) },
        Kind::MvRegister => Operation::Write(element(at)),
        Kind::OrSet => Operation::Add(element(at)),
    };
    let delta = match kind {
        // No writer has seen another, so all values are concurrent.
        Kind::MvRegister => bottom(kind).operate(actor, operation),
        _ => state.operate(actor, operation),
    };
    state.merge(&delta);
}

/// A random operation. Two of five on a set or a counter remove or subtract.
fn draw_operation(kind: Kind, at: usize, chance: &mut Pcg32) -> Operation {
    let fresh = Bytes::copy_from_slice(&chance.random::<[u8; ELEMENT_BYTES]>());
    match (kind, chance.random_range(0..5) < 3) {
        (Kind::Own, _) => unreachable!("own entries are no objects"),
        (Kind::GrowSet, _) => Operation::Grow(fresh),
        (Kind::GCounter, _) => Operation::Count(1),
        (Kind::PnCounter, true) => Operation::Increment(1),
        (Kind::PnCounter, false) => Operation::Decrement(1),
        (Kind::LwwRegister, _) => Operation::WriteLast { time: 1, value: fresh },
        (Kind::MvRegister, _) => Operation::Write(fresh),
        (Kind::OrSet, true) => Operation::Add(fresh),
        (Kind::OrSet, false) => Operation::Remove(element(at)),
    }
}

/// The writer of an item. Sets have a few writers on each side; counters and concurrent values have one item for each writer.
fn actor(kind: Kind, at: usize, side: usize) -> Actor {
    let node = match kind {
        Kind::GrowSet | Kind::OrSet => side * WRITERS + at % WRITERS,
        _ => at,
    };
    Actor { node: NodeId(node as u16), life: Life::FIRST }
}

/// The element with the number `at`. Successive ones lie far apart, so that they are not all added at the end of a set.
fn element(at: usize) -> Bytes {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut bytes = [0; ELEMENT_BYTES];
    bytes[..8].copy_from_slice(&(at as u64).wrapping_mul(ODD).to_be_bytes());
    Bytes::copy_from_slice(&bytes)
}
