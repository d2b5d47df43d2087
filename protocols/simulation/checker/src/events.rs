//! History files: events of clients, paired into operations.
//!
//! ```text
//! {"process": 3, "type": "invoke", "f": "cas", "key": "k", "value": [1, 2], "time": 17}
//! {"process": 3, "type": "ok", "f": "cas", "key": "k", "value": [1, 2], "time": 42}
//! ```
//!
//! or, as Jepsen writes it:
//!
//! ```text
//! {:process 3, :type :invoke, :f :cas, :value ["k" [1 2]], :time 17}
//! {:process 3, :type :ok, :f :cas, :value ["k" [1 2]], :time 42}
//! ```
//!
//! Events follow each other, or are the elements of one list. An operation is an event that invokes it and, possibly, a later
//! event of the same process that completes it with `ok`, `fail` or `info`. An operation that is never completed has an unknown
//! outcome, as if it had ended in `info`: it may have taken effect at any later time, or never. The completing event of a get
//! contains the value that was read. Every other `ok` repeats the value or contains `null`. The value of a `fail` or an `info`
//! can be anything, such as a reason.
//!
//! | model | `f` and the content of `value` |
//! |---|---|
//! | `register` | `get` (or `read`): when ok, the value read; `put` (or `write`): the value |
//! | `cas-register` | the same, and `cas`: `[expected, new]` |
//! | `kv` | the same, and `delete`: `null`; `append`: the text that it adds |
//! | `append` | `get`: when ok the whole list; `append`: the element |
//! | `set` | `get`: when ok the whole set, as a list in any order; `add`: the element |
//! | `mutex` | `acquire` and `release`: `null`; the owner is the process |
//! | `write-once` | `get` and `put` |
//!
//! All objects start absent, which reads as `null`: an empty list, an empty set, a free lock, a register that has not been
//! written. Writing `null` makes a value absent.
//!
//! - **Keys.** If the first event has no field `key` and its value is a pair, all values are pairs `[key, value]`. If it has
//!   neither, there is one object.
//! - **Time.** `time` is in nanoseconds, on one clock for all processes. The events of a process must be sorted by time; those of
//!   different processes need not be. If the first event has no time, the order of the events is the real-time order.
//! - **Other fields** are ignored, unless a missing key, time or value may be in one of them. The event is then refused, and a
//!   [`Dialect`] must say what the field means.
//! - **Faults.** Events of the process `nemesis` are ignored.
//! - **Failures.** `fail` means that the operation certainly did not take effect. The operation is left out, except in two cases
//!   that carry information about the object. A failed cas shows that the value differed from the expected one (see
//!   [`FailedCas`](crate::FailedCas)), and a failed put of a write-once register shows that the register already had a value.
//!   These two are left out as well if they have an error that names no mismatch.

use std::collections::HashMap;

use crate::dialect::{Dialect, Field};
use crate::failures::names_mismatch;
use crate::fields::{Event, EventKind, Process};
use crate::forms;
use crate::history::OPERATIONS_MAX;
use crate::operation::{Function, Operation, Outcome};
use crate::recording::Recording;
use crate::values::{PLAIN_NUMBER_MAX, Value};
use crate::witness::value_in_words;

/// Maximum number of distinct errors of one function that are kept for the report.
const ERRORS_KEPT_MAX: usize = 3;

/// Properties of the first event that all others must share.
#[derive(Clone, Copy)]
struct Shape {
    /// Values are pairs `[key, value]`.
    has_pairs: bool,
    has_times: bool,
}

impl Shape {
    fn of(event: &Event<'_>) -> Result<Self, String> {
        let is_pair = |value: &Value| matches!(value, Value::List(elements) if elements.len() == 2);
        let has_pairs = event.get(Field::Key).is_none()
            && match event.value()? {
                Value::List(pair) if pair.len() == 2 => {
                    event.function()? != Function::Cas || is_pair(&pair[1])
                }
                _ => false,
            };
        Ok(Shape { has_pairs, has_times: event.get(Field::Time).is_some() })
    }

    /// The optional fields whose absence from such an event has a meaning.
    fn fields_read(self, kind: EventKind, function: Function) -> impl Iterator<Item = Field> {
        use Function::{Add, Append, Cas, Get, Put};
        let invokes = kind == EventKind::Invoke;
        let has_value =
            matches!((kind, function), (EventKind::Invoke, Put | Cas | Append | Add) | (EventKind::Ok, Get));
        [
            (Field::Key, invokes && !self.has_pairs),
            (Field::Value, has_value),
            (Field::Time, invokes || self.has_times),
        ]
        .into_iter()
        .filter_map(|(field, is_read)| is_read.then_some(field))
    }
}

/// The events read so far.
pub(crate) struct Events<'a> {
    dialect: &'a Dialect,
    /// Its history has the values, but no operations yet.
    recording: Recording,
    operations: Vec<Operation>,
    clients: HashMap<u32, Client>,
    shape: Option<Shape>,
    /// Number of events read.
    count: u64,
}

