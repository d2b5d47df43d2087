//! The workloads of YCSB.

use std::fs;

use laboratory::plan::{Draft, Scalar};
use qlab_loadgen::arrivals::Load;
use qlab_loadgen::tape::Tape;
use serde_json::Value;

use crate::predict::{FAST, predict};
use crate::{cells, qlab_in, row, run, temp_dir};

/// The first cell of a dry run, and its notes.
fn previewed(flags: &str) -> (Value, String) {
    let ended = qlab_in(temp_dir().path(), &format!("run {flags} --dry-run --json"));
    (ended.row(), ended.stderr)
}

/// Runs the workloads A, B, C, D and F from property files.
fn expect_core_workloads(system: &str) {
    let dir = temp_dir();
    let workloads = [
        ("a", 0.5, "updateproportion=0.5\nrequestdistribution=zipfian"),
        ("b", 0.95, "updateproportion=0.05\nrequestdistribution=zipfian"),
        ("c", 1.0, "updateproportion=0\nrequestdistribution=zipfian"),
        ("d", 0.95, "updateproportion=0\ninsertproportion=0.05\nrequestdistribution=latest"),
        ("f", 0.5, "updateproportion=0\nreadmodifywriteproportion=0.5\nrequestdistribution=zipfian"),
    ];
    let files = workloads.map(|(name, reads, rest)| {
        let path = dir.path().join(format!("workload{name}"));
        fs::write(
            &path,
            format!("# {name}\r\nrecordcount=200\noperationcount=1\n\nreadproportion={reads}\n{rest}\n"),
        )
        .unwrap();
        path.display().to_string()
    });
    let flags = format!(
        "--system {system} --load open:500 --warmup 0s --measure 500ms --workload {}",
        files.join(",")
    );
    let printed = run(&flags, &dir.path().join("out"));
    for ((name, reads, _), file) in workloads.into_iter().zip(files) {
        let cells = cells(&printed);
        let cell = cells.iter().find(|cell| cell["switches"]["workload"] == file).unwrap();
        assert!(
            cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["read_fraction"] == reads,
            "{cell}"
        );
        assert!(cell["keys"] == 200 && cell["value_bytes"] == 1000, "{cell}");
        assert_eq!(cell["key_distribution"], if name == "d" { "latest" } else { "zipfian" });
        assert_eq!(cell["switches"]["insert_fraction"].as_str(), (name == "d").then_some("0.05"));
        assert_eq!(cell["switches"]["rmw_fraction"].as_str(), (name == "f").then_some("0.5"));
    }
}

#[test]
fn every_kind_of_store_is_judged_with_deletions() {
    let flags = "--system raft,abd,caspaxos,epaxos,gossip,dynamo --option dynamo.conflicts=siblings,last-writer-wins \
                 --delete-fraction 0.2 --read-fraction 0.5 --keys 5 --load closed:8 --warmup 0s --measure 300ms";
    let cells = predict(FAST, flags);
    assert_eq!(cells.len(), 7);
    for cell in cells {
        assert!(cell["verdict"] == "linearizable" || cell["verdict"] == "converged", "{cell}");
        assert!(cell["errors"] == 0 && cell["switches"]["delete_fraction"] == "0.2", "{cell}");
    }
}

#[test]
fn the_set_and_the_counter_of_gossip_converge_under_faults() {
    let load = "--system gossip --workload g-set,g-counter --load open:200 --warmup 0s";
    let mut all = cells(&run(&format!("{load} --measure 1s"), temp_dir().path())).to_vec();
    for fault in ["kill-all", "partition-follower", "power-loss"] {
        all.extend(predict(FAST, &format!("{load} --faults {fault}@1s")));
    }
    assert_eq!(all.len(), 8);
    for cell in all {
        assert!(cell["verdict"] == "converged" && cell["judged_ops"].as_u64() > Some(100), "{cell}");
        assert!(cell["visible_ns"]["count"].as_u64() > Some(50), "{cell}");
    }
}

#[test]
fn the_core_workloads_run_on_raft() {
    expect_core_workloads("raft");
}

#[test]
#[ignore = "needs etcd in the path"]
fn the_core_workloads_run_on_etcd() {
    expect_core_workloads("etcd");
}

#[test]
fn flags_replace_the_parameters_of_a_workload_and_sizes_may_be_a_range() {
    let flags = "--system caspaxos --workload f --keys 30 --value-bytes 64-1KiB --load open:300 --warmup 0s --measure 300ms";
    let cell = row(flags);
    assert!(cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["keys"] == 30, "{cell}");
    assert!(cell["value_bytes"] == 544 && cell["switches"]["value_range"] == "64-1024", "{cell}");
}

