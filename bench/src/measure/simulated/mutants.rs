//! The verdict of a measurement finds a seeded bug.

use qlab_kernel::mutants::activate;
use qlab_report::Verdict;

use super::{FAST, simulate_with_any_verdict};

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn a_dynamo_with_a_short_write_quorum_is_violated_on_ten_busy_keys() {
    let cell = "system = 'dynamo'\ndynamo.quorum_read = 2\ndynamo.quorum_write = 2\nkeys = 10\nread_fraction = 0.5\n\
                load = 'open:4000'\nconnections = 3\nfaults = 'partition:0@500ms/500ms'";
    let verdicts = [Some("dynamo: a write quorum lacks one replica"), None].map(|mutant| {
        activate(mutant);
        simulate_with_any_verdict("0s", FAST, 1, "2s", cell).row.verdict
    });
    assert_eq!(verdicts, [Verdict::Violated, Verdict::Converged]);
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn a_set_or_counter_that_drops_an_add_is_violated() {
    for (workload, mutant) in [
        ("g-set", "gossip: a set drops one element in 64"),
        ("g-counter", "gossip: a counter's share lacks its earlier adds"),
    ] {
        let cell = format!("system = 'gossip'\nworkload = '{workload}'\nload = 'open:500'");
        let verdicts = [Some(mutant), None].map(|mutant| {
            activate(mutant);
            simulate_with_any_verdict("0s", FAST, 1, "1s", &cell).row.verdict
        });
        assert_eq!(verdicts, [Verdict::Violated, Verdict::Converged], "{workload}");
    }
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn a_dynamo_that_ignores_single_dots_is_violated() {
    // A coordinator that is not a home skips counters, so a client without reads needs single dots.
    let cell = "system = 'dynamo'\ndynamo.copies = 2\nkeys = 100\nload = 'open:2000'";
    let [wrong, right] = [Some("causal context: single dots are ignored"), None].map(|mutant| {
        activate(mutant);
        simulate_with_any_verdict("0s", FAST, 1, "2s", cell).measured.judgement
    });
    assert_eq!([wrong.verdict, right.verdict], [Verdict::Violated, Verdict::Converged]);
    assert!(wrong.explanation.contains("beside a write that had replaced them"), "{}", wrong.explanation);
}
