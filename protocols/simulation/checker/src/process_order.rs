//! The order of a process's operations where timestamps do not show it.
//!
//! Operations of different processes that touch in an instant are concurrent, because clocks have a finite resolution. Operations
//! of one process are not: it invoked the second after the first had completed. Intervals cannot express this, so each method
//! receives these pairs in addition.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use crate::operation::Operation;

/// The pairs of operations of one process in which the second was invoked in the instant in which the first completed. No other
/// of these operations lies between the two, so pairs that follow from others are left out.
///
/// `operations` come in any order, each with the number that identifies it in the result. But operations that a process began and
/// ended in the same instant must come in the order in which the process executed them.
pub(crate) fn touching<'a>(
    operations: impl Iterator<Item = (u32, &'a Operation)> + Clone,
) -> Vec<(u32, u32)> {
    mutant!(UNORDERED_TIES, { return Vec::new() });
    let (pairs, is_in_order) = touching_in_order(operations.clone());
    if is_in_order {
        return pairs;
    }
    let mut sorted: Vec<(u32, &Operation)> = operations.collect();
    // An operation of unknown outcome may have been invoked before another one that began and ended in the same instant.
    let end_ns = |operation: &Operation| if operation.is_unknown() { 0 } else { operation.complete_ns };
    sorted.sort_by_key(|(_, operation)| (operation.process, operation.invoke_ns, end_ns(operation)));
    touching_in_order(sorted.into_iter()).0
}

/// The pairs, and whether the operations of each process come in the order of execution. Only then are the pairs valid.
fn touching_in_order<'a>(operations: impl Iterator<Item = (u32, &'a Operation)>) -> (Vec<(u32, u32)>, bool) {
    let mut processes: HashMap<u32, Last, BuildHasherDefault<Spread>> = HashMap::default();
    let (mut pairs, mut is_in_order) = (Vec::new(), true);
    for (number, operation) in operations {
        let last = processes.entry(operation.process).or_default();
        is_in_order &= last.invoked_ns <= operation.invoke_ns;
        if let Some((end_ns, completed)) = last.completed {
            is_in_order &= end_ns <= operation.invoke_ns;
            if end_ns == operation.invoke_ns {
                pairs.push((completed, number));
            }
        }
        last.invoked_ns = operation.invoke_ns;
        if !operation.is_unknown() {
            last.completed = Some((operation.complete_ns, number));
        }
    }
    (pairs, is_in_order)
}

/// The last invocation of a process, and its last completed operation: the time of its completion and its number.
#[derive(Default)]
struct Last {
    invoked_ns: u64,
    completed: Option<(u64, u32)>,
}

/// Hashes the numbers of processes. It runs for every operation, and the numbers come from no adversary.
#[derive(Default)]
struct Spread(u64);

impl Hasher for Spread {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u32(u32::from(*byte)));
    }

    fn write_u32(&mut self, number: u32) {
        self.0 = (self.0 ^ u64::from(number)).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(32);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// The pairs in the form that the search uses.
pub(crate) struct ProcessOrder {
    /// By operation: the operation that must come right before it, or [`NONE`]. Empty if there are no pairs.
    before: Vec<u32>,
    /// By operation: whether an operation must come right after it. Empty if there are no pairs.
    is_followed: Vec<bool>,
}

/// Stands for the absence of an operation.
const NONE: u32 = u32::MAX;

impl ProcessOrder {
    /// The order that pairs from [`touching`] define among `operations` operations.
    pub(crate) fn new(operations: usize, pairs: impl ExactSizeIterator<Item = (u32, u32)>) -> Self {
        let operations = if pairs.len() == 0 { 0 } else { operations };
        let mut order = ProcessOrder { before: vec![NONE; operations], is_followed: vec![false; operations] };
        for (first, second) in pairs {
            order.before[second as usize] = first;
            order.is_followed[first as usize] = true;
        }
        order
    }

    /// The operation that must come right before this one.
    pub(crate) fn before(&self, operation: u32) -> Option<u32> {
        self.before.get(operation as usize).copied().filter(|before| *before != NONE)
    }

    /// Whether an operation must come right after this one.
    pub(crate) fn is_followed(&self, operation: u32) -> bool {
        self.is_followed.get(operation as usize).is_some_and(|is_followed| *is_followed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(operations: &[Operation]) -> Vec<(u32, u32)> {
        touching((0..).zip(operations))
    }

    #[test]
    fn only_touching_operations_of_one_process_form_a_pair() {
        let put = |process, start, end| Operation::put(process, 0, 1).during(start, end);
        assert_eq!(pairs(&[put(0, 0, 5), put(0, 5, 9), put(1, 9, 9), put(0, 10, 11)]), [(0, 1)]);
    }

    #[test]
    fn operations_may_come_in_any_order() {
        let put = |process, start, end| Operation::put(process, 0, 1).during(start, end);
        let unknown = Operation::put(2, 0, 1).unknown_since(5);
        let mut found =
            pairs(&[put(1, 5, 9), put(2, 0, 5), put(1, 9, 11), put(1, 2, 5), unknown, put(2, 5, 5)]);
        found.sort_unstable();
        assert_eq!(found, [(0, 2), (1, 4), (1, 5), (3, 0)]);
        assert_eq!(pairs(&[unknown, put(2, 0, 5)]), [(1, 0)]);
    }

    #[test]
    fn operations_of_one_instant_form_pairs_in_order() {
        let put = |start, end| Operation::put(0, 0, 1).during(start, end);
        let unknown = Operation::put(0, 0, 1).unknown_since(5);
        assert_eq!(
            pairs(&[put(0, 5), put(5, 5), unknown, put(5, 5), put(5, 7)]),
            [(0, 1), (1, 2), (1, 3), (3, 4)]
        );
    }
}
