//! Replicas on several host machines. Here each has another address of the loopback interface, and is reached through a launcher that
//! starts the command on this machine.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::SystemTime;

use qlab_report::{Cell, Verdict};

use crate::{ClusterDir, processes, processes_of, qlab, run, text, wait_until};

/// A shell script that is used as a launcher.
fn launcher(dir: &Path, script: &str) -> PathBuf {
    let path = dir.join("launcher");
    fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
    path
}

/// A file with three host machines. The launcher gets the name of one and a command.
pub(crate) fn hosts(dir: &Path, script: &str) -> String {
    some_hosts(3, dir, script)
}

fn some_hosts(count: usize, dir: &Path, script: &str) -> String {
    let data = dir.join("data");
    let mut file = format!("launcher = \"{} {{host}}\"\n", launcher(dir, script).display());
    for number in 1..=count {
        file += &format!(
            "[[host]]\nname = \"host{number}\"\naddress = \"127.0.0.{number}\"\ndata = \"{}-{number}\"\n",
            data.display()
        );
    }
    let path = dir.join("hosts.toml");
    fs::write(&path, file).unwrap();
    path.display().to_string()
}

/// Greets in Latin-1, as a login script may.
pub(crate) const LOGIN: &str = "shift; printf 'Gr\\374\\337e\\nprompt> '; exec \"$@\"";

