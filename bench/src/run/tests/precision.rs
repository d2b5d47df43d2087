//! `--precision`.

use serde_json::{Value, json};

use super::script::{Ran, Script, plan};
use crate::plan::Plan;
use crate::run::job::Job;

/// Each round takes 2 s.
pub(super) fn precise(header: &str) -> Plan {
    let cell = "[[cell]]\nname = 'a'\nsystem = ['unreplicated', 'raft']\nload = 'closed:64'";
    plan(&format!("precision = '5%'\nmeasure = '1s'\n{header}\n{cell}"))
}

/// Raft is a tenth faster in even rounds than in odd ones.
pub(super) fn noisy(_: &Plan, job: &Job) -> f64 {
    match job.point.system.name() {
        "raft" => 10_000.0 + 1_000.0 * f64::from(1 - job.slot.round % 2),
        _ => 30_000.0,
    }
}

fn reported(ran: &Ran) -> Value {
    json!(ran.summary().precision)
}

#[test]
fn equal_ratios_end_the_run_after_five_rounds_or_the_planned_ones() {
    for (planned, rounds) in [(2, 5), (7, 7)] {
        let ran = Script::steady().run(&precise(&format!("rounds = {planned}")));
        assert_eq!(ran.rounds(), rounds);
        assert_eq!(reported(&ran)["is_met"], true);
        ran.assert_remark(&format!("the precision is reached after round {rounds}"));
    }
}

/// The logarithms of the ratios are 0.095 apart. By Student's t, the interval reaches 5.6 % after six rounds,
/// and 4.8 % after seven.
#[test]
fn noisy_ratios_get_rounds_until_the_interval_has_been_narrow_for_two_more() {
    let ran = Script::new(noisy).run(&precise("rounds = 2"));
    assert_eq!(ran.rounds(), 9);
    let reached = reported(&ran)["reached"].as_f64().unwrap();
    assert!((0.039..0.040).contains(&reached), "{reached}");
}

#[test]
fn a_machine_whose_speed_changes_for_all_systems_needs_no_further_round() {
    let script = Script::new(|_, job| {
        let speed = if job.slot.round % 2 == 0 { 2.0 } else { 1.0 };
        speed * if job.point.system.name() == "raft" { 10_000.0 } else { 30_000.0 }
    });
    assert_eq!(script.run(&precise("rounds = 2")).rounds(), 5);
}

#[test]
fn saturate_searches_again_in_each_round() {
    let cell = "[[cell]]\nname = 'a'\nsystem = ['unreplicated', 'raft']\nload = 'saturate'";
    let script = Script::new(|_, job| 10_000.0 * f64::from(job.slot.round));
    let ran = script.run(&plan(&format!("precision = '5%'\nturns = 'off'\nrounds = 2\n{cell}")));
    let of_raft = ran.cells().iter().filter(|cell| cell.system == "raft");
    let outstanding: Vec<_> = of_raft.filter_map(|cell| cell.outstanding).collect();
    assert!(outstanding.len() == 5 && outstanding.is_sorted_by(|a, b| a < b), "{outstanding:?}");
}

#[test]
fn the_time_limit_ends_a_run_without_its_precision() {
    let ran = Script::new(noisy).run(&precise("rounds = 2\nmax_time = '16s'"));
    assert_eq!(ran.rounds(), 8);
    assert_eq!(reported(&ran)["is_met"], false);
    ran.assert_remark("--max-time is over after round 8, before a precision of 5.0 % was certain");
}
