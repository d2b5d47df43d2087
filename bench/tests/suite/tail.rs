//! The explanation of a tail, with causes that the test injects.

use std::fs;
use std::path::Path;

use qlab_report::Run;
use qlab_report::tail::{Cause, MarkKind};

use crate::{ClusterDir, run};

/// Measures Raft with a fault. Checks that the stages add up to the median and to the mean of the slowest requests.
fn explained(arguments: &str, dir: &ClusterDir) -> Run {
    // With the default timeouts, a stall of the machine starts an election, which then is the cause.
    let timeouts = "--option raft.election_timeout_min_ms=2000 --option raft.election_timeout_max_ms=2500";
    let load = "--load open:2000 --keys 100 --warmup 200ms --measure 1500ms";
    let printed = run(&format!("{load} {timeouts} {arguments}"), dir.path());
    let run = Run::read(Path::new(printed["run_dir"].as_str().unwrap())).unwrap();
    let (cell, tail) = (&run.cells[0], run.cells[0].tail.unwrap());
    for (stages, whole_ns) in
        [(tail.median_ns, cell.response_ns.p50.unwrap()), (tail.slowest_ns, tail.slowest_mean_ns)]
    {
        let sum_ns: u64 = stages.lengths().iter().sum();
        assert!(sum_ns.abs_diff(whole_ns) <= whole_ns / 10, "{tail:?}, p50 {:?}", cell.response_ns.p50);
    }
    run
}

/// Other tests keep the processors busy, and may add the largest share. Of the rest, the injected cause has most.
fn cause_besides_processor(run: &Run) -> Cause {
    let ranked = run.cells[0].tail.unwrap().shares.ranked();
    ranked.into_iter().map(|(cause, _)| cause).find(|cause| *cause != Cause::Processor).unwrap()
}

#[test]
fn a_slow_disk_is_named_and_its_syncs_are_marked() {
    let dir = ClusterDir::new();
    let run = explained("--option raft.leader_write=first --faults slow-disk@500ms/500ms", &dir);
    assert_eq!(cause_besides_processor(&run), Cause::Disk, "{:?}", run.cells[0].tail);
    let course = &run.courses().unwrap()[0];
    let slow = course.marks.iter().filter(|mark| mark.kind == MarkKind::Sync && mark.length_us >= 50_000);
    assert!(slow.count() >= 5, "{course:?}");
    assert!(course.replicas.iter().any(|replica| replica.sync_max_ns >= Some(50_000_000)), "{course:?}");
    let page = fs::read_to_string(run.dir.join("report.html")).unwrap();
    assert!(page.contains("Where the time went") && page.contains("The slowest request over time"));
}

#[test]
fn a_delayed_link_shows_in_the_stages_of_the_network_and_the_quorum() {
    let dir = ClusterDir::new();
    let run = explained("--durability memory --faults delay@500ms/1s", &dir);
    assert_eq!(cause_besides_processor(&run), Cause::Network, "{:?}", run.cells[0].tail);
    let median_ns = run.cells[0].tail.unwrap().median_ns;
    assert!(median_ns.network >= 10_000_000 && median_ns.quorum >= 15_000_000, "{median_ns:?}");
}
