//! Measurements in which another replica than the planned one has led.

use qlab_report::Verdict;
use qlab_report::analysis::capacity::capacities;

use super::script::{Event, Ran, Script, plan};

const SITES: &str = "[[cell]]\nname = 'a'\nsites = 'virginia+ireland+tokyo'\n";
const WRONG: &str = "replica 1 at ireland led instead of replica 0 at virginia";

/// A run in which these measurements have a wrong leader.
fn run(text: &str, wrong: impl IntoIterator<Item = usize>) -> Ran {
    wrong
        .into_iter()
        .fold(Script::steady(), |script, at| script.with(at, Event::WrongLeader))
        .run(&plan(text))
}

#[test]
fn a_round_with_a_wrong_leader_is_measured_again_with_other_timeouts() {
    let ran = run(&format!("rounds = 2\n{SITES}"), [0, 1]);
    assert_eq!(ran.rows(), ["1 raft a", "2 raft a"].map(|name| (name.to_owned(), Some(10_000.0))));
    assert_eq!((&ran.script.repeats[..], ran.summary().untested.len()), (&[0, 1, 2, 0][..], 0));
    ran.assert_remark(&format!("1 raft a: {WRONG}, so it is measured again (2 of 2)"));
}

#[test]
fn a_round_that_never_has_its_leader_gets_no_row_and_the_run_goes_on() {
    let ran = run(&format!("rounds = 2\n{SITES}"), 0..3);
    assert_eq!(ran.rows(), [("2 raft a".to_owned(), Some(10_000.0))]);
    assert_eq!(ran.summary().untested, [format!("1 raft a has no row, because {WRONG}")]);
}

#[test]
fn all_clusters_that_took_turns_with_a_wrong_leader_are_measured_again() {
    let ran = run(&format!("turns = '200ms'\n{SITES}system = ['raft', 'multi-paxos']"), [1]);
    assert_eq!((ran.script.interleaved.len(), ran.cells().len()), (2, 2));
    assert!(ran.cells().iter().all(|cell| cell.throughput_per_s > Some(1.0)));
}

#[test]
fn a_search_stays_below_a_rate_that_never_has_its_leader() {
    let ran = run(&format!("{SITES}load = 'capacity:p99=50ms'"), 2..5);
    assert_eq!(capacities(ran.cells())[0].passed_per_s(), Some(3_550.0));
    assert!(ran.cells().iter().all(|cell| cell.offered_per_s < Some(4_000.0)));
}

#[test]
fn a_violation_keeps_its_row_whichever_replica_led() {
    let ran = Script::steady().with(0, Event::WrongLeader).with(0, Event::Violation).run(&plan(SITES));
    assert_eq!((ran.script.measured.len(), ran.cells()[0].verdict), (1, Verdict::Violated));
    ran.assert_remark(WRONG);
}
