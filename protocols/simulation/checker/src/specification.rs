//! Sequential specifications of the objects.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::operation::{Function, Operation, Outcome};
use crate::values::{Value, Values};

/// A sequential specification: the object as a state machine for one client.
///
/// States are numbers. If the states of an object are larger, the specification numbers them in the order in which they occur.
/// Equal states must have equal numbers, because the search recognises visited configurations by them.
pub(crate) trait Specification {
    /// The state before the first operation.
    fn initial(&self) -> u64;

    /// The state after `operation`, or `None` if the operation cannot have its outcome in `state`. An operation of unknown
    /// outcome is treated as one that takes effect.
    fn step(&mut self, state: u64, operation: &Operation) -> Option<u64>;

    /// A normal form of the operation: operations that lead to the same states become equal.
    fn simplify(&mut self, operation: Operation) -> Operation {
        operation
    }

    /// Whether the state is lost: until a put or a delete replaces it, no completed operation that needs a certain value can be
    /// legal.
    fn is_lost(&self, _state: u64) -> bool {
        false
    }
}

/// A key of a store, or a register: the state is the id of its value.
///
/// A value is *named* if a get returned it or a cas expects it. All other values are one state, [`LOST`], except for texts that
/// appends can still turn into a named one. So the number of states is limited by the number of named values and of the prefixes
/// of named texts.
pub(crate) struct ValueSpecification<'a> {
    values: &'a Values,
    initial: u64,
    named: HashSet<u64>,
    /// The named texts with their ids, sorted; empty if nothing is appended.
    texts: Vec<(Box<str>, u64)>,
    /// Prefixes of named texts that are not named themselves: the index of the first text with this prefix, and the length in
    /// bytes. The n-th is the state [`LOST`] + 1 + n.
    beginnings: Vec<(usize, usize)>,
    beginning_states: HashMap<(usize, usize), u64>,
    /// Cached results of appends, by state and appended value.
    appended: HashMap<(u64, u64), u64>,
}

/// The state of all values that no operation can distinguish. No table of values has that many ids.
const LOST: u64 = 3 << 62;

impl<'a> ValueSpecification<'a> {
    /// The specification for these operations on an object with the value `initial`.
    pub(crate) fn new(values: &'a Values, operations: &[Operation], initial: u64) -> Self {
        let named: HashSet<u64> = operations.iter().filter_map(named).collect();
        let mut texts = Vec::new();
        if operations.iter().any(Operation::accumulates) {
            let text = |id: &u64| match values.value(*id) {
                Value::Text(text) => Some((text, *id)),
                _ => None,
            };
            texts = named.iter().filter_map(text).collect();
            texts.sort_unstable();
        }
        let (beginnings, beginning_states, appended) = Default::default();
        let mut object =
            ValueSpecification { values, initial, named, texts, beginnings, beginning_states, appended };
        object.initial = object.state(initial);
        object
    }

    /// The state of an object that holds `value`.
    fn state(&mut self, value: u64) -> u64 {
        match self.named.contains(&value) {
            true => value,
            false if self.texts.is_empty() => LOST,
            false => self.state_of_text(&self.values.text(value)),
        }
    }

    fn state_of_text(&mut self, text: &str) -> u64 {
        let first = self.texts.partition_point(|(named, _)| **named < *text);
        match self.texts.get(first) {
            Some((named, id)) if **named == *text => *id,
            Some((named, _)) if named.starts_with(text) => {
                let next = LOST + 1 + self.beginnings.len() as u64;
                let state = *self.beginning_states.entry((first, text.len())).or_insert(next);
                if state == next {
                    self.beginnings.push((first, text.len()));
                }
                state
            }
            _ => LOST,
        }
    }

    fn append(&mut self, state: u64, added: u64) -> u64 {
        if state == LOST {
            return LOST;
        }
        if let Some(known) = self.appended.get(&(state, added)) {
            return *known;
        }
        let text = self.text(state) + &self.values.text(added);
        let next = self.state_of_text(&text);
        self.appended.insert((state, added), next);
        next
    }

    fn text(&self, state: u64) -> String {
        let beginning =
            state.checked_sub(LOST + 1).and_then(|place| self.beginnings.get(usize::try_from(place).ok()?));
        match beginning {
            Some((text, length)) => self.texts[*text].0[..*length].to_owned(),
            None => self.values.text(state),
        }
    }
}

/// The value that a get returned or that a cas expects.
fn named(operation: &Operation) -> Option<u64> {
    match operation.function {
        Function::Get if !operation.is_unknown() => Some(operation.value),
        Function::Cas => Some(operation.expected),
        _ => None,
    }
}

