//! Products that the laboratory starts.

use qlab_products::product::{Member, Site};
use serde_json::Value;

use crate::hosts::{LOGIN, hosts};
use crate::{End, RUNS_MAX, list, ms, processes_of, qlab, row, run_until, stored, temp_dir, wait_until};

#[test]
fn a_request_for_a_missing_product_says_how_to_install_it() {
    let out = temp_dir();
    for (system, advice) in [
        ("etcd", "apt install etcd-server"),
        ("zookeeper", "apt install zookeeper"),
        ("valkey", "valkey-server"),
    ] {
        let ended = qlab(&format!("run --system {system}"), out.path()).env("PATH", out.path()).end();
        ended.fails().says(&format!("{system} is not installed")).says(advice);
    }
}

#[test]
fn tuning_that_would_have_no_effect_is_refused() {
    let out = temp_dir();
    let run = |flags| {
        qlab(
            &format!("run --dry-run --system valkey --option valkey.rewrite_min_bytes=1GiB {flags}"),
            out.path(),
        )
        .end()
    };
    run("--endpoints 127.0.0.1:1").exits(2).says("leave out valkey.rewrite_min_bytes");
    run("--option valkey.settings=defaults").exits(2).says("members keep no log");
}

#[test]
#[ignore = "needs the products"]
fn tuning_only_adds_its_flags_and_rows_record_it() {
    let dir = temp_dir();
    for (system, options, added) in [
        ("valkey", "rewrite_min_bytes=1000000", "--auto-aof-rewrite-min-size 1000000"),
        ("etcd", "gc_percent=400 snapshot_count=500", "env GOGC=400 --snapshot-count=500"),
        (
            "zookeeper",
            "warmup_ms=0 quick_compiler=true parallel_gc=true worker_threads=0 commit_batch_max=3",
            "-XX:TieredStopAtLevel=1 -XX:+UseParallelGC -Dzookeeper.nio.numWorkerThreads=0 \
             -Dzookeeper.commitProcessor.numWorkerThreads=0 -Dzookeeper.commitProcessor.maxCommitBatchSize=3",
        ),
    ] {
        let launch = qlab_products::find(system).unwrap().product().unwrap().launch;
        let [usual, tuned] = ["", options].map(|options| {
            let addresses = vec![vec![([127, 0, 0, 1], 1).into(); 3]];
            let member = Member {
                system: system.into(),
                options: options.replace(' ', "\n").parse().unwrap(),
                number: 0,
                addresses,
            };
            launch(&member, &Site { dir: dir.path(), free_bytes: 0 }, [127, 0, 0, 1].into()).unwrap()
        });
        let (kept, new): (Vec<_>, Vec<_>) =
            tuned.command.into_iter().partition(|word| usual.command.contains(word));
        assert_eq!((kept, tuned.files, &new.join(" ")[..]), (usual.command, usual.files, added));

        let flags =
            String::from_iter(options.split(' ').map(|option| format!(" --option {system}.{option}")));
        let cell =
            row(&format!("--system {system}{flags} --load closed:4 --keys 10 --warmup 0s --measure 500ms"));
        for (name, value) in options.split(' ').filter_map(|option| option.split_once('=')) {
            assert_eq!(cell["switches"][format!("{system}.{name}")], value, "{cell}");
        }
    }
}

#[test]
#[ignore = "needs etcd in the path"]
fn clients_of_etcd_continue_with_a_new_leader_while_the_old_one_is_killed_or_paused() {
    let out = temp_dir();
    let arguments = "--system etcd --load open:200/constant --read-fraction 0.5 --keys 100 --warmup 300ms \
                     --measure 16s --faults kill-leader@1s/5s,pause-leader@9s/5s";
    // etcd begins an election after at most 2 seconds without messages from the leader. A busy host machine can make several necessary,
    // but clients that wait for the old leader take 5 seconds in every run.
    let is_served = |cell: &Value| list(&cell["faults"]).iter().all(|it| ms(&it["unavailable_ns"]) < 4_500);
    let cell = &run_until(arguments, out.path(), is_served)["cells"][0];
    assert_eq!(cell["verdict"], "linearizable");
    for fault in list(&cell["faults"]) {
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
        let dir = temp_dir();
        let flags = "--load open:200 --workload f --keys 50 --warmup 300ms --measure 5s --faults pause-follower@500ms/500ms,kill-leader@2s";
        let flags = format!("--system {system} {flags} --hosts {}", hosts(dir.path(), LOGIN));
        let printed =
            run_until(&flags, &dir.path().join("out"), |cell| cell["judged_ops"].as_u64() > Some(300));
        let cell = &printed["cells"][0];
        assert_eq!(cell["verdict"], verdict, "{cell}");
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
    let out = temp_dir();
    // On one host machine, a replica falls behind only during a pause, which ends before clients leave it. It may then apply all writes before it
    // answers the reads that waited. With these large values that happens after about one pause in five, so there are eight.
    let pauses: Vec<String> =
        (0..8).map(|pause| format!("pause-follower@{}ms/200ms", 500 + 400 * pause)).collect();
    let flags = format!(
        "--system valkey --read-fraction 0.5 --keys 4 --value-bytes 128KiB --load open:800 --warmup 0s --measure 3700ms --faults {} \
         --option valkey.settings=defaults --option valkey.reads=replica --client-timeout 5s",
        pauses.join(",")
    );
    let cell = row(&format!("{flags} --option valkey.guarantee=ordered"));
    assert!(cell["verdict"] == "ordered" && cell["durability"] == "memory", "{cell}");
    // A run without a stale read is linearizable.
    let control =
        |_| qlab(&format!("run {flags} --option valkey.guarantee=linearizable --json"), out.path()).end();
    let violated = (0..RUNS_MAX).map(control).find(|it| it.row()["verdict"] == "VIOLATED");
    assert!(stored(&violated.expect("a read is stale").exits(1).json(), "violation.html").contains("<svg"));
}

#[test]
#[ignore = "needs etcd in the path, and writes 3 GB"]
fn etcd_stores_more_than_its_default_quota() {
    // The preload writes 2.4 GB, however long that takes.
    let flags = "--system etcd --replicas 1 --value-bytes 131072 --keys 18000 --client-timeout 10s";
    let cell = row(&format!("{flags} --load open:10 --warmup 0s --measure 2s"));
    assert!(cell["judged_ops"].as_u64() > Some(2 * 18_000) && cell["unknown"] == 0, "{cell}");
}
