//! What was written against a release keeps working, and what a release stored still opens.
//!
//! `tests/releases` has a folder for each release, with files that are never changed: its plans, the commands of its README and of
//! its help, what it printed with `--json`, and results and a journal that it wrote. `later` has samples of the formats since.

#[allow(unused_imports, reason = "naming the items is the test")]
#[path = "../releases/43e4c8f5/items.rs"]
mod items;
#[allow(dead_code, reason = "compiling the example is the test")]
#[path = "../releases/43e4c8f5/three_replicas.rs"]
#[rustfmt::skip]
mod three_replicas;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Parser;
use laboratory::cli::Cli;
use qlab_host::earlier::check_journal;
use qlab_journal::{BLOCK_BYTES, FileDisk, Identity, Journal, JournalError, JournalOptions};
use qlab_kernel::{Lsn, NodeId, NodeSet, Seat};
use qlab_machines::{Application, MachineKind};
use qlab_node::{systems, with_system};
use qlab_report::manifest::FORMAT;
use qlab_report::{Run, Study};
use serde_json::Value;
use tempfile::TempDir;

use crate::{ClusterDir, printed_in, qlab_in, text};

const RELEASES: [&str; 2] = ["1c894132", "43e4c8f5"];
/// The run of which each release has a sample.
const SAMPLE_RUN: &str = "run --system raft --keys 100 --load open:500/constant --faults pause-follower@500ms/200ms \
                          --warmup 100ms --measure 1s --json --out results";
/// The column and key that release 43e4c8f5 removed.
const REMOVED: &str = "repeat";

fn stored(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(release)
}

/// A copy of a release's folder, in which a test may write.
fn copy(release: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    assert!(
        Command::new("cp")
            .arg("-R")
            .arg(stored(release).join("."))
            .arg(dir.path())
            .status()
            .unwrap()
            .success()
    );
    dir
}

fn files(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path())
}

/// The paths of all keys, such as `.cells.response_ns.p50`.
fn keys(value: &Value) -> BTreeSet<String> {
    let with_inner = |(key, inner)| {
        keys(inner).into_iter().chain([String::new()]).map(move |path| format!(".{key}{path}"))
    };
    match value {
        Value::Object(object) => object.iter().flat_map(with_inner).collect(),
        Value::Array(items) => items.iter().flat_map(keys).collect(),
        _ => BTreeSet::new(),
    }
}