/// A process that invokes operations.
#[derive(Default)]
struct Client {
    /// Index of its open operation.
    open: Option<usize>,
    /// The time of its last event.
    time: u64,
}

/// A parsed event.
struct Step {
    process: u32,
    kind: EventKind,
    function: Function,
    /// `None` if the event has no key.
    key: Option<u64>,
    /// `null` for a `fail` or an `info`.
    value: Value,
    time: u64,
}

impl<'a> Events<'a> {
    pub(crate) fn new(dialect: &'a Dialect) -> Self {
        let (recording, clients) = (Recording::default(), HashMap::new());
        Events { dialect, recording, operations: Vec::new(), clients, shape: None, count: 0 }
    }

    pub(crate) fn take(&mut self, event: &Event<'_>) -> Result<(), String> {
        self.count += 1;
        let Process::Client(process) = event.process()? else { return Ok(()) };
        let step = self.step(process, event)?;
        let Step { kind, time, .. } = step;
        let client = self.clients.entry(process).or_default();
        if time < client.time {
            let before = client.time;
            return Err(format!("the time of process {process} goes back from {before} to {time}"));
        }
        client.time = time;
        match (client.open.take(), kind) {
            (None, EventKind::Invoke) => self.invoke(&step),
            (Some(place), EventKind::Ok | EventKind::Fail | EventKind::Info) => {
                self.complete(place, &step, event)
            }
            (Some(place), EventKind::Invoke) => {
                let since = self.operations[place].invoke_ns;
                Err(format!(
                    "process {process} invokes an operation while its operation of time {since} is open; complete that operation first, or use another process"
                ))
            }
            (None, _) => Err(format!(
                "process {process} completes an operation, but has none open; its invoke event is missing"
            )),
        }
    }

    fn step(&mut self, process: u32, event: &Event<'_>) -> Result<Step, String> {
        let (kind, function) = (event.kind()?, event.function()?);
        let shape = match self.shape {
            Some(shape) => shape,
            None => *self.shape.insert(Shape::of(event)?),
        };
        event.refuse_misnamed(shape.fields_read(kind, function))?;
        let value = match kind {
            EventKind::Invoke | EventKind::Ok => event.value()?,
            EventKind::Fail | EventKind::Info => Value::Null,
        };
        let (key, value) = self.key_and_value(event, value, shape)?;
        Ok(Step { process, kind, function, key, value, time: self.time(event, shape)? })
    }

    fn key_and_value(
        &mut self,
        event: &Event<'_>,
        value: Value,
        shape: Shape,
    ) -> Result<(Option<u64>, Value), String> {
        if !shape.has_pairs {
            let key = event.get(Field::Key).map(forms::value).transpose()?;
            return Ok((key.map(|key| self.key(&key)).transpose()?, value));
        }
        match value {
            Value::Null => Ok((None, Value::Null)),
            Value::List(pair) if pair.len() == 2 => {
                let [key, value] = *Box::<[Value; 2]>::try_from(pair).expect("the length was just looked at");
                Ok((Some(self.key(&key)?), value))
            }
            other => Err(format!(
                "the value {other} is not a pair [key, value], but the value of the first event is one; if values are not pairs, give each event a field \"key\", which may be null"
            )),
        }
    }

    fn key(&mut self, key: &Value) -> Result<u64, String> {
        match key {
            Value::Bool(_) | Value::List(_) => Err(format!("the key {key} is neither a string nor a number")),
            _ => Ok(self.recording.values_mut().intern(key)),
        }
    }

    fn time(&self, event: &Event<'_>, shape: Shape) -> Result<u64, String> {
        match (event.get(Field::Time), shape.has_times) {
            (None, false) => Ok(self.count),
            (Some(time), true) => {
                let time = forms::name(time)?;
                let is_valid = |time: &u64| *time <= PLAIN_NUMBER_MAX;
                time.parse().ok().filter(is_valid).ok_or_else(|| {
                    format!("invalid time {time}: expected nanoseconds from 0 to {PLAIN_NUMBER_MAX}")
                })
            }
            (None, true) => {
                Err("the event has no time, but the first event has one; give all events a time, or none"
                    .to_owned())
            }
            (Some(_), false) => {
                Err("the event has a time, but the first event has none; give all events a time, or none"
                    .to_owned())
            }
        }
    }

    fn invoke(&mut self, step: &Step) -> Result<(), String> {
        if self.operations.len() == OPERATIONS_MAX {
            return Err(format!("the history has more than {OPERATIONS_MAX} operations; split the run"));
        }
        let operation = self.operation(step)?;
        self.clients.entry(step.process).or_default().open = Some(self.operations.len());
        self.operations.push(operation.unknown_since(step.time));
        Ok(())
    }

