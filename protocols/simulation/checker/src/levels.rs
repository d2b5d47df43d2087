//! Linearizability of grow-only sets and of lists of distinct elements.
//!
//! Each get returned the whole object. A legal order therefore sorts the gets by the contents that they returned, each of which
//! includes the one before: the sizes of the contents are *levels*. An element that first appears at some level was added after
//! all gets of lower levels and before the gets of this one. The gets of a list also show the position of an element, so each
//! position is a level of its own. An element that no get returned was added after all gets.
//!
//! *Theorem.* The history is linearizable exactly when the gets form such a chain, every element returned was added, and no
//! operation completed before one of a lower level was invoked.
//!
//! *Proof.* Necessity was argued above. Sufficiency: order the operations by level, and within a level by invocation. This order
//! respects real time, and the elements added before a get are exactly those that it returned. ∎
//!
//! A get returns each element of a set once, but an element may be added more than once. Only the first add has an effect. The
//! add that was invoked first can be taken for it: the first add must come before the gets that return the element, and the add
//! that may start earliest meets this condition most easily. All other adds have no effect. They only have to come after the gets
//! that do not return the element, as late as real time allows. In a list, a second append of an element that was returned leaves
//! its position uncertain.
//!
//! [A process](crate::process_order) orders two of its operations that touch: the first one must not have the higher level.
//!
//! An add of unknown outcome is left out if no get returned its element, or if it is not the first add of its element.

use std::collections::HashMap;

use crate::operation::{Function, Operation};
use crate::process_order::touching;
use crate::values::Values;

/// Whether the operations on one set, all of them gets and adds, are linearizable.
pub(crate) fn set_is_linearizable(operations: &[Operation], values: &Values) -> bool {
    let Some(mut contents) = contents(operations, values) else { return false };
    for content in &mut contents {
        content.elements.sort_unstable();
        // A set contains an element only once.
        if content.elements.array_windows().any(|[a, b]| a == b) {
            return false;
        }
    }
    contents.sort_by_key(|content| content.elements.len());
    set_levels(&contents).is_some_and(|levels| levels.can_be_ordered(operations))
}

/// Whether the operations on one list, all of them gets and appends, are linearizable. `None` if this method cannot decide,
/// because an element that was returned has two positions or two appends.
pub(crate) fn list_is_linearizable(operations: &[Operation], values: &Values) -> Option<bool> {
    let Some(mut contents) = contents(operations, values) else { return Some(false) };
    contents.sort_by_key(|content| content.elements.len());
    if contents.windows(2).any(|pair| !pair[1].elements.starts_with(&pair[0].elements)) {
        return Some(false);
    }
    let levels = list_levels(&contents)?;
    if levels.has_second_adds(operations) { None } else { Some(levels.can_be_ordered(operations)) }
}

/// The content that a get returned.
struct Content {
    /// Id of the whole content.
    value: u64,
    elements: Vec<u64>,
}

/// The distinct contents that gets returned; `None` if one of them is no list.
fn contents(operations: &[Operation], values: &Values) -> Option<Vec<Content>> {
    let gets = operations.iter().filter(|operation| operation.is_completed_get());
    let mut ids: Vec<u64> = gets.map(|get| get.value).collect();
    ids.sort_unstable();
    ids.dedup();
    ids.into_iter().map(|value| Some(Content { value, elements: values.elements(value)? })).collect()
}

/// The levels of the contents of a set, which are ordered by size; `None` if one of them does not include all those before it.
fn set_levels(contents: &[Content]) -> Option<Levels> {
    let mut levels = Levels::default();
    for Content { value, elements } in contents {
        let before = levels.of_element.len();
        let known = elements.iter().filter(|element| levels.of_element.contains_key(element)).count();
        mutant!(LOST_ELEMENTS, before = 0);
        if known < before {
            return None;
        }
        let level = 2 * elements.len() as u64;
        levels.of_content.insert(*value, level);
        for element in elements {
            levels.of_element.entry(*element).or_insert(level - 1);
        }
    }
    Some(levels)
}

/// The levels of the contents of a list, which are ordered by size; `None` if an element has two positions.
fn list_levels(contents: &[Content]) -> Option<Levels> {
    let longest = contents.last().map_or(&[][..], |content| &content.elements);
    let of_content =
        contents.iter().map(|content| (content.value, 2 * content.elements.len() as u64)).collect();
    let of_element: HashMap<u64, u64> = longest.iter().copied().zip((1..).step_by(2)).collect();
    if of_element.len() == longest.len() { Some(Levels { of_content, of_element }) } else { None }
}

/// A content of n elements has the level 2n. Elements have the odd levels in between.
#[derive(Default)]
struct Levels {
    of_content: HashMap<u64, u64>,
    of_element: HashMap<u64, u64>,
}

/// The level of elements that no get returned.
const UNSEEN: u64 = u64::MAX;

/// An operation with its level.
struct Placed {
    level: u64,
    invoke_ns: u64,
    complete_ns: u64,
    /// Whether the operation has no effect, and may therefore come later.
    has_no_effect: bool,
}

impl Levels {
    fn has_second_adds(&self, operations: &[Operation]) -> bool {
        let adds = operations.iter().filter(|operation| operation.accumulates());
        let added = adds.filter(|add| self.of_element.contains_key(&add.value)).count();
        added > self.first_adds(operations).len()
    }

