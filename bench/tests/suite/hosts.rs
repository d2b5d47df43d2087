//! Replicas on several host machines. Here each has another address of the loopback interface, and is reached through a launcher that
//! starts the command on this machine.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::SystemTime;

use qlab_report::format::network::Network;
use qlab_report::format::validate::validate;
use qlab_report::{Run, Verdict};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::schedules::faults_of;
use crate::{
    End, await_replica, cells, entries, list, processes, processes_of, qlab, run, run_dir, sorted, stored,
    temp_dir, wait_until,
};

/// The name of this program on a host machine.
static COPY: LazyLock<String> = LazyLock::new(|| copy_name(&fs::read(env!("CARGO_BIN_EXE_qlab")).unwrap()));
/// A run that ends only if the test ends it.
const ENDLESS: &str = "--system raft --load open:100 --keys 10 --warmup 100ms --measure 10m";
const SHORT: &str = "--system unreplicated --keys 10 --warmup 100ms --measure 200ms --repeats 1";

/// A file with three host machines. The launcher gets the name of one and a command.
pub(crate) fn hosts(dir: &Path, script: &str) -> String {
    some_hosts(3, dir, script)
}

/// The program is large, so each host machine has a script in the place of its copy.
pub(crate) fn some_hosts(count: usize, dir: &Path, script: &str) -> String {
    for copy in (1..=count).map(|number| dir.join(format!("data-{number}/{}", *COPY))) {
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::write(&copy, concat!("#!/bin/sh\nexec '", env!("CARGO_BIN_EXE_qlab"), "' \"$@\"")).unwrap();
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o700)).unwrap();
    }
    empty_hosts(count, dir, script)
}

