//! Gossip in simulated clusters, and the published experiments. Each law is a function of a seed that panics if the law is broken, so
//! that tests with seeded bugs can use it, too.

mod laws;
mod literature;
#[cfg(feature = "mutants")]
mod mutants;
mod node;
mod published;

#[test]
fn every_law_holds() {
    for seed in 0..6 {
        laws::no_dot_is_used_twice(seed);
        laws::deleted_entries_stay_deleted(seed);
        laws::only_a_node_itself_raises_its_incarnation(seed);
        laws::every_crashed_node_is_declared_dead(seed);
        laws::live_nodes_refute_suspicions(seed);
        laws::gossip_converges(seed);
        laws::the_knowledge_of_a_writer_never_decreases(seed);
    }
}
