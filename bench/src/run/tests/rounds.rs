//! Rounds and their order.

use std::collections::BTreeSet;

use super::script::{Event, Script, plan};

const TWO_SYSTEMS: &str = "[[cell]]\nname = 'a'\nsystem = ['raft', 'abd']\nload = 'closed:64'\n";

#[test]
fn each_round_measures_every_point_once_in_an_order_of_its_own() {
    let ran = Script::steady().run(&plan(&format!("rounds = 8\n{TWO_SYSTEMS}")));
    assert_eq!(ran.rounds(), 8);
    let mut first_systems = BTreeSet::new();
    for (round, cells) in (1..).zip(ran.cells().chunks(2)) {
        assert_eq!([cells[0].round, cells[1].round], [round; 2]);
        assert_ne!(cells[0].system, cells[1].system);
        first_systems.insert(&cells[0].system);
    }
    assert_eq!(first_systems.len(), 2);
    assert_eq!(ran.stored.manifest.design.order, ran.script.measured);
}

#[test]
fn no_round_begins_that_would_exceed_the_time_limit() {
    for (max_time, rounds) in [("1s", 1), ("29s", 2), ("30s", 3)] {
        let text = format!("rounds = 9\nmeasure = '5s'\nmax_time = '{max_time}'\n{TWO_SYSTEMS}");
        let ran = Script::steady().run(&plan(&text));
        assert_eq!(ran.rounds(), rounds);
        ran.assert_remark(&format!("--max-time is over after round {rounds} of 9"));
    }
}

#[test]
fn a_load_in_percent_follows_the_slowest_system_of_the_same_round() {
    let relative = "[[cell]]\nname = 'b'\nsystem = 'abd'\nload = 'open:50%'\npercent_of = 'a'";
    let script = Script::new(|_, job| match job.point.system.name() {
        "raft" => 1_000.0 * f64::from(job.slot.round),
        _ => 30_000.0,
    });
    let ran = script.run(&plan(&format!("rounds = 2\n{TWO_SYSTEMS}{relative}")));
    let rates: Vec<_> = ran.cells().iter().filter_map(|cell| cell.offered_per_s).collect();
    assert_eq!(rates, [500.0, 1_000.0]);
}

#[test]
fn a_load_in_percent_can_follow_each_systems_own_throughput() {
    let relative = "[[cell]]\nname = 'b'\nsystem = ['raft', 'abd']\nload = 'open:50%'\npercent_of_own = 'a'";
    let script = Script::new(|_, job| if job.point.system.name() == "raft" { 1_000.0 } else { 30_000.0 });
    let ran = script.run(&plan(&format!("rounds = 1\nshuffle = false\n{TWO_SYSTEMS}{relative}")));
    let rates: Vec<_> = ran.cells().iter().filter_map(|cell| cell.offered_per_s).collect();
    assert_eq!(rates, [500.0, 15_000.0]);
}

#[test]
fn a_system_that_cannot_be_measured_misses_its_objectives() {
    let mut script = Script::steady();
    script.missing = Some("abd");
    let ran = script.run(&plan(&format!("rounds = 1\n{TWO_SYSTEMS}slo = 'throughput=1k'")));
    assert_eq!(ran.script.measured, ["1 raft a"]);
    assert_eq!(ran.summary().misses, ["1 abd a: it was not measured"]);
    ran.assert_remark("abd is not installed");
}

#[test]
fn open_loops_take_turns_before_closed_ones_and_faults_take_none() {
    let others = "[[cell]]\nname = 'b'\nsystem = 'raft'\nfaults = 'pause:0@1s'\n\
                  [[cell]]\nname = 'c'\nsystem = ['raft', 'abd']\nload = 'open:1k'";
    let text = format!("rounds = 1\nshuffle = false\nturns = '200ms'\n{TWO_SYSTEMS}{others}");
    let ran = Script::steady().run(&plan(&text));
    assert_eq!(ran.script.interleaved, [["1 raft c", "1 abd c"], ["1 raft a", "1 abd a"]]);
    assert_eq!(ran.script.measured[4..], ["1 raft b"]);
    let cycles = ran.cells().iter().flat_map(|cell| &cell.turns).map(|turn| turn.cycle);
    assert_eq!(cycles.collect::<Vec<_>>(), [1, 1, 2, 2]);
}