#[test]
fn a_workload_that_a_system_cannot_run_is_refused() {
    let out = temp_dir();
    for (flags, reason) in [
        ("--workload e", "scans are not supported"),
        ("--workload g", "unknown workload"),
        ("--workload ./none", "./none: No such file"),
        ("--workload f --system abd", "abd has no compare-and-set"),
        (
            "--workload g-set --system raft",
            "raft cannot take the workload g-set: it is for gossip and --program",
        ),
        ("--workload a --read-fraction 0.9", "its own share of reads"),
        ("--workload a --machine locks", "locks have a workload of their own"),
        ("--value-bytes 1000-64", "the smaller size first"),
    ] {
        qlab_in(out.path(), &format!("run {flags}")).fails().says(reason);
    }
}

#[test]
fn a_file_of_go_ycsb_is_read() {
    let dir = temp_dir();
    let file = dir.path().join("workload");
    for (lines, reads) in [("readproportion=0.7\nupdateproportion=0.3", 0.7), ("", 0.95)] {
        fs::write(&file, format!("recordcount=300\nworkload=core\n{lines}\n")).unwrap();
        let (cell, _) = previewed(&format!("--system raft --workload {}", file.display()));
        assert!(
            cell["read_fraction"] == reads && cell["keys"] == 300 && cell["key_distribution"] == "uniform",
            "{cell}"
        );
    }
}

#[test]
fn zipfian_gives_the_hottest_keys_their_shares_in_ycsb_and_zipf_keeps_its_own() {
    const ENTRIES: u32 = 200_000;
    let dir = temp_dir();
    let file = dir.path().join("writes").display().to_string();
    fs::write(&file, "recordcount=1000\nreadproportion=0\nupdateproportion=1\nrequestdistribution=zipfian")
        .unwrap();
    for (workload, distribution, percents) in [
        (&file[..], None, [4, 29]),
        ("a", None, [4, 29]),
        ("c", Some("Zipfian"), [4, 29]),
        ("a", Some("zipf:0.99"), [13, 69]),
    ] {
        let mut draft = Draft::one_cell();
        draft.set("workload", vec![Scalar::Text(workload.into())]);
        distribution.into_iter().for_each(|it| draft.set("key_distribution", vec![Scalar::Text(it.into())]));
        let point = draft.finish().unwrap().points.remove(0);
        let load = Load::Closed { outstanding: 1 };
        let tape = Tape::draw(load, point.mix, point.key_distribution, point.keys, ENTRIES as usize, 7);
        let mut counts = [0; 1000];
        (0..ENTRIES).for_each(|position| counts[tape.at(position.into()).key as usize] += 1);
        counts.sort_unstable();
        let found = [1, 100]
            .map(|hottest| (100 * counts.iter().rev().take(hottest).sum::<u32>() + ENTRIES / 2) / ENTRIES);
        assert_eq!(found, percents, "{workload} {distribution:?}");
    }
}

#[test]
fn a_distribution_that_does_not_act_as_its_name_says_has_a_note() {
    for (flags, note) in [
        ("hotspot:0.0001:0.02 --keys 1000", "hotspot:0.0001:0.02 makes 1 of 1000 keys hot"),
        ("hotspot:1:0.5 --keys 1000", "makes 999 of 1000 keys hot"),
        ("hotspot:0.19:0.8 --keys 10", "makes 1 of 10 keys hot"),
        ("hotspot:0.5:0.5", "is about uniform"),
        ("hotspot:0.2:0.8 --keys 1", "no effect with one key"),
        ("zipfian --keys 1", "no effect with one key"),
        ("zipf:0", "is uniform"),
        ("latest", "writes all keys in turn"),
        ("fresh --keys 5", "keys applies only to reads"),
        ("fresh --read-fraction 1", "reads one absent key"),
    ] {
        let (_, notes) = previewed(&format!("--key-distribution {flags}"));
        assert!(notes.contains(note) && notes.lines().count() == 1, "{flags}: {notes}");
    }
    for flags in
        ["hotspot:0.2:0.8", "hotspot:0.29:0.8 --keys 100", "zipfian", "latest --read-fraction 0.5", "fresh"]
    {
        assert_eq!(previewed(&format!("--key-distribution {flags}")).1, "", "{flags}");
    }
}

#[test]
fn sites_that_get_no_replica_are_named() {
    let notes = |flags: &str| {
        let all = previewed(&format!("--sites virginia+ireland+tokyo+london+singapore {flags}")).1;
        Vec::from_iter(all.lines().filter(|note| !note.contains("timeouts of"))).join("\n")
    };
    let by_default = notes("");
    assert!(
        by_default.contains("leave out london, singapore:") && by_default.lines().count() == 1,
        "{by_default}"
    );
    assert!(notes("--system pbft").contains("leave out singapore:"));
    assert_eq!([notes("--replicas 5"), notes("--replicas 7")], ["", ""]);
}