/// Host machines that do not have the program yet.
fn empty_hosts(count: usize, dir: &Path, script: &str) -> String {
    let [data, launcher] = ["data", "launcher"].map(|name| dir.join(name));
    fs::write(&launcher, script).unwrap();
    let mut file = format!("launcher = \"sh {} {{host}}\"\n", launcher.display());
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

fn run_on(hosts: &str, flags: &str) -> Command {
    qlab(&format!("run {flags} --hosts {hosts}"), &Path::new(hosts).with_file_name("out"))
}

#[test]
fn replicas_on_other_host_machines_are_killed_restarted_and_judged() {
    let dir = temp_dir();
    let hosts = empty_hosts(3, dir.path(), LOGIN);
    let flags = "--system raft --keys 200 --load open:300 --warmup 500ms --measure 4s --faults kill-leader@1s,partition@2500ms/500ms";
    let printed = run(&format!("{flags} --hosts {hosts}"), &dir.path().join("out"));
    let cell = &printed["cells"][0];
    assert_eq!(cell["verdict"], "linearizable", "{cell}");
    assert_eq!(faults_of(cell).len(), 2, "{cell}");
    let manifest: serde_json::Value = serde_json::from_str(&stored(&printed, "run.json")).unwrap();
    let names: Vec<_> = list(&manifest["hosts"]).iter().map(|host| &host["name"]).collect();
    // The load came from here.
    assert_eq!(names, ["host1", "host2", "host3", "localhost"]);
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn load_generators_on_other_host_machines_share_a_load() {
    let dir = temp_dir();
    let hosts = some_hosts(5, dir.path(), LOGIN);
    for system in ["raft", "pbft"] {
        let flags = format!(
            "--system {system} --load open:400/constant --read-fraction 0.5 --generators 2 --connections 5 --keys 100"
        );
        // Four replicas leave one host machine, which the generators then share.
        let printed =
            run(&format!("{flags} --warmup 500ms --measure 2s --hosts {hosts}"), &dir.path().join(system));
        let cell = &printed["cells"][0];
        assert_eq!(cell["verdict"], "linearizable", "{cell}");
        assert_eq!(cell["switches"]["generators"], "2");
        // Together they offer exactly the arrivals of one generator, however long the answers take.
        let offered = cell["response_ns"]["count"].as_u64().unwrap();
        assert!(offered.abs_diff(2 * 400) <= 1, "{cell}");
        assert!(cell["judged_ops"].as_u64().unwrap() > 400 * 25 / 10, "{cell}");
    }
    let flags = "--system gossip --replicas 3 --load open:400 --read-fraction 0.5 --generators 2 --keys 100";
    let printed =
        run(&format!("{flags} --warmup 500ms --measure 1s --hosts {hosts}"), &dir.path().join("gossip"));
    let cell = &printed["cells"][0];
    assert!(cell["verdict"] == "converged" && cell["visible_ns"]["count"].as_u64() > Some(100), "{cell}");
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
    let dir = temp_dir();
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
        let cell = &printed["cells"][0];
        assert_eq!(cell["verdict"], verdict, "{cell}");
        if verdict == "converged" {
            assert!(
                cell["freshness"]["stale"].is_f64() && cell["visible_ns"]["count"].as_u64() > Some(0),
                "{cell}"
            );
            assert!(stored(&printed, "operations.jsonl").len() > 1_000);
        }
    }
}

#[test]
fn gossip_and_clocks_on_several_host_machines_have_the_same_verdicts_as_on_one() {
    let dir = temp_dir();
    let hosts = some_hosts(8, dir.path(), LOGIN);
    let printed = |plan: &str| run(&format!("{plan} --hosts {hosts}"), &dir.path().join("out"));
    // Each node has a host machine. The plan kills the last one.
    let [spread] = sorted(cells(&printed("gossip-quick --replicas 8")));
    assert_eq!(
        (spread.verdict, spread.judged_ops, spread.unknown),
        (Verdict::Converged, 40, 0),
        "{spread:?}"
    );
    let gossip = spread.gossip.unwrap();
    assert!(gossip.half_ns.unwrap().p50 > 0.0 && gossip.detection_ns.is_some(), "{spread:?}");
    let verdicts = sorted(cells(&printed("clock-quick"))).map(|row| (row.verdict, row.expected));
    assert_eq!(verdicts, [(Verdict::Violated, Some(Verdict::Violated)), (Verdict::Sound, None)]);
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn replicas_use_only_the_processors_that_the_hosts_file_names_and_end_with_a_killed_laboratory() {
    let dir = temp_dir();
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let first: String = allowed_cores(&status).chars().take_while(char::is_ascii_digit).collect();
    let hosts = hosts(dir.path(), LOGIN);
    let file = fs::read_to_string(&hosts).unwrap();
    let choose = |cores: &str| {
        // The last table of the file is that of host3.
        fs::write(&hosts, format!("{file}cores = \"{cores}\"\n")).unwrap();
        run_on(&hosts, ENDLESS)
    };
    choose(&format!("{first},1023")).end().says("host host3").says("no CPU 1023");
    let mut laboratory = choose(&first).spawn().unwrap();
    let data = dir.path().join("data-3");
    await_replica(&data);
    for process in processes(&data) {
        let status = fs::read_to_string(process.join("status")).unwrap();
        assert_eq!(allowed_cores(&status), first, "{status}");
    }
    laboratory.kill().unwrap();
    laboratory.wait().unwrap();
    wait_until("the end of the agent and its replica", || processes_of(&data) == 0);
}

/// The processors that a process may use, from its `/proc/PID/status`.
fn allowed_cores(status: &str) -> &str {
    status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap().trim()
}

#[test]
fn an_interrupted_laboratory_removes_the_folders_of_its_replicas() {
    let dir = temp_dir();
    let hosts = hosts(dir.path(), LOGIN);
    let laboratory = run_on(&hosts, ENDLESS).process_group(0).spawn().unwrap();
    let data = dir.path().join("data-1");
    await_replica(&data);
    // As Ctrl-C does, the signal reaches every process that the terminal knows.
    kill_process_group(Pid::from_child(&laboratory), Signal::TERM).unwrap();
    laboratory.end().fails();
    assert_eq!(entries(&data), [data.join(&*COPY)]);
}

#[test]
fn an_incomplete_copy_of_the_program_is_removed() {
    let dir = temp_dir();
    run_on(&empty_hosts(3, dir.path(), "shift; head -c 9999 | \"$@\""), "--system raft --wait-for-hosts 0s")
        .end()
        .fails();
    let data = dir.path().join("data-1");
    assert!(data.exists());
    wait_until("the removal of the copy", || entries(&data).is_empty());
}

/// The name that a copy of this program has on a host machine.
fn copy_name(program: &[u8]) -> String {
    format!("qlab-{}", &blake3::hash(program).to_hex()[..16])
}

#[test]
fn only_old_copies_of_the_program_are_removed_from_a_host_machine() {
    let dir = temp_dir();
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
    run_on(&empty_hosts(1, dir.path(), LOGIN), SHORT).end().exits(0);
    kept.iter().for_each(|path| assert!(path.exists(), "{} was removed", path.display()));
    assert!(!old.exists());
}

#[test]
fn a_copy_of_the_program_does_not_replace_a_file() {
    let dir = temp_dir();
    let file = dir.path().join("data-1").join(&*COPY);
    fs::create_dir(file.parent().unwrap()).unwrap();
    fs::write(&file, "notes").unwrap();
    run_on(&empty_hosts(1, dir.path(), LOGIN), SHORT).end().fails().says(&COPY).says("move it away");
    assert!(fs::read(&file).unwrap() == b"notes", "the file was replaced");
}

#[test]
fn a_launcher_keeps_its_quoted_words_and_is_started_again_when_it_is_turned_away() {
    let dir = temp_dir();
    let tried = dir.path().join("tried");
    let script = format!(
        "[ \"$1\" = 'ProxyCommand ssh -W' ] || exit 1; shift\n\
         [ -e {0} ] || {{ touch {0}; echo 'kex_exchange_identification: Connection closed' >&2; exit 255; }}\n{LOGIN}",
        tried.display()
    );
    let hosts = some_hosts(1, dir.path(), &script);
    let launcher = format!("sh {} \"ProxyCommand ssh -W\" {{host}}", dir.path().join("launcher").display());
    run_on(&hosts, SHORT).arg("--launcher").arg(launcher).end().exits(0);
    assert!(tried.exists());
}

/// Kills the agent of the second host machine once its replica runs.
fn kill_second_agent(dir: &Path) {
    let data = dir.join("data-2");
    await_replica(&data);
    let is_agent =
        |it: &PathBuf| fs::read_to_string(it.join("cmdline")).unwrap_or_default().contains("\0agent\0");
    for agent in Vec::from_iter(processes(&data).filter(is_agent)) {
        let id = agent.file_name().unwrap().to_str().unwrap().parse().unwrap();
        kill_process(Pid::from_raw(id).unwrap(), Signal::KILL).unwrap();
    }
}

#[test]
fn a_lost_host_machine_that_does_not_come_back_ends_the_run_with_its_name() {
    let dir = temp_dir();
    let once = format!("mkdir {}/started-$1 || exit 1; {LOGIN}", dir.path().display());
    let laboratory =
        run_on(&hosts(dir.path(), &once), &format!("{ENDLESS} --wait-for-hosts 1s")).spawn().unwrap();
    kill_second_agent(dir.path());
    laboratory.end().fails().says("host host2: the connection has ended").says("not reached again");
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn a_measurement_is_repeated_once_a_lost_host_machine_is_back() {
    let dir = temp_dir();
    let flags = "--system raft --load open:100 --keys 10 --warmup 100ms --measure 2s --repeats 2 --json";
    let laboratory = run_on(&hosts(dir.path(), LOGIN), flags).spawn().unwrap();
    kill_second_agent(dir.path());
    let printed = laboratory.end().exits(0).says("is repeated: host host2").json();
    assert_eq!((cells(&printed).len(), validate(run_dir(&printed))), (2, Vec::new()));
    wait_until("the end of all processes", || processes_of(dir.path()) == 0);
}

#[test]
fn a_history_that_has_lost_a_line_gets_no_verdict() {
    let dir = temp_dir();
    let hosts = some_hosts(2, dir.path(), r#"shift; "$@" | sed -u '/^[0-9]* \["/d'"#);
    run_on(&hosts, SHORT).end().exits(1).says("host host2: a history was damaged on its way");
}

#[test]
fn the_logs_of_a_failed_measurement_reach_the_controller() {
    let dir = temp_dir();
    let laboratory = run_on(&hosts(dir.path(), LOGIN), ENDLESS).spawn().unwrap();
    let replica = await_replica(&dir.path().join("data-2"));
    fs::write(replica.join("fd/2"), "last words\n").unwrap();
    let id = replica.file_name().unwrap().to_str().unwrap().parse().unwrap();
    kill_process(Pid::from_raw(id).unwrap(), Signal::KILL).unwrap();
    laboratory.end().fails().says("the replicas' logs are in");
    let kept = entries(&dir.path().join("out")).into_iter().find(|it| it.join("1-0").exists()).unwrap();
    assert!(fs::read_to_string(kept.join("1-0/replica-1.log")).unwrap().contains("last words"));
}

#[test]
fn the_load_generators_of_dynamo_share_a_host_machine_and_divide_the_keys() {
    let dir = temp_dir();
    let flags =
        "--system dynamo --load open:600/constant --generators 3 --keys 30 --warmup 200ms --measure 1s";
    for hosts in [format!("--hosts {}", some_hosts(4, dir.path(), LOGIN)), String::new()] {
        let [row] = sorted(cells(&run(&format!("{flags} {hosts}"), &dir.path().join("out"))));
        assert!(row.verdict == Verdict::Converged && row.response_ns.count.abs_diff(600) <= 1, "{row:?}");
        // Writes whose contexts cover nothing would leave 20 values at each key.
        assert!(row.freshness.values_per_read < Some(10.0), "{row:?}");
    }
}

#[test]
fn sites_of_host_machines_have_figures_of_their_own_and_are_stored() {
    let dir = temp_dir();
    let hosts = some_hosts(5, dir.path(), LOGIN);
    let with_site = |file: String, (number, site)| {
        file.replace(&format!("\"host{number}\"\n"), &format!("\"host{number}\"\nsite = '{site}'\n"))
    };
    let file = (1..).zip(["a", "b", "c", "a", "b"]).fold(fs::read_to_string(&hosts).unwrap(), with_site);
    fs::write(&hosts, file).unwrap();
    let flags =
        format!("--system raft --load open:200 --keys 10 --warmup 200ms --measure 1s --hosts {hosts}");
    let printed = run(&flags, &dir.path().join("out"));
    let (cell, network) = (&printed["cells"][0], Network::read(run_dir(&printed)).unwrap().unwrap());
    assert_eq!(Vec::from_iter(list(&cell["by_site"]).iter().map(|it| &it["site"])), ["a", "b"], "{cell}");
    assert_eq!(Run::read(run_dir(&printed)).unwrap().cells[0].by_site.len(), 2);
    assert!(
        network.hosts[4].site.as_deref() == Some("b") && network.hosts[4].mtus[0] > Some(1500),
        "{network:?}"
    );
}

#[test]
fn a_host_machine_may_have_its_own_program_of_the_same_commit() {
    let dir = temp_dir();
    let (hosts, own) = (empty_hosts(1, dir.path(), LOGIN), dir.path().join("own"));
    fs::write(&hosts, fs::read_to_string(&hosts).unwrap() + &format!("program = '{}'\n", own.display()))
        .unwrap();
    let run_with = |script: &str| {
        fs::write(&own, format!("#!/bin/sh\nexec '{}' {script}", env!("CARGO_BIN_EXE_qlab"))).unwrap();
        fs::set_permissions(&own, fs::Permissions::from_mode(0o700)).unwrap();
        run_on(&hosts, SHORT).end()
    };
    run_with("\"$@\"").exits(0);
    assert!(!dir.path().join("data-1").join(&*COPY).exists());
    run_with("agent --commit=another unused").fails().says("build the same commit");
}

#[test]
fn a_host_machine_that_cannot_be_used_is_named_with_its_reason() {
    let dir = temp_dir();
    let refusal = |hosts: &str| run_on(hosts, "--system raft").end().fails();
    let denied =
        "if [ $1 = host2 ]; then echo 'Permission denied (publickey).' >&2; exit 255; fi; shift; exec \"$@\"";
    refusal(&hosts(dir.path(), denied)).says("host host2").says("authorized_keys");
    refusal(&some_hosts(2, dir.path(), LOGIN)).says("raft needs 3 hosts");
    let same = hosts(dir.path(), LOGIN);
    fs::write(&same, fs::read_to_string(&same).unwrap().replace("127.0.0.2", "127.0.0.1")).unwrap();
    refusal(&same).says("have the same address, 127.0.0.1");
}
