//! Linearizability of any object, by search.
//!
//! Wing & Gong, "Testing and verifying concurrent objects" (1993), with the memoisation of Lowe, "Testing for linearizability"
//! (2017). The search repeatedly linearizes an operation that no remaining operation must precede and that the specification
//! allows. If there is no such operation, the search takes its last choice back. A *configuration* is the set of linearized
//! operations and the state to which they led. The rest of the search depends on the configuration alone, so none is visited
//! twice.
//!
//! Some additions reduce the work and do not change the result:
//!
//! - **Observers first.** An operation that changes no state (a get, a failed cas) and is possible now is linearized at once, and
//!   no alternative is tried: any legal order of the rest stays legal when this operation moves to the front.
//! - **Twins by their deadline.** Of two operations with the same effect that are possible now, the operation that completed
//!   first is linearized first: if a legal order has them in the opposite order, it stays legal when they are exchanged.
//! - **Unknown outcomes only where they help.** Take a legal order with the fewest operations of unknown outcome. Each of them is
//!   followed at once by an operation that needs its effect; otherwise the order would be legal without it. An operation of
//!   unknown outcome is therefore tried only if it leads to a value that a completed operation needs now, and after the completed
//!   ones. Those with the same effect are counted, not distinguished (see [`UnknownOutcomes`]).
//! - **No value is replaced that is still needed** and cannot be written again (see [`Demand`]).
//! - **Values that no operation names count as one.** The specification merges all values that no operation can distinguish.
//!
//! The memory for configurations is bounded. When it is full, all of them are discarded. The search may then visit a
//! configuration twice, which costs steps and changes no verdict.

use std::collections::HashSet;

use crate::arrangement::{Arrangement, NONE};
use crate::configurations::Configurations;
use crate::demand::{Demand, needs};
use crate::members::Members;
use crate::operation::{Function, Operation, Outcome};
use crate::process_order::ProcessOrder;
use crate::specification::Specification;
use crate::timeline::{Kind, Timeline};
use crate::unknown_outcomes::UnknownOutcomes;

/// Result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// A legal order exists.
    Linearizable,
    /// No legal order exists.
    NotLinearizable,
    /// Undecided, because the steps were used up.
    BudgetSpent,
}

/// Limits of a search.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    /// Number of operations that it may try.
    pub(crate) steps: u64,
    /// Maximum memory for the configurations visited, in bytes.
    pub(crate) memory_bytes: usize,
}

/// Searches for a legal order of the operations of one key. Each operation tried takes one step from the budget.
pub(crate) fn search(
    operations: &[Operation],
    object: &mut impl Specification,
    budget: &mut Budget,
) -> Found {
    let Arrangement { mut operations, order, twins, unknown_outcomes } = Arrangement::of(operations, object);
    let completed = operations.len();
    operations.extend(unknown_outcomes.kinds().map(|(operation, _)| operation));
    let mut demand = Demand::of(&operations, object.initial());
    for (kind, (_, members)) in (completed as u32..).zip(unknown_outcomes.kinds()) {
        demand.repeat(kind, members - 1);
    }
    let mut search = Search {
        timeline: Timeline::new(&operations[..completed]),
        twins,
        left: Left::of(&operations[..completed], &unknown_outcomes),
        demand,
        linearized: Members::new(completed),
        unknown_outcomes,
        seen: Configurations::new(budget.memory_bytes),
        words: Vec::new(),
        path: Vec::new(),
        state: object.initial(),
        accumulates: operations.iter().any(Operation::accumulates),
        operations,
        order,
        completed,
        object,
    };
    search.run(&mut budget.steps)
}

/// Numbers of operations that are not yet linearized and that matter to an object in a lost state.
struct Left {
    /// Operations that need a value.
    needs: u64,
    /// Operations that replace any value by another one.
    replaces: u64,
}

impl Left {
    fn of(completed: &[Operation], unknown_outcomes: &UnknownOutcomes) -> Self {
        let needs = completed.iter().filter(|operation| needs(operation).is_some()).count() as u64;
        let replaces = completed.iter().filter(|operation| replaces(operation)).count() as u64;
        let unknown = unknown_outcomes.kinds().filter(|(operation, _)| self::replaces(operation));
        Left { needs, replaces: replaces + unknown.map(|(_, members)| u64::from(members)).sum::<u64>() }
    }
}

