//! Whether a replica had room for the single dots of a write.
//!
//! A replica remembers at most [`SIBLINGS_MAX`] single dots of a key that its vector does not cover, and ignores further ones. Only one
//! generator writes the key, and it names only acknowledged writes. The replica adds the vector of a write to its own first. So it has room
//! if that vector leaves at most so many of the dots uncovered that the generator could name until the write took effect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use qlab_causality::dotted::SIBLINGS_MAX;
use qlab_causality::{Dot, VectorClock};
use qlab_kernel::NodeId;

/// The writes of a key that the generator's vector did not cover when they were acknowledged.
#[derive(Debug, Default)]
pub(super) struct SingleDots {
    count: usize,
    /// For each replica, the counters that the last vector did not cover either.
    uncovered: BTreeMap<NodeId, BinaryHeap<Reverse<u64>>>,
}

impl SingleDots {
    pub(super) fn add(&mut self, dot: Dot, vector: &VectorClock) {
        self.forget_covered(vector);
        self.count += 1;
        self.uncovered.entry(dot.node).or_default().push(Reverse(dot.count));
    }

    /// How many of them the generator's present vector covers.
    pub(super) fn covered(&mut self, vector: &VectorClock) -> usize {
        self.forget_covered(vector);
        self.count - self.uncovered.values().map(BinaryHeap::len).sum::<usize>()
    }

    /// Whether a replica has room for all of them, except for so many that its vector covers.
    pub(super) const fn fit(&self, covered: usize) -> bool {
        self.count - covered <= SIBLINGS_MAX
    }

    fn forget_covered(&mut self, vector: &VectorClock) {
        for (node, counts) in &mut self.uncovered {
            while counts.peek().is_some_and(|Reverse(count)| *count <= vector.get(*node)) {
                counts.pop();
            }
        }
    }
}
