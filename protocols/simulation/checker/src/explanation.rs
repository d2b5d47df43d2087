//! Which operation of a contradiction is impossible, and why.
//!
//! A contradiction involves all its operations. In the order of completion, however, it appears at one of them: the operations
//! known before that moment have a legal order, and together with this one they have none. This operation is named. The results
//! that it could have returned are found by checking the history with other results.

use crate::model::Model;
use crate::operation::{ABSENT, Function, Operation, Outcome};
use crate::search::Found;
use crate::shrink::prefix;
use crate::values::{Value, Values};

/// Maximum number of other results that are tried for a get.
const ALTERNATIVES_MAX: usize = 16;

/// The index of the operation at which the contradiction appears, and a sentence that explains it. `initial` is the object's
/// initial value; `is_continued` is set if earlier operations were left out.
///
/// The index is `None` if the budget of `judge` was too small to find it.
pub(crate) fn explain(
    operations: &[Operation],
    model: Model,
    values: &Values,
    initial: u64,
    is_continued: bool,
    judge: &mut impl FnMut(&[Operation]) -> Found,
) -> (Option<usize>, String) {
    let Some(place) = impossible(operations, judge) else {
        return (
            None,
            "They contradict each other; the search for the first that is impossible was given up."
                .to_owned(),
        );
    };
    let operation = &operations[place];
    let reason = match (model, operation.function, operation.outcome) {
        (Model::Mutex, Function::Cas, _) if operation.expected == ABSENT => {
            "it acquired the lock, which was not free at any moment of that time".to_owned()
        }
        (Model::Mutex, ..) => {
            "it released the lock, which it did not hold at any moment of that time".to_owned()
        }
        (Model::WriteOnce, Function::Cas, Outcome::Fail) => {
            "its put was refused, but the register had no value at any moment of that time".to_owned()
        }
        (Model::WriteOnce, Function::Cas, _) => {
            "its put was accepted, but the register had a value at every moment of that time".to_owned()
        }
        (_, Function::Get, _) => {
            reason_of_get(operations, place, model, values, initial, is_continued, judge)
        }
        (_, Function::Cas, Outcome::Fail) => {
            let expected = values.value(operation.expected);
            format!("its cas failed, but the value was {expected} at every moment of that time")
        }
        (_, Function::Cas, _) => {
            let expected = values.value(operation.expected);
            format!("its cas succeeded, but the value was not {expected} at any moment of that time")
        }
        _ => "no moment of that time is left for it".to_owned(),
    };
    let Operation { process, invoke_ns, complete_ns, .. } = operation;
    (Some(place), format!("Process {process}, {invoke_ns}..{complete_ns} ns: {reason}."))
}

/// The first operation in the order of completion that contradicts the operations known by then.
fn impossible(operations: &[Operation], judge: &mut impl FnMut(&[Operation]) -> Found) -> Option<usize> {
    let is_completed = |place: &usize| !operations[*place].is_unknown();
    let mut places: Vec<usize> = (0..operations.len()).filter(is_completed).collect();
    places.sort_by_key(|place| operations[*place].complete_ns);
    for at_once in places.chunk_by(|a, b| operations[*a].complete_ns == operations[*b].complete_ns) {
        let moment_ns = operations[at_once[0]].complete_ns;
        match judge(&prefix(operations, moment_ns)) {
            Found::Linearizable => {}
            Found::BudgetSpent => return None,
            Found::NotLinearizable => {
                let mut contradicts = |place: &usize| {
                    let without =
                        prefix(&with(operations, *place, |it| it.unknown_since(it.invoke_ns)), moment_ns);
                    judge(&without) == Found::Linearizable
                };
                return at_once.iter().copied().find(&mut contradicts).or(Some(at_once[0]));
            }
        }
    }
    None
}

/// The operations, with the one at `place` changed.
fn with(operations: &[Operation], place: usize, change: impl Fn(Operation) -> Operation) -> Vec<Operation> {
    let mut changed = operations.to_vec();
    changed[place] = change(changed[place]);
    changed
}

fn reason_of_get(
    operations: &[Operation],
    place: usize,
    model: Model,
    values: &Values,
    initial: u64,
    is_continued: bool,
    judge: &mut impl FnMut(&[Operation]) -> Found,
) -> String {
    let get = operations[place];
    let read = values.value(get.value);
    if get.value != initial && is_phantom(operations, &get, model) {
        let why = match is_continued {
            true => "was not written, or had been overwritten before this part of the history began",
            false => "no operation wrote",
        };
        return format!("it read {read}, which {why}");
    }
    if let Some(element) = repeated_element(&get, model, values) {
        return format!("it read {read}, which has the element {element} twice");
    }
    let mut candidates: Vec<u64> =
        operations.iter().map(|operation| operation.value).chain([initial]).collect();
    candidates.sort_unstable();
    candidates.dedup();
    let mut are_all = candidates.len() <= ALTERNATIVES_MAX;
    candidates.truncate(ALTERNATIVES_MAX);
    candidates.retain(|value| {
        let other = with(operations, place, |get| Operation { value: *value, ..get });
        let found = judge(&prefix(&other, get.complete_ns));
        are_all &= found != Found::BudgetSpent;
        found == Found::Linearizable
    });
    let possible: Vec<String> = candidates.iter().map(|value| values.value(*value).to_string()).collect();
    match (possible.join(" or "), are_all) {
        (possible, true) if possible.is_empty() => {
            format!("it read {read}, which the object was not at any moment of that time")
        }
        (possible, true) => format!("it read {read}, but could have read {possible} only"),
        (possible, false) if possible.is_empty() => {
            format!("it could not read {read} at any moment of that time")
        }
        (possible, false) => {
            format!("it could not read {read} at any moment of that time, but for example {possible}")
        }
    }
}

