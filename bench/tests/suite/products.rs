//! Products that the laboratory starts.

use serde_json::Value;

use crate::hosts::{LOGIN, hosts};
use crate::{ClusterDir, processes_of, qlab, refusal, run, stored, wait_until};

#[test]
fn a_request_for_a_missing_product_says_how_to_install_it() {
    let out = tempfile::tempdir().unwrap();
    for (system, advice) in [
        ("etcd", "apt install etcd-server"),
        ("zookeeper", "apt install zookeeper"),
        ("valkey", "valkey-server"),
    ] {
        let error = refusal(qlab(&format!("run --system {system}"), out.path()).env("PATH", out.path()));
        assert!(error.contains(&format!("{system} is not installed")) && error.contains(advice), "{error}");
    }
}

#[test]
#[ignore = "needs etcd in the path"]
fn clients_of_etcd_continue_with_a_new_leader_while_the_old_one_is_killed_or_paused() {
    let out = ClusterDir::new();
    let arguments = "--system etcd --load open:500/constant --read-fraction 0.5 --keys 100 --warmup 300ms \
                     --measure 16s --faults kill-leader@1s/5s,pause-leader@9s/5s";
    let cell = &run(arguments, out.path())["cells"][0];
    assert_eq!(cell["verdict"], "linearizable");
    for fault in cell["faults"].as_array().unwrap() {
        // etcd begins an election after at most 2 seconds without messages from the leader.
        assert!(fault["unavailable_ns"].as_u64().is_some_and(|ns| ns < 4_500_000_000), "{fault}");
        assert!(fault["until_ns"].as_u64() > fault["at_ns"].as_u64(), "{fault}");
    }
    assert_eq!(processes_of(out.path()), 0);
}

#[test]
#[ignore = "needs the products"]
fn every_product_is_killed_and_paused_on_other_host_machines_and_keeps_its_guarantee() {
    for (system, verdict) in [
        ("etcd", "linearizable"),
        ("zookeeper --option zookeeper.warmup_ms=0", "ordered"),
        ("valkey", "ordered"),
    ] {
        let dir = ClusterDir::new();
        let flags = "--load open:200 --workload f --keys 50 --warmup 300ms --measure 5s --faults pause-follower@500ms/500ms,kill-leader@2s";
        let printed = run(
            &format!("--system {system} {flags} --hosts {}", hosts(dir.path(), LOGIN)),
            &dir.path().join("out"),
        );
        let cell = &printed["cells"][0];
        assert!(cell["verdict"] == verdict && cell["judged_ops"].as_u64() > Some(300), "{cell}");
        assert!(cell["faults"].as_array().unwrap().iter().all(|fault| fault["at_ns"].is_u64()), "{cell}");
        let manifest: Value = serde_json::from_str(&stored(&printed, "run.json")).unwrap();
        let version = manifest["versions"][cell["system"].as_str().unwrap()].as_str().unwrap();
        assert_eq!(version.split('.').filter(|part| part.parse::<u32>().is_ok()).count(), 3, "{version}");
        assert_eq!(manifest["etcd_version"].as_str(), (system == "etcd").then_some(version));
        wait_until("the end of all processes", || processes_of(dir.path()) == 0);
    }
}

#[test]
#[ignore = "needs the products"]
fn reads_from_the_replicas_of_valkey_are_ordered_but_not_linearizable() {
    let out = ClusterDir::new();
    // On one host machine, a replica falls behind only during a pause, which ends before clients leave it. It may then apply all writes before it
    // answers the reads that waited. With these large values that happens after about one pause in five, so there are eight.
    let pauses: Vec<String> =
        (0..8).map(|pause| format!("pause-follower@{}ms/200ms", 500 + 400 * pause)).collect();
    let flags = format!(
        "--system valkey --read-fraction 0.5 --keys 4 --value-bytes 128KiB --load open:800 --warmup 0s --measure 3700ms --faults {} \
         --option valkey.settings=defaults --option valkey.reads=replica --option valkey.guarantee=ordered,linearizable --json",
        pauses.join(",")
    );
    let output = qlab(&format!("run {flags}"), out.path()).output().unwrap();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    for cell in printed["cells"].as_array().unwrap() {
        let is_control = cell["switches"]["valkey.guarantee"] == "linearizable";
        assert_eq!(cell["verdict"], if is_control { "VIOLATED" } else { "ordered" }, "{cell}");
        assert_eq!(cell["durability"], "memory");
    }
    assert!(output.status.code() == Some(1) && stored(&printed, "violation.html").contains("<svg"));
}

#[test]
#[ignore = "needs etcd in the path, and writes 3 GB"]
fn etcd_stores_more_than_its_default_quota() {
    let out = ClusterDir::new();
    let flags = "--system etcd --replicas 1 --value-bytes 131072 --keys 100 --load open:250/constant --warmup 1s --measure 78s";
    let printed = run(flags, out.path());
    let cell = &printed["cells"][0];
    assert!(cell["judged_ops"].as_u64() > Some(18_000) && cell["unknown"] == 0, "{cell}");
}
