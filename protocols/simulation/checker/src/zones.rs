//! Linearizability when every value read has one certain writer.
//!
//! Gibbons & Korach, "Testing shared memories" (1997), §4, restated for intervals that may touch and for cas.
//!
//! Any legal order arranges whole [chains](crate::clusters), one after the other. Let `first(C)` be the earliest completion and
//! `last(C)` the latest invocation in the chain C. A must come before B if an operation of A completed before an operation of B
//! was invoked, that is if `first(A) < last(B)`.
//!
//! *Theorem.* The history is linearizable exactly when no chain contradicts itself and no two chains must both come before each
//! other. A chain contradicts itself if a get completes before its value is written, or if an operation completes before the
//! invocation of one that precedes it in the chain.
//!
//! *Proof.* Necessity is clear. Sufficiency: suppose that "must come before" has a cycle. Take a shortest one, which has at least
//! three chains by assumption, and in it the chain A with the earliest `first`. Let B follow A, and D follow B. Then `first(A) ≤
//! first(B) < last(D)`, so A must come before D, and the cycle without B is shorter: a contradiction. The chains can therefore be
//! sorted. Within a chain the clusters have their order. Within a cluster the write comes first, then the gets in the order of
//! invocation. ∎
//!
//! Such pairs of chains are found by sorting. A chain with `first < last` is a *forward zone* [first, last], any other a
//! *backward zone* [last, first]. Two chains must come before each other exactly when two forward zones overlap or a backward
//! zone lies strictly inside a forward one. Forward zones that do not overlap have the same order by both ends, so it suffices to
//! compare neighbours.
//!
//! [A process](crate::process_order) can order two chains whose intervals only touch, `first(A) = last(B)`. In a shortest cycle
//! of three or more chains with such pairs, the step above finds a shorter one, unless `first(A) = first(B) = last(D)` holds
//! throughout the cycle. It therefore suffices that no pair contradicts the intervals, and that the pairs alone have no cycle.
//!
//! The initial value was written before everything: its chain has `first` = −∞ and must come before all others. A write without a
//! known completion whose value was not observed has `first` = ∞. It need not come before any chain, so it can be placed last.

use crate::clusters::{Chain, Chains, Obstacle, chains};
use crate::operation::Operation;

/// Whether the operations of one key, whose value is `initial` at first, are linearizable. `None` if this method cannot decide,
/// for one of these reasons: a value that was observed has two writers, a cas failed on a value that was current at some time, or
/// there are operations of other kinds.
pub(crate) fn linearizable(operations: &[Operation], initial: u64) -> Option<bool> {
    let Chains { chains, ordered, failures_matter } = match chains(operations, initial) {
        Ok(found) => found,
        Err(Obstacle::Violation) => return Some(false),
        Err(Obstacle::Uncertain) => return None,
    };
    let can_be_ordered = fits_processes(&chains, ordered) && Zones::of(chains).can_be_ordered();
    if can_be_ordered && failures_matter { None } else { Some(can_be_ordered) }
}

/// Whether the chains can be in the order of these pairs.
fn fits_processes(chains: &[Chain], mut ordered: Vec<(u32, u32)>) -> bool {
    let chain = |place: u32| &chains[place as usize];
    let is_against_intervals = |(first, second): &(u32, u32)| {
        chain(*second).is_initial || chain(*second).first_ns < chain(*first).last_ns
    };
    if ordered.iter().any(is_against_intervals) {
        return false;
    }
    ordered.retain(|(first, second)| chain(*first).first_ns == chain(*second).last_ns);
    !has_cycle(chains.len(), &mut ordered)
}

/// Whether these pairs have a cycle, as the edges of a directed graph with `count` nodes.
fn has_cycle(count: usize, pairs: &mut [(u32, u32)]) -> bool {
    if pairs.is_empty() {
        return false;
    }
    pairs.sort_unstable();
    let mut before = vec![0_u32; count];
    pairs.iter().for_each(|(_, second)| before[*second as usize] += 1);
    let mut free: Vec<u32> =
        pairs.iter().map(|(first, _)| *first).filter(|first| before[*first as usize] == 0).collect();
    free.dedup();
    let mut left = pairs.len();
    while let Some(next) = free.pop() {
        let start = pairs.partition_point(|(first, _)| *first < next);
        for (_, second) in pairs[start..].iter().take_while(|(first, _)| *first == next) {
            left -= 1;
            before[*second as usize] -= 1;
            if before[*second as usize] == 0 {
                free.push(*second);
            }
        }
    }
    left > 0
}

/// The zones of one key.
struct Zones {
    /// Sorted by their starts.
    forward: Vec<Chain>,
    backward: Vec<Chain>,
    /// The latest invocation in the chain of the initial value.
    initial_last_ns: u64,
}

impl Zones {
    fn of(mut chains: Vec<Chain>) -> Self {
        let initial = chains.extract_if(.., |chain| chain.is_initial).map(|chain| chain.last_ns).max();
        mutant!(INITIAL_REAPPEARS, initial = None);
        let is_forward = |chain: &mut Chain| chain.first_ns < chain.last_ns;
        let mut forward: Vec<Chain> = chains.extract_if(.., is_forward).collect();
        forward.sort_unstable_by_key(|chain| chain.first_ns);
        Zones { forward, backward: chains, initial_last_ns: initial.unwrap_or(0) }
    }