/// An element that a get returned twice in a set.
fn repeated_element(get: &Operation, model: Model, values: &Values) -> Option<Value> {
    let mut elements = if model == Model::Set { values.elements(get.value)? } else { Vec::new() };
    elements.sort_unstable();
    let pair = elements.array_windows().find(|[a, b]| a == b);
    pair.map(|[element, _]| values.value(*element))
}

/// Whether no operation can have written the value before the get completed.
fn is_phantom(operations: &[Operation], get: &Operation, model: Model) -> bool {
    let wrote = |operation: &Operation| {
        !operation.only_observes()
            && (operation.accumulates() || operation.value == get.value)
            && operation.invoke_ns <= get.complete_ns
    };
    let is_value = !matches!(model, Model::Append | Model::Set);
    is_value && !operations.iter().any(wrote)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::search_register;

    /// The index at which the contradiction appears, and the reason without its frame.
    fn explained(model: Model, operations: &[Operation]) -> (usize, String) {
        let values = Values::default();
        let lowered: Vec<Operation> = operations.iter().filter_map(|o| model.lower(*o)).collect();
        let mut judge = |operations: &[Operation]| search_register(operations, 10_000);
        assert_eq!(judge(&lowered), Found::NotLinearizable);
        let (place, sentence) = explain(&lowered, model, &values, ABSENT, false, &mut judge);
        let reason = sentence.split_once(" ns: ").unwrap().1.strip_suffix(".").unwrap();
        (place.unwrap(), reason.to_owned())
    }

    fn assert_explained(model: Model, operations: &[Operation], place: usize, reason: &str) {
        assert_eq!(explained(model, operations), (place, reason.to_owned()));
    }

    #[test]
    fn a_spent_budget_leads_to_an_explanation_without_claims() {
        let phantom = [Operation::put(0, 0, 1).during(0, 5), Operation::get(1, 0, ABSENT).during(6, 7)];
        for questions in 0..6 {
            let mut left = questions;
            let mut judge = |operations: &[Operation]| match left {
                0 => Found::BudgetSpent,
                _ => {
                    left -= 1;
                    search_register(operations, 100)
                }
            };
            let (place, sentence) =
                explain(&phantom, Model::Kv, &Values::default(), ABSENT, false, &mut judge);
            assert_eq!(place.is_some(), questions >= 2, "{sentence}");
            assert_eq!(sentence.contains("only"), questions == 5, "{questions}: {sentence}");
        }
    }

    #[test]
    fn the_explanation_of_a_get_lists_the_possible_values() {
        let [one, two] =
            [(1, 0), (2, 20)].map(|(value, start)| Operation::put(0, 0, value).during(start, start + 5));
        let read = |value| Operation::get(1, 0, value).during(22, 40);
        let stale = [one, two, read(ABSENT)];
        assert_explained(Model::Kv, &stale, 2, "it read null, but could have read 1 or 2 only");
        assert_explained(Model::Kv, &[one, two, read(7)], 2, "it read 7, which no operation wrote");
    }

    #[test]
    fn the_first_completed_operation_that_contradicts_is_explained() {
        let early = Operation::get(1, 0, 1).during(0, 9);
        let operations =
            [early, Operation::put(0, 0, 1).during(10, 20), Operation::get(2, 0, 1).during(12, 15)];
        assert_explained(Model::Register, &operations, 0, "it read 1, which no operation wrote");
        let at_once = [Operation::put(0, 0, 1).during(0, 30), Operation::get(1, 0, 2).during(10, 30)];
        assert_explained(Model::Register, &at_once, 1, "it read 2, which no operation wrote");
    }

    #[test]
    fn the_explanation_of_a_cas_states_the_value() {
        let put = Operation::put(0, 0, 1).during(0, 5);
        let succeeded = "its cas succeeded, but the value was not 2 at any moment of that time";
        assert_explained(Model::CasRegister, &[put, Operation::cas(1, 0, 2, 3).during(6, 7)], 1, succeeded);
        let failed = "its cas failed, but the value was 1 at every moment of that time";
        assert_explained(
            Model::CasRegister,
            &[put, Operation::cas(1, 0, 1, 3).failed_during(6, 7)],
            1,
            failed,
        );
    }

    #[test]
    fn locks_and_write_once_registers_have_their_own_explanations() {
        let held = [Operation::acquire(1, 0).during(0, 5), Operation::acquire(2, 0).during(6, 9)];
        let acquired = "it acquired the lock, which was not free at any moment of that time";
        assert_explained(Model::Mutex, &held, 1, acquired);
        let foreign = [held[0], Operation::release(2, 0).during(6, 9)];
        let released = "it released the lock, which it did not hold at any moment of that time";
        assert_explained(Model::Mutex, &foreign, 1, released);
        let [one, two] = [1, 2].map(|value| Operation::put(0, 0, value).during(10 * value, 10 * value + 1));
        let accepted = "its put was accepted, but the register had a value at every moment of that time";
        assert_explained(Model::WriteOnce, &[one, two], 1, accepted);
        let refused = "its put was refused, but the register had no value at any moment of that time";
        assert_explained(Model::WriteOnce, &[one.failed_during(1, 2), two], 0, refused);
    }
}
