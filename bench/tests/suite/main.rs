//! The program from outside, and real replicas under load.
//!
//! The host machine may stand still at any moment. So real processes give verdicts and lower bounds of times. Upper bounds, and counts
//! within a time, come from [predictions](predict).

mod ab;
mod answers;
mod book;
mod builds;
mod check;
mod connections;
mod disks;
mod documents;
mod ended;
mod eventual;
mod failover;
mod faults;
mod groups;
mod guard;
mod headline;
mod hosts;
mod journal;
mod laws;
mod limits;
mod locks;
mod netns;
mod page;
mod pauses;
mod peers;
mod predict;
mod products;
mod profile;
mod programs;
mod reference;
mod releases;
mod reproduce;
mod resume;
mod revisions;
mod rotation;
mod run;
mod running;
mod schedules;
mod service;
mod sessions;
mod sim;
mod sites;
mod stack;
mod stalls;
mod stored;
mod stored_sessions;
mod sweeps;
mod tables;
mod tail;
mod texts;
mod tidy;
mod turns;
mod typed;
mod work;
mod workloads;
mod wrong_programs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use laboratory::cluster::fleet::FleetSpec;
use qlab_machines::MachineKind;
use qlab_report::Cell;
use qlab_report::format::validate::validate;
use serde_json::Value;
use tempfile::TempDir;

use self::ended::{End, Ended};
// The example of the last release refers to `crate::chain`.
use self::releases::example::chain;

/// How often [`run_until`] tries.
const RUNS_MAX: usize = 6;

fn temp_dir() -> TempDir {
    tempfile::tempdir().unwrap()
}

/// A cluster of key-value stores in this folder, with default options.
fn cluster(system: &str, replicas: u16, dir: &TempDir) -> FleetSpec {
    FleetSpec {
        program: env!("CARGO_BIN_EXE_qlab").into(),
        dir: dir.path().join("fleet"),
        hosts: Vec::new(),
        system: system.into(),
        options: toml::Table::new(),
        machine: MachineKind::Kv,
        replicas,
        groups: 1,
        spreads_leaders: false,
        durability: "memory".into(),
        disks: Vec::new(),
        seed: 11,
        spares: 0,
        loses_unsynced: false,
        emulated_link: false,
        placement: None,
        byzantine: false,
        spin_us: 0,
        sizing: qlab_host::config::Sizing::default(),
        oscillators: Vec::new(),
    }
}

/// The program, without a password. Its arguments are split as a shell splits them.
fn program(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_qlab"));
    command.args(shlex::split(arguments).unwrap()).env_remove("QLAB_PASSWORD");
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The program with a folder for results.
fn qlab(arguments: &str, out: &Path) -> Command {
    program(&format!("{arguments} --out '{}'", out.display()))
}

/// Executes the program in a folder.
fn qlab_in(dir: &Path, arguments: &str) -> Ended {
    program(arguments).current_dir(dir).env("HOME", dir.join("home")).end()
}

/// What the program prints in a folder, where it must succeed.
#[track_caller]
fn printed_in(dir: &Path, arguments: &str) -> String {
    qlab_in(dir, arguments).exits(0).stdout
}

/// A script that ends at its first failure. It has the commands `qlab` and `commit`, and git has no settings of the user.
fn shell(dir: &Path, script: &str) -> Command {
    let functions = r#"qlab() { "$0" "$@"; }
        git() { command git -c user.name=test -c user.email=test@example.org "$@"; }
        commit() { git add -A "$@"; git commit -q --allow-empty -m run; }"#;
    let mut command = Command::new("bash");
    command.args(["-ec", &format!("{functions}\n{script}"), env!("CARGO_BIN_EXE_qlab")]);
    command.current_dir(dir).env("GIT_CONFIG_GLOBAL", "/dev/null");
    command
}

/// A copy of a folder, in which a test may write.
fn copy_of(folder: &Path) -> TempDir {
    let dir = temp_dir();
    Command::new("cp").arg("-R").arg(folder.join(".")).arg(dir.path()).end().exits(0);
    dir
}

/// The entries of a folder in order; none if it does not exist.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path()));
    paths.sort();
    paths
}

