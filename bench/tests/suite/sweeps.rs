//! Lists that make rows, and the objectives that rows must keep.

use std::fs;

use serde_json::Value;

use crate::predict::{FAST, predict_in};
use crate::{cells, qlab_in, stored, temp_dir};

/// The system, replicas and cell of each row that a command would measure, and its notes.
fn previewed(command: &str) -> (Vec<String>, String) {
    let ended = qlab_in(temp_dir().path(), &format!("{command} --dry-run --json"));
    let row = |it: &Value| format!("{} {} {}", it["system"], it["replicas"], it["cell"]).replace('"', "");
    (cells(&ended.json()).iter().map(row).collect(), ended.stderr)
}

#[test]
fn a_system_skips_the_sizes_that_it_cannot_have() {
    let (rows, notes) = previewed("run --system raft,pbft --replicas 3..7");
    let of_pbft = Vec::from_iter(rows.iter().filter(|row| row.starts_with("pbft")));
    assert_eq!(
        (rows.len(), of_pbft),
        (7, vec![&"pbft 4 cell/replicas=4".to_owned(), &"pbft 7 cell/replicas=7".to_owned()])
    );
    assert!(notes.contains("pbft is left out with 3, 5, 6 replicas"), "{notes}");
    let (rows, _) = previewed("run --system raft,pbft,unreplicated --tolerate 1,2");
    assert_eq!(rows[1], "raft 5 cell/tolerate=2");
    assert!(rows[3].starts_with("pbft 7 ") && rows[5].starts_with("unreplicated 1 "), "{rows:?}");
}

#[test]
fn an_option_multiplies_only_the_rows_of_its_own_system() {
    let options = "--option raft.batching=true,false --option multi-paxos.batching=true,false --replicas 3,5";
    for command in ["run --system raft,multi-paxos,abd", "capacity raft,multi-paxos,abd"] {
        let (rows, _) = previewed(&format!("{command} {options} --read-fraction 0,0.9"));
        assert_eq!(rows.len(), 2 * 2 * (2 + 2 + 1), "{rows:?}");
        assert!(rows.contains(&"abd 5 cell/read_fraction=0.9/replicas=5".to_owned()), "{rows:?}");
    }
}

#[test]
fn wrong_lists_and_objectives_are_refused_with_the_cause() {
    let out = temp_dir();
    for (flags, reason) in [
        ("--system raft,pbft --replicas 5..6", "5 replicas are not 3f + 1"),
        ("--replicas 7..3", "is no range"),
        ("--replicas 3..99999999999", "is no range"),
        ("--system pbft --tolerate 21", "from 0 to 20"),
        ("--read-fraction 0,5", "has a comma"),
        ("--slo p99", "p99=10ms,failed=0"),
        ("--slo failed=0 --load capacity:p99=1s", "SLO of its own"),
    ] {
        qlab_in(out.path(), &format!("run {flags}")).fails().says(reason);
    }
}

#[test]
fn a_missed_objective_and_an_invalid_row_decide_the_exit_code_and_the_last_line() {
    let dir = temp_dir();
    // In memory, so that no answer waits for a disk that other tests use.
    let plan = "name = 'x'\nwarmup = '0s'\nmeasure = '300ms'\n[[cell]]\nname = 'a'\nsystem = 'unreplicated'\n\
                durability = 'memory'\nkeys = 10\nload = 'open:200'\n";
    fs::write(dir.path().join("plain.toml"), plan).unwrap();
    fs::write(dir.path().join("slo.toml"), format!("{plan}slo = ['p50=1us', 'failed=0']\n")).unwrap();
    // The load generator has no room for these operations.
    let invalid = "plain.toml --load open:5M --connections 1";
    for (arguments, code, words) in [
        ("slo.toml", 1, "an SLO is missed: 1 unreplicated a: p50=1us is missed: it is"),
        ("slo.toml --slo p50=10s --slo throughput=1 --measure 2s", 0, "every row keeps its SLOs"),
        (invalid, 0, "a row is INVALID"),
        (&format!("{invalid} --slo throughput=1"), 1, "a row is INVALID"),
    ] {
        let ended = qlab_in(dir.path(), &format!("run {arguments}")).exits(code);
        assert!(ended.stderr.lines().last().unwrap().contains(words), "{ended}");
    }
}

#[test]
fn reads_and_writes_have_latencies_of_their_own() {
    let out = temp_dir();
    // Under a lease a read needs no other replica, and a write needs a round trip of 65 ms or more.
    let flags = "--system raft --option raft.reads=lease --sites virginia+ireland+tokyo --keys 10 --read-fraction 0.8 --load open:300";
    let printed =
        predict_in(out.path(), FAST, &format!("{flags} --warmup 500ms --measure 1s")).exits(0).json();
    let cell = &printed["cells"][0];
    let [read, write] = ["read_ns", "write_ns"]
        .map(|class| [&cell[class]["p50"], &cell[class]["count"]].map(|it| it.as_u64().unwrap()));
    assert!(2 * read[0] < write[0] && cell["response_ns"]["count"] == read[1] + write[1], "{cell}");
    assert!(stored(&printed, "cells.csv").contains(&format!(",{},", write[0])));
}
