//! Operations of unknown outcome, grouped by their effect.
//!
//! Two operations with the same effect differ only in the earliest time at which they can have taken effect. So the search counts
//! how many operations of a kind took effect, and does not distinguish which ones. The count never exceeds the number of
//! operations that were invoked by then. This keeps configurations small and few, however many outcomes are unknown.

use std::collections::HashSet;

use crate::operation::{Function, Operation};

/// The operations of unknown outcome of one key, and how many of each kind took effect.
#[derive(Default)]
pub(crate) struct UnknownOutcomes {
    /// Ordered by the value that they write or add.
    kinds: Vec<Kind>,
    /// For each kind, the number of operations that took effect, packed.
    effected: Vec<u64>,
}

/// Operations with the same effect.
struct Kind {
    operation: Operation,
    /// Ordered by invocation.
    members: Vec<Member>,
    /// Position of this kind's count in `effected`: its word, and its lowest bit in the word.
    word: usize,
    shift: u32,
}

/// When an operation of a kind can take effect.
#[derive(Clone, Copy)]
pub(crate) struct Member {
    pub(crate) invoke_ns: u64,
    /// The completed operation of the same process that ended in the instant of this invocation, and so precedes it.
    pub(crate) after: Option<u32>,
}

impl UnknownOutcomes {
    /// Groups operations into kinds. The operations must come in the order of invocation.
    pub(crate) fn new(mut operations: Vec<(Operation, Member)>) -> Self {
        let function = |operation: &Operation| operation.function as u8;
        let effect = |operation: &Operation| (operation.value, operation.expected, function(operation));
        operations.sort_by_key(|(operation, _)| effect(operation));
        let mut unknown_outcomes = UnknownOutcomes::default();
        let mut bits_used = u64::BITS;
        for same in operations.chunk_by(|(a, _), (b, _)| effect(a) == effect(b)) {
            let bits = usize::BITS - same.len().leading_zeros();
            if bits_used + bits > u64::BITS {
                unknown_outcomes.effected.push(0);
                bits_used = 0;
            }
            unknown_outcomes.kinds.push(Kind {
                operation: same[0].0,
                members: same.iter().map(|(_, member)| *member).collect(),
                word: unknown_outcomes.effected.len() - 1,
                shift: bits_used,
            });
            bits_used += bits;
        }
        unknown_outcomes
    }

