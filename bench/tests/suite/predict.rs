//! `qlab predict`. The clusters have such narrow limits that neither the build nor other tests change the results.

use std::fs;
use std::path::Path;

use laboratory::plan::System;
use qlab_report::format::validate::validate;
use serde_json::Value;

use crate::{End, Ended, cells, in_repository, list, printed_in, qlab, qlab_in, run_dir, stored, temp_dir};

/// Machines that are so fast that an unoptimised build does not limit them. Nothing is calibrated, which other tests would disturb.
pub(crate) const FAST: &str =
    "processor = 'reference'\nspeed = 20\nsync = '200us'\ndisk_bandwidth = '10 GB/s'\n";

/// Executes a prediction, and checks its folder.
pub(crate) fn predict_in(dir: &Path, cluster: &str, flags: &str) -> Ended {
    fs::write(dir.join("mine.toml"), cluster).unwrap();
    // A plan, which comes first, has its own keys. Sets and counters have none.
    let has_own = flags.contains("--keys") || flags.contains("--workload g-") || !flags.starts_with("--");
    let keys = if has_own { "" } else { "--keys 20" };
    let ended =
        qlab(&format!("predict --cluster mine.toml {keys} --json {flags}"), dir).current_dir(dir).end();
    let printed = ended.json();
    assert_eq!(validate(run_dir(&printed)), []);
    assert!(cells(&printed).iter().all(|row| row["predicted"] == true && row["cluster"] == "mine.toml"));
    ended
}

/// The rows of a prediction that must succeed.
pub(crate) fn predict(cluster: &str, flags: &str) -> Vec<Value> {
    cells(&predict_in(temp_dir().path(), cluster, flags).exits(0).json()).to_vec()
}

fn throughput(row: &Value) -> f64 {
    row["throughput_per_s"].as_f64().unwrap()
}

fn assert_limited(row: &Value, bound_per_s: f64, resource: &str) {
    let sentence = row["bottleneck"]["sentence"].as_str().unwrap();
    assert!(
        (0.9..1.02).contains(&(throughput(row) / bound_per_s)),
        "{} of {bound_per_s}: {sentence}",
        throughput(row)
    );
    assert!(sentence.starts_with(&format!("limited by the leader's {resource}: ")), "{sentence}");
}

#[test]
fn a_narrow_link_carries_each_value_to_both_followers() {
    let rows = predict(
        &format!("{FAST}bandwidth = '64 Mbit/s'\nmtu = 9000"),
        "--system raft --value-bytes 8000 --load closed:16 --measure 3s",
    );
    assert_limited(&rows[0], 8e6 / (2.0 * 8000.0), "link");
}

#[test]
fn a_narrow_disk_takes_each_value_once() {
    let rows = predict(
        &FAST.replace("10 GB/s", "10 MB/s"),
        "--system raft --value-bytes 40000 --load closed:16 --measure 4s",
    );
    assert_limited(&rows[0], 10e6 / 40_000.0, "disk");
}

#[test]
fn the_cluster_file_of_a_run_repeats_it_and_needs_no_calibration() {
    let dir = temp_dir();
    let flags = format!("--system raft --load closed:4 --keys 20 --json --out {}", dir.path().display());
    // A file as release 0.3.0 took it: processor and disk bandwidth are those of this machine.
    fs::write(dir.path().join("old.toml"), "speed = 20\nsync = '5ms'\nround_trip = '3ms'").unwrap();
    let first = qlab_in(dir.path(), &format!("predict --cluster old.toml {flags}"))
        .exits(0)
        .says("in this minute")
        .json();
    let file = run_dir(&first).join("cluster.toml");
    let again = qlab_in(dir.path(), &format!("predict --cluster {} {flags}", file.display()));
    let again = again.exits(0).never_says("calibration").never_says("in this minute").json();
    let [model, repeated] =
        [&first, &again].map(|it| stored(it, "cluster.toml").split_once('\n').unwrap().1.to_owned());
    assert_eq!(model, repeated);
    let costs = model.parse::<toml::Table>().unwrap()["costs"].as_table().unwrap().clone();
    assert!(
        costs.len() > 20
            && costs.values().all(|time| !qlab_input::duration(time.as_str().unwrap()).unwrap().is_zero()),
        "{model}"
    );
    let share = throughput(&cells(&again)[0]) / throughput(&cells(&first)[0]);
    assert!((0.9..1.1).contains(&share), "{share}");
}

#[test]
fn clients_have_the_speed_of_the_machines_and_limit_only_on_a_machine_of_the_file() {
    let slow = FAST.replace("speed = 20", "speed = '2%'");
    let (servers, flags) =
        ("[[machine]]\nspeed = 20\n", "--system unreplicated --durability memory --connections 1");
    let clients = |cluster: &str, load: &str| {
        predict(cluster, &format!("{flags} --load {load} --measure 500ms")).remove(0)
    };
    let idle = |cluster: &str| clients(cluster, "open:100")["response_ns"]["p50"].as_f64().unwrap();
    assert!(idle(&format!("{slow}{servers}")) > 3.0 * idle(&format!("{FAST}{servers}")));
    let is_bound = |more: &str| {
        list(&clients(&format!("{slow}{servers}{more}"), "open:10k")["reasons"])
            .contains(&"GENERATOR_BOUND".into())
    };
    assert_eq!(["", "[[machine]]\nclients = true"].map(is_bound), [false, true]);
}

