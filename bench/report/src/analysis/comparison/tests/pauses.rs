//! Quantiles that pauses have set.

use super::*;

const MS: u64 = 1_000_000;

/// Five rounds of an open loop. Raft has this p99, of which pauses add so much.
fn with_p99(p99_ms: u64, added_ms: u64) -> Run {
    let mut run = run(5, 1.0, 1.0);
    for cell in &mut run.cells {
        *cell = cell.clone().offered(1_000.0);
        let (p99_ms, added_ms) = if cell.system == FLOOR { (2, 0) } else { (p99_ms, added_ms) };
        cell.response_ns.p99 = Some(p99_ms * MS + u64::from(cell.round));
        cell.pauses.added_by_pauses_ns.p99 = Some(added_ms * MS);
    }
    run
}

fn compared(before: &Run, after: &Run) -> (Outcome, String) {
    let comparison = compare(before, after).unwrap();
    (comparison.outcome(), [comparison.conditions.clone(), comparison.gaps.clone()].concat().join("; "))
}

#[test]
fn a_p99_that_pauses_have_set_proves_no_change() {
    assert_eq!(compared(&with_p99(3, 0), &with_p99(15, 0)).0, Outcome::Worse);
    for (before, after) in [(with_p99(3, 0), with_p99(15, 11)), (with_p99(15, 11), with_p99(3, 0))] {
        let (conclusion, said) = compared(&before, &after);
        assert_eq!(
            (conclusion, compare(&before, &after).unwrap().count(Outcome::Better)),
            (Outcome::CannotTell, 0)
        );
        assert_has(&said, &["pauses of the machine, which set the p99 of raft"]);
    }
}

#[test]
fn pauses_hide_no_stall_of_the_second_run() {
    for (before, after) in [(with_p99(15, 11), with_p99(200, 11)), (with_p99(3, 0), with_p99(100, 40))] {
        let (conclusion, said) = compared(&before, &after);
        assert_ne!(conclusion, Outcome::Passed);
        assert_has(&said, &["pauses of the machine have set \"p99\" in every round"]);
    }
}
