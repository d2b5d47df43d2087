//! Checks the keys in parallel and combines their verdicts into the report.

use rayon::prelude::*;
use serde::Serialize;

use crate::explanation::explain;
use crate::history::{ByKey, History};
use crate::levels;
use crate::model::{Model, Unsupported};
use crate::operation::{ABSENT, Operation};
use crate::refutation::is_refuted;
use crate::search::{Budget, Found, search};
use crate::shrink::shrink;
use crate::specification::{ListSpecification, SetSpecification, ValueSpecification};
use crate::values::Values;
use crate::witness::Witness;
use crate::zones;

/// Maximum number of violated keys that are reduced to a witness. The smallest witness is reported.
const WITNESS_KEYS_MAX: usize = 8;

/// Budget to explain the violation of a key, in examined operations: this constant, …
const EXPLANATION_STEPS_MIN: u64 = 2_000_000;
/// … and this number for each operation of the key.
const EXPLANATION_STEPS_PER_OPERATION: u64 = 64;

/// Options of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The method for all keys.
    pub method: Method,
    /// Maximum number of operations that the search tries for one key before it gives up with [`Verdict::Unknown`]. A step takes
    /// some hundred nanoseconds.
    pub search_steps_per_key_max: u64,
    /// Maximum memory of all searches together for visited configurations, in bytes. With less memory searches may take more
    /// steps.
    pub search_memory_bytes_max: usize,
    /// Initial value of each key, as an id of the history's values. It applies to the models `kv`, `register` and `cas-register`;
    /// all other objects start empty.
    pub initial: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            method: Method::Cheapest,
            search_steps_per_key_max: 20_000_000,
            search_memory_bytes_max: 1 << 30,
            initial: ABSENT,
        }
    }
}

/// The method to check a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Zones if every value read has one certain writer, levels if a set or a list allows it, search otherwise.
    Cheapest,
    /// Always search, as a cross-check of the other methods.
    Search,
}

/// Whether a history is linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Every key is linearizable.
    Valid,
    /// At least one key is not linearizable.
    Invalid,
    /// No violation was found, but the search of at least one key exceeded its budget.
    Unknown,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The verdict on the whole history.
    pub verdict: Verdict,
    /// Number of operations checked: all those of keys with a verdict.
    pub operations: u64,
    /// Number of operations in the history with an unknown outcome.
    pub unknown_outcomes: u64,
    /// Number of keys decided without search.
    pub keys_without_search: u64,
    /// Number of keys decided by search.
    pub keys_by_search: u64,
    /// Number of keys that are not linearizable.
    pub keys_violated: u64,
    /// Number of keys without a verdict because their search exceeded its budget.
    pub keys_undecided: u64,
    /// A few operations that contradict each other, if a key is not linearizable.
    pub witness: Option<Witness>,
}

/// Checks a history whose keys are objects of this model, on the threads of the current rayon pool.
///
/// # Errors
///
/// If the history contains an operation that the model does not have.
pub fn check(history: &History, model: Model, options: &Options) -> Result<Report, Unsupported> {
    check_part(history, model, options, false)
}

/// Checks a part of a history. `is_continued` is set if earlier operations were left out.
pub(crate) fn check_part(
    history: &History,
    model: Model,
    options: &Options,
    is_continued: bool,
) -> Result<Report, Unsupported> {
    refuse_unsupported(history, model)?;
    let judge = Judge {
        model,
        method: options.method,
        values: history.values(),
        initial: if model.has_initial_value() { options.initial } else { ABSENT },
        is_continued,
        memory_bytes: options.search_memory_bytes_max / rayon::current_num_threads(),
    };
    let by_key = history.by_key();
    let judge_key = |key| {
        let operations = gather(history, model, &by_key, key);
        judge.judge(&operations, &mut { options.search_steps_per_key_max })
    };
    let judgements: Vec<Judgement> = (0..by_key.keys()).into_par_iter().map(judge_key).collect();
    let mut report = summarize(history, &by_key, &judgements);
    report.witness = witness(history, &by_key, &judgements, &judge);
    Ok(report)
}