#[test]
fn a_slow_machine_limits_raft_as_its_leader_and_not_as_a_follower() {
    let (slow, usual) = ("[[machine]]\nsync = '50ms'\nbandwidth = '4 Mbit/s'\n", "[[machine]]\ncount = 2\n");
    let [all_fast, leader, follower] = [["", ""], [slow, usual], [usual, slow]].map(|machines| {
        let cluster = format!("{FAST}round_trip = '10ms'\n{}", machines.concat());
        let flags = "--system raft --value-bytes 2000 --load closed:16 --measure 2s";
        // The slow follower may not catch up in time for a verdict.
        throughput(&predict_in(temp_dir().path(), &cluster, flags).row())
    });
    assert!(leader < 0.5 * all_fast && follower > 0.8 * all_fast, "{all_fast} {leader} {follower}");
}

#[test]
fn distances_take_their_time_and_idle_minutes_pass_at_once() {
    let row = &predict(
        &format!("{FAST}sites = ['virginia', 'ireland', 'tokyo']"),
        "--system raft --load open:1 --connections 1 --measure 3m",
    )[0];
    let share = row["response_ns"]["p50"].as_f64().unwrap() / row["expected_p50_ns"].as_f64().unwrap();
    assert!((1.0..1.05).contains(&share), "{share}");
}

#[test]
fn every_store_keeps_its_verdict_under_faults_unless_it_does_not_sync() {
    let stores = System::all()
        .filter(|system| system.entry().is_some())
        .map(System::name)
        .filter(|name| *name != "clock");
    let load = "--load open:200 --connections 4 --faults pause:0@500ms/100ms,power-loss@1s/50ms";
    for row in predict(FAST, &format!("--system {} {load}", Vec::from_iter(stores).join(","))) {
        assert!(row["verdict"] == "linearizable" || row["verdict"] == "converged", "{row}");
        assert!(list(&row["faults"]).iter().all(|fault| fault["at_ns"].is_u64()), "{row}");
    }
    let unsynced =
        predict_in(temp_dir().path(), FAST, &format!("--system raft --durability buffered {load}"));
    assert_eq!(unsynced.exits(1).row()["verdict"], "VIOLATED");
}

#[test]
fn a_replica_that_has_joined_may_lead_at_the_end() {
    let faults = "--faults replace-leader@500ms/2s";
    let row =
        &predict(FAST, &format!("--system raft --replicas 1 --load open:100 --connections 2 {faults}"))[0];
    assert!(list(&row["use"])[1..].iter().any(|it| it["leads"] == true), "{row}");
}

#[test]
fn what_cannot_be_predicted_is_refused_by_name() {
    let dir = temp_dir();
    fs::write(dir.path().join("two.toml"), "\n[[machine]]\ncount = 2").unwrap();
    for (flags, reason) in [
        ("--system raft,etcd", "etcd cannot be predicted"),
        ("--system maelstrom --program cat", "maelstrom cannot be predicted"),
        ("--cluster wan", "choose lan, cloud, here"),
        ("--system raft --cluster two.toml", "two.toml:2: too few machines"),
        ("--hosts a,b,c", "add --validate"),
        ("--system clock --what-if", "no row serves clients"),
        ("--validate --load open:100", "needs a closed loop"),
    ] {
        qlab_in(dir.path(), &format!("predict {flags}")).exits(2).says(reason);
    }
}

#[test]
fn validation_keeps_a_measured_and_a_predicted_figure_of_each_case() {
    let dir = temp_dir();
    let flags = "--system unreplicated --durability memory --load closed:8 --connections 2 --keys 20 --repeats 1 --measure 1s";
    let printed = printed_in(dir.path(), &format!("predict --validate {flags} --json"));
    let study: Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    let figure = |name: &str| study["findings"]["rows"][0][name].as_f64().unwrap();
    let error_percent = 100.0 * (figure("predicted_per_s") / figure("measured_per_s") - 1.0);
    assert!((figure("error_percent") - error_percent).abs() < 1.0, "{study}");
    printed_in(dir.path(), "results validate");
}

#[test]
fn a_prediction_states_each_published_miss() {
    let studies = fs::read_dir(in_repository("results/studies/prediction-accuracy")).unwrap();
    let study = qlab_report::Study::read(&studies.map(|it| it.unwrap().path()).max().unwrap()).unwrap();
    let output = qlab_in(temp_dir().path(), "predict --system unreplicated --load open:10 --keys 1");
    let (said, misses) = (&output.stderr, study.findings.rows.iter().filter(|row| row["met"] == "NO"));
    assert_eq!(said.matches("above the target").count(), misses.clone().count(), "{said}");
    for miss in misses {
        let [found, wanted] = ["found_percent", "wanted_percent"].map(|key| miss[key].as_f64().unwrap());
        assert!(said.contains(&format!("{found:.0} %, above the target of {wanted:.0} %")), "{said}");
    }
}

#[test]
fn a_dry_run_says_that_its_duration_is_virtual() {
    let dir = temp_dir();
    for flags in ["", "--json"] {
        let printed = printed_in(dir.path(), &format!("predict --system raft --dry-run {flags}"));
        assert!(printed.contains("computing them may take many times as long"), "{printed}");
    }
}
