//! The program from outside: runs, interrupts, and errors for invalid arguments.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use qlab_report::{LatencyKind, Run, Status};
use qlab_transport::Identity;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::predict::{FAST, predict, predict_in};
use crate::{
    End, Ended, RUNS_MAX, cells, entries, list, ms, processes_of, program, qlab, run, run_dir, shell, stored,
    temp_dir, wait_until,
};

/// A program inherits ignored signals, and the tests may run under `nohup` or in the background of a shell.
const DEFAULT_SIGNALS: &str = "--default-signal=HUP,INT,TERM";

/// Starts a command through `env`, with this option about signals.
fn start_under(option: &str, run: &Command) -> Child {
    let mut command = Command::new("env");
    command.arg(option).arg(run.get_program()).args(run.get_args());
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Starts a run of many short rounds. Returns when its first row is written and the replicas of a later round are running.
fn long_run(out: &Path) -> Child {
    let arguments = "run --system raft --durability memory --keys 100 --load open:500 --warmup 100ms --measure 300ms --repeats 100";
    let child = start_under(DEFAULT_SIGNALS, &qlab(arguments, out));
    wait_until("the first row", || rows(out) > 0);
    // One process more than the replicas: the command line of the laboratory also contains the folder.
    wait_until("all replicas of a round", || processes_of(out) > 3);
    child
}

fn rows(out: &Path) -> usize {
    let partial = files(out).into_iter().find(|path| path.ends_with("cells.csv"));
    partial.map_or(0, |path| fs::read_to_string(path).unwrap().lines().count().saturating_sub(1))
}

fn files(dir: &Path) -> Vec<PathBuf> {
    entries(dir).into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[test]
fn a_small_run_is_judged_and_its_folder_is_valid() {
    let out = temp_dir();
    let arguments = "--system raft --system unreplicated --system pbft --load closed:16 --read-fraction 0.5 --keys 100 \
                     --warmup 200ms --measure 500ms";
    let printed = run(arguments, out.path());
    let cells = cells(&printed);
    assert_eq!(cells.len(), 3);
    for cell in cells {
        assert_eq!(cell["verdict"], "linearizable");
        assert!(cell["judged_ops"].as_u64().unwrap() > 200, "{cell}");
        assert!(cell["fsyncs_per_op"].as_f64().unwrap() > 0.0, "{cell}");
    }
    let run_dir = run_dir(&printed);
    assert_eq!(Run::read(run_dir).unwrap().manifest.status, Status::Complete);
    assert_eq!(processes_of(out.path()), 0);
    assert!(
        !files(out.path()).iter().any(|path| path.to_str().unwrap().contains(".work")),
        "a temporary folder was not removed"
    );
}

#[test]
fn a_run_in_another_repository_records_the_commit_of_its_build() {
    let dir = temp_dir();
    let arguments = "run --system unreplicated --keys 10 --warmup 0s --measure 100ms";
    shell(dir.path(), &format!("git init -q; commit; qlab {arguments} --out .")).end().exits(0);
    assert_eq!(Run::read_all(dir.path()).unwrap()[0].manifest.code, laboratory::common::code::code());
}

#[test]
fn faults_strike_and_end_on_time() {
    let flags = "--system raft --load open:100 --faults pause-leader@500ms/1s,partition-follower@2s/1s,kill-leader@4s/500ms";
    let cell = &predict(FAST, flags)[0];
    // No replica is elected before the shortest election timeout has passed.
    assert!(ms(&cell["faults"][2]["unavailable_ns"]) > 100, "{cell}");
    for (fault, due_ms) in [(&cell["faults"][0], 500), (&cell["faults"][1], 2000)] {
        assert!(ms(&fault["at_ns"]) - due_ms < 20 && ms(&fault["until_ns"]) - due_ms - 1000 < 20, "{fault}");
    }
}

#[test]
fn faults_of_real_processes_and_their_effects_are_recorded() {
    let out = temp_dir();
    let arguments = "--load open:500/constant --read-fraction 0.5 --keys 100 --warmup 300ms --measure 4500ms \
                     --durability buffered --faults kill-leader@1s/500ms,pause-follower@2500ms/500ms";
    let printed = run(arguments, out.path());
    let [cell] = cells(&printed) else { panic!("expected one cell: {printed}") };
    assert_eq!((&cell["verdict"], &cell["system"]), (&"linearizable".into(), &"raft".into()));
    assert_eq!(cell["fault_schedule"], "kill-leader@1s/500ms,pause-follower@2500ms/500ms");
    let [killed, paused] = list(&cell["faults"]) else { panic!("expected two faults: {cell}") };
    let ns = |fault: &Value, field: &str| fault[field].as_u64().unwrap_or_else(|| panic!("{field}: {fault}"));
    for (fault, kind, due_ms) in [(killed, "kill-leader", 1000), (paused, "pause-follower", 2500)] {
        assert_eq!(fault["kind"], kind);
        assert!(ms(&fault["at_ns"]) >= due_ms, "{fault}");
        assert!(ns(fault, "until_ns") > ns(fault, "at_ns") && ns(fault, "node") < 3, "{fault}");
    }
    assert!(ns(killed, "unavailable_ns") > 0, "{killed}");
    let run = Run::read(run_dir(&printed)).unwrap();
    assert!(run.manifest.files.contains_key("faults.csv") && run.manifest.files.contains_key("slices.csv"));
    let slices = run.slices().unwrap();
    assert_eq!((slices.len(), slices[0].length_ms), (45, 100));
    let struck = &slices[(ns(killed, "at_ns") / 100_000_000) as usize];
    assert!(slices[5].faults.is_empty() && struck.faults == "kill-leader", "{slices:?}");
    assert_eq!(processes_of(out.path()), 0);
}

#[test]
fn a_live_run_prints_every_second_with_the_load_of_all_generators_and_short_faults() {
    let arguments = "--system raft --live --generators 2 --load open:2000/constant --keys 100 --warmup 300ms --measure 2500ms \
                     --faults pause-follower@1300ms/100ms";
    let errors = predict_in(temp_dir().path(), FAST, arguments).stderr;
    let lines: Vec<&str> = errors.lines().filter(|line| line.contains("/s, p50 ")).collect();
    assert_eq!(lines.len(), 3, "{errors}");
    // One generator alone has 1,000 answers per second.
    let thousands = |line: &&str| line.split_once("k/s")?.0.rsplit(' ').next()?.parse::<f64>().ok();
    assert!(lines.iter().filter_map(thousands).any(|thousands| thousands > 1.5), "{errors}");
    let have_fault = lines.iter().map(|line| line.contains("leads, pause-follower (replica "));
    assert_eq!(have_fault.collect::<Vec<_>>(), [false, true, false], "{errors}");
}

#[test]
fn the_latency_between_sites_follows_from_their_distances() {
    let arguments = "--system raft --sites virginia+ireland+california --client-site tokyo --load open:200/constant \
                     --keys 100 --warmup 500ms --measure 2s --durability memory";
    let cell = expect_fastest(arguments, 244..257);
    assert_eq!((&cell["verdict"], &cell["leader_site"]), (&"linearizable".into(), &"virginia".into()));
    // From tokyo to virginia and back, and from there to california and back.
    assert_eq!(cell["expected_p50_ns"], 245_000_000);
}

/// The row of a run whose shortest response time is in a range. A busy host machine only adds time, so a run above the range is repeated.
/// Predictions check the median.
pub(crate) fn expect_fastest(arguments: &str, range_ms: std::ops::Range<u64>) -> Value {
    let fastest = |_| {
        let out = temp_dir();
        let mut printed = run(arguments, out.path());
        let records =
            qlab_report::format::hlog::read_hlog(stored(&printed, "latency.hlog").as_bytes()).unwrap();
        let responses = records.iter().find(|record| record.kind == LatencyKind::Response).unwrap();
        let fastest_ms = responses.histogram.min() / 1_000_000;
        assert!(fastest_ms >= range_ms.start, "{fastest_ms} ms: {printed}");
        (fastest_ms < range_ms.end).then(|| printed["cells"][0].take())
    };
    (0..RUNS_MAX).find_map(fastest).expect("some answer is in time")
}

#[test]
fn systems_without_a_leader_lose_no_write_when_a_replica_is_killed() {
    let out = temp_dir();
    let arguments = "--system abd --system dynamo --load open:1000/constant --read-fraction 0.5 --keys 100 \
                     --warmup 300ms --measure 2500ms --faults kill-follower@1s/500ms";
    let printed = run(arguments, out.path());
    let cells = cells(&printed);
    for (system, verdict) in [("abd", "linearizable"), ("dynamo", "converged")] {
        let cell = cells.iter().find(|cell| cell["system"] == system).expect(system);
        assert_eq!(cell["verdict"], verdict);
        let fault = &cell["faults"][0];
        assert!(fault["node"] == 2 && fault["until_ns"].as_u64() > fault["at_ns"].as_u64(), "{fault}");
    }
}

#[test]
fn ctrl_c_sigterm_and_sighup_keep_the_measured_rows_and_end_all_processes() {
    [Signal::INT, Signal::TERM, Signal::HUP].into_iter().for_each(expect_measured_rows_after);
}

fn expect_measured_rows_after(wanted: Signal) {
    let out = temp_dir();
    let child = long_run(out.path());
    kill_process(Pid::from_child(&child), wanted).unwrap();
    child.end().exits(1);
    wait_until("the end of all replicas", || processes_of(out.path()) == 0);
    let runs = Run::read_all(out.path()).unwrap();
    assert_eq!(runs.len(), 1);
    assert_eq!(runs[0].manifest.status, Status::Interrupted);
    assert!(!runs[0].cells.is_empty());
    assert_eq!(qlab_report::format::validate::validate(&runs[0].dir), []);
    assert_eq!(remaining_files(out.path()), Vec::<PathBuf>::new());
}

/// All entries of the output folder except finished runs.
fn remaining_files(out: &Path) -> Vec<PathBuf> {
    entries(out).into_iter().filter(|path| !path.ends_with("runs")).collect()
}

/// Starts a run that needs a minute for its first row. Returns when the folder of its replicas exists.
fn starting_run(out: &Path) -> Child {
    let child = start_under(DEFAULT_SIGNALS, &qlab("run --system raft --keys 200000 --warmup 1m", out));
    wait_until("the folder of the replicas", || fs::read_dir(out).is_ok_and(|entries| entries.count() > 0));
    child
}

#[test]
fn ctrl_c_while_replicas_start_or_are_preloaded_leaves_no_files() {
    for processes in [0, 4] {
        let out = temp_dir();
        let child = starting_run(out.path());
        wait_until("the replicas", || processes_of(out.path()) >= processes);
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        child.end().exits(1).says("interrupted: nothing was measured");
        assert_eq!(remaining_files(out.path()), Vec::<PathBuf>::new());
    }
}

#[test]
fn files_of_a_killed_run_are_removed_by_the_next_run() {
    let out = temp_dir();
    let mut killed = starting_run(out.path());
    // The folder exists before it has its marker, and without one it is never removed.
    wait_until("the replicas", || processes_of(out.path()) > 3);
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert_eq!(remaining_files(out.path()).len(), 1);
    // A process that was just being started keeps the folder locked for a moment.
    wait_until("the end of its processes", || processes_of(out.path()) == 0);
    run("--system unreplicated --durability memory --keys 100 --warmup 100ms --measure 200ms", out.path());
    assert_eq!(remaining_files(out.path()), Vec::<PathBuf>::new());
}

#[test]
fn a_run_that_ignores_sighup_continues_after_it() {
    let out = temp_dir();
    let arguments =
        "run --system unreplicated --durability memory --keys 100 --warmup 100ms --measure 300ms --repeats 3";
    let child = start_under("--ignore-signal=HUP", &qlab(arguments, out.path()));
    wait_until("the first row", || rows(out.path()) > 0);
    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    child.end();
    assert_eq!(Run::read_all(out.path()).unwrap()[0].manifest.status, Status::Complete);
}

#[test]
fn large_values_are_verified_after_the_load() {
    let out = temp_dir();
    let arguments = "--system unreplicated --durability memory --value-bytes 65536 --keys 800 --read-fraction 0.5 \
                     --warmup 200ms --measure 500ms";
    assert_eq!(run(arguments, out.path())["cells"][0]["verdict"], "linearizable");
}

#[test]
fn replicas_end_when_the_laboratory_is_killed() {
    let out = temp_dir();
    let mut child = long_run(out.path());
    child.kill().unwrap();
    child.wait().unwrap();
    wait_until("the end of all replicas", || processes_of(out.path()) == 0);
    assert!(Run::read_all(out.path()).unwrap().is_empty(), "an unfinished run is listed as a finished one");
}

#[test]
fn errors_name_the_invalid_argument_and_the_valid_values() {
    let out = temp_dir();
    let plan = out.path().join("p.toml");
    fs::write(&plan, "name = \"p\"\ndescription = \"d\"\n[[cell]]\nname = \"c\"\nsystem = [\"raft\"]\n[cell.raft]\nread = \"lease\"\n").unwrap();
    let path = plan.to_str().unwrap();
    let invalid_arguments = [
        ("run --system raff".to_owned(), &["raff", "unreplicated", "raft"][..]),
        ("run --lod closed:1".to_owned(), &["--lod", "--load"][..]),
        ("run --system raft --system raft".to_owned(), &["--system", "raft is listed twice"][..]),
        (
            "run --value-bytes 131072 --keys 1000000".to_owned(),
            &["131 GB of state", "a store holds at most", "fewer keys or smaller values"][..],
        ),
        ("run --repeats 0".to_owned(), &["--repeats", "0"][..]),
        ("run nonsense".to_owned(), &["nonsense", "quick", "floor"][..]),
        ("run --faults kill@2s".to_owned(), &["\"kill@2s\"", "kill-leader", "slow-disk", "delay"][..]),
        ("run --system dynamo --faults kill-leader@1s".to_owned(), &["leader", "kill-follower"][..]),
        ("run --system pbft --replicas 5".to_owned(), &["5 replicas are not 3f + 1", "4, 7, 10"][..]),
        (
            "run --system jolteon --replicas 3".to_owned(),
            &["3 replicas are not 3f + 1: choose 4, 7, 10, …"][..],
        ),
        ("run --load open:fast".to_owned(), &["open:fast", "per second"][..]),
        (format!("run {path}"), &["p.toml:7", "`read`", "election_timeout_min_ms", "`reads`"][..]),
    ];
    for (arguments, wanted) in invalid_arguments {
        wanted.iter().copied().fold(qlab(&arguments, out.path()).end().exits(2), Ended::says);
    }
}

/// Writes the configuration of a cluster with one replica, which listens on this address.
fn single_replica(dir: &Path, listen: &str) -> PathBuf {
    let identity = Identity::generate().unwrap();
    identity.save(&dir.join("key")).unwrap();
    let config = serde_json::json!({
        "cluster": "c", "node": 0, "system": "raft", "machine": "kv", "identity": dir.join("key"),
        "listen": listen, "replicas": [identity.fingerprint()], "clients": [], "data": dir.join("journal"),
        "durability": "memory", "first_start": true, "seed": 1, "hash_key": 2
    });
    let path = dir.join("replica.json");
    fs::write(&path, config.to_string()).unwrap();
    path
}

#[test]
fn a_replica_continues_when_its_log_cannot_be_written() {
    let dir = temp_dir();
    let full_disk = fs::File::options().write(true).open("/dev/full").unwrap();
    let config = single_replica(dir.path(), "127.0.0.1:0");
    let mut child = program("replica").arg(config).stdin(Stdio::piped()).stderr(full_disk).spawn().unwrap();
    let mut orders = child.stdin.take().unwrap();
    let mut reports = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let address = reports.next().expect("the replica reports its address")["listening"]["address"].clone();
    writeln!(orders, "{}", serde_json::json!({ "start": { "addresses": [address] } })).unwrap();
    assert!(reports.next().expect("the replica reports that it is ready")["ready"].is_object());
    // The election writes a line to the log.
    wait_until("the election", || {
        writeln!(orders, "\"status\"").unwrap();
        reports.next().expect("the replica answers")["status"]["elected"] == 1
    });
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_replica_whose_port_is_in_use_reports_this_and_ends() {
    let dir = temp_dir();
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let path = single_replica(dir.path(), &taken.local_addr().unwrap().to_string());
    program("replica").arg(&path).end().exits(1).prints("is the port in use?");
}

#[test]
fn journals_in_memory_and_the_limits_of_the_host_machine_are_said_and_stored() {
    let out = tempfile::tempdir_in("/dev/shm").unwrap();
    let printed =
        run("--system unreplicated --keys 10 --load open:500 --warmup 100ms --measure 200ms", out.path());
    let run_dir = run_dir(&printed);
    let stored = qlab_report::Run::read(run_dir).unwrap();
    let said = "fdatasync reaches no disk";
    assert!(stored.manifest.remarks.iter().any(|remark| remark.contains(said)), "{:?}", stored.manifest);
    assert!(std::fs::read_to_string(run_dir.join("report.html")).unwrap().contains(said));
    assert!(stored.manifest.machine.limits.receive_buffer_bytes > Some(0));
    assert!(stored.cells[0].interference.dropped_datagrams.is_some());
}

#[test]
fn a_dry_run_refuses_a_program_that_cannot_be_started() {
    let dir = temp_dir();
    let dry_run =
        |program| crate::qlab_in(dir.path(), &format!("run --program {program} --load open:200 --dry-run"));
    std::fs::write(dir.path().join("node.py"), "").unwrap();
    dry_run("./absent.py").exits(1).says("./absent.py does not exist");
    dry_run("./node.py").exits(1).says("./node.py is not executable");
    dry_run("'sh node.py'").exits(0);
}

#[test]
fn a_plan_that_one_system_spoils_says_how_to_leave_it_out() {
    let dir = temp_dir();
    for command in ["run floor --groups 1,4", "run floor --sites virginia+ireland", "predict floor"] {
        let ended = crate::qlab_in(dir.path(), &format!("{command} --dry-run")).exits(2);
        let advice = ended.stderr.lines().find_map(|line| line.strip_prefix("to leave out etcd, pass "));
        crate::qlab_in(dir.path(), &format!("{command} --dry-run {}", advice.unwrap())).exits(0);
    }
}

#[test]
fn the_probes_before_a_run_are_recorded_and_exported() {
    let dir = temp_dir();
    let printed = crate::run("--system unreplicated --keys 10 --warmup 0s --measure 100ms", dir.path());
    let conditions = qlab_report::format::conditions::Conditions::read(crate::run_dir(&printed)).unwrap();
    let probed = &conditions.hosts["localhost"];
    assert!(probed.sync_ns > Some(0) && probed.send_segments > Some(0), "{probed:?}");
    crate::printed_in(dir.path(), &format!("report {} --export paper", crate::run_dir(&printed).display()));
    let exported = std::fs::read_to_string(dir.path().join("paper/conditions.md")).unwrap();
    for words in ["debug, rustc ", "syncs of ", probed.c_library.as_ref().unwrap()] {
        assert!(exported.contains(words), "{exported}");
    }
}
