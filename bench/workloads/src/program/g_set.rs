//! `g-set`: clients add the numbers from 0 on to a set that only grows, and read all of it.
//!
//! A read may be stale. But it returns only elements that a client has added, and all that the same node had returned before it began. After
//! the load, every node must have each element that was acknowledged or that another node has. A read takes time for its own elements only.
//!
//! Rows report the time until a value is visible. For `g-set` and `broadcast`, it is the time from the sending until the start of the last
//! read that missed the value, and at least until the acknowledgement. Maelstrom's stable latency ends at the same read. This is a lower
//! bound, which falls short by up to the time between two reads of a node; a note gives that time. A row has no such figure if the load did
//! not read every node. A capacity is judged by this lower bound, and not by its growth.

use qlab_report::Verdict;
use qlab_report::format::numbers::nanoseconds;
use serde_json::{Value, json};

use super::{Call, Kind, Ledger, Program};

pub(super) static KIND: Kind = Kind {
    name: "g-set",
    variants: &[],
    verdict: Verdict::Converged,
    ledger: |program| Box::new(Set::new(WORDS, program, None)),
    floor: |state, request| WORDS.floor(state, request),
};

const WORDS: Words = Words { add: "add", element: "element", elements: "value" };

/// Stands for the place of an element that a node has never returned.
const UNSEEN: u32 = u32::MAX;

/// What a workload calls its requests and their fields.
#[derive(Clone, Copy)]
pub(super) struct Words {
    pub(super) add: &'static str,
    pub(super) element: &'static str,
    pub(super) elements: &'static str,
}

impl Words {
    pub(super) fn floor(self, state: &mut Value, request: &Value) -> Value {
        match (state.as_array_mut(), request.get(self.element)) {
            _ if request["type"] == "read" => return json!({ self.elements: state }),
            (Some(elements), element) => elements.extend(element.cloned()),
            (None, element) => *state = element.into_iter().cloned().collect(),
        }
        json!({})
    }
}

pub(super) struct Set {
    words: Words,
    greeting: Option<Value>,
    may_forget: bool,
    elements: Vec<Element>,
    nodes: Vec<Node>,
    /// Number of the latest read, from 1.
    reads: u32,
}

#[derive(Clone, Copy)]
struct Element {
    end: End,
    sent_ns: u64,
    /// The last time at which it was not acknowledged, or a node lacked it.
    spreading_ns: u64,
    /// The latest read that has returned it; 0 if none has.
    read: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Unknown,
    Acknowledged,
    Refused,
}

#[derive(Default)]
struct Node {
    name: String,
    /// For each element, its place in the order in which the node has first returned them.
    places: Vec<u32>,
    /// For each read that had new elements: when it was answered, and the number of places by then.
    growth: Vec<(u64, u32)>,
    /// The latest time at which a read began that was answered.
    asked_ns: u64,
    /// The elements of the latest answer.
    last: Vec<u32>,
}

impl Set {
    pub(super) fn new(words: Words, program: &Program, greeting: Option<Value>) -> Self {
        let nodes = program.nodes.iter().map(|name| Node { name: name.clone(), ..Node::default() }).collect();
        Self { words, greeting, may_forget: program.has_restarts, elements: Vec::new(), nodes, reads: 0 }
    }

    /// Replaces the latest answer of a node. Like Maelstrom, it takes an element that is listed twice as one.
    fn take(&mut self, node: usize, body: &Value) -> Result<(), String> {
        let Words { element: word, elements: field, .. } = self.words;
        let listed = match &body[field] {
            Value::Array(listed) => &listed[..],
            // Some languages write an empty list so.
            Value::Null => &[],
            _ => return Err(format!("has answered a read without a list in the field {field}")),
        };
        let last = &mut self.nodes[node].last;
        last.clear();
        self.reads += 1;
        for value in listed {
            let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
            let Some((number, element)) =
                number.and_then(|number| Some((number, self.elements.get_mut(number as usize)?)))
            else {
                return Err(format!(
                    "has returned the {word} {:.100}, which no client has sent",
                    value.to_string()
                ));
            };
            if element.end == End::Refused {
                return Err(format!("has returned the {word} {number}, which was refused"));
            }
            if std::mem::replace(&mut element.read, self.reads) != self.reads {
                last.push(number);
            }
        }
        Ok(())
    }
}

impl Ledger for Set {
    fn greeting(&self) -> Option<Value> {
        self.greeting.clone()
    }

    fn write(&mut self, number: usize, sent_ns: u64) -> Value {
        self.elements.push(Element { end: End::Unknown, sent_ns, spreading_ns: sent_ns, read: 0 });
        json!({ "type": self.words.add, self.words.element: number })
    }

    fn acknowledged(&mut self, number: usize, call: Call, _: &Value) -> Result<(), String> {
        let element = &mut self.elements[number];
        (element.end, element.spreading_ns) = (End::Acknowledged, element.spreading_ns.max(call.answered_ns));
        Ok(())
    }

    fn refused(&mut self, number: usize) -> Result<(), String> {
        self.elements[number].end = End::Refused;
        match self.elements[number].read {
            0 => Ok(()),
            _ => Err(format!("has refused the {} {number}, which a read has returned", self.words.element)),
        }
    }

