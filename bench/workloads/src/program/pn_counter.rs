//! `pn-counter`: the [counter](super::g_counter), of whose adds about half are negative.

use qlab_report::Verdict;

use super::Kind;
use super::g_counter::{Counter, floor, increment};

pub(super) static KIND: Kind = Kind {
    name: "pn-counter",
    variants: &[],
    verdict: Verdict::Converged,
    ledger: |program| Box::new(Counter::new(program, delta)),
    floor,
};

/// The sign follows the Thue–Morse sequence, which has no period. So every node gets both signs, however many take turns.
const fn delta(number: usize) -> i64 {
    if number.count_ones().is_multiple_of(2) { increment(number) } else { -increment(number) }
}
