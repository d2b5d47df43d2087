//! Reduces a violation to a few operations that contradict each other.
//!
//! Not every operation may be left out: without the write, a correct read seems to return a value that was never written. So this
//! module uses only reductions that *never turn a linearizable history into a violation*. The operations that remain therefore
//! contradict each other without the others:
//!
//! - **Prefix.** Everything after a moment is left out, and operations that were open at that moment get an unknown outcome.
//! - **Observers.** A get or a failed cas changes nothing, so a legal order stays legal without it.
//! - **Values.** All writes of a value are left out together with all gets of it. A cas that expects the value is left out as
//!   well, and then so is the value that it writes. Only a failed cas could detect the difference, so failed cas are left out,
//!   too.
//! - **Unread elements** of a list or a set. In a legal order they are added after all gets.
//! - **Holds** of a lock: an acquire, and the release that is the next completed operation of its process. In a legal order only
//!   operations of unknown outcome of this process can come between the two, and these need not have taken effect. The acquire
//!   and the release can therefore be left out together. All operations of a process can be left out as well, because no other
//!   process holds the lock while this one does.
//!
//! Each reduction first tries to leave out many operations at once, then fewer and fewer, until no single one can be left out. At
//! the end, operations whose outcome the prefix made unknown get their outcome back. A known outcome permits fewer orders than an
//! unknown one, so the violation remains.

use std::collections::{HashMap, HashSet};

use crate::model::Model;
use crate::operation::{ABSENT, Function, Operation, Outcome};
use crate::search::Found;
use crate::values::Values;

/// The smallest violation found within these operations of one key, ordered by invocation.
///
/// `judge` must have found them not linearizable. If its budget is spent, the reduction ends with the operations that are left.
pub(crate) fn shrink(
    operations: &[Operation],
    model: Model,
    values: &Values,
    judge: &mut impl FnMut(&[Operation]) -> Found,
) -> Vec<Operation> {
    let mut left = shortest_prefix(operations, judge);
    loop {
        let before = left.len();
        leave_out_observers(&mut left, judge);
        match model {
            Model::Append | Model::Set => leave_out_unread_elements(&mut left, values, judge),
            Model::Mutex => leave_out_holds(&mut left, judge),
            _ => leave_out_values(&mut left, judge),
        }
        if left.len() == before {
            break;
        }
    }
    restore_outcomes(&mut left, operations);
    left.sort_by_key(|operation| (operation.invoke_ns, operation.complete_ns));
    left
}

fn shortest_prefix(
    operations: &[Operation],
    judge: &mut impl FnMut(&[Operation]) -> Found,
) -> Vec<Operation> {
    let completed = operations.iter().filter(|operation| !operation.is_unknown());
    let mut moments: Vec<u64> = completed.map(|operation| operation.complete_ns).collect();
    moments.sort_unstable();
    moments.dedup();
    let is_legal = |moment_ns: &u64| judge(&prefix(operations, *moment_ns)) != Found::NotLinearizable;
    let shortest = moments.partition_point(is_legal);
    moments.get(shortest).map_or_else(|| operations.to_vec(), |moment_ns| prefix(operations, *moment_ns))
}

/// The history as it was known at `moment_ns`.
pub(crate) fn prefix(operations: &[Operation], moment_ns: u64) -> Vec<Operation> {
    let invoked = operations.iter().filter(|operation| operation.invoke_ns <= moment_ns);
    let known = |operation: &Operation| {
        let open = operation.complete_ns > moment_ns;
        if open { operation.unknown_since(operation.invoke_ns) } else { *operation }
    };
    invoked.map(known).collect()
}

fn leave_out_observers(left: &mut Vec<Operation>, judge: &mut impl FnMut(&[Operation]) -> Found) {
    let observers = left.iter().filter(|operation| operation.only_observes()).copied().collect();
    leave_out(left, observers, without_operations, judge);
}

fn without_operations(operations: &[Operation], dropped: &[Operation]) -> Vec<Operation> {
    let dropped: HashSet<&Operation> = dropped.iter().collect();
    operations.iter().filter(|operation| !dropped.contains(operation)).copied().collect()
}

