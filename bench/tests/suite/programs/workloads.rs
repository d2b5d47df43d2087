//! Correct and wrong nodes under each workload of programs, and nodes that use services.

use std::process::Command;
use std::sync::LazyLock;

use super::{measured, with_program};
use crate::{End, Ended, in_repository, ms, run_until, stored, temp_dir};

const LOAD: &str = "--load open:100 --measure 1s";
const PARTITION: &str = "--load open:50 --measure 4s --faults partition:0@500ms/3s";
/// Gossip is lost on its way out of one node, and acknowledgements on their way to another.
const FAULTS: &str = "--load open:100 --measure 3s --faults partition:0@500ms/900ms,cut-one-way:2-1@1500ms/600ms,loss:30%@2200ms/500ms";

/// The interpreter itself. `python3` may be a script that looks for it, which takes long when many nodes start at once.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let found = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).end();
    format!("{} -S", found.stdout.trim())
});

fn example() -> String {
    in_repository("scripts/gossip-node.py").display().to_string()
}

/// A class of `variants.py`, and its service.
fn variant(arguments: &str) -> String {
    format!("{} {} {arguments}", *PYTHON, in_repository("bench/tests/suite/programs/variants.py").display())
}

/// Checks all cases at once, because a node that does not converge is waited for. They need little processor time.
fn at_once<T: Sync>(cases: &[T], check: impl Fn(&T) + Sync) {
    std::thread::scope(|scope| cases.iter().for_each(|case| _ = scope.spawn(|| check(case))));
}

/// The run must pass with this verdict.
fn passed(program: &str, workload: &str, flags: &str, verdict: &str) {
    let dir = temp_dir();
    let flags =
        format!("--system maelstrom --program '{program}' --workload {workload} --warmup 200ms {flags}");
    let cell = &run_until(&flags, dir.path(), |cell| cell["judged_ops"].as_u64() > Some(30))["cells"][0];
    assert!(cell["verdict"] == verdict && cell["errors"] == 0, "{program} {workload}: {cell}");
}

/// The run must be violated, and its page must give this reason.
///
/// If the host machine stands still, a fault may be missed, or all requests overlap. A wrong node then gives no wrong answer, so a run that
/// reports such a stall without a violation is repeated.
fn violated(program: &str, workload: &str, flags: &str, reason: &str) {
    let dir = temp_dir();
    let measure = || measured(program, &format!("--workload {workload} {flags}"), dir.path());
    let is_conclusive = |ended: &Ended| {
        let cell = ended.row();
        let reasons = cell["reasons"].to_string();
        cell["verdict"] == "VIOLATED"
            || !["FAULT_MISSED", "SILENCE"].iter().any(|stall| reasons.contains(stall))
    };
    let ended = std::iter::repeat_with(measure).take(2).find(is_conclusive).unwrap_or_else(measure);
    let printed = ended.exits(1).json();
    let cell = &printed["cells"][0];
    assert!(cell["verdict"] == "VIOLATED", "{program} {workload}: {cell}");
    let page = stored(&printed, "violation.html");
    assert!(page.contains(reason), "{program} {workload}: {page}");
}

#[test]
#[ignore = "needs Python"]
fn the_example_passes_each_workload_under_partitions_and_loss() {
    let cases = [
        ("", "echo", "linearizable"),
        ("", "unique-ids", "exclusive"),
        ("", "broadcast", "converged"),
        ("", "broadcast:line --replicas 5", "converged"),
        ("--set", "g-set", "converged"),
        ("", "g-counter", "converged"),
        ("", "pn-counter", "converged"),
    ];
    at_once(&cases, |(switch, workload, verdict)| {
        passed(&format!("{} {} {switch}", *PYTHON, example()), workload, FAULTS, verdict)
    });
}

#[test]
#[ignore = "needs Python"]
fn wrong_answers_are_violations_although_the_last_reads_are_right() {
    let cases = [
        ("EchoesOneWrongly", "echo", "with the echo"),
        ("RepeatsOneId", "unique-ids", "has given out the id"),
        ("SharesIds", "unique-ids", "has given out the id"),
        ("Hides", "broadcast", "no longer has the message"),
        ("Hides --set", "g-set", "no longer has the element"),
        ("Invents", "broadcast", "987654321, which no client has sent"),
        ("Invents --set", "g-set", "987654321, which no client has sent"),
    ];
    at_once(&cases, |(class, workload, reason)| violated(&variant(class), workload, LOAD, reason));
}

