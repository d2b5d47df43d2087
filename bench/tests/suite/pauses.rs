//! Pauses that are injected into all processes of a run, and stalls that are injected into one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use laboratory::common::clock::{Stopwatch, wait};
use qlab_report::analysis::quantity::Quantity;
use qlab_report::format::tail::Cause;
use qlab_report::format::validate::validate;
use qlab_report::{Cell, Run};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::hosts::{LOGIN, hosts};
use crate::{End, RUNS_MAX, await_replica, printed_in, processes, qlab, run_dir, temp_dir};

const LOAD: &str = "--system unreplicated --durability memory --load open:1k --keys 10 --warmup 200ms --measure 2s --repeats 1";
const STOP: Duration = Duration::from_millis(50);

/// Stops the processes that `victims` finds for a third of the time. Returns the row, and the share of the time for which they were stopped.
fn disturbed(dir: &Path, flags: &str, victims: impl Fn() -> Vec<PathBuf>) -> (Cell, PathBuf, f64) {
    let mut child = qlab(&format!("run {LOAD} {flags} --json"), &dir.join("out")).spawn().unwrap();
    await_replica(dir);
    let id = |process: &PathBuf| Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?);
    let ids = Vec::from_iter(victims().iter().filter_map(id));
    // A handle reaches no other process once its own has ended.
    let handles = Vec::from_iter(ids.iter().flat_map(|id| pidfd_open(*id, PidfdFlags::empty())));
    let signal = |signal| handles.iter().for_each(|it| _ = pidfd_send_signal(it, signal));
    let (whole, mut stopped) = (Stopwatch::start(), Duration::ZERO);
    while child.try_wait().unwrap().is_none() && processes(dir).any(|it| crate::is_replica(&it)) {
        signal(Signal::STOP);
        let stop = Stopwatch::start();
        wait(STOP);
        stopped += stop.elapsed();
        signal(Signal::CONT);
        wait(2 * STOP);
    }
    let share = stopped.div_duration_f64(whole.elapsed());
    let printed = child.end().exits(0).json();
    assert_eq!(validate(run_dir(&printed)), []);
    (Run::read(run_dir(&printed)).unwrap().cells.remove(0), run_dir(&printed).to_owned(), share)
}

/// Other tests can starve a run so much that the pauses are not what sets its tail. Such a run is repeated.
fn assert_paused(flags: impl Fn(&Path) -> String, victims: impl Fn(&Path) -> Vec<PathBuf>) -> String {
    for _ in 0..RUNS_MAX {
        let dir = temp_dir();
        let (row, run_dir, injected) = disturbed(dir.path(), &flags(dir.path()), || victims(dir.path()));
        let is_measured = (row.pauses.paused_share.unwrap() / injected - 1.0).abs() <= 0.2;
        if is_measured && Quantity::P99.is_paused(&row) && row.tail_cause == Some(Cause::Pause) {
            assert!(
                row.pauses.longest_pause_ns >= Some(40_000_000) && row.response_ns.p99 >= Some(40_000_000),
                "{row:?}"
            );
            return printed_in(dir.path(), &format!("report '{}'", run_dir.display()));
        }
        eprintln!("repeated: {injected} injected, {row:?}");
    }
    panic!("none of {RUNS_MAX} runs has found the pauses");
}

#[test]
fn pauses_of_all_processes_are_measured_and_mark_the_p99() {
    let report = assert_paused(|_| String::new(), |dir| processes(dir).collect());
    assert!(report.contains("(paused)") && report.contains("the machine stood still"), "{report}");
}

#[test]
fn pauses_are_measured_in_turns() {
    assert_paused(|_| "--turns 400ms".to_owned(), |dir| processes(dir).collect());
}

#[test]
fn another_host_machine_measures_its_own_pauses() {
    assert_paused(
        |dir| format!("--hosts {}", hosts(dir, LOGIN)),
        |dir| processes(&dir.join("data-1")).collect(),
    );
}

#[test]
fn a_stall_of_a_replica_is_charged_to_its_system() {
    let is_charged = |_| {
        let dir = temp_dir();
        let (row, ..) = disturbed(dir.path(), "", || vec![await_replica(dir.path())]);
        assert!(row.response_ns.p99 >= Some(40_000_000), "{row:?}");
        !Quantity::P99.is_paused(&row) && row.tail_cause != Some(Cause::Pause)
    };
    // The host machine may really pause.
    assert!((0..RUNS_MAX).any(is_charged));
}
