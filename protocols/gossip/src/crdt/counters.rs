//! Counters: each actor has its own count, and the value is the sum of the counts.

use std::collections::BTreeMap;

use qlab_kernel::{Reader, Sink, Wire, WireError, mutant, wire};

use super::Crdt;
use super::canonical::{put_count, take_map, take_positive};
use crate::Actor;

/// A counter that only increases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GCounter {
    /// The count of each actor; never zero.
    counts: BTreeMap<Actor, u64>,
}

impl GCounter {
    /// The delta that adds `by` to the count of `actor`, which saturates at `u64::MAX`.
    #[must_use]
    pub fn increment(&self, actor: Actor, by: u64) -> Self {
        let count = self.counts.get(&actor).copied().unwrap_or(0).saturating_add(by);
        Self { counts: if count == 0 { BTreeMap::new() } else { BTreeMap::from([(actor, count)]) } }
    }

    /// The sum of all increments.
    #[must_use]
    pub fn value(&self) -> u128 {
        self.counts.values().map(|count| u128::from(*count)).sum()
    }
}

impl Crdt for GCounter {
    fn merge(&mut self, other: &Self) {
        for (actor, &theirs) in &other.counts {
            let ours = self.counts.entry(*actor).or_default();
            *ours =
                mutant!((*ours).max(theirs), "crdt: a merge sums the counters", ours.saturating_add(theirs));
        }
    }
}

impl Wire for GCounter {
    fn encode(&self, sink: &mut impl Sink) {
        put_count(sink, self.counts.len());
        for (actor, count) in &self.counts {
            actor.encode(sink);
            count.encode(sink);
        }
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let counts = take_map(reader, "order of counts", |reader| {
            Ok((Actor::decode(reader)?, take_positive(reader, "count")?))
        })?;
        Ok(Self { counts })
    }
}

/// A counter that increases and decreases: the difference of two that only increase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PnCounter {
    increments: GCounter,
    decrements: GCounter,
}

impl PnCounter {
    /// The delta that adds `by`.
    #[must_use]
    pub fn increment(&self, actor: Actor, by: u64) -> Self {
        Self { increments: self.increments.increment(actor, by), decrements: GCounter::default() }
    }

    /// The delta that subtracts `by`.
    #[must_use]
    pub(crate) fn decrement(&self, actor: Actor, by: u64) -> Self {
        Self { increments: GCounter::default(), decrements: self.decrements.increment(actor, by) }
    }

    /// The sum of all increments minus the sum of all decrements.
    #[must_use]
    pub fn value(&self) -> i128 {
        let signed = |sum: u128| i128::try_from(sum).expect("2^48 actors of 2^64 each stay below 2^127");
        signed(self.increments.value()) - signed(self.decrements.value())
    }
}

impl Crdt for PnCounter {
    fn merge(&mut self, other: &Self) {
        self.increments.merge(&other.increments);
        self.decrements.merge(&other.decrements);
    }
}

wire!(struct PnCounter { increments, decrements });