#[test]
fn a_cell_with_its_own_window_has_its_own_turns() {
    let long = "[[cell]]\nname = 'b'\nsystem = ['raft', 'abd']\nmeasure_length = '9s'\nwarmup_length = '3s'";
    let text = format!(
        "rounds = 1\nshuffle = false\nturns = '200ms'\nwarmup = '1s'\nmeasure = '2s'\n{TWO_SYSTEMS}{long}"
    );
    let ran = Script::steady().run(&plan(&text));
    assert_eq!(ran.script.interleaved, [["1 raft a", "1 abd a"], ["1 raft b", "1 abd b"]]);
    let times = Vec::from_iter(ran.cells().iter().map(|cell| (cell.warmup_ms, cell.measure_ms)));
    assert_eq!(times, [(1_000, 2_000), (1_000, 2_000), (3_000, 9_000), (3_000, 9_000)]);
}

#[test]
fn a_disturbed_step_is_taken_back_whole_and_measured_again() {
    let plan = plan(&format!("rounds = 2\nturns = '200ms'\n{TWO_SYSTEMS}"));
    let ran = Script::steady().with(3, Event::Trouble).run(&plan);
    assert_eq!(ran.rows(), Script::steady().run(&plan).rows());
    assert_eq!(ran.script.measured[2..4], ran.script.measured[4..]);
    ran.assert_remark("measurement 3 is repeated: the connection has stalled");
}

#[test]
fn the_misses_of_a_disturbed_row_go_with_it() {
    let plan = plan(&format!("rounds = 1\n{TWO_SYSTEMS}slo = 'throughput=20k'"));
    for disturbed in 0..2 {
        let ran = Script::steady().with(disturbed, Event::Trouble).run(&plan);
        let misses = &ran.summary().misses;
        assert!(misses.len() == 1 && misses[0].starts_with("1 raft a"), "{misses:?}");
    }
}

#[test]
fn an_open_loop_waits_for_a_rest_and_in_a_search_only_a_confirmation_does() {
    let cells = "[[cell]]\nname = 'b'\nsystem = 'raft'\nload = 'open:1k'\n\
                 [[cell]]\nname = 'c'\nsystem = 'raft'\nload = 'capacity:p99=50ms'";
    let text = format!("rounds = 1\nshuffle = false\nconfirm = '30s'\n{TWO_SYSTEMS}{cells}");
    let script = Script::steady().run(&plan(&text)).script;
    let rested: Vec<_> = script.rests.iter().map(|next| &script.measured[*next]).collect();
    assert!(rested.len() == 2 && rested[0] == "1 raft b" && rested[1].contains("confirm"), "{rested:?}");
}

#[test]
fn a_violation_is_never_taken_back() {
    let script = Script::steady().with(0, Event::Trouble).with(0, Event::Violation);
    let ran = script.run(&plan(&format!("rounds = 1\n{TWO_SYSTEMS}")));
    assert_eq!(ran.script.measured.len(), 2);
    assert_eq!(ran.cells()[0].verdict, qlab_report::Verdict::Violated);
    ran.assert_remark("measurement 1 was disturbed");
}

#[test]
fn the_fourth_disturbance_of_a_step_ends_the_run_and_keeps_the_earlier_rows() {
    let mut script = Script::steady();
    for measurement in 1..=4 {
        script = script.with(measurement, Event::Trouble);
    }
    let ran = script.run(&plan(&format!("rounds = 1\n{TWO_SYSTEMS}")));
    assert_eq!((ran.script.measured.len(), ran.cells().len()), (5, 1));
    let error = ran.outcome.unwrap_err().to_string();
    assert!(error.contains("has stalled") && error.contains("qlab run --resume"), "{error}");
}