/// Names of the files of a host machine.
fn files(data: &Path) -> Vec<String> {
    let entries = fs::read_dir(data).into_iter().flatten();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn replicas_on_other_host_machines_are_killed_restarted_and_judged() {
    let dir = ClusterDir::new();
    let hosts = hosts(dir.path(), LOGIN);
    let flags = "--system raft --load open:1000 --warmup 500ms --measure 4s --faults kill-leader@1s,partition@2500ms/500ms";
    let printed = run(&format!("{flags} --hosts {hosts}"), &dir.path().join("out"));
    let cell = &printed["cells"][0];
    assert_eq!(cell["verdict"], "linearizable", "{cell}");
    let struck = cell["faults"].as_array().unwrap().iter().filter(|fault| fault["at_ns"].is_u64()).count();
    assert_eq!(struck, 2, "{cell}");
    let manifest = fs::read(Path::new(printed["run_dir"].as_str().unwrap()).join("run.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
    let names: Vec<_> = manifest["hosts"].as_array().unwrap().iter().map(|host| &host["name"]).collect();
    // The load came from here.
    assert_eq!(names, ["host1", "host2", "host3", "localhost"]);
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn load_generators_on_other_host_machines_share_a_load() {
    let dir = ClusterDir::new();
    let hosts = some_hosts(5, dir.path(), LOGIN);
    for system in ["raft", "pbft"] {
        let flags = format!(
            "--system {system} --load open:2000/constant --read-fraction 0.5 --generators 2 --connections 5 --keys 100"
        );
        // Four replicas leave one host machine, and the generators then run here.
        let hosts = if system == "raft" { format!("--hosts {hosts}") } else { String::new() };
        let printed = run(&format!("{flags} --warmup 500ms --measure 2s {hosts}"), &dir.path().join(system));
        let cell = &printed["cells"][0];
        assert_eq!(cell["verdict"], "linearizable", "{cell}");
        assert_eq!(cell["switches"]["generators"], "2");
        // Together they offer exactly the arrivals of one generator, however long the answers take.
        let offered = cell["response_ns"]["count"].as_u64().unwrap();
        assert!(offered.abs_diff(2 * 2000) <= 1, "{cell}");
        assert!(cell["judged_ops"].as_u64().unwrap() > 2000 * 25 / 10, "{cell}");
    }
    let flags = "--system gossip --replicas 3 --load open:2000 --read-fraction 0.5 --generators 2 --keys 100";
    let printed =
        run(&format!("{flags} --warmup 500ms --measure 1s --hosts {hosts}"), &dir.path().join("gossip"));
    let cell = &printed["cells"][0];
    assert!(cell["verdict"] == "converged" && cell["visible_ns"]["count"].as_u64() > Some(500), "{cell}");
    let flags = "--system raft --machine locks --keys 4 --generators 2 --warmup 500ms --measure 1s";
    let printed = run(&format!("{flags} --hosts {hosts}"), &dir.path().join("locks"));
    let cell = &printed["cells"][0];
    assert_eq!(cell["verdict"], "exclusive", "{cell}");
    assert!(cell["judged_ops"].as_u64().unwrap() > 0 && cell["hand_off_ns"]["count"] == 0, "{cell}");
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

/// Real host machines have booted at different times. Here each gets a monotonic clock that is some days ahead.
#[test]
#[ignore = "needs time namespaces"]
fn the_history_of_a_generator_with_another_clock_lies_in_the_window() {
    let dir = ClusterDir::new();
    let script =
        r#"ahead=${1#host}00000; shift; exec unshare --map-root-user --time --monotonic $ahead --fork "$@""#;
    let hosts = some_hosts(4, dir.path(), script);
    for (system, verdict) in [
        ("gossip --read-fraction 0.5", "converged"),
        ("dynamo --read-fraction 0.5", "converged"),
        ("raft --machine locks", "exclusive"),
    ] {
        let flags =
            format!("--system {system} --replicas 3 --load open:200 --keys 20 --warmup 200ms --measure 1s");
        let printed = run(&format!("{flags} --hosts {hosts}"), &dir.path().join("out"));
        let (cell, run_dir) = (&printed["cells"][0], Path::new(printed["run_dir"].as_str().unwrap()));
        assert_eq!(cell["verdict"], verdict, "{cell}");
        if verdict == "converged" {
            assert!(
                cell["freshness"]["stale"].is_f64() && cell["visible_ns"]["count"].as_u64() > Some(0),
                "{cell}"
            );
            assert!(fs::read(run_dir.join("operations.jsonl")).unwrap().len() > 1_000);
        }
    }
}

#[test]
fn gossip_and_clocks_on_several_host_machines_have_the_same_verdicts_as_on_one() {
    let dir = ClusterDir::new();
    let hosts = some_hosts(8, dir.path(), LOGIN);
    let rows = |plan: &str| {
        let printed = run(&format!("{plan} --hosts {hosts}"), &dir.path().join("out"));
        serde_json::from_value::<Vec<Cell>>(printed["cells"].clone()).unwrap()
    };
    // Each node has a host machine. The plan kills the last one.
    let [spread] = &rows("gossip-quick --replicas 8")[..] else { panic!("expected one row") };
    assert_eq!(
        (spread.verdict, spread.judged_ops, spread.unknown),
        (Verdict::Converged, 40, 0),
        "{spread:?}"
    );
    let gossip = spread.gossip.unwrap();
    assert!(gossip.half_ns.unwrap().p50 > 0.0 && gossip.detection_ns.is_some(), "{spread:?}");
    let clocks = rows("clock-quick");
    let verdicts: Vec<_> = clocks.iter().map(|row| (row.verdict, row.expected)).collect();
    let control = (Verdict::Violated, Some(Verdict::Violated));
    assert!(verdicts.contains(&(Verdict::Sound, None)) && verdicts.contains(&control), "{clocks:?}");
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn replicas_use_only_the_processors_that_the_hosts_file_names() {
    let dir = ClusterDir::new();
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let first: String = allowed_cores(&status).chars().take_while(char::is_ascii_digit).collect();
    let hosts = hosts(dir.path(), LOGIN);
    let choose = |cores: &str| {
        let file = fs::read_to_string(&hosts).unwrap();
        let others = file.lines().filter(|line| !line.starts_with("cores"));
        // The last table of the file is that of host3.
        let text: String = others.map(|line| format!("{line}\n")).collect();
        fs::write(&hosts, format!("{text}cores = \"{cores}\"\n")).unwrap();
        qlab(&format!("run --system raft --measure 60s --hosts {hosts}"), &dir.path().join("out"))
    };
    let refused = choose(&format!("{first},1023")).output().unwrap();
    let error = text(&refused.stderr);
    assert!(error.contains("host machine host3") && error.contains("no processor 1023"), "{error}");
    let mut laboratory = choose(&first).spawn().unwrap();
    let data = dir.path().join("data-3");
    wait_until("an agent and its replica", || processes_of(&data) == 2);
    for process in processes(&data) {
        let status = fs::read_to_string(process.join("status")).unwrap();
        assert_eq!(allowed_cores(&status), first, "{status}");
    }
    laboratory.kill().unwrap();
    laboratory.wait().unwrap();
}

/// The processors that a process may use, from its `/proc/PID/status`.
fn allowed_cores(status: &str) -> &str {
    status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap().trim()
}

#[test]
fn nothing_is_left_on_other_host_machines_when_the_laboratory_is_killed() {
    let dir = ClusterDir::new();
    let hosts = hosts(dir.path(), LOGIN);
    let data = dir.path().join("data-1");
    let mut laboratory =
        qlab(&format!("run --system raft --measure 60s --hosts {hosts}"), &dir.path().join("out"))
            .spawn()
            .unwrap();
    wait_until("an agent", || processes_of(&data) > 0);
    laboratory.kill().unwrap();
    laboratory.wait().unwrap();
    wait_until("the end of the agent and its replica", || processes_of(&data) == 0);
}

#[test]
fn an_interrupted_laboratory_removes_the_folders_of_its_replicas() {
    let dir = ClusterDir::new();
    let hosts = hosts(dir.path(), LOGIN);
    let flags = format!("run --system raft --measure 60s --hosts {hosts}");
    let laboratory = qlab(&flags, &dir.path().join("out")).process_group(0).spawn().unwrap();
    let data = dir.path().join("data-1");
    wait_until("the first replica", || processes_of(&data) == 2);
    // As Ctrl-C does, the signal reaches every process that the terminal knows.
    let group = format!("-{}", laboratory.id());
    assert!(Command::new("kill").args(["-TERM", "--", &group]).status().unwrap().success());
    assert!(!laboratory.wait_with_output().unwrap().status.success());
    let files = files(&data);
    assert!(files.len() == 1 && files[0].starts_with("qlab-"), "{files:?}");
}

#[test]
fn an_incomplete_copy_of_the_program_is_removed() {
    let dir = ClusterDir::new();
    let hosts = hosts(dir.path(), "shift; head -c 9999 | \"$@\"");
    let output =
        qlab(&format!("run --system raft --hosts {hosts}"), &dir.path().join("out")).output().unwrap();
    assert!(!output.status.success());
    let data = dir.path().join("data-1");
    assert!(data.exists());
    wait_until("the removal of the copy", || files(&data).is_empty());
}

/// The name that a copy of this program has on a host machine.
fn copy_name(program: &[u8]) -> String {
    format!("qlab-{}", &blake3::hash(program).to_hex()[..16])
}

/// A short run on one host machine, whose folder is `data-1`.
fn run_on_one_host(dir: &Path) -> Output {
    let hosts = some_hosts(1, dir, LOGIN);
    let flags =
        format!("run --system unreplicated --warmup 100ms --measure 200ms --repeats 1 --hosts {hosts}");
    qlab(&flags, &dir.join("out")).output().unwrap()
}

#[test]
fn only_old_copies_of_the_program_are_removed_from_a_host_machine() {
    let dir = ClusterDir::new();
    let data = dir.path().join("data-1");
    let write_old = |name: &str, content: &str| {
        let path = data.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        fs::File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        path
    };
    let old = write_old(&copy_name(b"old"), "old");
    let names = ["qlab-results/floor/run.json", "qlab-notes.txt", "qlab-0123456789abcdef", "qlab-saved"];
    let mut kept = names.map(|name| write_old(name, "old")).to_vec();
    let [recent, link] = ["recent", "linked"].map(|content| data.join(copy_name(content.as_bytes())));
    fs::write(&recent, "recent").unwrap();
    std::os::unix::fs::symlink(write_old("target", "linked"), &link).unwrap();
    kept.extend([recent, link]);
    let output = run_on_one_host(dir.path());
    assert!(output.status.success(), "{}", text(&output.stderr));
    kept.iter().for_each(|path| assert!(path.exists(), "{} was removed", path.display()));
    assert!(!old.exists());
}

#[test]
fn a_copy_of_the_program_does_not_replace_a_file() {
    let dir = ClusterDir::new();
    let name = copy_name(&fs::read(env!("CARGO_BIN_EXE_qlab")).unwrap());
    let file = dir.path().join("data-1").join(&name);
    fs::create_dir(file.parent().unwrap()).unwrap();
    fs::write(&file, "notes").unwrap();
    let output = run_on_one_host(dir.path());
    assert!(fs::read(&file).unwrap() == b"notes", "the file was replaced");
    let error = text(&output.stderr);
    assert!(!output.status.success() && error.contains(&name) && error.contains("move it away"), "{error}");
}

#[test]
fn a_launcher_keeps_its_quoted_words_and_is_started_again_when_it_is_turned_away() {
    let dir = ClusterDir::new();
    let tried = dir.path().join("tried");
    let script = format!(
        "[ \"$1\" = 'ProxyCommand ssh -W' ] || exit 1; shift\n\
         [ -e {0} ] || {{ touch {0}; echo 'kex_exchange_identification: Connection closed' >&2; exit 255; }}\n{LOGIN}",
        tried.display()
    );
    let hosts = some_hosts(1, dir.path(), &script);
    let launcher = format!("{} \"ProxyCommand ssh -W\" {{host}}", dir.path().join("launcher").display());
    let flags = format!(
        "run --system unreplicated --repeats 1 --warmup 100ms --measure 200ms --keys 10 --hosts {hosts}"
    );
    let output = qlab(&flags, &dir.path().join("out")).arg("--launcher").arg(launcher).output().unwrap();
    assert!(output.status.success() && tried.exists(), "{}", text(&output.stderr));
}

#[test]
fn a_lost_host_machine_ends_the_run_with_its_name() {
    let dir = ClusterDir::new();
    let hosts = hosts(dir.path(), LOGIN);
    let flags = format!("run --system raft --warmup 100ms --measure 60s --hosts {hosts}");
    let laboratory = qlab(&flags, &dir.path().join("out")).spawn().unwrap();
    let data = dir.path().join("data-2");
    // The agent and its replica.
    wait_until("the second replica", || processes_of(&data) == 2);
    let agent = Command::new("pkill").args(["-KILL", "-f", &format!("agent {}", data.display())]).status();
    assert!(agent.unwrap().success());
    let output = laboratory.wait_with_output().unwrap();
    let error = text(&output.stderr);
    assert!(
        !output.status.success() && error.contains("host machine host2: the connection has ended"),
        "{error}"
    );
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn a_host_machine_that_cannot_be_used_is_named_with_its_reason() {
    let dir = ClusterDir::new();
    let refusal = |hosts: &str| {
        let output =
            qlab(&format!("run --system raft --hosts {hosts}"), &dir.path().join("out")).output().unwrap();
        assert!(!output.status.success());
        text(&output.stderr).to_owned()
    };
    let denied =
        "if [ $1 = host2 ]; then echo 'Permission denied (publickey).' >&2; exit 255; fi; shift; exec \"$@\"";
    let refused = refusal(&hosts(dir.path(), denied));
    assert!(refused.contains("host machine host2") && refused.contains("authorized_keys"), "{refused}");
    let refused = refusal("a,b");
    assert!(refused.contains("raft needs 3 host machines"), "{refused}");
    let launcher = launcher(dir.path(), "shift; exec \"$@\"");
    let names = dir.path().join("same.toml");
    let same = |name| {
        format!(
            "[[host]]\nname = \"{name}\"\naddress = \"127.0.0.1\"\ndata = \"{}\"\n",
            dir.path().join(name).display()
        )
    };
    let file =
        format!("launcher = \"{} {{host}}\"\n{}{}{}", launcher.display(), same("a"), same("b"), same("c"));
    fs::write(&names, file).unwrap();
    let refused = refusal(&names.display().to_string());
    assert!(refused.contains("have the same address, 127.0.0.1"), "{refused}");
}
