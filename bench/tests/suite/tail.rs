//! The explanation of a tail, with causes that the test injects.

use std::fs;

use qlab_report::Run;
use qlab_report::format::course::MarkKind;
use qlab_report::format::tail::Cause;
use tempfile::TempDir;

use crate::predict::{FAST, predict_in};
use crate::{run_dir, run_until, temp_dir};

/// Predicts Raft with a fault. Checks that the stages add up to the median and to the mean of the slowest requests.
fn explained(arguments: &str, dir: &TempDir) -> Run {
    let load = "--load open:1000 --keys 100 --warmup 200ms --measure 1500ms";
    let printed = predict_in(dir.path(), FAST, &format!("--system raft {load} {arguments}")).exits(0).json();
    let run = Run::read(run_dir(&printed)).unwrap();
    let (cell, tail) = (&run.cells[0], run.cells[0].tail.unwrap());
    for (stages, whole_ns) in
        [(tail.median_ns, cell.response_ns.p50.unwrap()), (tail.slowest_ns, tail.slowest_mean_ns)]
    {
        let sum_ns: u64 = stages.lengths().iter().sum();
        assert!(sum_ns.abs_diff(whole_ns) <= whole_ns / 10, "{tail:?}, p50 {:?}", cell.response_ns.p50);
    }
    run
}

#[test]
fn a_slow_disk_is_named_and_its_syncs_are_marked() {
    let dir = temp_dir();
    let run = explained("--option raft.leader_write=first --faults slow-disk@500ms/500ms", &dir);
    assert_eq!(run.cells[0].tail.unwrap().shares.ranked()[0].0, Cause::Disk, "{:?}", run.cells[0].tail);
    let course = &run.courses().unwrap()[0];
    let slow = course.marks.iter().filter(|mark| mark.kind == MarkKind::Sync && mark.length_us >= 50_000);
    assert!(slow.count() >= 5, "{course:?}");
    assert!(course.replicas.iter().any(|replica| replica.sync_max_ns >= Some(50_000_000)), "{course:?}");
    let page = fs::read_to_string(run.dir.join("report.html")).unwrap();
    assert!(page.contains("Where the time went") && page.contains("The slowest request over time"));
}

#[test]
fn a_delayed_link_shows_in_the_stages_of_the_network_and_the_quorum() {
    let dir = temp_dir();
    let run = explained("--durability memory --faults delay@500ms/1s", &dir);
    assert_eq!(run.cells[0].tail.unwrap().shares.ranked()[0].0, Cause::Network, "{:?}", run.cells[0].tail);
    let median_ns = run.cells[0].tail.unwrap().median_ns;
    assert!(median_ns.network >= 10_000_000 && median_ns.quorum >= 15_000_000, "{median_ns:?}");
}

#[test]
fn real_replicas_report_their_stages_and_their_slow_syncs() {
    let dir = temp_dir();
    let flags = "--load open:500 --keys 100 --warmup 0s --measure 2s --faults slow-disk@500ms/1400ms";
    let printed = run_until(flags, dir.path(), |cell| cell["tail"].is_object());
    let course = &Run::read(run_dir(&printed)).unwrap().courses().unwrap()[0];
    assert!(
        course.marks.iter().any(|mark| mark.kind == MarkKind::Sync && mark.length_us >= 50_000),
        "{course:?}"
    );
}
