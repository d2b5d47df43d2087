//! Every seeded bug is found by the law that it breaks.

use qlab_kernel::mutants::assert_found;

use crate::timekeeping;

/// Seeds within which a bug must be found.
const SEEDS_MAX: u64 = 5;

type Law = fn(u64);

/// Laws, each with the seeded bugs that break it.
const LAWS: [(Law, &[&str]); 5] = [
    (
        timekeeping::the_clock_meets_the_accuracy_limits,
        &["exchange: wrong sign on T3 − T4", "served clock: the clock is stepped instead of slewed"],
    ),
    (
        timekeeping::half_or_more_falsetickers_prevent_synchronisation,
        &["select: one source is enough instead of a majority"],
    ),
    (
        timekeeping::queueing_of_answers_barely_increases_the_error,
        &["filter: the average of the samples is used instead of the best sample"],
    ),
    (
        timekeeping::the_clock_tolerates_lost_duplicated_and_replayed_messages,
        &["synchroniser: the nonce is not checked"],
    ),
    (
        timekeeping::the_bound_grows_while_no_source_answers,
        &["rate: the error bound ignores changes of the frequency"],
    ),
];

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_seeded_bug_is_found_by_its_law() {
    LAWS.into_iter().for_each(|(law, mutants)| assert_found(law, mutants, SEEDS_MAX));
}
