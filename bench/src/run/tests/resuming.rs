//! `--resume`.

use qlab_report::Status;

use super::precision::{noisy, precise};
use super::script::{Event, Ran, Script, plan};
use crate::plan::Plan;

fn cycles(ran: &Ran) -> Vec<u32> {
    ran.cells().iter().flat_map(|cell| &cell.turns).map(|turn| turn.cycle).collect()
}

/// Wherever a run ends early, it must come to the rows of a whole run, and measure no step twice but the
/// last.
fn assert_resumes_anywhere(plan: &Plan, script: fn() -> Script, step_max: usize) {
    let whole = script().run(plan);
    for at in 0..whole.script.measured.len() {
        let event = if at % 2 == 0 { Event::Interrupt } else { Event::Failure };
        let first = script().with(at, event).run(plan);
        assert_eq!(first.stored.manifest.status, Status::Interrupted, "{event:?} at {at}");
        let before = first.script.measured.len();
        let resumed = script().resume(plan, first);
        assert_eq!(resumed.stored.manifest.status, Status::Complete, "{event:?} at {at}");
        assert_eq!(resumed.rows(), whole.rows(), "{event:?} at {at}");
        assert_eq!(cycles(&resumed), cycles(&whole), "{event:?} at {at}");
        assert_eq!(resumed.rounds(), whole.rounds(), "{event:?} at {at}");
        assert_eq!(resumed.summary().misses, whole.summary().misses, "{event:?} at {at}");
        let repeated = before + resumed.script.measured.len() - whole.script.measured.len();
        assert!((1..=step_max).contains(&repeated), "{event:?} at {at}: {repeated} were repeated");
    }
}

#[test]
fn searches_continue_where_they_were() {
    let cell = "[[cell]]\nname = 'a'\nsystem = 'raft'\nload = 'capacity:p99=50ms'\nslo = 'capacity>=20k'";
    assert_resumes_anywhere(&plan(&format!("rounds = 2\nconfirm = '30s'\n{cell}")), Script::steady, 1);
}

#[test]
fn saturated_loops_and_loads_in_percent_continue() {
    let cells = "[[cell]]\nname = 'a'\nsystem = 'raft'\nload = 'saturate'\n\
                 [[cell]]\nname = 'b'\nsystem = 'raft'\nload = 'open:50%'\npercent_of = 'a'";
    assert_resumes_anywhere(&plan(&format!("rounds = 2\n{cells}")), Script::steady, 7);
}

#[test]
fn a_run_with_a_precision_ends_in_the_same_round() {
    assert_resumes_anywhere(&precise("rounds = 2"), || Script::new(noisy), 2);
}

#[test]
fn the_time_before_an_interrupt_counts_towards_the_limit() {
    assert_resumes_anywhere(&precise("rounds = 2\nmax_time = '9s'"), || Script::new(noisy), 2);
}
