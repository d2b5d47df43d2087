//! Every seeded bug is found by the law that it breaks.

use qlab_kernel::mutants::assert_found;

use crate::{causality, siblings};

/// Seeds within which a bug must be found.
const SEEDS_MAX: u64 = 5;

type Law = fn(u64);

/// Laws, each with the seeded bugs that break it.
const LAWS: [(Law, &[&str]); 2] = [
    (
        causality::clocks_respect_causality,
        &[
            "vector clock: merge takes the minimum",
            "vector clock: compare ignores missing entries",
            "hybrid clock: the counter is not incremented",
        ],
    ),
    (
        siblings::values_disappear_only_if_replaced,
        &[
            "dotted version vectors: a write does not replace the values that its client read",
            "dotted version vectors: a merge restores replaced values",
        ],
    ),
];

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_seeded_bug_is_found_by_its_law() {
    LAWS.into_iter().for_each(|(law, mutants)| assert_found(law, mutants, SEEDS_MAX));
}