/// A path in the repository.
fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// What the program printed.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

/// Executes a run that must succeed. Returns what it prints with `--json`, after a check of its folder.
fn run(arguments: &str, out: &Path) -> Value {
    run_until(arguments, out, |_| true)
}

/// The same for a case that a stall can prevent. The run is repeated until all faults have struck, and each row has answers and the case.
/// A violation or an error fails at once.
fn run_until(arguments: &str, out: &Path, has_case: impl Fn(&Value) -> bool) -> Value {
    let once = if arguments.contains("--repeats") { "" } else { "--repeats 1" };
    let is_tested = |cell: &Value| {
        let has_struck = list(&cell["faults"]).iter().all(|fault| fault["at_ns"].is_u64());
        has_struck && cell["throughput_per_s"] != 0.0 && has_case(cell)
    };
    for _ in 0..RUNS_MAX {
        let ended = qlab(&format!("run {arguments} {once} --json"), out).end();
        if !matches!(ended.code, Some(0 | 3)) || cells(&ended.json()).iter().all(is_tested) {
            let printed = ended.exits(0).json();
            assert_eq!(validate(run_dir(&printed)), []);
            return printed;
        }
        eprintln!("repeated: {ended}");
    }
    panic!("none of {RUNS_MAX} runs had its case");
}

/// The first row of a run that must succeed.
fn row(arguments: &str) -> Value {
    run(arguments, temp_dir().path())["cells"][0].take()
}

fn list(array: &Value) -> &[Value] {
    array.as_array().unwrap()
}

fn cells(printed: &Value) -> &[Value] {
    list(&printed["cells"])
}

/// The rows, by their cells and systems.
fn sorted<const N: usize>(cells: &[Value]) -> [Cell; N] {
    let mut cells: Vec<Cell> = serde_json::from_value(cells.into()).unwrap();
    cells.sort_by_key(|it| (it.cell.clone(), it.system.clone()));
    cells.try_into().unwrap()
}

fn ms(ns: &Value) -> u64 {
    ns.as_u64().unwrap() / 1_000_000
}

fn run_dir(printed: &Value) -> &Path {
    Path::new(printed["run_dir"].as_str().expect("the run has a folder"))
}

/// A file in the folder of a run, by what the run has printed with `--json`.
fn stored(printed: &Value, file: &str) -> String {
    fs::read_to_string(run_dir(printed).join(file)).unwrap()
}

/// The folders in `/proc` of all processes whose command line names a path under `dir`.
fn processes(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let needle = dir.to_str().unwrap().as_bytes();
    let names = move |process: &PathBuf| {
        let line = fs::read(process.join("cmdline")).unwrap_or_default();
        line.windows(needle.len()).any(|window| window == needle)
    };
    fs::read_dir("/proc").unwrap().flatten().map(|process| process.path()).filter(names)
}

/// Number of processes whose command line names a path under `dir`.
fn processes_of(dir: &Path) -> usize {
    processes(dir).count()
}

fn is_replica(process: &Path) -> bool {
    fs::read_to_string(process.join("cmdline")).unwrap_or_default().contains("\0replica\0")
}

/// Waits for a replica under `dir`, and returns its folder in `/proc`. A count of processes would also take the shells of a launcher.
fn await_replica(dir: &Path) -> PathBuf {
    let mut replica = None;
    wait_until("a replica", || {
        replica = processes(dir).find(|it| is_replica(it));
        replica.is_some()
    });
    replica.unwrap()
}

/// Gives up after two minutes, only so that a defect does not hang the tests.
fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    for _ in 0..2400 {
        if done() {
            return;
        }
        std::thread::park_timeout(Duration::from_millis(50));
    }
    panic!("timed out waiting for {what}");
}
