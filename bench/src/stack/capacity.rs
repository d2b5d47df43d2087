//! Finds the fault-free throughput with closed loops of growing depth.
//!
//! The loops are short, and the best of several short runs overstates the capacity. A new cluster also has no
//! siblings, no compaction and no values to return yet. So before a law blames a system for missing the
//! capacity, a *control* measures it again: the same depth, for as long as the run in question.

use std::time::Duration;

use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::census::Sample;

use super::conditions::Conditions;
use super::runs::{Load, Offer};

/// The first loop has so many requests, or fewer if their values would exceed these bytes.
const FIRST_OUTSTANDING: u32 = 16;
const FIRST_BYTES: u32 = 64 << 10;
/// Each closed loop has up to so many times the outstanding requests of the one before.
const GROWTH_MAX: u32 = 32;
/// The search ends with a loop that gains less than this factor.
const GAIN_MIN: f64 = 1.5;
/// The shortest loop, and its length in latencies of the loop before.
const LENGTH_MIN: Duration = Duration::from_millis(400);
const LATENCIES: f64 = 3.0;
/// Fewer operations may lack the writes of their mix, and so show neither its throughput nor its bytes.
pub(super) const MIX_OPERATIONS_MIN: u64 = 50;
/// A loop has no more requests than the one before answered in this share of the clients' timeout. So it
/// causes no timeout even if it gains nothing.
const TIMEOUT_SHARE: f64 = 0.5;
/// The share of the operations whose time makes the throughput. A few late ones do not count.
const PROMPT_SHARE: f64 = 0.95;
/// The rounds in which an eventually consistent store spreads a write without any backlog.
const SPREAD_ROUNDS: u32 = 4;

/// What a system can do under the conditions of a seed, without faults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Capacity {
    /// The highest throughput, and the outstanding requests that gave it.
    pub(super) per_s: f64,
    pub(super) outstanding: u32,
    /// That throughput before any control has corrected it.
    pub(super) first_per_s: f64,
    /// The mean size of an answer in that loop.
    pub(super) answer_bytes: f64,
    /// The bytes in datagrams for an operation of the first loop, which shares few messages with others.
    pub(super) unqueued_bytes: f64,
    /// The operations of that loop.
    pub(super) unqueued_operations: u64,
}

/// What the bounds of a run follow from.
pub(super) struct Basis<'a> {
    pub(super) conditions: &'a Conditions,
    /// During the search, the best result so far.
    pub(super) capacity: Capacity,
}

pub(super) struct Search<'a> {
    conditions: &'a Conditions,
    best: Capacity,
    /// The next loop; `None` when the search is over.
    next: Option<(u32, Duration)>,
    /// Whether that loop replaces one with too few operations.
    is_lengthened: bool,
}

impl<'a> Search<'a> {
    pub(super) fn new(conditions: &'a Conditions) -> Self {
        let length = LENGTH_MIN.max(conditions.round_trip().mul_f64(2.0 * LATENCIES));
        let outstanding = (FIRST_BYTES / conditions.point.values.largest()).clamp(1, FIRST_OUTSTANDING);
        Self {
            conditions,
            best: Capacity::default(),
            next: Some((outstanding, length)),
            is_lengthened: false,
        }
    }

    pub(super) const fn ended(conditions: &'a Conditions, best: Capacity) -> Self {
        Self { conditions, best, next: None, is_lengthened: false }
    }

    pub(super) fn next_offer(&self) -> Option<Offer> {
        self.next.map(|(outstanding, length)| Offer::closed(outstanding, length))
    }

    /// Takes the results of the last offer.
    pub(super) fn add(&mut self, load: &Load) {
        let Some((outstanding, _)) = self.next.take() else { return };
        let (per_s, before_per_s) =
            (throughput_per_s(self.conditions, load, Duration::ZERO), self.best.per_s);
        let was_lengthened = std::mem::take(&mut self.is_lengthened);
        if per_s > before_per_s && load.end().census.answers < MIX_OPERATIONS_MIN && !was_lengthened {
            let length = Duration::from_millis((1000.0 * MIX_OPERATIONS_MIN as f64 / per_s).ceil() as u64);
            if length > load.length {
                (self.next, self.is_lengthened) = (Some((outstanding, length)), true);
                return;
            }
        }
        if self.best.outstanding == 0 {
            self.best.unqueued_bytes = bytes_per_operation(load);
            self.best.unqueued_operations = load.end().census.answers;
        }
        if per_s > before_per_s {
            self.best = Capacity {
                per_s,
                outstanding,
                first_per_s: per_s,
                answer_bytes: load.answer_bytes(),
                ..self.best
            };
        }
        let queue_max = (per_s * TIMEOUT_SHARE * load.client_timeout.as_secs_f64()) as u32;
        let deeper = (GROWTH_MAX * outstanding).min(queue_max).min(outstanding_max(self.conditions));
        if per_s > GAIN_MIN * before_per_s && deeper >= 2 * outstanding {
            let latency = Duration::from_secs_f64(f64::from(outstanding) / per_s);
            self.next = Some((deeper, LENGTH_MIN.max(latency.mul_f64(LATENCIES))));
        }
    }

    /// Takes the results of a longer loop at the best depth, from this time of its load.
    pub(super) fn correct(&mut self, load: &Load, from: Duration) {
        if load.end().census.answers > 0 {
            self.best.per_s = throughput_per_s(self.conditions, load, from);
            self.best.answer_bytes = load.answer_bytes();
        }
    }

    pub(super) const fn basis(&self) -> Basis<'a> {
        Basis { conditions: self.conditions, capacity: self.best }
    }
}

/// The most outstanding requests that a plan allows.
pub(super) fn outstanding_max(conditions: &Conditions) -> u32 {
    conditions.point.window() * conditions.point.connections
}

/// The throughput from a time of the load until it has ended, and nearly all its operations are answered. A
/// fixed window would cut through batches. An eventually consistent store has done its work when it has
/// converged.
pub(super) fn throughput_per_s(conditions: &Conditions, load: &Load, from: Duration) -> f64 {
    let (start, end) = (load.sample_at(from), load.end());
    let prompt = (PROMPT_SHARE * end.census.commands as f64).ceil() as u64;
    // A closed loop that stalls sends no further commands, so the count alone would end the time too soon.
    let is_done =
        |sample: &&Sample| sample.census.answers >= prompt && sample.at_ns >= nanoseconds(load.length);
    let sample = load.samples.iter().find(is_done).unwrap_or(&end);
    let mut time = Duration::from_nanos(sample.at_ns - start.at_ns);
    if let Some((eventual, after)) = conditions.point.eventual().zip(load.converged_after) {
        time += after.saturating_sub(SPREAD_ROUNDS * (eventual.spread_interval + conditions.round_trip()));
    }
    (sample.census.answers - start.census.answers) as f64 / time.as_secs_f64()
}

/// The bytes in all datagrams of a load, for each answered operation.
fn bytes_per_operation(load: &Load) -> f64 {
    let census = load.end().census;
    census.datagram_bytes as f64 / census.answers.max(1) as f64
}
