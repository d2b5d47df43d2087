//! `g-counter`: clients add to a counter, and read it.
//!
//! A read may be stale, but lies within what the adds so far can sum to. After the load all nodes must have one value: the sum of the
//! acknowledged adds and of any choice of those without an answer. Deltas go up to 100, so that an add which counts twice is seldom
//! hidden by another.

use std::collections::BTreeMap;

use qlab_report::Verdict;
use serde_json::{Value, json};

use super::{Call, Kind, Ledger, Program};

pub(super) static KIND: Kind = Kind {
    name: "g-counter",
    variants: &[],
    verdict: Verdict::Converged,
    ledger: |program| Box::new(Counter::new(program, increment)),
    floor,
};

/// The delta of the add with this number: 1 to 100, without a short period.
pub(super) const fn increment(number: usize) -> i64 {
    1 + ((number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as i64 % 100
}

pub(super) fn floor(sum: &mut Value, request: &Value) -> Value {
    *sum = (sum.as_i64().unwrap_or(0) + request["delta"].as_i64().unwrap_or(0)).into();
    if request["type"] == "read" { json!({ "value": sum }) } else { json!({}) }
}

pub(super) struct Counter {
    delta: fn(usize) -> i64,
    /// Each node with its latest value.
    nodes: Vec<(String, i64)>,
    /// The sum of the acknowledged adds.
    acknowledged: i64,
    /// The number of adds without an answer, by their delta.
    open: BTreeMap<i64, u64>,
    /// The sums of all negative and of all positive deltas that were sent and not refused.
    bounds: [i64; 2],
}

impl Counter {
    pub(super) fn new(program: &Program, delta: fn(usize) -> i64) -> Self {
        let nodes = program.nodes.iter().map(|name| (name.clone(), 0)).collect();
        Self { delta, nodes, acknowledged: 0, open: BTreeMap::new(), bounds: [0; 2] }
    }

    /// Notes that an add was answered, and returns its delta.
    fn close(&mut self, number: usize) -> i64 {
        let delta = (self.delta)(number);
        self.open.entry(delta).and_modify(|count| *count -= 1);
        delta
    }

    /// The least and the most that the counter can end with.
    fn range(&self) -> [i64; 2] {
        let sum = |part: fn(i64, i64) -> i64| {
            self.open.iter().map(|(delta, count)| part(*delta, 0) * *count as i64).sum::<i64>()
        };
        [self.acknowledged + sum(i64::min), self.acknowledged + sum(i64::max)]
    }

    /// Whether some choice of the adds without an answer leads to this value.
    fn can_end_with(&self, value: i64) -> bool {
        let [least, most] = self.range();
        // A choice is counted from the nearer end: leaving a negative delta out adds as much as taking a positive one.
        let sizes = self.open.iter().map(|(delta, count)| (delta.unsigned_abs(), *count));
        (least..=most).contains(&value) && is_sum(value.abs_diff(least).min(value.abs_diff(most)), sizes)
    }
}

/// Whether `sum` can be made of sizes, each of which is available so many times.
fn is_sum(sum: u64, sizes: impl Iterator<Item = (u64, u64)>) -> bool {
    // A bit for each sum that the sizes so far can make.
    let mut sums = vec![0_u64; sum as usize / 64 + 1];
    sums[0] = 1;
    for (size, mut left) in sizes {
        // Bundles of 1, 2, 4, … and the rest can make every number of them.
        let mut bundle = 1;
        while left > 0 {
            let shift = size * bundle.min(left);
            let (words, bits) = (shift as usize / 64, shift % 64);
            for at in (words..sums.len()).rev() {
                let carried = if bits > 0 && at > words { sums[at - words - 1] >> (64 - bits) } else { 0 };
                sums[at] |= sums[at - words] << bits | carried;
            }
            (left, bundle) = (left.saturating_sub(bundle), 2 * bundle);
        }
    }
    sums[sum as usize / 64] >> (sum % 64) & 1 == 1
}

impl Ledger for Counter {
    fn write(&mut self, number: usize, _: u64) -> Value {
        let delta = (self.delta)(number);
        *self.open.entry(delta).or_default() += 1;
        self.bounds[usize::from(delta > 0)] += delta;
        json!({ "type": "add", "delta": delta })
    }

    fn acknowledged(&mut self, number: usize, _: Call, _: &Value) -> Result<(), String> {
        self.acknowledged += self.close(number);
        Ok(())
    }

    fn refused(&mut self, number: usize) -> Result<(), String> {
        let delta = self.close(number);
        self.bounds[usize::from(delta > 0)] -= delta;
        Ok(())
    }

    fn read(&mut self, call: Call, body: &Value) -> Result<(), String> {
        let value =
            body["value"].as_i64().ok_or("has answered a read without a whole number in the field value")?;
        self.nodes[call.node].1 = value;
        let [least, most] = self.bounds;
        match (least..=most).contains(&value) {
            true => Ok(()),
            false => Err(format!("has returned {value}, but the adds so far allow only {least} to {most}")),
        }
    }

    fn difference(&self) -> Option<String> {
        let (first, value) = self.nodes.first()?;
        let (open, acknowledged) = (self.open.values().sum::<u64>(), self.acknowledged);
        let found = match self.nodes.iter().find(|(_, other)| other != value) {
            Some((node, other)) => format!("node {first} has {value} and node {node} has {other}"),
            None if self.can_end_with(*value) => return None,
            None => format!("all nodes have {value}"),
        };
        let others = if open > 0 { format!(", and {open} more have no answer") } else { String::new() };
        Some(format!("{found}; the acknowledged adds sum to {acknowledged}{others}"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::super::testing::{call, ledger};
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_possible_values_are_the_sums_of_all_choices(deltas in prop::collection::vec(prop_oneof![-100..=100_i64, Just(64), Just(7)], 0..9)) {
            let mut counter = Counter { delta: increment, nodes: Vec::new(), acknowledged: 5, open: BTreeMap::new(), bounds: [0; 2] };
            deltas.iter().for_each(|delta| *counter.open.entry(*delta).or_default() += 1);
            let sums = deltas.iter().fold(vec![5], |sums, delta| sums.iter().flat_map(|sum| [*sum, sum + delta]).collect());
            for value in -820..820 {
                prop_assert_eq!(counter.can_end_with(value), sums.contains(&value), "{}", value);
            }
        }
    }

    #[test]
    fn an_add_counts_once_if_it_was_acknowledged_and_never_if_it_was_refused() {
        let [acknowledged, open, refused] = [1, 2, 0].map(increment);
        let judged = |values: [i64; 2]| {
            let mut counter = ledger("g-counter", 2, false);
            (0..3).for_each(|number| _ = counter.write(number, 0));
            counter.acknowledged(1, call(0, 0), &Value::Null).and(counter.refused(0))?;
            (0..2).try_for_each(|node| counter.read(call(node, 10), &json!({ "value": values[node] })))?;
            counter.difference().map_or(Ok(()), Err)
        };
        assert_eq!([judged([acknowledged; 2]), judged([acknowledged + open; 2])], [Ok(()), Ok(())]);
        for wrong in [[0; 2], [acknowledged + refused; 2], [acknowledged, acknowledged + open]] {
            assert!(judged(wrong).unwrap_err().contains("the acknowledged adds sum to"), "{wrong:?}");
        }
        assert!(judged([2 * acknowledged + open; 2]).unwrap_err().contains("allow only 0 to"));
    }
}
