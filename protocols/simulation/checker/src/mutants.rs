//! Seeded bugs, which show that the tests detect a faulty checker.
//!
//! A mutant replaces a correct line by a wrong one. Mutants are compiled only with the feature `mutants`, and activated by name
//! at run time, so that one build contains them all. The name of a mutant states its place and its fault.

use std::collections::HashSet;
use std::sync::RwLock;

use crate::operation::{ABSENT, Function, NEVER_NS, Operation, Outcome};

/// The names of all mutants.
pub const ALL: [&str; 17] = [
    "history: operations of unknown outcome are treated as successful",
    "history: operations of unknown outcome are ignored",
    "history: an invocation is ordered after completions with the same timestamp",
    "history: reads of values that were never written are ignored",
    UNORDERED_TIES,
    ANY_RELEASE,
    IGNORED_REFUSAL,
    CAS_FAILS_FREELY,
    GET_BEFORE_PUT,
    INITIAL_REAPPEARS,
    NESTED_ZONES,
    LOST_ELEMENTS,
    UNKNOWN_ADD_HAS_NO_EFFECT,
    EQUAL_BY_STATE,
    UNKNOWN_HAS_NO_EFFECT,
    IGNORED_RETURN,
    IGNORED_REPEATS,
];

pub(crate) const UNKNOWN_HAS_NO_EFFECT: &str = "search: an operation of unknown outcome has no effect";
pub(crate) const GET_BEFORE_PUT: &str = "clusters: a get can end before its put begins";
pub(crate) const IGNORED_REPEATS: &str = "demand: repeated writes are ignored";
pub(crate) const LOST_ELEMENTS: &str = "levels: a set can lose elements that were read before";
pub(crate) const UNKNOWN_ADD_HAS_NO_EFFECT: &str = "levels: an add of unknown outcome has no effect";
pub(crate) const ANY_RELEASE: &str = "model: a process that does not hold a lock can release it";
pub(crate) const IGNORED_REFUSAL: &str = "model: a refused put is ignored";
pub(crate) const UNORDERED_TIES: &str =
    "process order: consecutive operations with equal timestamps are not ordered";
pub(crate) const IGNORED_RETURN: &str = "search: the first return is ignored";
pub(crate) const EQUAL_BY_STATE: &str = "search: configurations with the same state are treated as equal";
pub(crate) const CAS_FAILS_FREELY: &str = "specification: a cas can fail on the expected value";
pub(crate) const INITIAL_REAPPEARS: &str = "zones: the initial value can reappear";
pub(crate) const NESTED_ZONES: &str = "zones: a backward zone is allowed inside a forward zone";

static ACTIVE: RwLock<Option<&str>> = RwLock::new(None);

/// Activates one mutant and deactivates all others; `None` deactivates all. This applies to the whole process.
pub fn activate(mutant: Option<&'static str>) {
    *ACTIVE.write().expect("nothing panics while it is held") = mutant;
}

/// Whether this mutant is active.
#[must_use]
pub fn active(mutant: &str) -> bool {
    *ACTIVE.read().expect("nothing panics while it is held") == Some(mutant)
}

/// The operations of one key, changed by the active mutant of the history.
pub(crate) fn misread(mut operations: Vec<Operation>) -> Vec<Operation> {
    if active("history: operations of unknown outcome are treated as successful") {
        operations
            .iter_mut()
            .filter(|o| o.is_unknown())
            .for_each(|o| *o = o.during(o.invoke_ns, NEVER_NS - 1));
    }
    if active("history: operations of unknown outcome are ignored") {
        operations.retain(|operation| !operation.is_unknown());
    }
    if active("history: an invocation is ordered after completions with the same timestamp") {
        operations.iter_mut().for_each(order_ties);
    }
    if active("history: reads of values that were never written are ignored") {
        let writes = operations.iter().filter(|operation| !operation.only_observes());
        let written: HashSet<u64> = writes.map(|write| write.value).chain([ABSENT]).collect();
        operations.retain(|o| o.function != Function::Get || written.contains(&o.value));
    }
    operations
}

/// Moves invocations between the nanoseconds, so that they come after all completions of the same nanosecond.
fn order_ties(operation: &mut Operation) {
    operation.invoke_ns = 2 * operation.invoke_ns + 1;
    if !operation.is_unknown() {
        operation.complete_ns = operation.invoke_ns.max(2 * operation.complete_ns);
    }
}

impl Operation {
    pub(crate) fn as_delete(self) -> Option<Self> {
        Some(Self { function: Function::Delete, ..self })
    }

    pub(crate) fn is_refused_put(self) -> bool {
        (self.function, self.outcome) == (Function::Put, Outcome::Fail)
    }
}
