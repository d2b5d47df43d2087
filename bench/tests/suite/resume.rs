//! `qlab run --resume`.

use std::fs;
use std::path::{Path, PathBuf};

use qlab_report::format::validate::validate;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{End, cells, entries, program, qlab_in, run_dir, temp_dir, wait_until};

const SHORT: &str = "--keys 10 --warmup 50ms --measure 200ms";

/// Starts a command in a folder, and sends it a signal once it has kept so many rows. Returns the folder of its run, and those rows.
fn interrupted(dir: &Path, command: &str, rows: usize, signal: Signal) -> (PathBuf, String) {
    let laboratory = program(&format!("{command} --out out")).current_dir(dir).spawn().unwrap();
    let run = || (0..3).try_fold(dir.join("out/runs"), |dir, _| entries(&dir).pop());
    let checkpoint = || serde_json::from_slice::<Value>(&fs::read(run()?.join("resume.json")).ok()?).ok();
    wait_until("the first rows", || {
        checkpoint().is_some_and(|it| it["mark"]["rows"].as_u64() >= Some(rows as u64))
    });
    kill_process(Pid::from_child(&laboratory), signal).unwrap();
    laboratory.end();
    let table = fs::read_to_string(run().unwrap().join("cells.csv")).unwrap();
    (run().unwrap(), table.split_inclusive('\n').take(1 + rows).collect())
}

/// The rows of a run that continues from another folder. It must keep the first rows, and have each row once.
fn resumed((run, first_rows): &(PathBuf, String)) -> Vec<Value> {
    let ended = qlab_in(temp_dir().path(), &format!("run --resume {} --json", run.display()));
    let printed = ended.says("the run was resumed after").json();
    assert_eq!(validate(run_dir(&printed)), []);
    assert!(crate::stored(&printed, "cells.csv").starts_with(first_rows));
    assert!(crate::stored(&printed, "run.json").contains(r#""status": "complete""#));
    cells(&printed).to_vec()
}

#[test]
fn a_killed_run_in_turns_continues_with_whole_rounds() {
    let dir = temp_dir();
    let command = format!("run --system unreplicated,raft --load open:200 --turns 100ms --repeats 4 {SHORT}");
    assert_eq!(resumed(&interrupted(dir.path(), &command, 2, Signal::KILL)).len(), 8);
}

#[test]
fn an_interrupted_search_continues_where_it_was() {
    let dir = temp_dir();
    // Each repeat has one row, and the signal must come before the last one ends.
    let command =
        format!("capacity unreplicated --durability memory --slo p50=10s --max-rate 4k --repeats 5 {SHORT}");
    let rows = resumed(&interrupted(dir.path(), &command, 1, Signal::TERM));
    assert!(rows.iter().all(|row| !row["reasons"].to_string().contains("STOPPED")), "{rows:?}");
    assert_eq!(rows.iter().filter_map(|row| row["round"].as_u64()).max(), Some(5));
}

#[test]
fn a_prediction_continues_only_with_its_plan_and_its_cluster() {
    let dir = temp_dir();
    let files = [
        (
            "a.toml",
            "name = 'a'\nrounds = 12\nwarmup = '50ms'\nmeasure = '500ms'\n[[cell]]\nname = 'a'\nload = 'open:2k'\nkeys = 10\n",
        ),
        ("mine.toml", "cores = 2\n"),
    ];
    files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
    let run = interrupted(dir.path(), "predict a.toml --cluster mine.toml", 1, Signal::KILL);
    let resume = |flags: &str| qlab_in(dir.path(), &format!("run {flags} --resume {}", run.0.display()));
    for ((name, text), stored) in files.into_iter().zip(["plan.toml", "cluster.toml"]) {
        fs::write(dir.path().join(name), text.replace('2', "3")).unwrap();
        resume("").exits(2).says(&format!("another {stored}"));
        fs::write(dir.path().join(name), text).unwrap();
    }
    resume("--out elsewhere").exits(2).says("--out: the run continues in");
    resume("--out out --dry-run").exits(0);
    resume("--system pbft").exits(2).says("another plan.toml");
    let checkpoint = run.0.join("resume.json");
    let text = fs::read_to_string(&checkpoint).unwrap();
    fs::write(&checkpoint, text.replace(r#""build":""#, r#""build":"0"#)).unwrap();
    resume("").exits(2).says("another build");
    fs::write(&checkpoint, text).unwrap();
    assert_eq!(resumed(&run).len(), 12);
    resume("").exits(2).says("is complete");
}

#[test]
#[ignore = "needs Python"]
fn a_run_of_programs_continues_only_with_the_same_files() {
    let dir = temp_dir();
    let (node, text) = (dir.path().join("node.py"), include_str!("../nodes/buffered.py"));
    fs::write(&node, text).unwrap();
    let flags = "--workload echo --replicas 1 --load open:100 --warmup 50ms --measure 200ms --repeats 4";
    let run =
        interrupted(dir.path(), &format!("run --program 'python3 node.py 0 0' {flags}"), 1, Signal::KILL);
    fs::write(&node, format!("{text}# changed\n")).unwrap();
    qlab_in(dir.path(), &format!("run --resume {}", run.0.display())).exits(2).says("node.py has changed");
    fs::write(&node, text).unwrap();
    resumed(&run);
}
