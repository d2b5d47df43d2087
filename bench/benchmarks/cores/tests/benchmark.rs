//! The command line of `cargo bench`, with the ids, filters and options of all releases.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

const SHORT: &str = "--warm-up-time 0.01 --measurement-time 0.01 --sample-size 10 --nresamples 2000";

/// Does what `cargo bench -- ARGUMENTS` does, with criterion's results in `home`.
fn bench(home: &Path, arguments: &str) -> Output {
    let mut command = Command::new(std::env::var("CARGO_BIN_EXE_qlab-cores").unwrap());
    command.args(arguments.split_whitespace()).arg("--bench").env("CRITERION_HOME", home).output().unwrap()
}

fn printed_in(home: &Path, arguments: &str) -> String {
    let output = bench(home, arguments);
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn printed(arguments: &str) -> String {
    printed_in(tempfile::tempdir().unwrap().path(), arguments)
}

fn listed(arguments: &str) -> Vec<String> {
    let list = printed(&format!("--list --format terse {arguments}"));
    list.lines().map(|line| line.strip_suffix(": benchmark").unwrap().to_owned()).collect()
}

/// The rows of the final table, as words.
fn table(printed: &str) -> Vec<Vec<&str>> {
    let rows = printed.lines().skip_while(|line| !line.starts_with("system ")).skip(1);
    rows.map(|row| row.split_whitespace().collect()).collect()
}

#[test]
fn the_list_has_every_system_and_the_ids_of_the_last_release() {
    let ids = listed("");
    for system in qlab_cores::systems() {
        assert!(ids.contains(&format!("core/{system}/closed:64")), "{system}");
    }
    for id in fs::read_to_string("../../tests/releases/ba9cc8c8/benchmarks.txt").unwrap().lines() {
        assert!(ids.iter().any(|listed| listed == id), "{id}");
    }
}

#[test]
fn several_words_select_what_any_of_them_selects() {
    let mut expected = listed("");
    expected.retain(|id| id.contains("raft") || id.contains("paxos"));
    assert_eq!(listed("raft paxos"), expected);
    assert_eq!(listed("raft -ns pbft paxos"), expected);
    assert_eq!(listed("--exact commits/raft/1 writes/abd/1"), ["commits/raft/1", "writes/abd/1"]);
    assert_eq!(listed("^commits/(raft|pbft)/16$"), ["commits/raft/16", "commits/pbft/16"]);
}

#[test]
fn the_value_of_no_option_of_criterion_is_taken_for_a_filter() {
    let help = printed("--help");
    let mut tried = 0;
    for line in help.lines().filter(|line| line.trim_start().starts_with('-')) {
        let Some((names, _)) = line.split_once(" <") else { continue };
        for name in names.trim().split(", ") {
            // As a filter, 1 would select more, and leave the option without a value.
            let output = bench(Path::new("unused"), &format!("--list writes/abd/256 {name} 1"));
            let error = String::from_utf8(output.stderr).unwrap();
            assert!(!error.contains("a value is required"), "add {name} to WITH_VALUE: {error}");
            tried += 1;
        }
    }
    assert!(tried > 15, "{help}");
    let missing = bench(Path::new("unused"), "--list --save-baseline");
    assert!(String::from_utf8(missing.stderr).unwrap().contains("a value is required"));
}

#[test]
fn an_unknown_option_is_an_error_and_an_empty_selection_is_reported() {
    for (arguments, code, message) in [
        ("--save-basline a", 2, "unexpected argument '--save-basline'"),
        ("raft paxos --fast", 2, "unexpected argument '--fast'"),
        ("rafft", 0, "no benchmark of the cores is selected"),
    ] {
        let output = bench(tempfile::tempdir().unwrap().path(), arguments);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}

#[test]
fn the_table_has_the_selected_cases() {
    let printed = printed("--test unreplicated raft/closed:64");
    let is_time = |word: &str| word.parse::<f64>().is_ok_and(|time| time > 0.0);
    let rows: Vec<_> =
        table(&printed).iter().map(|row| (row[0], [row[1], row[2], row[3]].map(is_time))).collect();
    assert_eq!(rows, [("unreplicated", [true; 3]), ("raft", [false, true, false])]);
}

#[test]
fn a_saved_baseline_is_compared_with_a_later_run() {
    let home = tempfile::tempdir().unwrap();
    let cases = format!("{SHORT} raft/closed:64 commits/raft/16");
    assert!(!bench(home.path(), &format!("{cases} --baseline a")).status.success());

    let saved = printed_in(home.path(), &format!("{cases} --save-baseline a"));
    assert_eq!(saved.matches("thrpt:").count(), 2, "{saved}");
    assert_eq!(table(&saved)[0][0], "raft");
    for (folder, operations) in [("core_raft/closed_64", 64), ("commits_raft/16", 16)] {
        let file = fs::read(home.path().join(folder).join("a/benchmark.json")).unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&file).unwrap()["throughput"]["Elements"], operations);
    }

    let compared = printed_in(home.path(), &format!("{cases} --baseline a"));
    assert_eq!(compared.matches("change:").count(), 2, "{compared}");
    let loaded = printed_in(home.path(), &format!("{cases} --load-baseline a --baseline a"));
    assert_eq!(loaded.matches("No change in performance detected").count(), 2, "{loaded}");
    assert!(table(&loaded).is_empty());
}
