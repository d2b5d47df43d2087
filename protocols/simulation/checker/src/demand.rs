//! Which values are still needed, and which operations could still write them.
//!
//! The search does not replace the value v if completed operations remain that need v and no remaining operation could write v
//! again: these operations could then never be linearized. Without this rule, the search would notice this only when the first of them
//! has to return, after it has tried all orders of the operations in between.

use std::collections::HashMap;

use crate::operation::{Function, Operation, Outcome};

/// Stands for the absence of a value.
const NONE: u32 = u32::MAX;

/// Counts, for each value, the operations not yet linearized that need it and those that could write it.
///
/// This works for objects that hold one value. The result of an append or an add depends on the operations before it, so in their
/// presence no operation is counted.
pub(crate) struct Demand {
    /// By operation: the index of the value that it needs, or `NONE`.
    needed: Vec<u32>,
    /// By operation: the index of the value that it writes, or `NONE`.
    provided: Vec<u32>,
    /// By index of a value.
    left: Vec<Left>,
    /// The index of the current value.
    present: u32,
}

/// Numbers of operations not yet linearized.
#[derive(Clone, Copy, Default)]
struct Left {
    need: u32,
    provide: u32,
}

impl Demand {
    /// The counts before any operation is linearized, for an object whose value is `initial`.
    pub(crate) fn of(operations: &[Operation], initial: u64) -> Self {
        let none = vec![NONE; operations.len()];
        let mut demand =
            Demand { needed: none.clone(), provided: none, left: vec![Left::default()], present: 0 };
        if operations.iter().any(Operation::accumulates) {
            return demand;
        }
        let mut numbers = HashMap::from([(initial, demand.present)]);
        let mut number = |value: Option<u64>| {
            let next = numbers.len() as u32;
            value.map_or(NONE, |value| *numbers.entry(value).or_insert(next))
        };
        for (place, operation) in operations.iter().enumerate() {
            demand.needed[place] = number(needs(operation));
            demand.provided[place] = number(provides(operation));
        }
        demand.left = vec![Left::default(); numbers.len()];
        for place in 0..operations.len() {
            demand.count(place as u32, u32::wrapping_add);
        }
        demand
    }

    /// Counts `times` more operations like this one, which share its index.
    pub(crate) fn repeat(&mut self, operation: u32, times: u32) {
        self.count(operation, |left, _| left + times);
    }

    /// Whether linearizing this operation now would leave others without the value that they need.
    pub(crate) fn would_be_unmet(&self, operation: u32) -> bool {
        let Left { need, provide } = self.left[self.present as usize];
        mutant!(IGNORED_REPEATS, provide = 0);
        let needs_itself = u32::from(self.needed[operation as usize] == self.present);
        let provided = self.provided[operation as usize];
        provided != NONE && provided != self.present && need > needs_itself && provide == 0
    }

    /// Linearizes an operation. Returns the index of the value before it, which [`take_back`](Demand::take_back) needs.
    pub(crate) fn advance(&mut self, operation: u32) -> u32 {
        self.count(operation, u32::wrapping_sub);
        let provided = self.provided[operation as usize];
        if provided == NONE { self.present } else { std::mem::replace(&mut self.present, provided) }
    }

    /// Undoes the last linearization.
    pub(crate) fn take_back(&mut self, operation: u32, present_before: u32) {
        self.count(operation, u32::wrapping_add);
        self.present = present_before;
    }

    fn count(&mut self, operation: u32, change: impl Fn(u32, u32) -> u32) {
        if let Some(left) = self.left.get_mut(self.needed[operation as usize] as usize) {
            left.need = change(left.need, 1);
        }
        if let Some(left) = self.left.get_mut(self.provided[operation as usize] as usize) {
            left.provide = change(left.provide, 1);
        }
    }
}

/// The value that a completed operation needs. An operation of unknown outcome needs none, because it may never take effect.
pub(crate) fn needs(operation: &Operation) -> Option<u64> {
    match operation.function {
        _ if operation.is_unknown() => None,
        Function::Get => Some(operation.value),
        Function::Cas if operation.outcome == Outcome::Ok => Some(operation.expected),
        _ => None,
    }
}

fn provides(operation: &Operation) -> Option<u64> {
    (!operation.only_observes()).then_some(operation.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ABSENT;

    #[test]
    fn a_value_that_is_still_needed_is_not_replaced_unless_it_can_be_written_again() {
        let [one, two] = [1, 2].map(|value| Operation::put(0, 0, value).during(0, 9));
        let [read_one, cas] = [Operation::get(0, 0, 1).during(0, 9), Operation::cas(0, 0, 1, 3).during(0, 9)];
        let mut demand = Demand::of(&[one, two, read_one], ABSENT);
        assert!(!demand.would_be_unmet(1), "no operation needs the absent value");
        let before = demand.advance(0);
        assert!(demand.would_be_unmet(1));
        demand.advance(2);
        assert!(!demand.would_be_unmet(1), "the value was read already");
        demand.take_back(2, 1);
        demand.take_back(0, before);
        assert!(!demand.would_be_unmet(1));

        let mut written_twice = Demand::of(&[one, two, read_one, one.unknown_since(0)], ABSENT);
        written_twice.advance(0);
        assert!(!written_twice.would_be_unmet(1));

        let mut needed_by_itself = Demand::of(&[one, two, cas], ABSENT);
        needed_by_itself.advance(0);
        assert!(!needed_by_itself.would_be_unmet(2));
        assert!(needed_by_itself.would_be_unmet(1));
    }
}