    fn read(&mut self, call: Call, body: &Value) -> Result<(), String> {
        self.take(call.node, body)?;
        let node = &mut self.nodes[call.node];
        node.places.resize(self.elements.len(), UNSEEN);
        let places_by = |reads: &[(u64, u32)]| reads.last().map_or(0, |(_, places)| *places);
        let due = places_by(&node.growth[..node.growth.partition_point(|(at_ns, _)| *at_ns < call.sent_ns)]);
        let (mut places, mut kept) = (places_by(&node.growth), 0);
        for number in node.last.iter().map(|number| *number as usize) {
            if node.places[number] == UNSEEN {
                (node.places[number], places) = (places, places + 1);
                let spreading_ns = &mut self.elements[number].spreading_ns;
                *spreading_ns = node.asked_ns.max(*spreading_ns);
            }
            kept += u32::from(node.places[number] < due);
        }
        if places > places_by(&node.growth) {
            node.growth.push((call.answered_ns, places));
        }
        node.asked_ns = node.asked_ns.max(call.sent_ns);
        if kept == due || self.may_forget {
            return Ok(());
        }
        let is_lost =
            |number: &usize| node.places[*number] < due && self.elements[*number].read != self.reads;
        let number = (0..self.elements.len()).find(is_lost).expect("fewer elements are kept than are due");
        let (at_ns, _) =
            node.growth[node.growth.partition_point(|(_, places)| *places <= node.places[number])];
        let (word, at) = (self.words.element, nanoseconds(at_ns as f64));
        Err(format!("no longer has the {word} {number}, which it returned {at} after the start"))
    }

    fn difference(&self) -> Option<String> {
        let mut is_due: Vec<bool> =
            self.elements.iter().map(|element| element.end == End::Acknowledged).collect();
        self.nodes.iter().flat_map(|node| &node.last).for_each(|number| is_due[*number as usize] = true);
        let due = is_due.iter().filter(|is_due| **is_due).count();
        let node = self.nodes.iter().find(|node| node.last.len() < due)?;
        node.last.iter().for_each(|number| is_due[*number as usize] = false);
        let number = is_due.iter().position(|is_due| *is_due)?;
        let Element { end, sent_ns, .. } = self.elements[number];
        Some(format!(
            "node {} lacks {} of {due} {}s, such as {number}, which was sent {} after the start and {}",
            node.name,
            due - node.last.len(),
            self.words.element,
            nanoseconds(sent_ns as f64),
            if end == End::Acknowledged { "acknowledged" } else { "is on another node" }
        ))
    }

    fn spread_ns(&self) -> Vec<(u64, u64)> {
        let acknowledged = self.elements.iter().filter(|element| element.end == End::Acknowledged);
        acknowledged.map(|element| (element.sent_ns, element.spreading_ns)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{call, ledger};
    use super::*;

    /// Two nodes. The add of 0 was acknowledged, that of 1 has no answer, and that of 2 was refused.
    fn added(has_restarts: bool) -> Box<dyn Ledger> {
        let mut set = ledger("g-set", 2, has_restarts);
        (0..3).for_each(|number| _ = set.write(number, 1));
        set.acknowledged(0, call(0, 1), &Value::Null).and(set.refused(2)).unwrap();
        set
    }

    fn read(set: &mut Box<dyn Ledger>, node: usize, sent_ns: u64, elements: &[u32]) -> String {
        set.read(call(node, sent_ns), &json!({ "value": elements })).err().unwrap_or_default()
    }

    #[test]
    fn all_nodes_must_have_the_acknowledged_elements_and_agree_on_the_others() {
        let difference = |first: &[u32], second: &[u32]| {
            let mut set = added(false);
            assert_eq!([read(&mut set, 0, 10, first), read(&mut set, 1, 10, second)], ["", ""]);
            set.difference().unwrap_or_default()
        };
        assert_eq!([difference(&[0], &[0]), difference(&[1, 0], &[0, 1, 1])], ["", ""]);
        assert!(difference(&[], &[]).starts_with("node n0 lacks 1 of 1 elements, such as 0,"));
        let lacking = difference(&[0, 1], &[0, 0]);
        assert!(
            lacking.starts_with("node n1 lacks 1 of 2 elements, such as 1,")
                && lacking.ends_with("another node")
        );
    }

    #[test]
    fn a_read_returns_nothing_that_was_not_sent_or_was_refused() {
        let mut set = added(false);
        assert!(read(&mut set, 0, 10, &[3]).ends_with("3, which no client has sent"));
        assert!(read(&mut set, 0, 20, &[2]).ends_with("2, which was refused"));
        assert!(set.read(call(0, 30), &json!({ "value": 0 })).is_err());
        assert_eq!(read(&mut set, 0, 40, &[1]), "");
        assert!(set.refused(1).is_err());
    }

    #[test]
    fn a_node_keeps_what_it_had_returned_before_a_read_began_unless_it_may_restart() {
        for has_restarts in [false, true] {
            let mut set = added(has_restarts);
            assert_eq!(read(&mut set, 0, 10, &[0]), "");
            assert_eq!([read(&mut set, 0, 14, &[]), read(&mut set, 1, 20, &[])], ["", ""]);
            let lost = read(&mut set, 0, 21, &[1, 1]);
            assert_eq!(
                lost.starts_with("no longer has the element 0, which it returned 15"),
                !has_restarts,
                "{lost}"
            );
        }
    }

    #[test]
    fn an_element_spreads_until_the_last_read_that_misses_it() {
        let mut set = added(false);
        for (node, sent_ns, elements) in
            [(0, 10, &[0][..]), (1, 20, &[]), (1, 30, &[]), (0, 40, &[0]), (1, 50, &[0])]
        {
            assert_eq!(read(&mut set, node, sent_ns, elements), "");
        }
        assert_eq!(set.spread_ns(), [(1, 30)]);
    }
}
