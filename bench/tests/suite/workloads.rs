//! The workloads of YCSB.

use std::fs;

use crate::{ClusterDir, qlab, refusal, run};

/// Runs the workloads A, B, C, D and F from property files.
fn expect_core_workloads(system: &str) {
    let dir = ClusterDir::new();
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
        let cells = printed["cells"].as_array().unwrap();
        let cell = cells.iter().find(|cell| cell["switches"]["workload"] == file).unwrap();
        assert!(
            cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["read_fraction"] == reads,
            "{cell}"
        );
        assert!(cell["keys"] == 200 && cell["value_bytes"] == 1000, "{cell}");
        assert_eq!(cell["key_distribution"], if name == "d" { "latest" } else { "zipf:0.99" });
        assert_eq!(cell["switches"]["insert_fraction"].as_str(), (name == "d").then_some("0.05"));
        assert_eq!(cell["switches"]["rmw_fraction"].as_str(), (name == "f").then_some("0.5"));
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
    let out = ClusterDir::new();
    let flags = "--system caspaxos --workload f --keys 30 --value-bytes 64-1KiB --load open:300 --warmup 0s --measure 300ms";
    let cell = &run(flags, out.path())["cells"][0];
    assert!(cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["keys"] == 30, "{cell}");
    assert!(cell["value_bytes"] == 544 && cell["switches"]["value_range"] == "64-1024", "{cell}");
}

#[test]
fn a_workload_that_a_system_cannot_run_is_refused() {
    let out = tempfile::tempdir().unwrap();
    for (flags, reason) in [
        ("--workload e", "scans are not supported"),
        ("--workload g", "unknown workload"),
        ("--workload ./none", "./none: No such file"),
        ("--workload f --system abd", "abd has no compare-and-set"),
        ("--workload g-set --system raft", "raft has no set"),
        ("--workload a --read-fraction 0.9", "its own share of reads"),
        ("--workload a --machine locks", "locks have a workload of their own"),
        ("--value-bytes 1000-64", "the smaller size first"),
    ] {
        let error = refusal(&mut qlab(&format!("run {flags}"), out.path()));
        assert!(error.contains(reason), "{flags}: {error}");
    }
}
