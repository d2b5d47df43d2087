//! The operations that remain to be linearized, in real-time order.

use crate::operation::Operation;

/// The calls and returns of completed operations not yet linearized, in real-time order, as a linked list.
///
/// The call of operation i is node i, its return is node `operations + i`, and the last node is the end.
pub(crate) struct Timeline {
    next: Vec<u32>,
    previous: Vec<u32>,
    operations: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Call,
    Return,
    End,
}

impl Timeline {
    /// The timeline of completed operations.
    pub(crate) fn new(completed: &[Operation]) -> Self {
        let operations = completed.len() as u32;
        let end = 2 * operations;
        let nodes: Vec<u32> = (0..=end).collect();
        let mut timeline = Timeline { next: nodes.clone(), previous: nodes, operations };
        for node in events(completed) {
            timeline.previous[node as usize] = timeline.previous[end as usize];
            timeline.next[node as usize] = end;
            timeline.link(node);
        }
        timeline
    }

    fn end(&self) -> u32 {
        2 * self.operations
    }

    pub(crate) fn kind(&self, node: u32) -> Kind {
        match node {
            _ if node < self.operations => Kind::Call,
            _ if node < self.end() => Kind::Return,
            _ => Kind::End,
        }
    }

    pub(crate) fn first(&self) -> u32 {
        self.after(self.end())
    }

    /// The node after this one. For a lifted node, the node that followed it when it was lifted.
    pub(crate) fn after(&self, node: u32) -> u32 {
        self.next[node as usize]
    }

    /// The node at which an iteration continues after `lifted` was lifted. Its old successor may have been removed with it, but
    /// not its predecessor.
    pub(crate) fn first_from(&self, lifted: u32) -> u32 {
        self.after(self.previous[lifted as usize])
    }

    /// The remaining operation that returned first; there must be one.
    pub(crate) fn first_return(&self) -> u32 {
        let mut node = self.first();
        while self.kind(node) == Kind::Call {
            node = self.after(node);
        }
        node - self.operations
    }

    /// Whether every operation is linearized.
    pub(crate) fn is_finished(&self) -> bool {
        self.first() == self.end()
    }

    /// Removes the call and the return of an operation.
    pub(crate) fn lift(&mut self, operation: u32) {
        self.unlink(operation);
        self.unlink(self.operations + operation);
    }

    /// Undoes the last lift that has not been undone.
    pub(crate) fn put_back(&mut self, operation: u32) {
        self.link(self.operations + operation);
        self.link(operation);
    }

    fn unlink(&mut self, node: u32) {
        let (previous, next) = (self.previous[node as usize], self.next[node as usize]);
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    fn link(&mut self, node: u32) {
        let (previous, next) = (self.previous[node as usize], self.next[node as usize]);
        self.next[previous as usize] = node;
        self.previous[next as usize] = node;
    }
}

/// The calls and returns of completed operations in real-time order, as nodes. In one instant calls come first, because intervals
/// that touch are concurrent.
fn events(completed: &[Operation]) -> impl Iterator<Item = u32> {
    let returns_from = completed.len() as u32;
    let mut events = Vec::with_capacity(2 * completed.len());
    for (call, operation) in (0..).zip(completed) {
        events.push((operation.invoke_ns, call));
        events.push((operation.complete_ns, returns_from + call));
    }
    events.sort_unstable();
    events.into_iter().map(|(_, node)| node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn put_back_restores_a_lifted_operation() {
        let done = |start, end| Operation::put(0, 0, 1).during(start, end);
        let mut timeline = Timeline::new(&[done(0, 5), done(5, 7), done(6, 9)]);
        let walk = |timeline: &Timeline| {
            let after = |node: &u32| Some(timeline.after(*node));
            let is_inside = |node: &u32| timeline.kind(*node) != Kind::End;
            std::iter::successors(Some(timeline.first()), after).take_while(is_inside).collect::<Vec<u32>>()
        };
        assert_eq!(walk(&timeline), [0, 1, 3, 2, 4, 5], "the second call and the first return touch");
        timeline.lift(0);
        timeline.lift(1);
        assert_eq!(walk(&timeline), [2, 5]);
        assert_eq!(timeline.first_return(), 2);
        timeline.put_back(1);
        timeline.put_back(0);
        assert_eq!(walk(&timeline), [0, 1, 3, 2, 4, 5]);
    }
}