    /// Whether no two chains must come before each other.
    fn can_be_ordered(&self) -> bool {
        self.forward.iter().chain(&self.backward).all(|chain| self.initial_last_ns <= chain.first_ns)
            && self.forward.windows(2).all(|pair| pair[0].last_ns <= pair[1].first_ns)
            && self.backward.iter().all(|chain| !self.is_inside_forward(chain))
    }

    /// Whether this backward zone lies strictly inside a forward one. The forward zones are sorted and do not overlap.
    fn is_inside_forward(&self, backward: &Chain) -> bool {
        mutant!(NESTED_ZONES, { return false });
        let before = self.forward.partition_point(|forward| forward.first_ns < backward.last_ns);
        before.checked_sub(1).is_some_and(|nearest| backward.first_ns < self.forward[nearest].last_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ABSENT;

    /// A put by a process that does nothing else.
    fn put(value: u64) -> Operation {
        Operation::put(value as u32, 0, value)
    }

    /// A get by a process that does nothing else.
    fn get(value: u64) -> Operation {
        Operation::get(100 + (value % 100) as u32, 0, value)
    }

    fn judge(operations: &[Operation]) -> Option<bool> {
        linearizable(operations, ABSENT)
    }

    #[test]
    fn forward_zones_that_overlap_are_a_violation_and_touching_ones_are_not() {
        let history = |second| {
            [put(1).during(0, 10), get(1).during(second, 40), put(2).during(0, 20), get(2).during(30, 40)]
        };
        assert_eq!(judge(&history(20)), Some(true));
        assert_eq!(judge(&history(21)), Some(false));
    }

    #[test]
    fn a_backward_zone_strictly_inside_a_forward_one_is_a_violation() {
        let history = |start| [put(1).during(0, 10), put(2).during(start, 20), get(1).during(30, 40)];
        assert_eq!(judge(&history(10)), Some(true));
        assert_eq!(judge(&history(11)), Some(false));
    }

    #[test]
    fn the_initial_value_precedes_all_writes_even_at_time_zero() {
        let history = |start| [put(1).during(0, 0), get(ABSENT).during(start, 5)];
        assert_eq!(judge(&history(0)), Some(true));
        assert_eq!(judge(&history(1)), Some(false));
        let seven = |read| linearizable(&[put(1).during(0, 5), get(read).during(6, 7)], 7);
        assert_eq!([seven(1), seven(7), seven(ABSENT)], [Some(true), Some(false), Some(false)]);
    }

    #[test]
    fn a_read_value_with_two_writers_needs_a_search() {
        assert_eq!(judge(&[put(1).during(0, 1), put(1).during(2, 3)]), Some(true));
        assert_eq!(judge(&[put(1).during(0, 1), put(1).during(2, 3), get(1).during(4, 5)]), None);
        let deleted = Operation::delete(0, 0).during(0, 1);
        assert_eq!(judge(&[deleted, get(ABSENT).during(2, 3)]), None);
    }

    #[test]
    fn a_cas_that_failed_but_could_have_succeeded_needs_a_search() {
        let failed = |expected| Operation::cas(0, 0, expected, 9).failed_during(20, 30);
        assert_eq!(judge(&[put(1).during(0, 10), failed(7)]), Some(true));
        assert_eq!(judge(&[put(1).during(0, 10), failed(1)]), None);
        assert_eq!(judge(&[put(1).during(0, 10), failed(1), get(2).during(0, 1)]), Some(false));
    }

    #[test]
    fn a_process_reads_its_own_write_of_the_same_instant() {
        let one = Operation::put(1, 0, 1).during(0, 5);
        let read = |process, value| Operation::get(process, 0, value).during(5, 9);
        assert_eq!(judge(&[one, read(1, ABSENT)]), Some(false));
        assert_eq!(judge(&[one, read(2, ABSENT)]), Some(true));
        assert_eq!(judge(&[read(1, 2), Operation::put(1, 0, 2).during(9, 10)]), Some(false));
        let two = Operation::put(1, 0, 2).during(5, 9);
        assert_eq!(judge(&[one, two, Operation::get(1, 0, 1).during(9, 12)]), Some(false));
        assert_eq!(judge(&[one, two, Operation::get(2, 0, 1).during(9, 12)]), Some(true));
    }

    #[test]
    fn operations_of_one_instant_can_contradict_each_other() {
        let write_then_read = |process, written, read| {
            [Operation::put(process, 0, written).during(5, 5), Operation::get(process, 0, read).during(5, 5)]
        };
        let circle = [write_then_read(1, 1, 2), write_then_read(2, 2, 3), write_then_read(3, 3, 1)].concat();
        assert_eq!(judge(&circle), Some(false));
        assert_eq!(judge(&circle[..4]), Some(false), "no operation wrote 3");
        assert_eq!(judge(&[&circle[..4], &[circle[4]]].concat()), Some(true));
    }
}
