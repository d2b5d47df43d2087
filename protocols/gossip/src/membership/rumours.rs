//! The queue of rumours: the rumour sent least often comes first, and each is sent a bounded number of times (SWIM §4.1).

use std::collections::{BTreeMap, BTreeSet};

use qlab_kernel::NodeId;

use super::{MemberState, Rumour};

/// At most one rumour about each node: the newest.
#[derive(Debug)]
pub(super) struct Rumours {
    states: BTreeMap<NodeId, (u32, MemberState)>,
    /// The same nodes, ordered by how often their rumours have been sent.
    queue: BTreeSet<(u32, NodeId)>,
    sends_max: u32,
}

impl Rumours {
    pub(super) const fn new(sends_max: u32) -> Self {
        Self { states: BTreeMap::new(), queue: BTreeSet::new(), sends_max }
    }

    /// Queues a state, in place of any older rumour about the same node.
    pub(super) fn spread(&mut self, node: NodeId, state: MemberState) {
        if let Some((sent_count, _)) = self.states.insert(node, (0, state)) {
            self.queue.remove(&(sent_count, node));
        }
        self.queue.insert((0, node));
    }

    /// The next rumours to send, at most `count`.
    pub(super) fn take(&mut self, count: usize) -> Vec<Rumour> {
        let due: Vec<(u32, NodeId)> = self.queue.iter().take(count).copied().collect();
        due.into_iter().map(|(sent_count, node)| self.send(sent_count, node)).collect()
    }

    fn send(&mut self, sent_count: u32, node: NodeId) -> Rumour {
        self.queue.remove(&(sent_count, node));
        let (count, state) = self.states.get_mut(&node).expect("every node in the queue has a rumour");
        *count += 1;
        let rumour = Rumour { node, state: *state };
        if *count < self.sends_max {
            self.queue.insert((*count, node));
        } else {
            self.states.remove(&node);
        }
        rumour
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member_state::Health;

    #[test]
    fn the_least_sent_rumour_comes_first_and_each_is_sent_a_limited_number_of_times() {
        let mut rumours = Rumours::new(2);
        rumours.spread(NodeId(1), MemberState::FIRST);
        assert_eq!(rumours.take(1)[0].node, NodeId(1));
        rumours.spread(NodeId(2), MemberState::FIRST);
        let order: Vec<u16> = (0..3).map(|_| rumours.take(1)[0].node.0).collect();
        assert_eq!(order, [2, 1, 2]);
        assert!(rumours.take(1).is_empty() && rumours.len() == 0);
    }

    #[test]
    fn a_newer_rumour_replaces_the_older_rumour_about_the_same_node() {
        let mut rumours = Rumours::new(9);
        rumours.spread(NodeId(1), MemberState::FIRST);
        rumours.take(1);
        let dead = MemberState { health: Health::Dead, ..MemberState::FIRST };
        rumours.spread(NodeId(1), dead);
        assert_eq!(rumours.take(5), [Rumour { node: NodeId(1), state: dead }]);
    }
}
