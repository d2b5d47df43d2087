//! The laziest wrong programs that a verdict could pass.

use serde_json::Value;

use crate::{ClusterDir, in_repository, qlab, text};

/// The exit code, the row and the remarks of a node with this flaw.
fn measured(flaw: &str, flags: &str) -> (i32, Value, String) {
    let out = ClusterDir::new();
    let program = format!("{} {flaw}", in_repository("bench/tests/nodes/flawed.py").display());
    let flags = format!(
        "run --system maelstrom --replicas 1 --load open:200 --warmup 0s --measure 500ms --json {flags}"
    );
    let output = qlab(&flags, out.path()).args(["--program", &program]).output().unwrap();
    let remarks = text(&output.stderr).to_owned();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{remarks}"));
    (output.status.code().unwrap(), printed["cells"][0].clone(), remarks)
}

#[test]
#[ignore = "needs Python"]
fn a_cas_that_never_compares_or_creates_its_key_is_violated_with_every_seed() {
    for seed in 1..4 {
        for (flaw, expected) in [("none", 0), ("cas-never-compares", 1), ("cas-creates", 1)] {
            let (code, cell, remarks) = measured(flaw, &format!("--seed {seed}"));
            assert_eq!((code, cell["verdict"] == "VIOLATED"), (expected, expected == 1), "{flaw}: {remarks}");
        }
    }
}

#[test]
#[ignore = "needs Python"]
fn a_node_that_forgets_its_keys_is_violated_under_a_load_without_reads() {
    let (code, cell, _) = measured("forgets-everything-once", "--read-fraction 0 --keys 3");
    assert!(code == 1 && cell["verdict"] == "VIOLATED", "{cell}");
}

#[test]
#[ignore = "needs Python"]
fn a_node_that_refuses_a_kind_of_operations_is_unknown() {
    for (flaw, workload, reason) in [
        ("has-no-cas", "lin-kv", "no compare-and-set succeeded"),
        ("has-no-add", "g-set", "no write of the load was acknowledged"),
    ] {
        let (code, cell, remarks) = measured(flaw, &format!("--workload {workload}"));
        assert!(code == 3 && cell["verdict"] == "unknown" && remarks.contains(reason), "{cell}: {remarks}");
    }
}

#[test]
#[ignore = "needs Python"]
fn the_response_time_of_a_set_that_is_never_read_is_not_taken_for_its_visibility() {
    let (code, cell, _) = measured("none", "--workload g-set --read-fraction 0");
    assert!(code == 0 && cell["verdict"] == "converged" && cell["visible_ns"]["count"] == 0, "{cell}");
}