fn refuse_unsupported(history: &History, model: Model) -> Result<(), Unsupported> {
    match history.operations().iter().position(|operation| !model.supports(operation.function)) {
        Some(place) => Err(Unsupported { model, function: history.operations()[place].function, place }),
        None => Ok(()),
    }
}

/// Copies the operations of one key into one vector, in the form that the methods use.
fn gather(history: &History, model: Model, by_key: &ByKey, key: usize) -> Vec<Operation> {
    let places = by_key.places(key);
    let mut operations = Vec::with_capacity(places.len());
    operations.extend(places.iter().filter_map(|place| model.lower(history.operations()[*place as usize])));
    mutant!(operations = misread(operations));
    operations
}

/// Checks the operations of one key.
struct Judge<'a> {
    model: Model,
    method: Method,
    values: &'a Values,
    initial: u64,
    /// Whether earlier operations were left out.
    is_continued: bool,
    /// Memory limit of one search.
    memory_bytes: usize,
}

/// The verdict on a key, and how it was reached.
#[derive(Clone, Copy)]
struct Judgement {
    found: Found,
    by_search: bool,
}

impl Judge<'_> {
    fn judge(&self, operations: &[Operation], steps_left: &mut u64) -> Judgement {
        match self.without_search(operations) {
            Some(true) => Judgement { found: Found::Linearizable, by_search: false },
            Some(false) => Judgement { found: Found::NotLinearizable, by_search: false },
            None => Judgement { found: self.by_search(operations, steps_left), by_search: true },
        }
    }

    /// Checks subsets of this key's operations, one after the other. All checks together may examine `steps_left` operations.
    fn questions(&self, mut steps_left: u64) -> impl FnMut(&[Operation]) -> Found {
        move |operations| {
            steps_left = steps_left.saturating_sub(operations.len() as u64);
            if steps_left == 0 { Found::BudgetSpent } else { self.judge(operations, &mut steps_left).found }
        }
    }

    fn without_search(&self, operations: &[Operation]) -> Option<bool> {
        match (self.method, self.model) {
            (Method::Search, _) => None,
            (Method::Cheapest, Model::Set) => Some(levels::set_is_linearizable(operations, self.values)),
            (Method::Cheapest, Model::Append) => levels::list_is_linearizable(operations, self.values),
            (Method::Cheapest, _) => zones::linearizable(operations, self.initial)
                .or_else(|| is_refuted(operations, self.values, self.initial).then_some(false)),
        }
    }

    fn by_search(&self, operations: &[Operation], steps_left: &mut u64) -> Found {
        let mut budget = Budget { steps: *steps_left, memory_bytes: self.memory_bytes };
        let values = self.values;
        let found = match self.model {
            Model::Append => search(operations, &mut ListSpecification::new(values, operations), &mut budget),
            Model::Set => search(operations, &mut SetSpecification::new(values), &mut budget),
            _ => {
                let mut object = ValueSpecification::new(values, operations, self.initial);
                search(operations, &mut object, &mut budget)
            }
        };
        *steps_left = budget.steps;
        found
    }
}

fn summarize(history: &History, by_key: &ByKey, judgements: &[Judgement]) -> Report {
    let count =
        |condition: &dyn Fn(&Judgement) -> bool| judgements.iter().filter(|j| condition(j)).count() as u64;
    let keys_violated = count(&|judgement| judgement.found == Found::NotLinearizable);
    let keys_undecided = count(&|judgement| judgement.found == Found::BudgetSpent);
    let decided = (0..).zip(judgements).filter(|(_, judgement)| judgement.found != Found::BudgetSpent);
    Report {
        verdict: match (keys_violated, keys_undecided) {
            (0, 0) => Verdict::Valid,
            (0, _) => Verdict::Unknown,
            _ => Verdict::Invalid,
        },
        operations: decided.map(|(key, _)| by_key.places(key).len() as u64).sum(),
        unknown_outcomes: history.operations().iter().filter(|operation| operation.is_unknown()).count()
            as u64,
        keys_without_search: count(&|judgement| !judgement.by_search),
        keys_by_search: count(&|judgement| judgement.by_search && judgement.found != Found::BudgetSpent),
        keys_violated,
        keys_undecided,
        witness: None,
    }
}