#[test]
#[ignore = "needs Python"]
fn updates_that_are_lost_or_counted_wrongly_are_violations() {
    let cases = [
        ("SendsOnce", "broadcast", PARTITION, "lacks"),
        ("SendsOnce --set", "g-set", PARTITION, "lacks"),
        ("SendsOnce", "g-counter", PARTITION, "the acknowledged adds sum to"),
        ("CountsRetries", "g-counter", FAULTS, "adds"),
        ("CountsRetries", "pn-counter", FAULTS, "adds"),
        ("IgnoresSigns", "pn-counter", LOAD, "adds"),
        ("Counter lww-kv", "g-counter", LOAD, "the acknowledged adds sum to"),
    ];
    at_once(&cases, |(class, workload, flags, reason)| violated(&variant(class), workload, flags, reason));
}

#[test]
#[ignore = "needs Python"]
fn nodes_that_make_progress_only_when_they_are_read_have_not_converged() {
    let cases =
        [("TrustsOneRead seq-kv", "g-counter", "adds"), ("GossipsWhenRead", "broadcast:line", "lacks")];
    let flags = format!("{LOAD} --replicas 9 --read-fraction 0 --option maelstrom.quiet_ms=2s");
    at_once(&cases, |(class, workload, reason)| violated(&variant(class), workload, &flags, reason));
}

#[test]
#[ignore = "needs Python"]
fn a_node_that_refuses_everything_or_all_updates_of_the_load_gets_no_verdict() {
    let all = ["echo", "unique-ids", "broadcast", "g-counter", "pn-counter"];
    let at_start = all.map(|workload| ("Refuses", workload, 1, "(code 11)"));
    let later = ["unique-ids", "broadcast"].map(|workload| ("RefusesLater", workload, 3, "has no evidence"));
    at_once(&[&at_start[..], &later].concat(), |(class, workload, code, reason)| {
        let flags = format!("--workload {workload} --load open:20 --measure 500ms");
        with_program(&variant(class), &flags, temp_dir().path()).end().exits(*code).says(reason);
    });
}

#[test]
#[ignore = "needs Python"]
fn nodes_that_use_a_strong_enough_service_pass_although_they_are_partitioned() {
    let cases = [
        ("Timestamps lin-tso", "unique-ids", "exclusive"),
        ("Counter seq-kv", "g-counter", "converged"),
        ("Counter lin-kv", "pn-counter", "converged"),
        ("Proxy lin-kv", "lin-kv --keys 3", "linearizable"),
    ];
    let flags = "--load open:30 --measure 2s --faults partition:0@500ms/800ms";
    at_once(&cases, |(class, workload, verdict)| passed(&variant(class), workload, flags, verdict));
}

#[test]
#[ignore = "needs Python"]
fn the_weaker_stores_are_not_linearizable() {
    at_once(&["Proxy seq-kv", "Proxy lww-kv"], |class| {
        violated(&variant(class), "lin-kv --keys 3", LOAD, "<svg")
    });
}

#[test]
#[ignore = "needs Python"]
fn a_bound_of_visibility_that_is_longer_than_the_window_can_be_missed() {
    let flags = "--workload broadcast:total --load open:100 --measure 500ms --option maelstrom.delay_ms=3s --slo visible=1500ms";
    let printed = measured(&example(), flags, temp_dir().path()).exits(1).json();
    assert!(printed["slo_misses"].to_string().contains("the longest is"), "{printed}");
}

#[test]
#[ignore = "needs Python"]
fn a_delay_between_nodes_shows_in_the_spread_of_a_broadcast_and_not_in_its_latency() {
    let flags = "--workload broadcast:line --load open:100 --warmup 200ms --measure 2s --option maelstrom.delay_ms=400";
    let cell =
        crate::run::expect_fastest(&format!("--system maelstrom --program {} {flags}", example()), 0..400);
    assert!(cell["verdict"] == "converged" && cell["errors"] == 0, "{cell}");
    assert!(ms(&cell["visible_ns"]["p50"]) > 300, "{cell}");
    assert!(cell["counters"]["messages_between_nodes"].as_u64() > Some(20), "{cell}");
}
