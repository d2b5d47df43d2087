//! The operations of a run.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::operation::Operation;
use crate::values::Values;

/// Maximum number of operations in a history: 2³¹ − 2, because the search numbers their calls and returns with 32 bits.
pub const OPERATIONS_MAX: usize = u32::MAX as usize / 2 - 1;

/// The operations of a run, and the values that they refer to. The order of the operations does not matter, with one exception:
/// operations that a process began and ended in the same instant must be in the order in which the process executed them.
#[derive(Clone, Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    values: Values,
}

impl History {
    /// An empty history with room for `operations`.
    pub fn with_capacity(operations: usize) -> Self {
        History { operations: Vec::with_capacity(operations), values: Values::default() }
    }

    /// Adds an operation.
    ///
    /// # Panics
    ///
    /// If the operation is contradictory: it completes before it is invoked, its outcome contradicts its completion, or it failed
    /// and is neither cas nor put. Also if the history is full ([`OPERATIONS_MAX`]).
    pub fn push(&mut self, operation: Operation) {
        if let Some(contradiction) = operation.contradiction() {
            panic!("{operation:?} cannot be in a history: {contradiction}");
        }
        assert!(
            self.operations.len() < OPERATIONS_MAX,
            "a history holds at most {OPERATIONS_MAX} operations"
        );
        self.operations.push(operation);
    }

    /// The operations, in the order in which they were added.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The values that the ids of keys and values stand for.
    pub fn values(&self) -> &Values {
        &self.values
    }

    /// The values, to intern more of them.
    pub fn values_mut(&mut self) -> &mut Values {
        &mut self.values
    }

    /// Appends the operations of `other`. Their ids must have the same meaning here: plain numbers, or ids from these values.
    pub fn extend(&mut self, other: &[Operation]) {
        other.iter().for_each(|operation| self.push(*operation));
    }

    /// Takes over operations without a copy. They must meet the conditions of [`push`](Self::push), and the history must be
    /// empty.
    pub(crate) fn adopt(&mut self, operations: Vec<Operation>) {
        assert!(
            self.operations.is_empty() && operations.len() <= OPERATIONS_MAX,
            "the history is not empty, or has more than {OPERATIONS_MAX} operations"
        );
        debug_assert!(operations.iter().all(|operation| operation.contradiction().is_none()));
        self.operations = operations;
    }

    /// Removes the operations that `keep` refuses. It receives each operation with its index.
    pub(crate) fn retain(&mut self, keep: impl Fn(usize, &Operation) -> bool) {
        let mut places = 0..;
        self.operations.retain(|operation| places.next().is_some_and(|place| keep(place, operation)));
    }

    /// The history without the operations that `keep` refuses. It is copied only if there are any.
    pub(crate) fn filtered(&self, keep: impl Fn(usize, &Operation) -> bool) -> Cow<'_, History> {
        let mut history = Cow::Borrowed(self);
        if !self.operations.iter().enumerate().all(|(place, operation)| keep(place, operation)) {
            history.to_mut().retain(keep);
        }
        history
    }

    /// The indices of the operations, grouped by key, and the end of each group.
    pub(crate) fn by_key(&self) -> ByKey {
        let mut key_numbers = HashMap::new();
        let mut counts: Vec<u32> = Vec::new();
        let numbers: Vec<u32> =
            self.operations.iter().map(|o| number(&mut key_numbers, &mut counts, o.key)).collect();
        // Each end begins at the start of its group.
        let mut ends: Vec<u32> =
            counts.iter().scan(0, |sum, count| Some(std::mem::replace(sum, *sum + count))).collect();
        let mut order = vec![0; self.operations.len()];
        for (place, number) in numbers.iter().enumerate() {
            let end = &mut ends[*number as usize];
            order[*end as usize] = place as u32;
            *end += 1;
        }
        ByKey { order, ends }
    }
}

/// Indices of operations, grouped by key. Keys are in the order of their first operation.
pub(crate) struct ByKey {
    order: Vec<u32>,
    ends: Vec<u32>,
}

impl ByKey {
    /// Number of keys.
    pub(crate) fn keys(&self) -> usize {
        self.ends.len()
    }

    /// The indices of the operations of the key with this number.
    pub(crate) fn places(&self, key: usize) -> &[u32] {
        let start = if key == 0 { 0 } else { self.ends[key - 1] };
        &self.order[start as usize..self.ends[key] as usize]
    }
}

/// Returns the number of `key`, and counts one more operation of it.
fn number(key_numbers: &mut HashMap<u64, u32>, counts: &mut Vec<u32>, key: u64) -> u32 {
    let number = *key_numbers.entry(key).or_insert(counts.len() as u32);
    if number as usize == counts.len() {
        counts.push(0);
    }
    counts[number as usize] += 1;
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_grouped_by_key_and_keep_their_order() {
        let mut history = History::default();
        for (place, key) in [7, 9, 7, 8, 9, 7].into_iter().enumerate() {
            history.push(Operation::put(0, key, place as u64).during(0, 1));
        }
        let by_key = history.by_key();
        let groups: Vec<&[u32]> = (0..by_key.keys()).map(|key| by_key.places(key)).collect();
        assert_eq!(groups, [&[0, 2, 5][..], &[1, 4], &[3]]);
    }

    #[test]
    #[should_panic(expected = "it completes before it is invoked")]
    fn an_operation_that_completes_before_its_invocation_is_refused() {
        History::default().push(Operation::put(0, 1, 1).during(5, 4));
    }

    #[test]
    #[should_panic(expected = "only a cas or a put fails")]
    fn a_failed_delete_is_refused() {
        History::default().push(Operation::delete(0, 1).failed_during(4, 5));
    }
}