/// The smallest witness of the violated keys with the fewest operations.
fn witness(
    history: &History,
    by_key: &ByKey,
    judgements: &[Judgement],
    judge: &Judge<'_>,
) -> Option<Witness> {
    let violated = |key: &usize| judgements[*key].found == Found::NotLinearizable;
    let mut keys: Vec<usize> = (0..by_key.keys()).filter(violated).collect();
    keys.sort_by_key(|key| by_key.places(*key).len());
    keys.truncate(WITNESS_KEYS_MAX);
    let contradiction = |key| {
        let operations = gather(history, judge.model, by_key, key);
        let mut ask = judge.questions(explanation_steps(&operations));
        shrink(&operations, judge.model, judge.values, &mut ask)
    };
    let contradictions: Vec<Vec<Operation>> = keys.into_par_iter().map(contradiction).collect();
    let smallest = contradictions.into_iter().min_by_key(Vec::len)?;
    let mut ask = judge.questions(explanation_steps(&smallest));
    let (impossible, explanation) =
        explain(&smallest, judge.model, judge.values, judge.initial, judge.is_continued, &mut ask);
    Some(Witness::new(&smallest, impossible, explanation, judge.model, judge.values))
}

fn explanation_steps(operations: &[Operation]) -> u64 {
    EXPLANATION_STEPS_MIN + EXPLANATION_STEPS_PER_OPERATION * operations.len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contended_puts(key: u64) -> impl Iterator<Item = Operation> {
        (0..12).map(move |process| Operation::put(process, key, 1).during(0, 10))
    }

    #[test]
    fn a_key_with_a_spent_budget_is_unknown_and_not_counted_as_judged() {
        let mut history = History::default();
        contended_puts(1).for_each(|put| history.push(put));
        history.push(Operation::get(0, 1, 1).during(20, 21));
        history.push(Operation::put(0, 2, 5).during(0, 1));
        let options = Options { search_steps_per_key_max: 3, ..Options::default() };
        let report = check(&history, Model::Kv, &options).unwrap();
        assert_eq!((report.verdict, report.operations, report.keys_undecided), (Verdict::Unknown, 1, 1));
        let report = check(&history, Model::Kv, &Options::default()).unwrap();
        assert_eq!((report.verdict, report.operations), (Verdict::Valid, 14));
        assert_eq!((report.keys_without_search, report.keys_by_search), (1, 1));
    }

    #[test]
    fn all_questions_share_one_budget_of_steps() {
        let values = Values::default();
        let judge = Judge {
            model: Model::Register,
            method: Method::Cheapest,
            values: &values,
            initial: ABSENT,
            is_continued: false,
            memory_bytes: 1 << 20,
        };
        let phantom = [Operation::put(0, 0, 1).during(0, 1), Operation::get(1, 0, 2).during(2, 3)];
        let mut ask = judge.questions(5);
        let answers = [ask(&phantom), ask(&phantom), ask(&phantom)];
        assert_eq!(answers, [Found::NotLinearizable, Found::NotLinearizable, Found::BudgetSpent]);
    }

    #[test]
    fn errors_name_an_operation_that_the_model_does_not_support() {
        let mut history = History::default();
        history.push(Operation::put(0, 1, 1).during(0, 1));
        history.push(Operation::delete(0, 1).during(2, 3));
        let refusal = check(&history, Model::Register, &Options::default()).unwrap_err();
        assert_eq!(
            refusal.to_string(),
            "the model register has no delete: operation 1 of the history needs another model"
        );
    }

    #[test]
    fn an_empty_history_is_valid() {
        let report = check(&History::default(), Model::Kv, &Options::default()).unwrap();
        assert_eq!((report.verdict, report.operations), (Verdict::Valid, 0));
    }
}