    fn operation(&mut self, step: &Step) -> Result<Operation, String> {
        let (process, key) = (step.process, step.key.unwrap_or(crate::NO_KEY));
        match (step.function, &step.value) {
            // Some histories contain the value read already in the invoking event. It is ignored.
            (Function::Get, _) => Ok(Operation::get(process, key, crate::ABSENT)),
            (Function::Delete, Value::Null) => Ok(Operation::delete(process, key)),
            (Function::Acquire, Value::Null) => Ok(Operation::acquire(process, key)),
            (Function::Release, Value::Null) => Ok(Operation::release(process, key)),
            (Function::Delete | Function::Acquire | Function::Release, _) => {
                Err(format!("the value of {} must be null", step.function.name()))
            }
            (Function::Cas, Value::List(pair)) if pair.len() == 2 => {
                let (expected, new) = (self.value(&pair[0])?, self.value(&pair[1])?);
                Ok(Operation::cas(process, key, expected, new))
            }
            (Function::Cas, _) => Err("the value of cas must be a pair [expected, new]".to_owned()),
            (Function::Put, value) => Ok(Operation::put(process, key, self.value(value)?)),
            (Function::Append | Function::Add, Value::Null) => Err(format!(
                "the value of {} cannot be null: expected the value to add",
                step.function.name()
            )),
            (Function::Append, value) => Ok(Operation::append(process, key, self.value(value)?)),
            (Function::Add, value) => Ok(Operation::add(process, key, self.value(value)?)),
        }
    }

    fn value(&mut self, value: &Value) -> Result<u64, String> {
        let is_list = |value: &Value| matches!(value, Value::List(_));
        match value {
            Value::List(elements) if elements.iter().any(is_list) => {
                Err("a list holds strings, numbers, booleans and null only".to_owned())
            }
            _ => Ok(self.recording.values_mut().intern(value)),
        }
    }

    fn complete(&mut self, place: usize, step: &Step, event: &Event<'_>) -> Result<(), String> {
        let invoked = self.operations[place];
        if invoked.function != step.function || step.key.is_some_and(|key| key != invoked.key) {
            let (name, key) = (invoked.function.name(), self.recording.history.values().value(invoked.key));
            return Err(format!(
                "process {} has a {name} of key {key} open, but this event completes another operation",
                step.process
            ));
        }
        self.operations[place] = match step.kind {
            EventKind::Ok => self.result(invoked, step)?.during(invoked.invoke_ns, step.time),
            EventKind::Fail => invoked.failed_during(invoked.invoke_ns, step.time),
            EventKind::Info | EventKind::Invoke => invoked,
        };
        if step.kind == EventKind::Fail
            && invoked.function.can_fail()
            && let Some(error) = self.error(&invoked, event)
            && !names_mismatch(&error, &invoked, &self.dialect.mismatch_errors)
        {
            self.note_untried(place, invoked.function, &error);
        }
        Ok(())
    }

    /// The operation with its result.
    fn result(&mut self, invoked: Operation, step: &Step) -> Result<Operation, String> {
        if invoked.function == Function::Get {
            return Ok(Operation { value: self.value(&step.value)?, ..invoked });
        }
        let words = value_in_words(&invoked, self.recording.history.values());
        if step.value.is_null() || step.value == words {
            return Ok(invoked);
        }
        Err(format!(
            "the {} was invoked with {words}; complete it with the same value or null",
            invoked.function.name()
        ))
    }

    /// Why the operation failed: the field `error`, or a value that does not repeat the invocation.
    fn error(&self, invoked: &Operation, event: &Event<'_>) -> Option<String> {
        let text = |form| String::from_utf8_lossy(form).into_owned();
        let is_given = |form: &&[u8]| !forms::is_null(form) && !matches!(*form, b"" | b"\"\"" | b"false");
        if let Some(error) = event.get(Field::Error).filter(is_given) {
            return Some(text(error));
        }
        let Ok(mut value) = event.value() else { return event.get(Field::Value).map(text) };
        let values = self.recording.history.values();
        if self.shape.is_some_and(|shape| shape.has_pairs)
            && let Value::List(pair) = &value
            && let [key, second] = &pair[..]
            && *key == values.value(invoked.key)
        {
            value = second.clone();
        }
        (!value.is_null() && value != value_in_words(invoked, values)).then(|| value.to_string())
    }

    fn note_untried(&mut self, place: usize, function: Function, error: &str) {
        self.recording.untried.push(place as u32);
        let (errors, entry) = (&mut self.recording.untried_errors, (function, forms::excerpt(error)));
        if errors.iter().filter(|(of, _)| *of == function).count() < ERRORS_KEPT_MAX
            && !errors.contains(&entry)
        {
            errors.push(entry);
        }
    }

    /// Leaves out the failed operations that never carry information about the object.
    pub(crate) fn finish(self) -> Recording {
        let Events { mut recording, mut operations, .. } = self;
        recording.invoked = operations.len() as u64;
        recording.untried.sort_unstable();
        let mut untried = recording.untried.iter_mut().peekable();
        let (mut place, mut new_place) = (0, 0);
        operations.retain(|operation| {
            if let Some(index) = untried.next_if(|index| **index == place) {
                *index = new_place;
            }
            let stays = operation.outcome != Outcome::Fail || operation.function.can_fail();
            (place, new_place) = (place + 1, new_place + u32::from(stays));
            stays
        });
        recording.history.adopt(operations);
        recording
    }
}
