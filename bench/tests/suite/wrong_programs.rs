//! The laziest wrong programs that a verdict could pass.

use crate::{End, Ended, in_repository, qlab, temp_dir};

/// The run of a node with this flaw.
fn measured(flaw: &str, flags: &str) -> Ended {
    let program = format!("{} {flaw}", in_repository("bench/tests/nodes/flawed.py").display());
    let flags = format!(
        "run --system maelstrom --replicas 1 --load open:200 --warmup 0s --measure 500ms --json {flags}"
    );
    qlab(&flags, temp_dir().path()).args(["--program", &program]).end()
}

#[test]
#[ignore = "needs Python"]
fn a_cas_that_never_compares_or_creates_its_key_is_violated_with_every_seed() {
    for seed in 1..4 {
        for (flaw, expected) in [("none", 0), ("cas-never-compares", 1), ("cas-creates", 1)] {
            let cell = measured(flaw, &format!("--seed {seed}")).exits(expected).row();
            assert_eq!(cell["verdict"] == "VIOLATED", expected == 1, "{flaw}: {cell}");
        }
    }
}

#[test]
#[ignore = "needs Python"]
fn a_node_that_forgets_its_keys_is_violated_under_a_load_without_reads() {
    let cell = measured("forgets-everything-once", "--read-fraction 0 --keys 3").exits(1).row();
    assert!(cell["verdict"] == "VIOLATED", "{cell}");
}

#[test]
#[ignore = "needs Python"]
fn a_node_that_refuses_a_kind_of_operations_is_unknown() {
    for (flaw, workload, reason) in [
        ("has-no-cas", "lin-kv", "no compare-and-set succeeded"),
        ("has-no-add", "g-set", "no write of the load was acknowledged"),
    ] {
        let cell = measured(flaw, &format!("--workload {workload}")).exits(3).says(reason).row();
        assert_eq!(cell["verdict"], "unknown");
    }
}

#[test]
#[ignore = "needs Python"]
fn the_response_time_of_a_set_that_is_never_read_is_not_taken_for_its_visibility() {
    let cell = measured("none", "--workload g-set --read-fraction 0").exits(0).row();
    assert!(cell["verdict"] == "converged" && cell["visible_ns"]["count"] == 0, "{cell}");
}