impl Specification for ValueSpecification<'_> {
    fn initial(&self) -> u64 {
        self.initial
    }

    fn step(&mut self, state: u64, operation: &Operation) -> Option<u64> {
        match operation.function {
            Function::Get => (operation.value == state).then_some(state),
            Function::Put | Function::Delete => Some(operation.value),
            Function::Cas if operation.outcome == Outcome::Fail => {
                mutant!(CAS_FAILS_FREELY, { return Some(state) });
                (operation.expected != state).then_some(state)
            }
            Function::Cas => (operation.expected == state).then_some(operation.value),
            Function::Append => Some(self.append(state, operation.value)),
            Function::Add | Function::Acquire | Function::Release => None,
        }
    }

    fn simplify(&mut self, operation: Operation) -> Operation {
        match operation.function {
            Function::Put | Function::Delete => {
                Operation { function: Function::Put, value: self.state(operation.value), ..operation }
            }
            Function::Cas if operation.outcome != Outcome::Fail => {
                Operation { value: self.state(operation.value), ..operation }
            }
            _ => operation,
        }
    }

    fn is_lost(&self, state: u64) -> bool {
        state == LOST
    }
}

/// A list: the state is its length, as long as it is a prefix of the longest list that was read.
pub(crate) struct ListSpecification<'a> {
    values: &'a Values,
    longest: Vec<u64>,
    /// The state in which a get returns this value; `None` if the value is no prefix of the longest list.
    read: HashMap<u64, Option<u64>>,
}

impl<'a> ListSpecification<'a> {
    /// The specification for these operations on an empty list.
    pub(crate) fn new(values: &'a Values, operations: &[Operation]) -> Self {
        let mut object = ListSpecification { values, longest: Vec::new(), read: HashMap::new() };
        let gets = operations.iter().filter(|operation| operation.is_completed_get());
        let read: HashSet<u64> = gets.map(|get| get.value).collect();
        let lists = read.iter().filter_map(|value| values.elements(*value));
        object.longest = lists.max_by_key(Vec::len).unwrap_or_default();
        object
    }

    fn state_of(&mut self, value: u64) -> Option<u64> {
        let (values, longest) = (self.values, &self.longest);
        let state = || {
            let elements = values.elements(value)?;
            longest.starts_with(&elements).then_some(elements.len() as u64)
        };
        *self.read.entry(value).or_insert_with(state)
    }
}

impl Specification for ListSpecification<'_> {
    fn initial(&self) -> u64 {
        0
    }

    fn step(&mut self, state: u64, operation: &Operation) -> Option<u64> {
        match operation.function {
            Function::Get => (self.state_of(operation.value)? == state).then_some(state),
            Function::Append => {
                let next = usize::try_from(state).ok().and_then(|state| self.longest.get(state));
                Some(if next == Some(&operation.value) { state + 1 } else { LOST })
            }
            _ => None,
        }
    }

    fn is_lost(&self, state: u64) -> bool {
        state == LOST
    }
}

/// A set: each set that has occurred has a number, which is its state. The empty set is 0.
pub(crate) struct SetSpecification<'a> {
    values: &'a Values,
    /// The set with number n is at index n.
    sets: Vec<BTreeSet<u64>>,
    numbers: HashMap<BTreeSet<u64>, u64>,
}

impl<'a> SetSpecification<'a> {
    pub(crate) fn new(values: &'a Values) -> Self {
        let empty = BTreeSet::new();
        SetSpecification { values, sets: vec![empty.clone()], numbers: HashMap::from([(empty, 0)]) }
    }

    fn add(&mut self, state: u64, element: u64) -> u64 {
        let mut set = self.sets[state as usize].clone();
        if !set.insert(element) {
            return state;
        }
        let next = self.sets.len() as u64;
        let number = *self.numbers.entry(set.clone()).or_insert(next);
        if number == next {
            self.sets.push(set);
        }
        number
    }
}

