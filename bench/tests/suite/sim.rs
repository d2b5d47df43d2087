//! `qlab sim` from outside: rewritten scenarios, and interrupts.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use laboratory::common::clock::Stopwatch;
use rustix::process::{Pid, Signal, kill_process};

#[test]
fn a_scenario_keeps_its_text_if_it_cannot_be_rewritten() {
    const SCENARIO: &str = "system multi-paxos\nstart 3\nwait 150ms\ntimeout 0\nsettle\n";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("scenario.txt");
    fs::write(&path, SCENARIO).unwrap();
    let rewrite = |limit: &str| {
        let script = format!("{limit} exec \"$0\" sim --scenario \"$1\" --rewrite");
        Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_qlab")]).arg(&path).output().unwrap()
    };
    // Every write fails, as on a full disk.
    assert!(!rewrite("trap '' XFSZ; ulimit -f 0;").status.success());
    assert_eq!(fs::read_to_string(&path).unwrap(), SCENARIO);
    assert!(rewrite("").status.success());
    assert!(fs::read_to_string(&path).unwrap().starts_with(&format!("{SCENARIO}| 0 campaigns")));
}

/// The campaign would take days. A test of `Interrupt` shows that not even a running world is waited for.
#[test]
fn an_interrupted_campaign_ends_and_prints_its_results() {
    // A background job of a shell inherits that SIGINT is ignored.
    let mut command = Command::new("env");
    command.args(["--default-signal=INT", env!("CARGO_BIN_EXE_qlab")]);
    let mut child =
        command.args(["sim", "pbft", "--seeds", "0..10000000"]).stdout(Stdio::piped()).spawn().unwrap();
    let status = format!("/proc/{}/status", child.id());
    let handles_sigint = || {
        let status = fs::read_to_string(&status).unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        u64::from_str_radix(mask.trim(), 16).unwrap() & 2 != 0
    };
    let since_start = Stopwatch::start();
    while !handles_sigint() {
        if since_start.elapsed() > Duration::from_secs(120) {
            child.kill().and_then(|()| child.wait()).unwrap();
            panic!("the program does not handle SIGINT");
        }
        std::thread::park_timeout(Duration::from_millis(20));
    }
    kill_process(Pid::from_raw(child.id().cast_signed()).unwrap(), Signal::INT).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains("pbft"), "{printed}");
}
