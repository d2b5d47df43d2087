//! Emulated disks under real processes.

use std::fs;
use std::path::PathBuf;

use rustix::process::{Pid, Signal, kill_process};

use crate::hosts::{LOGIN, hosts};
use crate::{End, await_replica, cells, ms, printed_in, qlab, qlab_in, run, run_dir, sorted, temp_dir};

const LOAD: &str = "--load open:300 --keys 40 --connections 2 --warmup 0s";

#[test]
fn each_write_waits_for_the_disk_of_its_row_here_and_on_other_host_machines() {
    let dir = temp_dir();
    for hosts in [String::new(), format!("--hosts {}", hosts(dir.path(), LOGIN))] {
        let printed = run(
            &format!("--system raft --disk 20ms,60ms {LOAD} --measure 500ms {hosts}"),
            &dir.path().join("out"),
        );
        for (row, sync_ms) in sorted::<2>(cells(&printed)).iter().zip([20, 60]) {
            assert_eq!(row.switches["disk"], format!("{sync_ms}ms"));
            assert!(row.write_ns.p50 >= Some(sync_ms * 1_000_000), "{row:?}");
        }
        let report = printed_in(dir.path(), &format!("report '{}'", run_dir(&printed).display()));
        assert!(report.contains("emulated"), "{report}");
    }
}

#[test]
fn a_cluster_file_beside_a_plan_limits_the_bandwidth_and_a_prediction_has_the_same_disk() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("plans")).unwrap();
    fs::write(dir.path().join("plans/slow.toml"), "sync = '1ms'\ndisk_bandwidth = '1 MB/s'").unwrap();
    let cell =
        "system = 'unreplicated'\ndisk = 'slow.toml'\nload = 'closed:1'\nkeys = 1\nvalue_bytes = 30000";
    let plan =
        format!("name = 'p'\nwarmup = '0s'\nmeasure = '1s'\nrounds = 1\n[[cell]]\nname = 'it'\n{cell}");
    fs::write(dir.path().join("plans/p.toml"), plan).unwrap();
    for verb in ["run", "predict --cluster reference"] {
        let row = qlab_in(dir.path(), &format!("{verb} plans/p.toml --json")).exits(0).row();
        assert!(
            ms(&row["response_ns"]["max"]) >= 30 && row["throughput_per_s"].as_f64() < Some(35.0),
            "{verb}: {row}"
        );
    }
}

#[test]
fn it_keeps_what_was_synced_and_a_power_failure_takes_the_rest() {
    let verdicts = |flags: &str, code| {
        let flags =
            format!("run --system raft,abd --disk 1ms {LOAD} --measure 1400ms --repeats 1 {flags} --json");
        let printed = qlab_in(temp_dir().path(), &flags).exits(code).json();
        Vec::from_iter(cells(&printed).iter().map(|row| row["verdict"].as_str().unwrap().to_owned()))
    };
    assert_eq!(verdicts("--faults power-loss@500ms/50ms", 0), ["linearizable"; 2]);
    assert_eq!(verdicts("--faults kill-all@500ms/50ms --durability buffered", 0), ["linearizable"; 2]);
    assert_eq!(verdicts("--faults power-loss@500ms/50ms --durability buffered", 1), ["VIOLATED"; 2]);
}

#[test]
fn its_contents_are_in_memory_and_only_for_a_restart_and_end_with_the_run() {
    for faults in ["", "--faults kill-all@9m/1s"] {
        let out = temp_dir();
        let flags = format!("run --system unreplicated --disk 1ms {LOAD} --measure 10m --live {faults}");
        let mut child = qlab(&flags, out.path()).spawn().unwrap();
        let replica = await_replica(out.path());
        let lines = std::io::BufRead::lines(std::io::BufReader::new(child.stderr.as_mut().unwrap()));
        lines.map(Result::unwrap).find(|line| line.contains("/s, p50")).unwrap();
        let files =
            fs::read_dir(replica.join("fd")).unwrap().flatten().flat_map(|it| fs::read_link(it.path()));
        let journals: Vec<PathBuf> =
            files.filter(|path| path.to_string_lossy().contains("journal-")).collect();
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        child.end().fails();
        assert_eq!(journals.is_empty(), faults.is_empty());
        assert!(journals.iter().all(|path| path.starts_with("/dev/shm") && !path.exists()), "{journals:?}");
    }
}

#[test]
fn a_disk_that_is_not_known_or_would_differ_between_versions_is_refused_before_anything_runs() {
    qlab_in(temp_dir().path(), "run --disk ssd --dry-run").exits(2).says("choose a time such as 1ms");
    let again = format!("ab {} --dry-run -- --disk here", env!("CARGO_BIN_EXE_qlab"));
    qlab_in(temp_dir().path(), &again).fails().says("would be calibrated again");
}