fn leave_out_values(left: &mut Vec<Operation>, judge: &mut impl FnMut(&[Operation]) -> Found) {
    if left.iter().any(Operation::accumulates) {
        return; // A text holds all values appended since the last put: none of them can be left out alone.
    }
    let mut seen = HashSet::new();
    let values = left.iter().map(|operation| operation.value).filter(|value| seen.insert(*value)).collect();
    leave_out(left, values, without_values, judge);
}

fn without_values(operations: &[Operation], dropped: &[u64]) -> Vec<Operation> {
    let mut dropped: HashSet<u64> = dropped.iter().copied().collect();
    let is_chained =
        |operation: &Operation| operation.function == Function::Cas && !operation.only_observes();
    loop {
        let before = dropped.len();
        for cas in operations.iter().filter(|operation| is_chained(operation)) {
            if dropped.contains(&cas.expected) {
                dropped.insert(cas.value);
            }
        }
        if dropped.len() == before {
            break;
        }
    }
    let stays =
        |operation: &&Operation| operation.outcome != Outcome::Fail && !dropped.contains(&operation.value);
    operations.iter().filter(stays).copied().collect()
}

fn leave_out_unread_elements(
    left: &mut Vec<Operation>,
    values: &Values,
    judge: &mut impl FnMut(&[Operation]) -> Found,
) {
    let gets = left.iter().filter(|operation| operation.is_completed_get());
    let read: HashSet<u64> = gets.flat_map(|get| values.elements(get.value).unwrap_or_default()).collect();
    let is_unread = |operation: &&Operation| operation.accumulates() && !read.contains(&operation.value);
    let unread = left.iter().filter(is_unread).copied().collect();
    leave_out(left, unread, without_operations, judge);
}

fn leave_out_holds(left: &mut Vec<Operation>, judge: &mut impl FnMut(&[Operation]) -> Found) {
    let mut processes: Vec<u32> = left.iter().map(|operation| operation.process).collect();
    processes.sort_unstable();
    processes.dedup();
    leave_out(left, processes, without_processes, judge);
    let holds = holds(left);
    leave_out(left, holds, |rest, dropped| without_operations(rest, dropped.as_flattened()), judge);
}

fn without_processes(operations: &[Operation], dropped: &[u32]) -> Vec<Operation> {
    operations.iter().filter(|operation| !dropped.contains(&operation.process)).copied().collect()
}

/// Each completed acquire with the release that is the next completed operation of its process; both are represented as cas.
fn holds(operations: &[Operation]) -> Vec<[Operation; 2]> {
    let completed = operations.iter().filter(|operation| !operation.is_unknown());
    let mut completed: Vec<Operation> = completed.copied().collect();
    completed.sort_by_key(|operation| (operation.process, operation.invoke_ns, operation.complete_ns));
    let is_hold = |[acquire, release]: &[Operation; 2]| {
        acquire.process == release.process
            && acquire.expected == ABSENT
            && release.value == ABSENT
            && acquire.complete_ns <= release.invoke_ns
    };
    completed.array_windows().filter(|pair| is_hold(pair)).copied().collect()
}

/// Leaves out as many of `items` as possible. It tries all of them, then halves, quarters and so on, down to single items, until
/// no single item can be left out or the budget is spent.
fn leave_out<T>(
    left: &mut Vec<Operation>,
    mut items: Vec<T>,
    without: impl Fn(&[Operation], &[T]) -> Vec<Operation>,
    judge: &mut impl FnMut(&[Operation]) -> Found,
) {
    let mut chunk = items.len();
    while chunk > 0 {
        let before = items.len();
        let mut start = 0;
        while start < items.len() {
            let end = items.len().min(start + chunk);
            let rest = without(left, &items[start..end]);
            match judge(&rest) {
                Found::NotLinearizable => {
                    *left = rest;
                    items.drain(start..end);
                }
                Found::Linearizable => start = end,
                Found::BudgetSpent => return,
            }
        }
        chunk = if chunk == 1 { usize::from(items.len() < before) } else { chunk.div_ceil(2) };
    }
}

