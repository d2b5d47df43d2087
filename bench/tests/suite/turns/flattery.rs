//! Turns must not make a system look better than it is.

use super::{of, turns};
use crate::hosts::some_hosts;
use crate::{End, cells, in_repository, list, ms, program, qlab, run_until, temp_dir};

fn buffered(arguments: &str) -> String {
    format!("'{} {arguments}'", in_repository("bench/tests/nodes/buffered.py").display())
}

fn is_unsteady(cell: &serde_json::Value) -> bool {
    list(&cell["reasons"]).contains(&"NOT_STEADY".into())
}

#[test]
#[ignore = "needs Python"]
fn a_buffer_that_drains_in_the_pauses_marks_the_rows_of_all_rounds() {
    // It sustains 200 operations a second. Its buffer takes a whole turn, and drains in that of the floor.
    for load in ["closed:4", "open:400/constant"] {
        let node = format!("--program {} --workload echo --replicas 1", buffered("5 500"));
        let flags = format!(
            "run {node} --load {load} --turns 100ms --warmup 50ms --measure 200ms --repeats 2 --json"
        );
        let printed = qlab(&flags, temp_dir().path()).end().says("in a continuous window").json();
        let rows = cells(&printed).iter().filter(|cell| cell["system"] == "maelstrom");
        assert_eq!(Vec::from_iter(rows.map(is_unsteady)), [true; 2], "{printed}");
    }
}

#[test]
#[ignore = "needs Python"]
fn ab_does_not_pass_a_slower_version_with_a_buffer() {
    let (old, new) = (buffered("4 0"), buffered("5 500"));
    let flags = "--system maelstrom --turns 50ms --measure 100ms --rounds 6 --load closed:4";
    let ended = program(&format!("ab {old} {new} {flags} -- --workload echo --replicas 1")).end();
    assert!(matches!(ended.code, Some(1 | 3)), "{ended}");
    ended.prints("the new version does not sustain");
}

#[test]
#[ignore = "needs Python"]
fn a_distant_controller_causes_no_election_and_lengthens_no_convergence() {
    let dir = temp_dir();
    // The last generator is further away than the other.
    let script = format!(
        r#"case $1 in host5) ms=400;; *) ms=200;; esac; shift; exec {} $ms "$@""#,
        in_repository("bench/tests/nodes/distant.py").display()
    );
    let hosts = some_hosts(5, dir.path(), &script);
    let flags = "--load open:500 --generators 2 --keys 20 --turns 200ms --warmup 0s --measure 400ms";
    // A stall of this machine can cause either in one run, but the distance would in every run.
    let is_unaffected = |cell: &serde_json::Value| {
        cell["activity"]["candidacies"] == 0
            && (cell["system"] != "dynamo" || ms(&cell["convergence"]["after_load_ns"]) < 100)
    };
    let flags = format!("--system raft,dynamo {flags} --hosts {hosts}");
    let printed = run_until(&flags, &dir.path().join("out"), is_unaffected);
    assert!(turns(of(&printed, "raft")).iter().all(|turn| turn.operations > 0), "{printed}");
}

#[test]
#[ignore = "needs Python"]
fn a_queue_that_grows_slowly_marks_the_row() {
    // The node sustains 200 operations a second, so most answers of a turn come in time.
    let node = format!("--program {} --system maelstrom --workload echo --replicas 1", buffered("5 0"));
    let flags = format!("{node} --load open:220/constant --turns 200ms --warmup 0s --measure 800ms");
    run_until(&flags, temp_dir().path(), is_unsteady);
}