    /// One operation of each kind, and the number of operations of that kind.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = (Operation, u32)> {
        self.kinds.iter().map(|kind| (kind.operation, kind.members.len() as u32))
    }

    /// Counts one more operation of this kind as having taken effect.
    pub(crate) fn advance(&mut self, kind: usize) {
        let Kind { word, shift, .. } = self.kinds[kind];
        self.effected[word] += 1 << shift;
    }

    /// Undoes [`advance`](Self::advance).
    pub(crate) fn take_back(&mut self, kind: usize) {
        let Kind { word, shift, .. } = self.kinds[kind];
        self.effected[word] -= 1 << shift;
    }

    /// The counts of all kinds, as words that are equal if and only if all counts are.
    pub(crate) fn words(&self) -> &[u64] {
        &self.effected
    }

    /// Whether another operation of this kind can take effect at `moment_ns` or before. `is_done` is true for completed operations
    /// that are linearized.
    pub(crate) fn has_another(&self, kind: usize, moment_ns: u64, is_done: impl Fn(u32) -> bool) -> bool {
        let Kind { members, word, shift, .. } = &self.kinds[kind];
        let bits = usize::BITS - members.len().leading_zeros();
        let effected = (self.effected[*word] >> shift & (u64::MAX >> (u64::BITS - bits))) as usize;
        let earlier = members.partition_point(|member| member.invoke_ns < moment_ns);
        let at_once = members[earlier..].iter().take_while(|member| member.invoke_ns == moment_ns);
        // Operations that returned before this moment are linearized. So only members invoked in this instant can have a
        // predecessor that is not linearized yet.
        effected < earlier
            || effected < earlier + at_once.filter(|member| member.after.is_none_or(&is_done)).count()
    }

    /// The kinds that lead from `state` to one of the `wanted` values, directly or in several steps. Adds the intermediate values
    /// to `wanted`.
    pub(crate) fn leading_to(&self, wanted: &mut HashSet<u64>, state: u64) -> Vec<usize> {
        let mut kinds = Vec::new();
        let mut open: Vec<u64> = wanted.iter().copied().collect();
        while let Some(value) = open.pop() {
            let first = self.kinds.partition_point(|kind| kind.operation.value < value);
            let writers = self.kinds[first..].iter().take_while(|kind| kind.operation.value == value);
            for (kind, Kind { operation, .. }) in (first..).zip(writers) {
                if operation.function != Function::Cas || operation.expected == state {
                    kinds.push(kind);
                } else if wanted.insert(operation.expected) {
                    open.push(operation.expected);
                }
            }
        }
        kinds.sort_unstable();
        kinds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(value: u64, invoke_ns: u64, after: Option<u32>) -> (Operation, Member) {
        (Operation::put(0, 0, value), Member { invoke_ns, after })
    }

    #[test]
    fn no_more_operations_take_effect_than_were_invoked() {
        let mut unknown_outcomes =
            UnknownOutcomes::new(vec![put(7, 1, None), put(8, 2, None), put(7, 5, Some(3)), put(7, 5, None)]);
        let has_another = |unknown_outcomes: &UnknownOutcomes, moment_ns, is_done| {
            unknown_outcomes.has_another(0, moment_ns, |_| is_done)
        };
        assert!(!has_another(&unknown_outcomes, 0, true) && has_another(&unknown_outcomes, 1, true));
        unknown_outcomes.advance(0);
        assert!(!has_another(&unknown_outcomes, 4, true) && has_another(&unknown_outcomes, 5, false));
        unknown_outcomes.advance(0);
        assert!(!has_another(&unknown_outcomes, 5, false) && has_another(&unknown_outcomes, 5, true));
        unknown_outcomes.advance(0);
        assert!(!has_another(&unknown_outcomes, 9, true));
        assert_eq!(unknown_outcomes.words(), [3]);
        unknown_outcomes.take_back(0);
        assert!(has_another(&unknown_outcomes, 9, true));
    }

    #[test]
    fn the_counts_of_different_kinds_are_independent() {
        let mut unknown_outcomes =
            UnknownOutcomes::new((0..200).map(|number| put(number / 2, number, None)).collect());
        for kind in 0..100 {
            unknown_outcomes.advance(kind);
            assert!(unknown_outcomes.has_another(kind, 1000, |_| true));
            unknown_outcomes.advance(kind);
            assert!(!unknown_outcomes.has_another(kind, 1000, |_| true));
        }
        (0..100).for_each(|kind| unknown_outcomes.take_back(kind));
        assert!((0..100).all(|kind| unknown_outcomes.has_another(kind, 1000, |_| true)));
    }

    #[test]
    fn a_value_may_be_reached_in_several_steps() {
        let cas =
            |expected, value| (Operation::cas(0, 0, expected, value), Member { invoke_ns: 0, after: None });
        let unknown_outcomes =
            UnknownOutcomes::new(vec![cas(1, 2), cas(2, 3), cas(3, 4), cas(5, 6), put(9, 0, None)]);
        let leading_to = |value, state| {
            let kinds = unknown_outcomes.leading_to(&mut HashSet::from([value]), state);
            kinds.into_iter().map(|kind| unknown_outcomes.kinds[kind].operation.value).collect::<Vec<u64>>()
        };
        assert_eq!(leading_to(4, 1), [2]);
        assert_eq!(leading_to(4, 3), [4]);
        assert_eq!(leading_to(6, 1), [0; 0]);
        assert_eq!(leading_to(9, 1), [9]);
    }
}
