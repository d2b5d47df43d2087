//! Gossip in simulated clusters. Each law is a function of a seed that panics if the law is broken, so that tests with seeded bugs can
//! use it, too.

mod laws;
mod literature;
#[cfg(feature = "mutants")]
mod mutants;
mod node;

#[test]
fn no_dot_is_used_twice() {
    (0..6).for_each(laws::no_dot_is_used_twice);
}

#[test]
fn deleted_entries_stay_deleted() {
    (0..6).for_each(laws::deleted_entries_stay_deleted);
}

#[test]
fn only_a_node_itself_raises_its_incarnation() {
    (0..6).for_each(laws::only_a_node_itself_raises_its_incarnation);
}

#[test]
fn every_crashed_node_is_declared_dead() {
    (0..6).for_each(laws::every_crashed_node_is_declared_dead);
}

#[test]
fn live_nodes_refute_suspicions() {
    (0..6).for_each(laws::live_nodes_refute_suspicions);
}

#[test]
fn gossip_converges() {
    (0..6).for_each(laws::gossip_converges);
}

#[test]
fn the_knowledge_of_a_writer_never_decreases() {
    (0..6).for_each(laws::the_knowledge_of_a_writer_never_decreases);
}