    /// For each element that was returned and added: when its first add was invoked, and the index of this add.
    fn first_adds(&self, operations: &[Operation]) -> HashMap<u64, (u64, usize)> {
        let mut first = HashMap::with_capacity(self.of_element.len());
        for (place, add) in operations.iter().enumerate().filter(|(_, operation)| operation.accumulates()) {
            if self.of_element.contains_key(&add.value) {
                let this = (add.invoke_ns, place);
                first.entry(add.value).and_modify(|first| *first = this.min(*first)).or_insert(this);
            }
        }
        first
    }

    /// Whether every element returned was added, and the operations can be ordered by level.
    fn can_be_ordered(&self, operations: &[Operation]) -> bool {
        let first = self.first_adds(operations);
        let is_first =
            |place, add: &Operation| first.get(&add.value).is_some_and(|(_, first)| *first == place);
        let placed =
            |(place, operation)| Some((operation, self.place(operation, is_first(place, operation))?));
        let (operations, mut placed): (Vec<&Operation>, Vec<Placed>) =
            operations.iter().enumerate().filter_map(placed).unzip();
        if first.len() < self.of_element.len() || !fits_processes(&operations, &placed) {
            return false;
        }
        placed.sort_unstable_by_key(|operation| operation.level);
        can_follow_each_other(&placed)
    }

    /// The operation with its level; `None` if it is left out.
    fn place(&self, operation: &Operation, is_first: bool) -> Option<Placed> {
        let Operation { value, invoke_ns, complete_ns, .. } = *operation;
        mutant!(UNKNOWN_ADD_HAS_NO_EFFECT if operation.is_unknown(), { return None });
        let (level, has_no_effect) = match operation.function {
            Function::Get => (*self.of_content.get(&value).filter(|_| !operation.is_unknown())?, false),
            _ if operation.is_unknown() && !is_first => return None,
            _ => (self.of_element.get(&value).copied().unwrap_or(UNSEEN), !is_first),
        };
        Some(Placed { level, invoke_ns, complete_ns, has_no_effect })
    }
}

/// Whether no process executed an operation of a higher level right before one of a lower level.
fn fits_processes(operations: &[&Operation], placed: &[Placed]) -> bool {
    let touching = touching((0..).zip(operations.iter().copied()));
    touching.into_iter().all(|(first, second)| {
        let (first, second) = (&placed[first as usize], &placed[second as usize]);
        second.has_no_effect || first.level <= second.level
    })
}

/// Whether no operation completed before one of a lower level was invoked. The operations are ordered by level.
fn can_follow_each_other(placed: &[Placed]) -> bool {
    let mut lower_last_ns = 0;
    for level in placed.chunk_by(|a, b| a.level == b.level) {
        if level.iter().any(|operation| operation.complete_ns < lower_last_ns) {
            return false;
        }
        let effective = level.iter().filter(|operation| !operation.has_no_effect);
        lower_last_ns = effective.map(|operation| operation.invoke_ns).fold(lower_last_ns, u64::max);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forms;
    use crate::values::Value;

    fn json(text: &str) -> Value {
        forms::value(text.as_bytes()).expect("the text is a valid value")
    }

    /// Adds of 1, then reads, each in an interval of its own.
    fn one_after_the_other(reads: &[Value], values: &mut Values) -> Vec<Operation> {
        let add = Operation::add(0, 0, 1).during(0, 5);
        let get = |(start, read)| Operation::get(1, 0, values.intern(read)).during(start, start + 5);
        [add].into_iter().chain((10..).step_by(10).zip(reads).map(get)).collect()
    }

    #[test]
    fn each_read_of_a_set_includes_the_earlier_ones() {
        let judge = |reads: &[Value]| {
            let mut values = Values::default();
            let mut operations = one_after_the_other(reads, &mut values);
            operations.extend([2, 3].map(|element| Operation::add(2, 0, element).unknown_since(0)));
            set_is_linearizable(&operations, &values)
        };
        assert!(judge(&[json("[1]"), json("[2, 1]"), json("[1, 2]"), json("[3, 2, 1]")]));
        assert!(!judge(&[json("[1, 1]")]), "a set contains an element only once");
        assert!(!judge(&[json("[1, 2]"), json("[1]")]), "the second read misses an element");
        assert!(!judge(&[json("[1, 2]"), json("[1, 3]")]), "neither read includes the other");
        assert!(!judge(&[json("null")]), "the read misses the first add");
        assert!(!judge(&[json("[1, 7]")]), "no operation added 7");
        assert!(!judge(&[json("1")]), "a number is not a set");
    }

    #[test]
    fn a_second_add_of_an_element_does_not_restrict_reads() {
        let values = &mut Values::default();
        let mut operations = one_after_the_other(&[json("[1]"), json("[1, 2]")], values);
        let two = Operation::add(2, 0, 2);
        operations.extend([two.during(12, 18), two.during(40, 45)]);
        assert!(set_is_linearizable(&operations, values));
        operations.push(two.during(2, 3));
        assert!(!set_is_linearizable(&operations, values), "the first read misses an element");
    }

    #[test]
    fn a_list_with_two_appends_of_an_element_needs_a_search() {
        let values = &mut Values::default();
        let append = |start| Operation::append(0, 0, 1).during(start, start + 5);
        let get =
            |list: Value, values: &mut Values| Operation::get(1, 0, values.intern(&list)).during(20, 25);
        let [once, twice] = [json("[1]"), json("[1, 1]")].map(|list| get(list, values));
        assert_eq!(list_is_linearizable(&[append(0), once], values), Some(true));
        assert_eq!(list_is_linearizable(&[append(30), once], values), Some(false));
        assert_eq!(list_is_linearizable(&[append(0), append(30), once], values), None);
        assert_eq!(list_is_linearizable(&[append(0), append(30), twice], values), None);
    }
}