/// Restores the outcomes that the prefix made unknown.
fn restore_outcomes(left: &mut [Operation], originals: &[Operation]) {
    let unknown = left.iter_mut().filter(|operation| operation.is_unknown());
    let mut unknown: HashMap<Operation, &mut Operation> =
        unknown.map(|operation| (*operation, operation)).collect();
    for original in originals {
        if let Some(operation) = unknown.remove(&original.unknown_since(original.invoke_ns)) {
            *operation = *original;
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::search::search_register;

    #[test]
    fn a_spent_budget_ends_the_search_for_fewer_operations() {
        let gets: Vec<Operation> =
            (0..1_000).map(|value| Operation::get(0, 0, value).during(value, value)).collect();
        let mut calls = 0;
        let mut judge = |_: &[Operation]| {
            calls += 1;
            Found::BudgetSpent
        };
        assert_eq!(shrink(&gets, Model::Kv, &Values::default(), &mut judge), gets);
        assert!(calls < 20, "{calls} calls");
    }

    #[test]
    fn a_value_is_removed_with_all_operations_that_depend_on_it() {
        let operations = [
            Operation::put(0, 0, 1).during(0, 1),
            Operation::cas(0, 0, 1, 2).during(2, 3),
            Operation::cas(0, 0, 2, 3).unknown_since(4),
            Operation::get(1, 0, 3).during(5, 6),
            Operation::cas(1, 0, 7, 8).failed_during(5, 6),
            Operation::put(1, 0, 9).during(7, 8),
        ];
        assert_eq!(without_values(&operations, &[1]), [operations[5]]);
        assert_eq!(without_values(&operations, &[3]), [operations[0], operations[1], operations[5]]);
    }

    #[test]
    fn a_prefix_contains_no_later_operations_or_outcomes() {
        let [early, open, late] =
            [(0, 5), (5, 7), (6, 7)].map(|(start, end)| Operation::put(0, 0, 1).during(start, end));
        assert_eq!(prefix(&[early, open, late], 5), [early, open.unknown_since(5)]);
    }

    #[test]
    fn operations_are_removed_until_all_remaining_ones_are_needed() {
        let operations: Vec<Operation> =
            (0..100).map(|value| Operation::get(0, 0, value).during(value, value)).collect();
        let mut left = operations.clone();
        let needed = [operations[17], operations[60]];
        let mut judge = |rest: &[Operation]| match needed.iter().all(|operation| rest.contains(operation)) {
            true => Found::NotLinearizable,
            false => Found::Linearizable,
        };
        leave_out_observers(&mut left, &mut judge);
        assert_eq!(left, needed);
        assert!(left.iter().all(|operation| operation.value != ABSENT));
    }

    fn small_history(random: &mut Pcg64Mcg) -> Vec<Operation> {
        let operation = |process| {
            let mut value = || [1, 2, 3, ABSENT][random.random_range(0..4)];
            let (expected, value) = (value(), value());
            let (invoke_ns, length_ns) = (random.random_range(0..12), random.random_range(0..6));
            let complete_ns = invoke_ns + length_ns;
            match random.random_range(0..6) {
                0 => Operation::put(process, 0, value).unknown_since(invoke_ns),
                1 => Operation::cas(process, 0, expected, value).unknown_since(invoke_ns),
                2 => Operation::cas(process, 0, expected, value).failed_during(invoke_ns, complete_ns),
                3 => Operation::cas(process, 0, expected, value).during(invoke_ns, complete_ns),
                4 => Operation::put(process, 0, value).during(invoke_ns, complete_ns),
                _ => Operation::get(process, 0, value).during(invoke_ns, complete_ns),
            }
        };
        (0..6).map(operation).collect()
    }

    fn is_legal(operations: &[Operation]) -> bool {
        search_register(operations, 100_000) == Found::Linearizable
    }

    #[test]
    fn no_reduction_makes_a_legal_history_a_violation() {
        let mut random = Pcg64Mcg::seed_from_u64(3);
        let histories = (0..10_000).map(|_| small_history(&mut random));
        let legal: Vec<_> = histories.filter(|operations| is_legal(operations)).collect();
        assert!(legal.len() > 1_000, "only {} are legal", legal.len());
        for operations in legal {
            for moment_ns in [3, 6, 9, 12] {
                assert!(is_legal(&prefix(&operations, moment_ns)), "before {moment_ns}: {operations:#?}");
            }
            for value in [1, 2, 3, ABSENT] {
                assert!(is_legal(&without_values(&operations, &[value])), "without {value}: {operations:#?}");
            }
            for observer in operations.iter().filter(|operation| operation.only_observes()) {
                let rest = without_operations(&operations, &[*observer]);
                assert!(is_legal(&rest), "without {observer:?}: {operations:#?}");
            }
        }
    }
}