impl Specification for SetSpecification<'_> {
    fn initial(&self) -> u64 {
        0
    }

    fn step(&mut self, state: u64, operation: &Operation) -> Option<u64> {
        match operation.function {
            Function::Get => {
                let elements = self.values.elements(operation.value)?;
                let read: BTreeSet<u64> = elements.iter().copied().collect();
                // A set contains an element only once.
                (read.len() == elements.len() && read == self.sets[state as usize]).then_some(state)
            }
            Function::Add => Some(self.add(state, operation.value)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ABSENT;

    /// Gets of these values, so that they are named.
    fn gets(values: &[u64]) -> Vec<Operation> {
        values.iter().map(|value| Operation::get(0, 0, *value).during(0, 1)).collect()
    }

    /// The state after these appends, from the initial one on.
    fn appended(object: &mut impl Specification, added: &[u64]) -> u64 {
        let initial = object.initial();
        let append = |state, value: &u64| object.step(state, &Operation::append(0, 0, *value));
        added.iter().try_fold(initial, append).expect("every operation is an append")
    }

    fn texts<const N: usize>(values: &mut Values, texts: [&str; N]) -> [u64; N] {
        texts.map(|text| values.intern(&text.into()))
    }

    #[test]
    fn appends_can_produce_a_text_that_was_read() {
        let mut values = Values::default();
        let [a, b, ab, abab] = texts(&mut values, ["a", "b", "ab", "abab"]);
        let operations = [gets(&[ab, abab]), vec![Operation::append(0, 0, a)]].concat();
        let mut object = ValueSpecification::new(&values, &operations, ABSENT);
        assert_eq!(appended(&mut object, &[a, b]), ab);
        assert_eq!(appended(&mut object, &[ab, a, b]), abab);
        assert_eq!(appended(&mut object, &[a, b, a]), appended(&mut object, &[ab, a]));
        assert_ne!(appended(&mut object, &[a]), appended(&mut object, &[a, b, a]));
    }

    #[test]
    fn texts_that_can_no_longer_be_read_share_one_state() {
        let mut values = Values::default();
        let [a, b, ab] = texts(&mut values, ["a", "b", "ab"]);
        let operations = [gets(&[ab]), vec![Operation::append(0, 0, a)]].concat();
        let mut object = ValueSpecification::new(&values, &operations, ABSENT);
        for added in [&[b][..], &[b, a], &[a, a], &[a, b, a]] {
            assert!(
                {
                    let state = appended(&mut object, added);
                    object.is_lost(state)
                },
                "{added:?}"
            );
        }
    }

    #[test]
    fn values_that_no_operation_names_share_one_state() {
        let values = Values::default();
        let mut object = ValueSpecification::new(&values, &gets(&[7]), ABSENT);
        let [unread, other, read] = [8, 9, 7].map(|value| object.simplify(Operation::put(0, 0, value)).value);
        assert_eq!((unread, other, read), (LOST, LOST, 7));
        assert_eq!(object.initial(), LOST);
    }

    #[test]
    fn a_list_is_read_in_the_order_of_its_appends() {
        let mut values = Values::default();
        let [a] = texts(&mut values, ["a"]);
        let [list, reversed] =
            [["a".into(), 2.into()], [2.into(), "a".into()]].map(|list| values.intern(&list.to_vec().into()));
        let mut object = ListSpecification::new(&values, &gets(&[list, ABSENT]));
        let state = appended(&mut object, &[a, 2]);
        assert_eq!(object.step(state, &Operation::get(0, 0, list)), Some(state));
        assert_eq!(object.step(state, &Operation::get(0, 0, reversed)), None);
        assert_eq!(object.step(state, &Operation::get(0, 0, ABSENT)), None);
        assert_eq!(object.step(0, &Operation::get(0, 0, ABSENT)), Some(0));
        assert!({
            let state = appended(&mut object, &[2]);
            object.is_lost(state)
        });
    }

    #[test]
    fn a_set_is_read_in_any_order_and_contains_each_element_once() {
        let mut values = Values::default();
        let mut list = |elements: &[u64]| {
            values.intern(&elements.iter().map(|element| Value::from(*element)).collect::<Vec<_>>().into())
        };
        let [both, reversed, twice] = [list(&[1, 2]), list(&[2, 1]), list(&[2, 1, 1])];
        let mut object = SetSpecification::new(&values);
        let [forth, back] = [[1, 2], [2, 1]].map(|ids| ids.iter().fold(0, |set, id| object.add(set, *id)));
        assert_eq!((forth, object.add(forth, 1)), (back, back));
        for read in [both, reversed] {
            assert_eq!(object.step(forth, &Operation::get(0, 0, read)), Some(forth));
            assert_eq!(object.step(0, &Operation::get(0, 0, read)), None);
        }
        assert_eq!(object.step(forth, &Operation::get(0, 0, twice)), None);
        assert_eq!(object.step(0, &Operation::get(0, 0, ABSENT)), Some(0));
    }
}
