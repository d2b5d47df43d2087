//! The program from outside, and real replicas under load.

mod ab;
mod answers;
mod book;
mod check;
mod connections;
mod documents;
mod eventual;
mod failover;
mod faults;
mod guard;
mod hosts;
mod journal;
mod locks;
mod netns;
mod page;
mod peers;
mod predict;
mod products;
mod programs;
mod reference;
mod releases;
mod rotation;
mod run;
mod running;
mod schedules;
mod sessions;
mod sites;
mod stored;
mod stored_sessions;
mod sweeps;
mod tail;
mod tidy;
mod typed;
mod work;
mod workloads;
mod wrong_programs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use laboratory::cluster::fleet::FleetSpec;
use laboratory::common::clock::Stopwatch;
use qlab_machines::MachineKind;
use qlab_report::validate::validate;
use serde_json::Value;
use tempfile::TempDir;

// The example of the last release refers to `crate::chain`.
use self::releases::example::chain;

/// The shares of this machine that no test has taken.
static FREE: Mutex<u32> = Mutex::new(5);
static FREED: Condvar = Condvar::new();
/// Held by the test that is served next, so that those with one share cannot starve one with several.
static NEXT: Mutex<()> = Mutex::new(());

/// A folder for the replicas of a test. At most five tests have one at a time, because replicas compete for processors and the disk.
struct ClusterDir {
    dir: TempDir,
    shares: u32,
}

impl ClusterDir {
    fn new() -> Self {
        Self::with_shares(1)
    }

    /// For a test that must do much work within a limit of time. Only two others have a folder meanwhile.
    fn uncrowded() -> Self {
        Self::with_shares(3)
    }

    fn with_shares(shares: u32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let _next = NEXT.lock().unwrap();
        *FREED.wait_while(FREE.lock().unwrap(), |free| *free < shares).unwrap() -= shares;
        Self { dir, shares }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for ClusterDir {
    fn drop(&mut self) {
        *FREE.lock().unwrap() += self.shares;
        FREED.notify_one();
    }
}

/// A cluster of key-value stores in this folder, with default options.
fn cluster(system: &str, replicas: u16, dir: &ClusterDir) -> FleetSpec {
    FleetSpec {
        program: env!("CARGO_BIN_EXE_qlab").into(),
        dir: dir.path().join("fleet"),
        hosts: Vec::new(),
        system: system.into(),
        options: toml::Table::new(),
        machine: MachineKind::Kv,
        replicas,
        durability: "memory".into(),
        seed: 11,
        spares: 0,
        loses_unsynced: false,
        emulated_link: false,
        placement: None,
        byzantine: false,
        spin_us: 0,
        sizing: qlab_host::internal::Sizing::default(),
        oscillators: Vec::new(),
    }
}

/// The program with these arguments, separated by spaces, and with a folder for results.
fn qlab(arguments: &str, out: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_qlab"));
    command.args(arguments.split_whitespace()).arg("--out").arg(out);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Executes the program in a folder. Its arguments are split as a shell splits them.
fn qlab_in(dir: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_qlab"));
    command
        .args(shlex::split(arguments).unwrap())
        .current_dir(dir)
        .env("HOME", dir.join("home"))
        .output()
        .unwrap()
}

/// What the program prints in a folder, where it must succeed.
fn printed_in(dir: &Path, arguments: &str) -> String {
    let output = qlab_in(dir, arguments);
    assert!(output.status.success(), "qlab {arguments}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout).to_owned()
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
    let once = if arguments.contains("--repeats") { "" } else { "--repeats 1" };
    let output = qlab(&format!("run {arguments} {once} --json"), out).output().unwrap();
    assert!(output.status.success(), "{}: {}", output.status, text(&output.stderr));
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(validate(Path::new(printed["run_dir"].as_str().unwrap())), []);
    printed
}

/// What a command that must fail within 15 seconds prints as its error.
fn refusal(command: &mut Command) -> String {
    let waited = Stopwatch::start();
    let output = command.output().unwrap();
    let error = text(&output.stderr).to_owned();
    assert!(
        !output.status.success() && waited.elapsed() < Duration::from_secs(15),
        "{:?}: {error}",
        waited.elapsed()
    );
    error
}

/// A file in the folder of a run, by what the run has printed with `--json`.
fn stored(printed: &Value, file: &str) -> String {
    fs::read_to_string(Path::new(printed["run_dir"].as_str().unwrap()).join(file)).unwrap()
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

fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    for _ in 0..600 {
        if done() {
            return;
        }
        std::thread::park_timeout(Duration::from_millis(50));
    }
    panic!("timed out waiting for {what}");
}
