//! Detects without search that an operation observed a value that the object cannot have had.
//!
//! A search would detect this only after it has tried every order of all operations before the read.

use std::collections::{HashMap, HashSet};

use crate::demand::needs;
use crate::operation::Operation;
use crate::values::{Value, Values};

/// Whether a completed operation needs a value that no operation can have produced by then. The object's value is `initial` at
/// first.
pub(crate) fn is_refuted(operations: &[Operation], values: &Values, initial: u64) -> bool {
    let sources = Sources::of(operations, values, initial);
    let is_phantom = |operation: &Operation| {
        needs(operation).is_some_and(|value| !sources.can_make(value, operation.complete_ns, values))
    };
    operations.iter().any(is_phantom)
}

/// The earliest time at which each value can exist.
struct Sources {
    /// By value: the earliest invocation of an operation that writes it.
    written: HashMap<u64, u64>,
    /// By text: the earliest invocation of an operation that appends it.
    appended: HashMap<String, u64>,
    /// The lengths of appended texts, in bytes.
    lengths: HashSet<usize>,
}

impl Sources {
    fn of(operations: &[Operation], values: &Values, initial: u64) -> Self {
        let (appended, lengths) = Default::default();
        let mut sources = Sources { written: HashMap::from([(initial, 0)]), appended, lengths };
        for operation in operations.iter().filter(|operation| !operation.only_observes()) {
            let since_ns = if operation.accumulates() {
                let text = values.text(operation.value);
                sources.lengths.insert(text.len());
                sources.appended.entry(text).or_insert(u64::MAX)
            } else {
                sources.written.entry(operation.value).or_insert(u64::MAX)
            };
            *since_ns = operation.invoke_ns.min(*since_ns);
        }
        sources
    }

    /// Whether the object can have the value at this moment. A text that results from appends ends with an appended text.
    fn can_make(&self, value: u64, moment_ns: u64, values: &Values) -> bool {
        let is_early = |since_ns: Option<&u64>| since_ns.is_some_and(|since_ns| *since_ns <= moment_ns);
        if is_early(self.written.get(&value)) {
            return true;
        }
        if self.appended.is_empty() {
            return false;
        }
        let Value::Text(text) = values.value(value) else { return false };
        let ending = |length: &usize| text.get(text.len().checked_sub(*length)?..);
        self.lengths.iter().filter_map(ending).any(|ending| is_early(self.appended.get(ending)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ABSENT;

    #[test]
    fn a_read_of_a_value_not_written_before_is_refuted() {
        let put = Operation::put(0, 0, 1).during(10, 20);
        let judge = |operation| is_refuted(&[put, operation], &Values::default(), 5);
        let get = |value, end| Operation::get(1, 0, value).during(0, end);
        assert!(judge(get(2, 30)) && judge(get(1, 9)) && judge(get(ABSENT, 30)));
        assert!(!judge(get(1, 10)) && !judge(get(5, 1)));
        assert!(judge(Operation::cas(1, 0, 2, 2).during(0, 30)));
        assert!(!judge(Operation::cas(1, 0, 2, 3).failed_during(0, 30)));
    }

    #[test]
    fn a_read_text_must_end_with_an_appended_text() {
        let mut values = Values::default();
        let [b, ab, ba, number] =
            [Value::from("b"), "ab".into(), "ba".into(), 12.into()].map(|value| values.intern(&value));
        let append = Operation::append(0, 0, b).during(10, 20);
        let judge = |read| is_refuted(&[append, Operation::get(1, 0, read).during(0, 30)], &values, ABSENT);
        assert_eq!([b, ab, ba, number].map(judge), [false, false, true, true]);
    }
}
