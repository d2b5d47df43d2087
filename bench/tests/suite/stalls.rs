//! A laboratory that stands still, or whose output is blocked, must not show in a row.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::{End, await_replica, cells, list, qlab, temp_dir, wait_until};

/// Stops a run for a second after its first live line. Returns what it says afterwards, and what it prints.
fn suspended(flags: &str) -> (String, serde_json::Value) {
    let out = temp_dir();
    let flags =
        format!("run --system unreplicated --load open:100 --keys 10 --warmup 0s {flags} --live --json");
    let mut child = qlab(&flags, out.path()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    lines.find(|line| line.contains("/s, p50")).unwrap();
    kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
    laboratory::common::clock::wait(Duration::from_secs(1));
    kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
    (Vec::from_iter(lines).join("\n"), child.end().exits(0).json())
}

#[test]
fn a_window_in_which_the_laboratory_stood_still_is_measured_again() {
    let (said, printed) = suspended("--measure 3s");
    assert!(said.contains("qlab stood still for") && said.contains("is repeated"), "{said}");
    assert_eq!(cells(&printed).len(), 1);
}

#[test]
fn a_cycle_in_which_the_laboratory_stood_still_is_noise() {
    let (_, printed) = suspended("--turns 200ms --measure 3s");
    assert!(
        list(&printed["cells"][0]["turns"]).iter().any(|turn| turn["noise"] == "suspension"),
        "{printed}"
    );
}

#[test]
fn a_fault_strikes_although_nobody_reads_the_output() {
    let (mut reader, full) = UnixStream::pair().unwrap();
    let out = temp_dir();
    let flags = "run --system unreplicated --load open:100 --keys 10 --warmup 0s --measure 4s --live --json";
    let mut command = qlab(&format!("{flags} --faults kill-all@2500ms/200ms"), out.path());
    let child = command.stderr(OwnedFd::from(full.try_clone().unwrap())).spawn().unwrap();
    drop(command);
    await_replica(out.path());
    // The flag is for this call only: the program must find a blocking socket.
    let fill = || rustix::net::send(&full, &[b'\n'; 64], rustix::net::SendFlags::DONTWAIT);
    while fill().is_ok() {}
    let replicas = || Vec::from_iter(crate::processes(out.path()));
    let first = replicas();
    wait_until("the restart", || replicas().iter().any(|process| !first.contains(process)));
    drop(full);
    reader.read_to_end(&mut Vec::new()).unwrap();
    assert!(child.end().row()["faults"][0]["at_ns"].is_u64());
}
