//! Searches for a capacity, and for the closed loop that saturates a system.

use qlab_report::analysis::capacity::capacities;
use qlab_report::format::place::Step;
use qlab_report::{Cell, Verdict};

use super::script::{Event, Ran, Script, plan};
use crate::plan::Plan;
use crate::run::job::Job;

const CAPACITY: &str = "[[cell]]\nname = 'a'\nsystem = 'raft'\nload = 'capacity:p99=50ms'\n";
const SATURATE: &str = "[[cell]]\nname = 'b'\nsystem = 'raft'\nload = 'saturate'\n";

fn found(ran: &Ran) -> Vec<(&str, Option<f64>)> {
    let mut found: Vec<_> = capacities(ran.cells()).iter().map(|it| (it.system, it.passed_per_s())).collect();
    found.sort_by_key(|(system, _)| *system);
    found
}

fn rates(ran: &Ran, is_wanted: impl Fn(&Cell) -> bool) -> Vec<f64> {
    ran.cells().iter().filter(|cell| is_wanted(cell)).filter_map(|cell| cell.offered_per_s).collect()
}

fn has_step(cell: &Cell, step: Step) -> bool {
    cell.place.steps.contains(&step)
}

#[test]
fn a_later_round_begins_at_the_capacity_and_has_its_own_overload() {
    let ran = Script::steady().run(&plan(&format!("rounds = 2\n{CAPACITY}")));
    assert_eq!(found(&ran), [("raft", Some(10_000.0))]);
    assert_eq!(rates(&ran, |cell| cell.round == 1)[..5], [1_000.0, 2_000.0, 4_000.0, 8_000.0, 16_000.0]);
    assert_eq!(rates(&ran, |cell| cell.round == 2), [10_000.0, 11_200.0, 7_500.0]);
    let count = ran.script.measured.len();
    assert!(
        ran.script.rests.ends_with(&[count - 3, count - 2, count - 1]),
        "no second try makes up for a stall"
    );
    let overloads = ran.cells().iter().filter(|cell| has_step(cell, Step::Overload));
    assert_eq!(overloads.map(|cell| cell.round).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn searches_in_turns_advance_together_and_are_confirmed_in_continuous_windows() {
    let both = CAPACITY.replace("'raft'", "['raft', 'abd']");
    let ran = Script::steady().run(&plan(&format!("rounds = 1\nturns = '200ms'\n{both}")));
    assert_eq!(found(&ran), [("abd", Some(28_000.0)), ("raft", Some(10_000.0))]);
    assert!(ran.script.interleaved[..5].iter().all(|jobs| jobs.len() == 2), "{:?}", ran.script.interleaved);
    let confirmations = |names: &[String]| names.iter().filter(|name| name.contains("confirm")).count();
    assert_eq!(
        [confirmations(&ran.script.measured), confirmations(&ran.script.interleaved.concat())],
        [2, 0]
    );
}

#[test]
fn a_rate_that_fails_in_the_long_window_is_not_the_capacity() {
    let script = Script::new(|plan, _| if plan.measure.as_secs() < 30 { 10_000.0 } else { 7_500.0 });
    let ran = script.run(&plan(&format!("rounds = 1\nconfirm = '30s'\n{CAPACITY}")));
    assert_eq!(found(&ran), [("raft", Some(7_100.0))]);
}

#[test]
fn a_capacity_gets_rounds_until_its_interval_is_narrow() {
    let rounds = |per_s: fn(&Plan, &Job) -> f64| {
        let ran = Script::new(per_s).run(&plan(&format!("precision = '10%'\nmax_time = '1h'\n{CAPACITY}")));
        ran.assert_remark("every capacity is known within");
        assert!(ran.script.interleaved.is_empty(), "one row has nothing to take turns with");
        ran.rounds()
    };
    assert_eq!(rounds(|_, _| 10_000.0), 5);
    assert!(rounds(|_, job| [8_000.0, 11_500.0][job.slot.round as usize % 2]) > 10);
}

#[test]
fn a_cell_may_have_fewer_rounds_and_its_own_turns_and_a_whole_window_needs_no_confirmation() {
    let cells =
        format!("{CAPACITY}turn_length = '1s'\nrounds_max = 2\n{}", SATURATE.replace("saturate", "closed:8"));
    let ran = Script::steady().run(&plan(&format!("rounds = 3\nmeasure = '1s'\nturns = '100ms'\n{cells}")));
    let last_round = |name| ran.cells().iter().filter(|it| it.place.cell == name).map(|it| it.round).max();
    assert_eq!([last_round("a"), last_round("b")], [Some(2), Some(3)]);
    assert!(ran.cells().iter().all(|cell| !cell.cell.contains("confirm")));
}

#[test]
fn no_rate_exceeds_the_limit_of_the_plan() {
    let mut plan = plan(&format!("rounds = 1\n{CAPACITY}"));
    plan.limit_rates(5_000.0).unwrap();
    let ran = Script::steady().run(&plan);
    assert_eq!(rates(&ran, |_| true), [1_000.0, 2_000.0, 4_000.0, 5_000.0]);
    ran.assert_remark("no overload is measured, because it would exceed --max-rate");
}

#[test]
fn a_saturated_throughput_spares_the_search_its_climb() {
    let ran = Script::steady().run(&plan(&format!("rounds = 1\n{CAPACITY}{SATURATE}")));
    assert_eq!(rates(&ran, |_| true)[0], 8_000.0);
    assert_eq!(found(&ran), [("raft", Some(10_000.0))]);
}

#[test]
fn saturate_searches_in_the_first_round_and_stores_none_of_its_steps() {
    let ran = Script::steady().run(&plan(&format!("rounds = 3\n{SATURATE}")));
    // A queue of 40 ms at 10,000 per second.
    let outstanding: Vec<_> = ran.cells().iter().map(|cell| cell.outstanding).collect();
    assert_eq!(outstanding, [Some(400); 3]);
    let measured_in = |round: &str| ran.script.measured.iter().filter(|it| it.starts_with(round)).count();
    assert_eq!(["1", "2", "3"].map(measured_in), [7, 1, 1]);
}

#[test]
fn a_violation_in_a_step_of_saturate_becomes_the_row() {
    let ran = Script::steady().with(2, Event::Violation).run(&plan(&format!("rounds = 1\n{SATURATE}")));
    assert_eq!(ran.script.measured.len(), 3);
    assert_eq!(ran.cells().iter().map(|cell| cell.verdict).collect::<Vec<_>>(), [Verdict::Violated]);
}
