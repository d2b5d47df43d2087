//! The laws of logical clocks, for random executions. Each is a function of a seed that panics if the law is broken.

mod causality;
#[cfg(feature = "mutants")]
mod mutants;
mod siblings;

#[test]
fn clocks_respect_causality() {
    (0..500).for_each(causality::clocks_respect_causality);
}

#[test]
fn values_disappear_only_if_replaced() {
    (0..500).for_each(siblings::values_disappear_only_if_replaced);
}
