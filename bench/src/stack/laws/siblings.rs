//! What concurrent writes may cost. A store with siblings must keep and return them all (DeCandia et al., SOSP 2007, §4.4).
//!
//! So the bytes of an operation grow with them, up to what a key can hold. Its messages, syncs and wake-ups do not.
//! Concurrent writes beyond that are refused, and count for no throughput.

use qlab_causality::dotted::SIBLINGS_MAX;
use qlab_loadgen::keys::KeyDistribution;
use qlab_quorum::dynamo::SIBLINGS_BYTES_MAX;
use qlab_system::Keys;

use crate::plan::Point;
use crate::stack::machine::LARGE_BYTES;

/// The values that an operation meets at its key, with so many requests outstanding.
pub(super) fn count(point: &Point, outstanding: u32) -> f64 {
    if point.system.about().keys != Keys::Siblings {
        return 1.0;
    }
    let other_writes = f64::from(outstanding.saturating_sub(1)) * (1.0 - point.mix.read_fraction());
    // Each coordinator may fill a key before it has the writes of the others.
    let coordinators = point.replicas.min(point.connections) as usize;
    let fitting = (coordinators * SIBLINGS_MAX).min(SIBLINGS_BYTES_MAX / point.values.mean() as usize);
    let others = |share: &f64| share * (other_writes * share).min((fitting - 1) as f64);
    1.0 + key_shares(point).iter().map(others).sum::<f64>()
}

/// How many times the work of an operation may grow from one depth of the queue to another. Apart from its values, an operation
/// costs about as much as a large one.
pub(super) fn work_growth(point: &Point, from: u32, to: u32) -> f64 {
    let cost =
        |outstanding| f64::from(LARGE_BYTES) + f64::from(point.values.mean()) * count(point, outstanding);
    (cost(to) / cost(from)).max(1.0)
}

/// The same for its bytes alone.
pub(super) fn byte_growth(point: &Point, from: u32, to: u32) -> f64 {
    (count(point, to) / count(point, from)).max(1.0)
}

/// How many times the cost of one accepted operation may grow. It includes the writes that are refused meanwhile, each with one
/// value. An operation costs `overhead_bytes` apart from its values.
///
/// An accepted operation moves between one value and all siblings. The growth is monotone in that number, so it is highest at one end.
pub(super) fn accepted_growth(point: &Point, overhead_bytes: u32, from: u32, to: u32) -> f64 {
    let (overhead, value) = (f64::from(overhead_bytes), f64::from(point.values.mean()));
    let cost = |outstanding, values: f64| {
        let refused = 1.0 / accepted_share(point, outstanding) - 1.0;
        overhead + value * values + refused * (overhead + value)
    };
    let with_all = cost(to, count(point, to)) / cost(from, count(point, from));
    let with_one = cost(to, 1.0) / cost(from, 1.0);
    with_all.max(with_one).max(1.0)
}

/// A key accepts as many of its concurrent writes as one coordinator may keep.
fn accepted_share(point: &Point, outstanding: u32) -> f64 {
    if point.system.about().keys != Keys::Siblings || outstanding == 0 {
        return 1.0;
    }
    let fitting = (SIBLINGS_BYTES_MAX / point.replicas as usize / point.values.largest() as usize)
        .clamp(1, SIBLINGS_MAX);
    let writes = f64::from(outstanding) * (1.0 - point.mix.read_fraction());
    let refused: f64 = key_shares(point).iter().map(|share| (writes * share - fitting as f64).max(0.0)).sum();
    1.0 - refused / f64::from(outstanding)
}

/// The share of each key that is written more than once, for the distributions that seeds draw.
fn key_shares(Point { key_distribution, keys, .. }: &Point) -> Vec<f64> {
    let weight = |rank: u32| match *key_distribution {
        KeyDistribution::Zipf { skew } => f64::from(rank).powf(-skew),
        KeyDistribution::Hotspot { operations, .. } if rank == 1 => operations,
        KeyDistribution::Hotspot { operations, .. } => (1.0 - operations) / f64::from(keys - 1),
        _ => 1.0,
    };
    let keys = if *key_distribution == KeyDistribution::Fresh { 0 } else { *keys };
    let sum: f64 = (1..=keys).map(weight).sum();
    (1..=keys).map(|rank| weight(rank) / sum).collect()
}