fn replaces(operation: &Operation) -> bool {
    matches!(operation.function, Function::Put | Function::Delete)
}

struct Search<'a, S> {
    /// Completed operations, then one of each kind of unknown outcome.
    operations: Vec<Operation>,
    completed: usize,
    /// Whether there are operations that add to a state.
    accumulates: bool,
    object: &'a mut S,
    state: u64,
    timeline: Timeline,
    order: ProcessOrder,
    twins: Vec<u32>,
    demand: Demand,
    left: Left,
    /// The completed operations that are linearized.
    linearized: Members,
    unknown_outcomes: UnknownOutcomes,
    seen: Configurations,
    /// The words of a configuration, kept to avoid allocations.
    words: Vec<u64>,
    path: Vec<Step>,
}

/// A linearized operation.
struct Step {
    operation: u32,
    /// Whether there were alternatives; an observer has none.
    choice: bool,
    state_before: u64,
    /// The value before this operation, as [`Demand`] numbers it.
    present_before: u32,
}

/// Where the search continues to look for the next operation: first among the completed ones, then among the kinds of unknown
/// outcome.
#[derive(Clone, Copy)]
enum Next {
    Node(u32),
    Kind(usize),
}

impl<S: Specification> Search<'_, S> {
    fn run(&mut self, steps_left: &mut u64) -> Found {
        self.absorb_observers();
        let mut from = Next::Node(self.timeline.first());
        while !self.timeline.is_finished() {
            let Some(candidate) = self.candidate(from) else {
                let Some(taken_back) = self.take_back() else { return Found::NotLinearizable };
                from = self.after(taken_back);
                continue;
            };
            let Some(fewer) = steps_left.checked_sub(1) else { return Found::BudgetSpent };
            *steps_left = fewer;
            let advanced = self.try_to_linearize(candidate);
            from = if advanced { Next::Node(self.timeline.first()) } else { self.after(candidate) };
        }
        Found::Linearizable
    }

    fn after(&self, candidate: u32) -> Next {
        match (candidate as usize).checked_sub(self.completed) {
            None => Next::Node(self.timeline.after(candidate)),
            Some(kind) => Next::Kind(kind + 1),
        }
    }

    /// The next operation that could change the state: first the completed ones invoked before the first return, then those of
    /// unknown outcome invoked by then.
    fn candidate(&self, from: Next) -> Option<u32> {
        let moment_ns = self.first_return_ns();
        let kinds_from = match from {
            Next::Kind(kind) => kind,
            Next::Node(node) => match self.completed_candidate(node, moment_ns) {
                Some(candidate) => return Some(candidate),
                None => 0,
            },
        };
        let is_possible = |kind: &usize| {
            *kind >= kinds_from
                && self.unknown_outcomes.has_another(*kind, moment_ns, |before| self.is_linearized(before))
        };
        self.helpful_kinds().into_iter().find(is_possible).map(|kind| (self.completed + kind) as u32)
    }

    fn first_return_ns(&self) -> u64 {
        self.operations[self.timeline.first_return() as usize].complete_ns
    }

    fn completed_candidate(&self, mut node: u32, moment_ns: u64) -> Option<u32> {
        loop {
            let kind = self.timeline.kind(node);
            mutant!(IGNORED_RETURN if kind == Kind::Return, { node = self.timeline.after(node); continue });
            match kind {
                Kind::Call => {
                    let changes = !self.operations[node as usize].only_observes();
                    if changes && self.is_next_of_process(node) && !self.has_urgent_twin(node, moment_ns) {
                        return Some(node);
                    }
                }
                Kind::Return | Kind::End => return None,
            }
            node = self.timeline.after(node);
        }
    }

    fn is_linearized(&self, operation: u32) -> bool {
        self.linearized.contains(operation as usize)
    }

    /// Whether the operation that its process executed right before it, if they touch, is linearized.
    fn is_next_of_process(&self, operation: u32) -> bool {
        self.order.before(operation).is_none_or(|before| self.is_linearized(before))
    }

    /// Whether an operation with the same effect and an earlier deadline is possible now.
    fn has_urgent_twin(&self, operation: u32, moment_ns: u64) -> bool {
        let deadline_ns = self.operations[operation as usize].complete_ns;
        let mut twin = self.twins[operation as usize];
        while twin != NONE {
            let Operation { invoke_ns, complete_ns, .. } = self.operations[twin as usize];
            if complete_ns < moment_ns {
                return false; // This twin is linearized, and so are all before it.
            }
            let can_change_places = complete_ns < deadline_ns || !self.order.is_followed(operation);
            let is_possible =
                invoke_ns <= moment_ns && !self.is_linearized(twin) && self.is_next_of_process(twin);
            if can_change_places && is_possible {
                return true;
            }
            twin = self.twins[twin as usize];
        }
        false
    }

    /// The kinds of unknown outcome that lead to a value that a completed operation needs now.
    fn helpful_kinds(&self) -> Vec<usize> {
        let all = || (0..self.operations.len() - self.completed).collect();
        if self.accumulates {
            return all();
        }
        let mut wanted = HashSet::new();
        let mut node = self.timeline.first();
        while self.timeline.kind(node) == Kind::Call {
            let operation = &self.operations[node as usize];
            match needs(operation) {
                _ if !self.is_next_of_process(node) => {}
                Some(value) => _ = wanted.insert(value),
                // A failed cas needs any value other than the present one.
                None if operation.outcome == Outcome::Fail => return all(),
                None => {}
            }
            node = self.timeline.after(node);
        }
        self.unknown_outcomes.leading_to(&mut wanted, self.state)
    }

    /// Linearizes the operation if that is legal and leads to a configuration that was not visited before.
    fn try_to_linearize(&mut self, operation: u32) -> bool {
        if self.demand.would_be_unmet(operation) {
            return false;
        }
        let Some(state) = self.object.step(self.state, &self.operations[operation as usize]) else {
            return false;
        };
        self.advance(operation, state, true);
        let is_lost = self.left.needs > 0 && self.left.replaces == 0 && self.object.is_lost(self.state);
        if !is_lost {
            self.absorb_observers();
            if self.is_new() {
                return true;
            }
        }
        self.take_back();
        false
    }

    /// Linearizes every observer whose result is legal in the present state.
    fn absorb_observers(&mut self) {
        let mut node = self.timeline.first();
        while self.timeline.kind(node) == Kind::Call {
            let operation = &self.operations[node as usize];
            if operation.only_observes()
                && self.is_next_of_process(node)
                && self.object.step(self.state, operation).is_some()
            {
                self.advance(node, self.state, false);
                // If its return was the first one, the calls after that return can be reached now.
                node = self.timeline.first_from(node);
            } else {
                node = self.timeline.after(node);
            }
        }
    }

    fn advance(&mut self, operation: u32, state: u64, choice: bool) {
        let present_before = self.demand.advance(operation);
        self.path.push(Step { operation, choice, state_before: self.state, present_before });
        self.state = state;
        let done = &self.operations[operation as usize];
        self.left.needs -= u64::from(needs(done).is_some());
        self.left.replaces -= u64::from(replaces(done));
        match (operation as usize).checked_sub(self.completed) {
            None => {
                self.timeline.lift(operation);
                self.linearized.insert(operation as usize);
            }
            Some(kind) => self.unknown_outcomes.advance(kind),
        }
    }

    /// Undoes all steps back to the last choice, and returns its operation; `None` if there was no choice.
    fn take_back(&mut self) -> Option<u32> {
        while let Some(Step { operation, choice, state_before, present_before }) = self.path.pop() {
            self.demand.take_back(operation, present_before);
            self.state = state_before;
            let undone = &self.operations[operation as usize];
            self.left.needs += u64::from(needs(undone).is_some());
            self.left.replaces += u64::from(replaces(undone));
            match (operation as usize).checked_sub(self.completed) {
                None => {
                    self.timeline.put_back(operation);
                    self.linearized.remove(operation as usize);
                }
                Some(kind) => self.unknown_outcomes.take_back(kind),
            }
            if choice {
                return Some(operation);
            }
        }
        None
    }

    fn is_new(&mut self) -> bool {
        self.words.clear();
        self.words.extend([self.state, self.linearized.full as u64]);
        mutant!(EQUAL_BY_STATE, { return self.seen.insert(&self.words) });
        self.words.extend_from_slice(self.linearized.window());
        // The number of these words is constant, so that no two configurations have the same words.
        self.words.extend_from_slice(self.unknown_outcomes.words());
        self.seen.insert(&self.words)
    }
}

