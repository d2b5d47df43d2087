//! The laws of the clocks, in worlds whose true time is known. Each law is a function of a seed that
//! panics if the law is broken, so that tests with seeded bugs can use it, too.

#[cfg(feature = "mutants")]
mod mutants;
mod timekeeping;
mod world;

/// One test for each law, over that many seeds.
macro_rules! laws {
    ($($module:ident::$law:ident: $seeds:literal,)*) => {$(
        #[test]
        fn $law() {
            (0..$seeds).for_each($module::$law);
        }
    )*};
}

laws! {
    timekeeping::the_clock_meets_the_accuracy_limits: 10,
    timekeeping::fewer_than_half_falsetickers_are_outvoted: 4,
    timekeeping::falsetickers_near_the_true_time_do_not_exclude_it: 4,
    timekeeping::half_or_more_falsetickers_prevent_synchronisation: 4,
    timekeeping::queueing_of_answers_barely_increases_the_error: 4,
    timekeeping::the_bound_covers_asymmetric_delays: 4,
    timekeeping::the_clock_tolerates_lost_duplicated_and_replayed_messages: 4,
    timekeeping::the_bound_grows_while_no_source_answers: 4,
    timekeeping::an_oscillator_beyond_its_limit_never_synchronises: 4,
    timekeeping::the_bound_holds_in_random_networks: 100,
}

/// The positive control: what no clock can survive must be seen to fail.
#[test]
#[should_panic(expected = "T1: the true time is not within")]
fn a_false_source_without_others_breaks_the_bound() {
    timekeeping::a_false_source_without_others_breaks_the_bound(0);
}
