//! What a recorder keeps: histograms and counts for each class of operations, for each slice, and for locks and tracked writes.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The longest latency that can be recorded, one hour; longer ones are recorded as this.
pub const LATENCY_NS_MAX: u64 = 3_600_000_000_000;
const DIGITS: u8 = 3;
/// Slices are many and must be small: their quantiles are precise to 1 %.
const SLICE_DIGITS: u8 = 2;

/// The record of one class of operations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClassRecord {
    /// Intended start to reply, ns; for operations without a reply, until they were given up.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u64>,
    /// First send to reply, ns; answered operations only.
    #[serde(with = "crate::portable")]
    pub service: Histogram<u64>,
    /// Intended start to first send, ns.
    #[serde(with = "crate::portable")]
    pub lag: Histogram<u64>,
    /// Operations answered.
    pub answered: u64,
    /// Of those, operations that did nothing: a compare-and-set that met another value, a try that got no lock, a read that found no value.
    pub mismatched: u64,
    /// Operations answered with an error: without effect, and in no histogram but lag.
    pub errors: u64,
    /// Operations given up: outcome unknown.
    pub unknown: u64,
    /// Arrivals that were never sent, because every window was full until the load ended.
    pub unsent: u64,
    /// Completions inside the window, whatever their intended start: throughput times the window's length.
    pub completed: u64,
}

impl ClassRecord {
    pub(super) fn new() -> Self {
        Self {
            response: histogram(),
            service: histogram(),
            lag: histogram(),
            answered: 0,
            mismatched: 0,
            errors: 0,
            unknown: 0,
            unsent: 0,
            completed: 0,
        }
    }

    /// Operations with an intended start in the window.
    #[must_use]
    pub const fn offered(&self) -> u64 {
        self.answered + self.errors + self.unknown + self.unsent
    }

    /// Adds another record of the same class.
    pub fn merge(&mut self, other: &Self) {
        add(&mut self.response, &other.response);
        add(&mut self.service, &other.service);
        add(&mut self.lag, &other.lag);
        self.answered += other.answered;
        self.mismatched += other.mismatched;
        self.errors += other.errors;
        self.unknown += other.unknown;
        self.unsent += other.unsent;
        self.completed += other.completed;
    }
}

/// The record of one part of a mix of value sizes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SizeRecord {
    #[serde(with = "crate::portable")]
    pub(super) response: Histogram<u64>,
}

impl SizeRecord {
    pub(super) fn new() -> Self {
        Self { response: histogram() }
    }
}

pub(super) fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_NS_MAX, DIGITS).expect("constant bounds are valid")
}

/// A short piece of the window, all classes together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Slice {
    /// Operations with an intended start in it.
    pub offered: u64,
    /// Operations completed in it.
    pub completed: u64,
    /// Operations first sent in it that were answered with an error.
    pub errors: u64,
    /// Operations first sent in it that were given up.
    pub unknown: u64,
    /// Operations of the window that ended in it without a result: with an error, or given up.
    pub abandoned: u64,
    /// Response times of the operations with an intended start in it, ns.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u32>,
}

impl Slice {
    pub(super) fn new() -> Self {
        let response = Histogram::new_with_bounds(1, LATENCY_NS_MAX, SLICE_DIGITS);
        let response = response.expect("constant bounds are valid");
        Self { offered: 0, completed: 0, errors: 0, unknown: 0, abandoned: 0, response }
    }
}

/// Times from a lock's release, or its holder's death, to the next grant, ns, where the next holder had waited.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HandOvers {
    /// From the sending of a release until the next holder received its grant.
    #[serde(with = "crate::portable")]
    pub hand_off: Histogram<u64>,
    /// From a holder's death until the next holder received its grant.
    #[serde(with = "crate::portable")]
    pub freed: Histogram<u64>,
}

impl HandOvers {
    pub(super) fn new() -> Self {
        Self { hand_off: histogram(), freed: histogram() }
    }
}

/// An acknowledged write of a tracked key, with an intended start in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedWrite {
    /// The key's number.
    pub key: u32,
    /// The number in the write's outcome, which names its version.
    pub number: u64,
    /// Its intended start, since the start of the window.
    pub intended_ns: u64,
    /// The arrival of its answer, since the start of the window.
    pub completed_ns: u64,
}

pub(super) fn add<C: hdrhistogram::Counter>(to: &mut Histogram<C>, from: &Histogram<C>) {
    to.add(from).expect("histograms of a recorder have the same bounds");
}