/// Searches the operations of a register that begins absent.
#[cfg(test)]
pub(crate) fn search_register(operations: &[Operation], steps: u64) -> Found {
    let values = crate::values::Values::default();
    let mut object =
        crate::specification::ValueSpecification::new(&values, operations, crate::operation::ABSENT);
    search(operations, &mut object, &mut Budget { steps, memory_bytes: 1 << 20 })
}

#[cfg(test)]
mod tests {
    use super::search_register as found;
    use super::*;
    use crate::operation::ABSENT;

    #[test]
    fn reads_determine_the_order_of_overlapping_writes() {
        let (one, two) = (Operation::put(0, 0, 1).during(0, 10), Operation::put(1, 0, 2).during(0, 10));
        let read = |value, time| Operation::get(2, 0, value).during(time, time + 1);
        assert_eq!(found(&[one, two, read(1, 11)], 100), Found::Linearizable);
        assert_eq!(found(&[one, two, read(2, 11)], 100), Found::Linearizable);
        assert_eq!(found(&[one, two, read(2, 11), read(1, 13)], 100), Found::NotLinearizable);
    }

    #[test]
    fn a_cas_of_unknown_outcome_may_have_taken_effect_or_not() {
        let unknown = Operation::cas(0, 0, ABSENT, 1).unknown_since(0);
        let read = |value, time| Operation::get(1, 0, value).during(time, time + 1);
        assert_eq!(found(&[unknown, read(ABSENT, 5), read(1, 7)], 100), Found::Linearizable);
        assert_eq!(found(&[unknown, read(1, 5), read(ABSENT, 7)], 100), Found::NotLinearizable);
        let failed = Operation::cas(1, 0, ABSENT, 2).failed_during(5, 6);
        assert_eq!(found(&[unknown, failed], 100), Found::Linearizable);
        assert_eq!(found(&[failed], 100), Found::NotLinearizable);
    }

