//! `broadcast`: the [set](super::g_set) under other names. Each node first gets a topology, which it may ignore: all nodes can reach each other.
//!
//! A node gets `topology` before any message of another node.

use qlab_report::Verdict;
use serde_json::{Value, json};

use super::g_set::{Set, Words};
use super::{Kind, Program};

pub(super) static KIND: Kind = Kind {
    name: "broadcast",
    variants: &["grid", "line", "tree", "tree2", "tree3", "tree4", "total"],
    verdict: Verdict::Converged,
    ledger: |program| Box::new(Set::new(WORDS, program, Some(topology(program)))),
    floor: |state, request| WORDS.floor(state, request),
};

const WORDS: Words = Words { add: "broadcast", element: "message", elements: "messages" };

fn topology(Program { requests, nodes, .. }: &Program) -> Value {
    let neighbours = |node: usize| {
        let is_neighbour = |other: &usize| {
            *other != node && are_linked(requests.variant(), nodes.len(), node.min(*other), node.max(*other))
        };
        (0..nodes.len()).filter(is_neighbour).map(|other| nodes[other].clone()).collect::<Vec<_>>()
    };
    let topology: Value =
        nodes.iter().enumerate().map(|(node, name)| (name.clone(), neighbours(node))).collect();
    json!({ "type": "topology", "topology": topology })
}

/// Whether two of `count` nodes are neighbours. A grid is filled row by row, and a tree level by level.
fn are_linked(shape: &str, count: usize, lower: usize, higher: usize) -> bool {
    match shape {
        "grid" => {
            let side = (count - 1).isqrt() + 1;
            higher == lower + side || higher == lower + 1 && !higher.is_multiple_of(side)
        }
        "line" => higher == lower + 1,
        "total" => true,
        tree => lower == (higher - 1) / tree.trim_start_matches("tree").parse().unwrap_or(2),
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::ledger;
    use super::*;

    #[test]
    fn topologies_have_the_shapes_of_maelstrom() {
        let neighbours = |name: &str, nodes: usize, node: &str| {
            ledger(name, nodes, false).greeting().unwrap()["topology"][node].clone()
        };
        assert_eq!(neighbours("broadcast", 25, "n6"), json!(["n1", "n5", "n7", "n11"]));
        assert_eq!(neighbours("broadcast:grid", 5, "n2"), json!(["n1"]));
        assert_eq!(neighbours("broadcast:grid", 4, "n2"), json!(["n0", "n3"]));
        assert_eq!(neighbours("broadcast:line", 5, "n2"), json!(["n1", "n3"]));
        assert_eq!(neighbours("broadcast:tree", 7, "n2"), json!(["n0", "n5", "n6"]));
        assert_eq!(neighbours("broadcast:tree4", 7, "n1"), json!(["n0", "n5", "n6"]));
        assert_eq!(neighbours("broadcast:total", 3, "n1"), json!(["n0", "n2"]));
        assert_eq!(neighbours("broadcast", 1, "n0"), json!([]));
    }
}
