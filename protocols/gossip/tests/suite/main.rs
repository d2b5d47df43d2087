//! The store, the node and its objects in random histories. Each law is a function of a seed that panics if the law is
//! broken, so that tests with seeded bugs can use it, too.

mod laws;
mod messages;
#[cfg(feature = "mutants")]
mod mutants;
mod node;
mod store;

/// One test for each law, so that the laws are checked in parallel.
macro_rules! laws {
    ($($law:ident,)*) => {$(
        #[test]
        fn $law() {
            (0..6).for_each(laws::$law);
        }
    )*};
}

laws! {
    merge_is_a_join,
    replicas_with_the_same_operations_have_equal_bytes,
    values_follow_the_specification,
    encodings_are_canonical,
    copies_become_equal_to_the_entries_of_their_writer,
    copies_become_equal_after_their_writer_is_lost,
}