    #[test]
    fn a_spent_budget_gives_no_verdict() {
        let puts: Vec<_> = (0..9).map(|value| Operation::put(value as u32, 0, value).during(0, 10)).collect();
        assert_eq!(found(&puts, 3), Found::BudgetSpent);
        assert_eq!(found(&puts, 9), Found::Linearizable);
    }

    #[test]
    fn operations_of_one_process_stay_in_order_within_an_instant() {
        let write_then_read =
            |reader| [Operation::put(1, 0, 1).during(0, 5), Operation::get(reader, 0, ABSENT).during(5, 9)];
        assert_eq!(found(&write_then_read(2), 100), Found::Linearizable);
        assert_eq!(found(&write_then_read(1), 100), Found::NotLinearizable);
        let unknown = [Operation::get(1, 0, 1).during(0, 5), Operation::put(1, 0, 1).unknown_since(5)];
        assert_eq!(found(&unknown, 100), Found::NotLinearizable);
    }

    #[test]
    fn operations_with_equal_effects_are_not_tried_in_every_order() {
        let puts = |process| Operation::put(process, 0, 1 + u64::from(process % 2)).during(0, 10);
        let impossible = Operation::cas(99, 0, 3, 4).during(0, 10);
        let operations: Vec<_> = (0..40).map(puts).chain([impossible]).collect();
        assert_eq!(found(&operations, 2_000), Found::NotLinearizable);
    }

    #[test]
    fn unread_writes_of_unknown_outcome_cost_no_steps() {
        let unread = |value| Operation::put(value as u32, 0, value).unknown_since(0);
        let failed = Operation::cas(99, 0, ABSENT, 7).failed_during(5, 6);
        let stale =
            [Operation::put(100, 0, 200).during(10, 11), Operation::get(100, 0, ABSENT).during(12, 13)];
        let operations: Vec<_> = (100..140).map(unread).chain([failed]).chain(stale).collect();
        assert_eq!(found(&operations[..41], 100), Found::Linearizable);
        assert_eq!(found(&operations, 2_000), Found::NotLinearizable);
    }
}
