//! The seeded bugs of gossip that need a cluster.

use qlab_kernel::mutants::assert_found;

use crate::laws::*;

/// Seeds within which a mutant must be found.
const SEEDS: u64 = 20;

/// S1, in all its parts.
fn membership(seed: u64) {
    only_a_node_itself_raises_its_incarnation(seed);
    every_crashed_node_is_declared_dead(seed);
    live_nodes_refute_suspicions(seed);
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_seeded_bug_breaks_its_law() {
    let find = |law: fn(u64), mutants: &[&'static str]| {
        (0..SEEDS).for_each(law);
        assert_found(law, mutants, SEEDS);
    };
    find(no_dot_is_used_twice, &["crdt: dots are reused after a restart"]);
    find(the_knowledge_of_a_writer_never_decreases, &["gossip: a writer's known version can decrease"]);
    find(
        membership,
        &[
            "swim: a node raises the incarnation of another node",
            "swim: a suspected node does not refute the suspicion",
        ],
    );
}
