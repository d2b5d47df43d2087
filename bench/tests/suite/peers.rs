//! Gossip and synchronised clocks of real processes, from the command line to the files.

use qlab_report::{Cell, Run, Verdict};

use crate::predict::{FAST, predict};
use crate::{ClusterDir, run};

/// Runs a plan that must succeed, and returns its rows.
fn rows(plan: &str) -> Vec<Cell> {
    let out = ClusterDir::new();
    run(plan, out.path());
    let mut rows = Run::read_all(out.path()).unwrap().remove(0).cells;
    rows.sort_by(|a, b| a.cell.cmp(&b.cell));
    rows
}

#[test]
fn live_gossip_nodes_learn_every_update_and_detect_killed_nodes() {
    let [row] = &rows("gossip-quick")[..] else { panic!("expected one row") };
    assert_eq!((row.verdict, row.judged_ops, row.unknown), (Verdict::Converged, 40, 0), "{row:?}");
    let gossip = row.gossip.unwrap();
    let [half, all] = [gossip.half_ns, gossip.all_ns].map(|time| time.unwrap().p50);
    assert!(half <= all && all > 0.0, "{row:?}");
    assert!(gossip.probes > 0 && gossip.bytes_per_node > 0.0, "{row:?}");
    // There is no upper bound, because the time depends on the load of the host machine.
    assert!(gossip.detection_ns.is_some_and(|detection| detection.p50 > 0.0), "{row:?}");
}

/// The client's connection to the killed node ends after ten seconds.
#[test]
fn updates_continue_after_the_connection_to_a_killed_node_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let plan = dir.path().join("long.toml");
    let quick = include_str!("../../plans/gossip-quick.toml");
    std::fs::write(&plan, quick.replace("measure = \"2s\"", "measure = \"14s\"")).unwrap();
    assert_eq!(rows(plan.to_str().unwrap())[0].verdict, Verdict::Converged);
}

#[test]
fn clock_errors_stay_within_their_bound_unless_the_only_reference_is_false() {
    let [control, correct] = &rows("clock-quick")[..] else { panic!("expected two rows") };
    let clock = correct.clock.unwrap();
    assert_eq!((correct.verdict, clock.outside, clock.steps), (Verdict::Sound, 0, 0), "{correct:?}");
    assert!(clock.claims() > 20 && clock.out_voted_max == 1, "{correct:?}");
    assert!(clock.error_ns.p50 <= clock.bound_ns.p50, "{correct:?}");
    assert_eq!(
        (control.verdict, control.expected),
        (Verdict::Violated, Some(Verdict::Violated)),
        "{control:?}"
    );
    assert_eq!(control.clock.unwrap().outside, control.clock.unwrap().claims());
}

#[test]
fn a_false_reference_in_the_minority_does_not_widen_the_bound() {
    let rows = predict(FAST, "clock-quick");
    let correct = rows.iter().find(|row| row["verdict"] == "sound").unwrap();
    assert!(correct["clock"]["bound_ns"]["max"].as_u64().unwrap() < 40_000_000, "{correct}");
}