fn assert_has_keys(today: &str, earlier: &Path) {
    let [today, earlier] =
        [today, &fs::read_to_string(earlier).unwrap()].map(|json| keys(&serde_json::from_str(json).unwrap()));
    // The keys of these objects are data: what happened to occur.
    let is_data = |key: &str| {
        [".marks.", ".summary.reasons.", ".summary.validity."].iter().any(|it| key.starts_with(it))
    };
    let is_promised = |key: &&String| !key.ends_with(&format!(".{REMOVED}")) && !is_data(key);
    assert_eq!(earlier.difference(&today).filter(is_promised).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn the_commands_and_plans_of_each_release_are_accepted() {
    let dir = tempfile::tempdir().unwrap();
    for release in RELEASES {
        let plans = files(&stored(release).join("plans"));
        let plans = plans.flat_map(|plan| [plan.file_stem().unwrap().into(), plan]);
        let runs = plans.map(|plan| format!("run '{}'", plan.display()));
        let commands = fs::read_to_string(stored(release).join("commands.txt")).unwrap();
        for command in commands.lines().map(str::to_owned).chain(runs) {
            let words = shlex::split(&format!("qlab {command}")).unwrap();
            Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{command}: {error}"));
            if ["run", "capacity"].contains(&&words[1][..]) {
                let printed = printed_in(dir.path(), &format!("{command} --dry-run"));
                assert!(printed.contains(if command.contains("--json") {
                    "expected_s"
                } else {
                    "would take"
                }));
            }
        }
    }
    assert_eq!(files(dir.path()).count(), 0, "a dry run writes nothing");
}

#[test]
fn the_options_of_the_first_release_are_accepted_and_checked() {
    const LIMITS: &str = "commands_max=100 rewrite_log_bytes=4096";
    let dir = tempfile::tempdir().unwrap();
    for (system, options) in [
        ("raft", "entry_bytes=4096 window_bytes=65536".to_owned()),
        ("multi-paxos", "entry_bytes=4096 window_bytes=65536".to_owned()),
        ("paxos", format!("back_off_us=500 tell_interval_ms=1 registers_bytes_max=65536 {LIMITS}")),
        ("pbft", "entry_bytes=4096 log_window=2048 checkpoint_entries=64 checkpoint_bytes=65536".to_owned()),
        ("abd", format!("registers_bytes_max=65536 {LIMITS}")),
        ("dynamo", format!("read_repair=false read_repair_interval_ms=5 store_bytes_max=65536 {LIMITS}")),
        ("dynamo", "anti_entropy_interval_ms=500 tombstone_grace_ms=60000".to_owned()),
    ] {
        let run = |options: &[&str]| {
            let flags: String = options.iter().map(|option| format!(" --option {system}.{option}")).collect();
            qlab_in(dir.path(), &format!("run --dry-run --system {system}{flags}"))
        };
        let options: Vec<&str> = options.split(' ').collect();
        let accepted = run(&options);
        assert!(accepted.status.success(), "{}", text(&accepted.stderr));
        let is_renamed =
            text(&accepted.stderr).contains(&format!("is now called {system}.limits.commands_max"));
        assert_eq!(is_renamed, options.contains(&"commands_max=100"));
        // Zero is outside every range, so the refusal shows that the value reaches the protocol.
        for name in options.iter().filter_map(|option| option.split_once('=')).map(|(name, _)| name) {
            assert_eq!(run(&[&format!("{name}=0")]).status.code(), Some(2), "{system}.{name}");
        }
    }
}

#[test]
fn plans_of_the_first_release_measure_what_they_did() {
    let dir = ClusterDir::new();
    let cells = |plan: &str, flags: &str| {
        let plan = stored(RELEASES[0]).join("plans").join(plan);
        let printed = printed_in(dir.path(), &format!("run '{}' --json {flags}", plan.display()));
        serde_json::from_str::<qlab_report::Output>(&printed).unwrap().cells
    };
    let clocks: Vec<_> =
        cells("clock-quick.toml", "").iter().map(|it| (it.replicas, it.verdict.name())).collect();
    assert_eq!(clocks, [(5, "sound"), (2, "VIOLATED")]);
    let gossip = &cells("gossip-quick.toml", "")[0];
    assert_eq!(
        (gossip.replicas, &gossip.load[..], &gossip.switches["gossip.kills"][..]),
        (5, "open:20/constant", "1")
    );
    let floor =
        cells("floor.toml", "--system unreplicated --keys 100 --repeats 1 --warmup 0s --measure 200ms");
    let cell = |name: &str| floor.iter().find(|it| it.cell == name).unwrap();
    assert_eq!(cell("latency").load, "open:10%");
    let tenth = cell("saturated").throughput_per_s.unwrap() / 10.0;
    assert!((cell("latency").offered_per_s.unwrap() - tenth.max(1.0)).abs() < 1e-6);
}

#[test]
fn a_run_keeps_the_keys_and_columns_of_each_release() {
    let dir = ClusterDir::new();
    let printed = printed_in(dir.path(), SAMPLE_RUN);
    let today = Run::read_all(&dir.path().join("results")).unwrap().remove(0).dir;
    for release in RELEASES {
        assert_has_keys(&printed, &stored(release).join("json/run.json"));
        let earlier = Run::read_all(&stored(release).join("results")).unwrap().remove(0).dir;
        assert_has_keys(&fs::read_to_string(today.join("run.json")).unwrap(), &earlier.join("run.json"));
        for file in ["cells.csv", "slices.csv", "faults.csv"] {
            let (today, mut earlier) = (columns(&today.join(file)), columns(&earlier.join(file)));
            earlier.retain(|column| column != REMOVED);
            assert!(earlier.iter().all(|column| today.contains(column)), "{release} {file}");
            assert!(
                release == RELEASES[0] || today.starts_with(&earlier),
                "{file}: new columns go to the end"
            );
        }
    }
    let later = Run::read_all(&stored("later").join("results")).unwrap();
    let sample = later
        .iter()
        .find(|run| run.manifest.format == FORMAT && run.cells[0].system == "raft")
        .expect("each format has a sample");
    for file in ["cells.csv", "slices.csv", "faults.csv"] {
        assert_eq!(
            columns(&today.join(file)),
            columns(&sample.dir.join(file)),
            "other columns need a new format"
        );
    }
}

fn columns(file: &Path) -> Vec<String> {
    fs::read_to_string(file).unwrap().lines().next().unwrap().split(',').map(str::to_owned).collect()
}

#[test]
fn the_other_commands_keep_their_keys() {
    let _processors = ClusterDir::new();
    let dir = copy(RELEASES[0]);
    for (name, command) in [
        ("check", "check stale-read.jsonl --model kv"),
        ("doctor", "doctor"),
        ("journal", "journal inspect journal --frames"),
        ("campaign", "sim raft --seeds 0..2 --faults none"),
        ("world", "sim raft --seed 1"),
    ] {
        let output = qlab_in(dir.path(), &format!("{command} --json"));
        for release in RELEASES {
            assert_has_keys(text(&output.stdout), &stored(release).join(format!("json/{name}.json")));
        }
    }
    for name in ["causality", "payloads"] {
        for line in printed_in(dir.path(), &format!("study {name} --worlds 1 --json")).lines() {
            let study: Study = serde_json::from_str(line).unwrap();
            assert_eq!(study.problems(), [""; 0]);
            let earlier = stored(RELEASES[0]).join("results/studies").join(&study.findings.study);
            assert_has_keys(line, &files(&earlier).next().unwrap());
        }
    }
}

#[test]
fn the_results_of_each_format_are_sound_and_have_a_page() {
    let counts = ["1 runs, 1 campaigns, 8 studies", "1 runs, 1 campaigns", "11 runs, 0 campaigns"];
    for (release, counts) in RELEASES.into_iter().chain(["later"]).zip(counts) {
        let dir = copy(release);
        assert_eq!(printed_in(dir.path(), "results validate"), format!("{counts}, 0 problems\n"));
        for run in Run::read_all(&dir.path().join("results")).unwrap() {
            let printed = printed_in(dir.path(), &format!("report '{}'", run.dir.display()));
            let page = fs::read_to_string(printed.lines().last().unwrap()).unwrap();
            assert!(printed.contains("linearizable") && page.contains("Effects of faults"), "{printed}");
        }
    }
}

#[test]
fn stored_figures_are_read_as_they_were_printed() {
    for release in RELEASES {
        let printed: Value =
            serde_json::from_slice(&fs::read(stored(release).join("json/run.json")).unwrap()).unwrap();
        let run = Run::read_all(&stored(release).join("results")).unwrap().remove(0);
        let read = serde_json::to_value(&run.cells[0]).unwrap();
        for key in keys(&printed["cells"][0])
            .iter()
            .filter(|key| !key.starts_with(".faults") && **key != format!(".{REMOVED}"))
        {
            let [earlier, today] =
                [&printed["cells"][0], &read].map(|cell| cell.pointer(&key.replace('.', "/")).unwrap());
            // serde_json may be off by the last bit of a number.
            let is_near =
                earlier.as_f64().zip(today.as_f64()).is_some_and(|(a, b)| (a - b).abs() <= a * 1e-15);
            assert!(
                earlier.is_object() || earlier == today || is_near,
                "{release} {key}: {earlier} is read as {today}"
            );
        }
        assert_eq!(read["faults"][0]["kind"], "pause-follower");
    }
    let format_2 = Run::read_all(&stored("later").join("results")).unwrap().remove(0);
    let gossip = format_2.cells.iter().find(|cell| cell.system == "gossip").unwrap();
    assert_eq!((format_2.manifest.format, format_2.cells.len(), gossip.faults.len()), (2, 3, 1));
    assert_eq!(
        (gossip.visible_ns.p50, gossip.convergence.after_fault_ns),
        (Some(79_298_559), Some(61_266_251))
    );
}

#[test]
fn an_unknown_durability_stays_unknown_in_files_and_promises_nothing_in_programs() {
    let runs = Run::read_all(&stored("later").join("results")).unwrap();
    let running = runs.iter().find(|run| run.cells[0].system == "etcd").unwrap();
    let printed =
        serde_json::to_value(qlab_report::Output { run_dir: None, cells: running.cells.clone() }).unwrap();
    assert!(running.manifest.format == 6 && printed["cells"][0]["durability"] == "unknown", "{printed}");
    let read: qlab_report::Output = serde_json::from_value(printed).unwrap();
    assert_eq!(
        (read.cells[0].durability, &read.cells[0].switches),
        (qlab_report::Durability::Memory, &running.cells[0].switches)
    );
}

#[test]
fn every_stored_study_has_a_table() {
    for folder in files(&stored(RELEASES[0]).join("results/studies")) {
        let file = files(&folder).next().unwrap();
        let printed = printed_in(&folder, &format!("report '{}'", file.display()));
        let rows = Study::read(&file).unwrap().findings.rows.len();
        assert!(
            printed.lines().count() > rows && printed.contains(folder.file_name().unwrap().to_str().unwrap())
        );
    }
}

/// The sample has the records 1 to 7, each of 100 bytes with its number, and has released those below 3.
fn open_journal(dir: &TempDir) -> Result<Vec<u64>, JournalError> {
    let identity = Identity { cluster: 0xC1, node: NodeId(1) };
    let options = JournalOptions { segment_bytes: 4 * BLOCK_BYTES as u64, ..JournalOptions::new(identity) };
    let (mut journal, records) =
        Journal::open(FileDisk::open(&dir.path().join("journal")).unwrap(), options)?;
    assert!(records.iter().all(|(lsn, record)| record[..] == [lsn.0 as u8; 100]));
    let next = journal.durable().0 + 1;
    journal.append(Lsn(next), &crate::journal::Blob([next as u8; 100]))?;
    journal.commit()?;
    Ok(records.iter().map(|(lsn, _)| lsn.0).collect())
}

#[test]
fn the_journal_of_each_release_opens_and_continues() {
    for release in RELEASES {
        let dir = copy(release);
        assert!(printed_in(dir.path(), "journal inspect journal").contains("Sound; it ends with record 7"));
        assert_eq!(open_journal(&dir).unwrap(), [3, 4, 5, 6, 7]);
        assert_eq!(open_journal(&dir).unwrap(), [3, 4, 5, 6, 7, 8]);
        // From the first opening on, a journal of format 1 has the protection of the marks.
        fs::remove_file(dir.path().join(format!("journal/{:020}.segment", 0))).unwrap();
        assert!(matches!(open_journal(&dir), Err(JournalError::Damaged { segment: 0, .. })));
    }
}

#[test]
fn a_journal_of_format_1_opens_after_a_crash_that_tore_its_first_mark() {
    let dir = copy(RELEASES[0]);
    fs::write(dir.path().join(format!("journal/{:020}.segment", 0)), [7; 512]).unwrap();
    assert_eq!(open_journal(&dir).unwrap(), [3, 4, 5, 6, 7]);
}

#[test]
fn a_replica_continues_a_journal_of_format_1_or_refuses_it_before_any_change() {
    let usable = ["unreplicated", "raft", "multi-paxos", "paxos", "abd"];
    for name in usable.into_iter().chain(["dynamo", "pbft", "raft.snapshot"]) {
        let (system, dir) =
            (name.split('.').next().unwrap(), stored(RELEASES[0]).join("replicas").join(name));
        let members = NodeSet::first(systems::about(system).unwrap().replicas as usize);
        let (seat, application) =
            (Seat { me: NodeId(0), members, seed: 1 }, Application::new(MachineKind::Kv, 1, 4096));
        let checked =
            with_system!(system, S => check_journal::<S>(&dir, seat, &Default::default(), application));
        match checked.unwrap() {
            Ok(()) => assert!(usable.contains(&name), "{name}"),
            Err(error) => {
                assert!(!usable.contains(&name) && error.to_string().contains("is unchanged"), "{error:#}")
            }
        }
        assert!(printed_in(&dir, "journal inspect .").contains("Sound; it ends with record"));
    }
}
