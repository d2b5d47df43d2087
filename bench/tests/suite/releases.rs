//! What was written against the last release keeps working, and what any release stored still opens.
//!
//! `tests/releases` has a folder for each release, with files that are never changed: what it printed with `--json` (of `ab`, the first
//! round), and results, exports and journals that it wrote. The folder of the last release also has its plans, its examples, and the
//! commands of its README and of its manual. `later` has samples of the formats since. Only what programs read is compared, and no
//! sentence, printed table or chart.

#[allow(dead_code, unreachable_pub, unexpected_cfgs, reason = "compiling the example is the test")]
#[path = "../releases/ba9cc8c8/example"]
#[rustfmt::skip]
pub(crate) mod example {
    pub(crate) mod chain;
    mod simulation;
    mod system;

    /// As in its `main.rs`, whose modules are private.
    fn main() -> std::process::ExitCode {
        laboratory::main(laboratory::builtin().with::<chain::Chain>())
    }
}
#[allow(dead_code, reason = "compiling the example is the test")]
#[path = "../releases/ba9cc8c8/three_replicas.rs"]
#[rustfmt::skip]
mod three_replicas;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use laboratory::cli::Cli;
use qlab_host::earlier::check_journal;
use qlab_journal::JournalError;
use qlab_kernel::{Lsn, NodeId, NodeSet, Seat};
use qlab_machines::{Application, MachineKind};
use qlab_node::{systems, with_system};
use qlab_report::View;
use qlab_report::format::manifest::FORMAT;
use qlab_report::{Run, Study};
use serde_json::Value;
use tempfile::TempDir;

use crate::{End, copy_of, entries, in_repository, printed_in, qlab_in, run, shell, temp_dir};

const RELEASES: [&str; 6] = ["1c894132", "43e4c8f5", "5b2630d8", "a9cce771", "5d937c44", LAST];
const LAST: &str = "ba9cc8c8";
/// The releases that also have samples of predictions, capacities, exports, `compare` and `trend`.
const RECENT: &[&str] = RELEASES.split_at(3).1;
/// The releases that also have samples of turns, groups and dry runs.
pub(crate) const WITH_TURNS: &[&str] = RELEASES.split_at(4).1;
/// The run of which each release has a sample.
const SAMPLE_RUN: &str = "--system raft --keys 100 --load open:500/constant --faults pause-follower@500ms/200ms \
                          --warmup 100ms --measure 1s";
/// The pinned command that names a plan of the first release. The last release listed it only as an old spelling.
const RETIRED_COMMAND: &str = "run consensus";
/// The column and key that release 43e4c8f5 removed.
const REMOVED: &str = "repeat";

pub(crate) fn stored(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(release)
}

