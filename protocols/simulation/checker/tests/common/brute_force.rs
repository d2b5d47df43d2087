//! The judge of judges: all orders are tried, and the objects are written a second time, as plainly as possible.

use std::collections::HashSet;

use qlab_checker::{Function, History, Model, Operation, Outcome, Value};

/// The state of any object: nothing, or the number of a register, the letters of a text, the elements of a list or of a set
/// in ascending order, the owner of a lock.
pub(crate) type State = Vec<u64>;

/// What an object answers.
#[derive(PartialEq)]
pub(crate) enum Answer {
    Done,
    Refused,
    Read(State),
}

/// Something asked of an object.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) function: Function,
    pub(crate) process: u32,
    pub(crate) value: State,
    pub(crate) expected: State,
}

/// What the object becomes, and what it answers.
pub(crate) fn apply(model: Model, state: &State, request: &Request) -> (State, Answer) {
    let Request { function, process, value, expected } = request;
    let becomes = |state: State| (state, Answer::Done);
    let owner = vec![u64::from(*process)];
    match function {
        Function::Get => (state.clone(), Answer::Read(state.clone())),
        Function::Put if model != Model::WriteOnce || state.is_empty() => becomes(value.clone()),
        Function::Delete => becomes(Vec::new()),
        Function::Cas if state == expected => becomes(value.clone()),
        Function::Append => becomes([&state[..], value].concat()),
        Function::Add => becomes(as_set([&state[..], value].concat())),
        Function::Acquire if state.is_empty() => becomes(owner),
        Function::Release if *state == owner => becomes(Vec::new()),
        Function::Put | Function::Cas | Function::Acquire | Function::Release => {
            (state.clone(), Answer::Refused)
        }
    }
}

pub(crate) fn as_set(mut elements: State) -> State {
    elements.sort_unstable();
    elements.dedup();
    elements
}

/// The state that a value of a history file stands for.
pub(crate) fn state_of(value: &Value) -> State {
    match value {
        Value::Null => Vec::new(),
        Value::Whole(number) => vec![*number],
        Value::Text(text) => text.bytes().map(u64::from).collect(),
        Value::List(elements) => elements.iter().flat_map(state_of).collect(),
        other => panic!("{other} is not in small histories"),
    }
}

/// Whether a legal order exists of the operations of one key, which held `initial` at first.
pub(crate) fn is_linearizable(history: &History, model: Model, initial: &Value) -> bool {
    let has_no_effect = |operation: &&Operation| {
        operation.outcome == Outcome::Fail && operation.function == Function::Put && model != Model::WriteOnce
    };
    let operations = history.operations().iter().filter(|operation| !has_no_effect(operation));
    let operations = operations.map(|operation| (*operation, request_of(operation, history))).collect();
    Orders { operations, model, failed_states: HashSet::new() }.exist_from(0, &state_of(initial))
}

fn request_of(operation: &Operation, history: &History) -> Request {
    let [value, expected] =
        [operation.value, operation.expected].map(|id| state_of(&history.values().value(id)));
    Request { function: operation.function, process: operation.process, value, expected }
}

/// All orders of some operations.
struct Orders {
    operations: Vec<(Operation, Request)>,
    model: Model,
    /// Which operations were done, a bit each, and what state they led to.
    failed_states: HashSet<(u32, State)>,
}

impl Orders {
    /// Whether what is not done can follow in some order when the object is in this state.
    fn exist_from(&mut self, done: u32, state: &State) -> bool {
        let left: Vec<usize> = (0..self.operations.len()).filter(|place| done >> place & 1 == 0).collect();
        if left.iter().all(|place| self.operations[*place].0.outcome == Outcome::Unknown) {
            return true;
        }
        if !self.failed_states.insert((done, state.clone())) {
            return false;
        }
        left.iter().any(|place| {
            let (operation, request) = &self.operations[*place];
            let (next, answer) = apply(self.model, state, request);
            let must_wait = left.iter().any(|other| self.precedes(*other, *place));
            !must_wait
                && answer == expected_answer(operation, request, self.model)
                && self.exist_from(done | 1 << place, &next)
        })
    }

    /// Whether one operation was over before the other began: by the clock, or because one process did both.
    fn precedes(&self, place: usize, other: usize) -> bool {
        let (first, second) = (&self.operations[place].0, &self.operations[other].0);
        first.complete_ns < second.invoke_ns
            || first.process == second.process && first.complete_ns == second.invoke_ns && place < other
    }
}

/// The only answer after which the operation can have ended as it did, having taken effect.
fn expected_answer(operation: &Operation, request: &Request, model: Model) -> Answer {
    match (operation.outcome, operation.function) {
        (Outcome::Fail, _) => Answer::Refused,
        (Outcome::Ok, Function::Get) if model == Model::Set => {
            let mut elements = request.value.clone();
            elements.sort_unstable();
            Answer::Read(elements)
        }
        (Outcome::Ok, Function::Get) => Answer::Read(request.value.clone()),
        (Outcome::Ok | Outcome::Unknown, _) => Answer::Done,
    }
}