fn json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// The folder of the run of which a release printed `json/NAME.json`.
fn run_dir(release: &str, name: &str) -> PathBuf {
    stored(release)
        .join(json(&stored(release).join(format!("json/{name}.json")))["run_dir"].as_str().unwrap())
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

/// The values that are missing or different today, except under the `ignored` key. Objects and lists may have grown.
fn changes(earlier: &Value, today: &Value, ignored: &str) -> Vec<String> {
    match (earlier, today) {
        (Value::Object(earlier), Value::Object(today)) => {
            let of_key = |(key, value): (&String, _)| match today.get(key) {
                Some(today) => {
                    changes(value, today, ignored).iter().map(|it| format!(".{key}{it}")).collect()
                }
                None => vec![format!(".{key} is missing")],
            };
            earlier.iter().filter(|(key, _)| *key != ignored).flat_map(of_key).collect()
        }
        (Value::Array(earlier), Value::Array(today)) if today.len() >= earlier.len() => {
            let fewest = |item| today.iter().map(|it| changes(item, it, ignored)).min_by_key(Vec::len);
            earlier.iter().filter_map(fewest).flatten().collect()
        }
        // serde_json may be off by the last bit of a number.
        _ if earlier.as_f64().zip(today.as_f64()).is_some_and(|(a, b)| (a - b).abs() <= a.abs() * 1e-15) => {
            Vec::new()
        }
        _ => Vec::from_iter((earlier != today).then(|| format!(" was {earlier}, and is {today}"))),
    }
}

pub(crate) fn assert_has_keys(today: &str, file: &Path) {
    let (today, earlier) = (keys(&serde_json::from_str(today).unwrap()), keys(&json(file)));
    // The keys of these objects are data: what happened to occur.
    let is_data = |key: &str| {
        [".marks.", ".summary.reasons.", ".summary.validity."].iter().any(|it| key.starts_with(it))
            // A row has this key only after CPU steal.
            || key == ".cells.probed_stolen_share"
            // `qlab ab` printed internal keys here, which no manual names. Their values are in the keys of `run --json`.
            || [".switches.(", ".counters.in_turns.", ".counters.read_ns.", ".counters.write_ns."].iter().any(|it| key.contains(it))
    };
    let is_promised = |key: &&String| !key.ends_with(&format!(".{REMOVED}")) && !is_data(key);
    assert_eq!(earlier.difference(&today).filter(is_promised).collect::<Vec<_>>(), [""; 0], "{file:?}");
}

#[test]
fn the_commands_and_plans_of_the_last_release_are_accepted() {
    let dir = copy_of(&stored(LAST));
    for (target, link) in [("scripts", "scripts"), ("scripts/raft-node.py", "node.py")] {
        std::os::unix::fs::symlink(in_repository(target), dir.path().join(link)).unwrap();
    }
    let before = entries(dir.path()).len();
    let plans = entries(&stored(LAST).join("plans"));
    let plans = plans.into_iter().flat_map(|plan| [plan.file_stem().unwrap().into(), plan]);
    let runs = plans.map(|plan| format!("run {}", shlex::try_quote(plan.to_str().unwrap()).unwrap()));
    let commands = fs::read_to_string(stored(LAST).join("commands.txt")).unwrap();
    let commands: BTreeSet<String> = commands.lines().map(str::to_owned).chain(runs).collect();
    for command in commands.iter().filter(|command| *command != RETIRED_COMMAND) {
        let words = shlex::split(&format!("qlab {command}")).unwrap();
        Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{command}: {error}"));
        // The clusters, certificates and interrupted runs of the manual do not exist.
        let lacks_input = command.contains("--endpoints") || command.contains("--resume");
        if ["run", "capacity", "predict"].contains(&&words[1][..]) && !lacks_input {
            let command = command.replace(" --dry-run", "").replace(" --json", "");
            let printed = printed_in(dir.path(), &format!("{command} --dry-run --json"));
            assert!(printed.contains("expected_s") || command.contains("--validate"), "{command}");
        }
    }
    assert_eq!(entries(dir.path()).len(), before, "a dry run writes nothing");
}

#[test]
fn a_spelling_of_the_first_release_is_refused_with_the_valid_ones() {
    let dir = temp_dir();
    fs::write(dir.path().join("old.toml"), "name = \"old\"\nstudy = \"gossip\"\n").unwrap();
    for (command, valid) in [
        (RETIRED_COMMAND, "overview"),
        ("run old.toml", "cell"),
        ("run --system paxos --option paxos.tell_interval_ms=1", "decision_interval_ms"),
        ("run --system abd --option abd.commands_max=100", "limits"),
    ] {
        let refusal = qlab_in(dir.path(), &format!("{command} --dry-run")).exits(2).stderr;
        assert!(refusal.contains("unknown") && refusal.contains(valid), "{command}: {refusal}");
    }
}

#[test]
fn options_of_the_protocols_are_accepted_and_checked() {
    const LIMITS: &str = "limits.commands_max=100 limits.rewrite_log_bytes=4096 limits.store_bytes_max=65536";
    let dir = temp_dir();
    for (system, options) in [
        ("raft", "entry_bytes=4096 window_bytes=65536".to_owned()),
        ("multi-paxos", "entry_bytes=4096 window_bytes=65536".to_owned()),
        ("paxos", format!("back_off_us=500 decision_interval_ms=1 {LIMITS}")),
        ("pbft", "entry_bytes=4096 log_window=2048 checkpoint_entries=64 checkpoint_bytes=65536".to_owned()),
        ("abd", LIMITS.to_owned()),
        ("dynamo", format!("read_repair=false read_repair_interval_ms=5 {LIMITS}")),
        ("dynamo", "anti_entropy_interval_ms=500 tombstone_grace_ms=60000".to_owned()),
    ] {
        let run = |options: &[&str]| {
            let flags: String = options.iter().map(|option| format!(" --option {system}.{option}")).collect();
            qlab_in(dir.path(), &format!("run --dry-run --system {system}{flags}"))
        };
        let options: Vec<&str> = options.split(' ').collect();
        run(&options).exits(0);
        // Zero is outside every range, so the refusal shows that the value reaches the protocol.
        for name in options.iter().filter_map(|option| option.split_once('=')).map(|(name, _)| name) {
            run(&[&format!("{name}=0")]).exits(2);
        }
    }
}

#[test]
fn a_run_keeps_the_keys_and_columns_of_each_release() {
    let dir = temp_dir();
    let printed = run(SAMPLE_RUN, dir.path());
    let (today, printed) = (crate::run_dir(&printed), printed.to_string());
    for release in RELEASES {
        assert_has_keys(&printed, &stored(release).join("json/run.json"));
        let earlier = run_dir(release, "run");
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
        .find(|run| run.manifest.format == FORMAT && run.cells.len() == 1 && run.cells[0].system == "raft")
        .expect("each format has a sample");
    for file in ["cells.csv", "slices.csv", "faults.csv"] {
        // The plan decides which switches have a column.
        let fixed = |dir: &Path| {
            Vec::from_iter(columns(&dir.join(file)).into_iter().filter(|it| !it.starts_with("switch.")))
        };
        assert_eq!(fixed(today), fixed(&sample.dir), "other columns need a new format");
    }
}

fn columns(file: &Path) -> Vec<String> {
    fs::read_to_string(file).unwrap().lines().next().unwrap().split(',').map(str::to_owned).collect()
}

#[test]
fn a_prediction_with_sites_keeps_the_keys_files_and_columns_of_recent_releases() {
    for release in RECENT {
        let (dir, earlier) = (temp_dir(), run_dir(release, "run-predicted"));
        let command = Run::read(&earlier).unwrap().manifest.command;
        let printed = printed_in(dir.path(), command.strip_prefix("qlab ").unwrap());
        assert_has_keys(&printed, &stored(release).join("json/run-predicted.json"));
        let today = Run::read_all(&dir.path().join("results")).unwrap().remove(0).dir;
        assert!(today.starts_with(dir.path().join("results/runs/command-line-predicted-lan")));
        assert_has_keys(&fs::read_to_string(today.join("run.json")).unwrap(), &earlier.join("run.json"));
        assert!(columns(&today.join("cells.csv")).starts_with(&columns(&earlier.join("cells.csv"))));
        printed_in(&earlier, "predict --cluster cluster.toml --dry-run");
    }
}

#[test]
fn turns_groups_and_dry_runs_keep_the_keys_and_columns_of_releases() {
    let dir = temp_dir();
    // A row has the keys of its tail from 1,000 operations on. An open loop offers them at any speed.
    let flags = "--system unreplicated,raft --groups 2 --keys 100 --load open:5000/constant --turns 100ms \
                 --warmup 100ms --measure 400ms --repeats 2";
    let printed = run(flags, dir.path());
    let dry_run = printed_in(dir.path(), "run comparison --dry-run --json");
    for release in WITH_TURNS {
        assert_has_keys(&printed.to_string(), &stored(release).join("json/run-turns.json"));
        for file in ["cells.csv", "turns.csv"] {
            let today = columns(&crate::run_dir(&printed).join(file));
            let earlier = columns(&run_dir(release, "run-turns").join(file));
            assert!(today.starts_with(&earlier), "{release} {file}: {today:?}");
        }
        assert_has_keys(&dry_run, &stored(release).join("json/dry-run.json"));
    }
}

#[test]
fn costs_and_simulations_of_the_whole_stack_keep_the_keys_of_the_last_release() {
    let costs = qlab_in(&stored(LAST), "compare --costs ../later/costs.csv costs.csv --json").exits(1);
    assert_has_keys(&costs.stdout, &stored(LAST).join("json/compare-costs.json"));
    let world = printed_in(temp_dir().path(), "sim unreplicated --stack --seed 0 --json");
    assert_has_keys(&world, &stored(LAST).join("json/world-stack.json"));
}

#[test]
fn exports_keep_the_files_columns_and_values_of_recent_releases() {
    for release in RECENT {
        let runs = [stored(release).join("results"), in_repository("bench/tests/samples")];
        let runs = Vec::from_iter(runs.iter().flat_map(|dir| Run::read_all(dir).unwrap()));
        for earlier in entries(&stored(release).join("exports")) {
            let run = runs.iter().find(|run| run.dir.file_name() == earlier.file_name()).unwrap();
            let dir = temp_dir();
            printed_in(dir.path(), &format!("report '{}' --export .", run.dir.display()));
            for file in fs::read_to_string(earlier.join("files.txt")).unwrap().lines() {
                assert!(dir.path().join(file).exists(), "{earlier:?}: {file}");
            }
            let width = columns(&earlier.join("table.csv")).len();
            let [today, earlier] = [dir.path(), &earlier].map(|dir| {
                let reader = csv::ReaderBuilder::new().has_headers(false).from_path(dir.join("table.csv"));
                let rows = reader.unwrap().into_records();
                Vec::from_iter(rows.map(|row| csv::StringRecord::from_iter(row.unwrap().iter().take(width))))
            });
            assert_eq!(today, earlier);
        }
    }
}

/// Figures without what the rule of their release has made of their values.
fn values(mut figures: Value) -> Value {
    const JUDGED: [&str; 8] =
        ["interval", "p", "result", "rounds_needed", "relative", "rule_in_row", "is_relative", "change"];
    match &mut figures {
        Value::Object(object) => {
            object.retain(|key, _| !JUDGED.contains(&&key[..]));
            object.values_mut().for_each(|value| *value = values(value.take()));
        }
        Value::Array(items) => items.iter_mut().for_each(|value| *value = values(value.take())),
        _ => {}
    }
    figures
}

#[test]
fn compare_and_trend_keep_the_keys_and_figures_of_recent_releases() {
    for release in RECENT {
        // Each of two revisions adds one of the sample runs.
        let (dir, script) = (
            temp_dir(),
            "git init -q -b main .; mkdir -p results/runs; cp -R \"$1\" results/runs
             for run in results/runs/requests/*/*; do commit $run; done",
        );
        shell(dir.path(), script).arg(in_repository("bench/tests/samples/runs/requests")).end().exits(0);
        for (verb, arguments) in [("compare", "--plan requests HEAD~1 HEAD"), ("trend", "requests")] {
            let printed = printed_in(dir.path(), &format!("{verb} {arguments} --json"));
            let earlier = stored(release).join(format!("json/{verb}.json"));
            assert_has_keys(&printed, &earlier);
            let today: Value = serde_json::from_str(&printed).unwrap();
            assert_eq!(
                changes(&values(json(&earlier)["figures"].take()), &today["figures"], "commit"),
                [""; 0],
                "{verb}"
            );
        }
    }
}

#[test]
fn ab_reads_the_rows_of_a_release_and_keeps_its_keys() {
    let dir = copy_of(&stored(RELEASES[1]));
    // The shell stands in for both versions, and executes the script `run`. A round with a silence would not count, nor one whose
    // rows have used more than their one processor.
    let script =
        r#"sed 's/SILENCE/LOW_SAMPLES/; s/"cpu_us_per_op": *[0-9.]*/"cpu_us_per_op":1/' json/run.json"#;
    fs::write(dir.path().join("run"), script).unwrap();
    let printed = printed_in(dir.path(), "ab /bin/sh /bin/sh --rounds 6 --json");
    RELEASES[2..].iter().for_each(|release| assert_has_keys(&printed, &stored(release).join("json/ab.json")));
}

#[test]
fn the_other_commands_keep_their_keys() {
    let dir = copy_of(&stored(RELEASES[0]));
    for (name, command) in [
        ("check", "check stale-read.jsonl --model kv"),
        ("doctor", "doctor"),
        ("journal", "journal inspect journal --frames"),
        ("campaign", "sim raft --seeds 0..2 --faults none"),
        ("world", "sim raft --seed 1"),
    ] {
        let output = qlab_in(dir.path(), &format!("{command} --json"));
        for release in RELEASES {
            assert_has_keys(&output.stdout, &stored(release).join(format!("json/{name}.json")));
        }
    }
    for name in ["causality", "payloads"] {
        for line in printed_in(dir.path(), &format!("study {name} --worlds 1 --json")).lines() {
            let study: Study = serde_json::from_str(line).unwrap();
            assert_eq!(study.problems(), [""; 0]);
            let earlier = stored(RELEASES[0]).join("results/studies").join(&study.findings.study);
            assert_has_keys(line, &entries(&earlier)[0]);
        }
    }
}

#[test]
fn the_results_of_each_format_are_sound_and_have_a_page() {
    let counts = [
        "1 runs, 1 campaigns, 8 studies",
        "1 runs, 1 campaigns",
        "1 runs, 1 campaigns",
        "5 runs, 1 campaigns",
        "6 runs, 1 campaigns",
        "6 runs, 2 campaigns",
        "21 runs, 0 campaigns, 2 studies",
    ];
    for (release, counts) in RELEASES.into_iter().chain(["later"]).zip(counts) {
        let dir = copy_of(&stored(release));
        assert_eq!(printed_in(dir.path(), "results validate"), format!("{counts}, 0 problems\n"));
        for run in Run::read_all(&dir.path().join("results")).unwrap() {
            let printed = printed_in(dir.path(), &format!("report '{}'", run.dir.display()));
            let page = fs::read_to_string(printed.lines().last().unwrap()).unwrap();
            let cell = &run.cells[0];
            assert!(printed.contains(cell.verdict.name()) && page.contains(cell.verdict.name()), "{printed}");
            assert!(cell.faults.is_empty() || page.contains("Effects of faults"), "{printed}");
        }
    }
}

#[test]
fn stored_figures_are_read_as_they_were_printed() {
    let mut samples = RELEASES.map(|release| (release, "run")).to_vec();
    for release in RECENT {
        samples.extend(
            ["run-predicted", "run-capacity", "run-gossip", "run-clock"].map(|name| (*release, name)),
        );
    }
    samples.extend(WITH_TURNS.iter().map(|release| (*release, "run-turns")));
    for (release, name) in samples {
        let printed = json(&stored(release).join(format!("json/{name}.json")));
        let cells = Run::read(&run_dir(release, name)).unwrap().cells;
        let read = serde_json::to_value(qlab_report::Output { run_dir: None, cells }).unwrap();
        assert_eq!(changes(&printed["cells"], &read["cells"], REMOVED), [""; 0], "{release} {name}");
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
fn stored_turns_give_ratios_within_their_cycles() {
    let runs = Run::read_all(&stored("later").join("results")).unwrap();
    let run = runs.iter().find(|run| run.dir.join("turns.csv").exists()).unwrap();
    let ratios =
        serde_json::to_value(qlab_report::tables::ratio_list::ratios(&View::of(&run.cells))).unwrap();
    assert!(ratios[0]["cycles"] == 8 && ratios[0]["interval_from"] == "rounds", "{ratios}");
}

#[test]
fn a_stored_sweep_has_its_groups_and_earlier_runs_have_one() {
    for run in RELEASES
        .into_iter()
        .chain(["later"])
        .flat_map(|it| Run::read_all(&stored(it).join("results")).unwrap())
    {
        let tables = qlab_report::pages::terminal::tables(&View::of(&run.cells), None);
        assert_eq!(
            tables.contains("no order between groups"),
            run.manifest.command.contains("--groups"),
            "{tables}"
        );
        for cell in run.cells.iter().filter(|cell| cell.switches.contains_key("groups")) {
            let leaders = if cell.system == "unreplicated" { 0 } else { 2 };
            assert!(cell.group_leaders.len() == leaders && cell.busiest.group >= Some(0.5), "{cell:?}");
        }
    }
}

#[test]
fn a_stored_cluster_has_its_sites_round_trips_and_key() {
    let runs = Run::read_all(&stored("later").join("results")).unwrap();
    let run = runs.iter().find(|run| !run.manifest.hosts.is_empty()).unwrap();
    let network = qlab_report::format::network::Network::read(&run.dir).unwrap().unwrap();
    let tokyo = &network.hosts[2];
    assert_eq!(
        (tokyo.site.as_deref(), tokyo.mtus[0], network.round_trip(2, 1).as_millis()),
        (Some("tokyo"), Some(1500), 230)
    );
    let hardware =
        qlab_report::format::network::Hardware { manifest: &run.manifest, network: Some(&network) };
    assert_eq!(hardware.key(), run.manifest.machine_key);
}

#[test]
fn a_stored_model_repeats_its_run_and_stored_doubled_rows_give_their_gains() {
    let runs = Run::read_all(&stored("later").join("results")).unwrap();
    let run =
        runs.iter().find(|run| run.dir.join("cluster.toml").exists() && run.manifest.format == 10).unwrap();
    let gains = serde_json::to_value(qlab_report::tables::what_if::gains(&View::of(&run.cells))).unwrap();
    assert!(gains[0]["factors"]["nearness"].as_f64() > Some(1.8), "{gains}");
    let (out, file) = (temp_dir(), run.dir.join("cluster.toml"));
    let flags = format!("predict '{}' --cluster '{}'", run.dir.join("plan.toml").display(), file.display());
    printed_in(out.path(), &flags);
    let again = Run::read_all(&out.path().join("qlab-results")).unwrap().remove(0);
    let model =
        |run: &Run| fs::read_to_string(run.dir.join("cluster.toml")).unwrap().parse::<toml::Table>().unwrap();
    assert_eq!(model(&again), model(run));
}

#[test]
fn an_unknown_durability_stays_unknown_in_files_and_promises_nothing_in_programs() {
    let runs = Run::read_all(&stored("later").join("results")).unwrap();
    let running = runs.iter().find(|run| run.cells[0].system == "etcd").unwrap();
    let printed =
        serde_json::to_value(qlab_report::Output { run_dir: None, cells: running.cells.clone() }).unwrap();
    assert!(running.manifest.format == 6 && printed["cells"][0]["durability"] == "unknown", "{printed}");
    let read: qlab_report::Output = serde_json::from_value(printed).unwrap();
    assert_eq!((read.cells[0].durability, &read.cells[0].switches), (None, &running.cells[0].switches));
}

#[test]
fn every_stored_study_has_a_table() {
    for folder in entries(&stored(RELEASES[0]).join("results/studies")) {
        let file = entries(&folder).remove(0);
        let printed = printed_in(&folder, &format!("report '{}'", file.display()));
        let rows = Study::read(&file).unwrap().findings.rows.len();
        assert!(
            printed.lines().count() > rows && printed.contains(folder.file_name().unwrap().to_str().unwrap())
        );
    }
}

/// The sample has the records 1 to 7, each of 100 bytes with its number, and has released those below 3.
fn open_journal(dir: &TempDir) -> Result<Vec<u64>, JournalError> {
    let (mut journal, records) = crate::journal::open(&dir.path().join("journal"))?;
    assert!(records.iter().all(|(lsn, record)| record[..] == [lsn.0 as u8; 100]));
    let next = journal.durable().0 + 1;
    journal.append(Lsn(next), &crate::journal::Blob([next as u8; 100]))?;
    journal.commit()?;
    Ok(records.iter().map(|(lsn, _)| lsn.0).collect())
}

#[test]
fn the_journal_of_each_release_opens_and_continues() {
    for release in RELEASES {
        let dir = copy_of(&stored(release));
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
    let dir = copy_of(&stored(RELEASES[0]));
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
