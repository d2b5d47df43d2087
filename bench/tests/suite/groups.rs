//! Keys that are divided among independent groups.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use laboratory::agent::Signal;
use laboratory::agent::generator::Contact;
use laboratory::cluster::Cluster;
use laboratory::cluster::fleet::{Fleet, FleetSpec};
use laboratory::common::interrupt::Interrupt;
use laboratory::workloads::pieces::Progress;
use qlab_checker::{Model, Pieces};
use qlab_kernel::NodeId;
use qlab_loadgen::offer::{Connections, offer, runtime};
use qlab_loadgen::run::Spec;
use qlab_loadgen::targets::{Reach, quic::Quic};
use qlab_report::Verdict;
use qlab_transport::{ClientEndpoint, Identity, Options};
use serde_json::Value;

use crate::hosts::{LOGIN, hosts};
use crate::predict::{FAST, predict, predict_in};
use crate::schedules::{STORES, faults_of, have_ended};
use crate::{cells, cluster, copy_of, list, ms, qlab_in, run, run_until, temp_dir};

const LOAD: &str = "--load open:300 --keys 40 --read-fraction 0.5 --connections 2 --warmup 0s";

#[test]
fn every_store_keeps_its_verdict_in_four_groups_through_a_kill_a_partition_and_a_power_failure() {
    let flags = format!("--system {STORES} --groups 4 {LOAD} --measure 3500ms");
    let faults = "kill:0@500ms/700ms,partition:0@1600ms/700ms,power-loss@2800ms/50ms";
    let rows = predict(FAST, &format!("{} --faults {faults}", flags.replace("unreplicated,", "")));
    assert_eq!(rows.iter().map(|row| faults_of(row).len()).sum::<usize>(), 30);
    assert!(rows.iter().all(|row| row["switches"]["order"] == "within-groups"), "{rows:?}");
}

#[test]
fn real_groups_survive_a_power_failure_only_if_they_sync() {
    let flags = format!(
        "--system raft,pbft,gossip --groups 4 {LOAD} --measure 1400ms --faults power-loss@500ms/50ms"
    );
    cells(&run_until(&flags, temp_dir().path(), have_ended)).iter().for_each(|row| _ = faults_of(row));
    let flags = format!("run {} --repeats 1 --durability buffered --json", flags.replace(",pbft", ""));
    let printed = qlab_in(temp_dir().path(), &flags).exits(1).json();
    assert!(cells(&printed).iter().all(|row| row["verdict"] == "VIOLATED"), "{printed}");
}

/// The verdict on a client of four groups that writes every key and later reads it. `between` comes between the two, and has a copy of the
/// cluster's folder from before the writes.
fn verdict_after(between: impl FnOnce(&mut Fleet, &mut Contact, &Path, &Path)) -> Verdict {
    let dir = temp_dir();
    let spec = FleetSpec { groups: 4, durability: "fdatasync".into(), ..cluster("unreplicated", 1, &dir) };
    let sizing = qlab_host::config::Sizing { segment_bytes: 1 << 22, ..spec.sizing.clone() };
    let mut fleet = Fleet::start(FleetSpec { sizing, ..spec }, &Interrupt::default()).unwrap();
    let (folder, mut contact, runtime) = (dir.path().join("fleet"), fleet.contact(), runtime().unwrap());
    let _entered = runtime.enter();
    let offered = |contact: &Contact, spec: Spec| {
        let client = Identity::from_pem(contact.client.as_bytes()).unwrap();
        let [first, others @ ..] = [0, 1, 2, 3].map(|group| contact.groups[group].roster(&client).unwrap());
        let mut endpoint =
            ClientEndpoint::start(contact.open_socket().unwrap(), client, first, Options::default()).unwrap();
        others.into_iter().for_each(|roster| endpoint.add_group(roster));
        let quic = Quic::start(endpoint, vec![vec![NodeId(0)]; 4], 1, Reach::Near, false).unwrap();
        offer(
            Some(&runtime),
            Connections::Quic(quic),
            &spec,
            None,
            &mut |_, _| {},
            pin!(std::future::pending()),
        )
        .unwrap()
    };
    let reading = Spec {
        load: "closed:4".parse().unwrap(),
        mix: "1".parse().unwrap(),
        keys: 8,
        sessions: 1,
        warmup: Duration::ZERO,
        measure: Duration::from_millis(100),
        cooldown: Duration::ZERO,
        connect_timeout: Duration::from_secs(120),
        ..Spec::default()
    };
    let before = copy_of(&folder);
    let mut first = offered(&contact, reading.clone());
    between(&mut fleet, &mut contact, &folder, before.path());
    let mut second = Spec { preload: false, entropy: reading.entropy + 1, ..reading };
    // A stall may leave a short load without a read of some key. The seed stays, because it makes the values.
    let mut unread = std::collections::BTreeSet::from_iter(0..second.keys);
    while !unread.is_empty() {
        let history = offered(&contact, second.clone()).history;
        history.iter().for_each(|operation| _ = unread.remove(&operation.key));
        first.history.append(history);
        (second.measure, second.entropy) = (2 * second.measure, second.entropy + 1);
    }
    fleet.stop().unwrap();
    Pieces::new(Model::Register, qlab_checker::Options::default()).conclude(first.history).unwrap().verdict
}

#[test]
fn a_client_that_routes_a_key_to_two_groups_is_violated() {
    assert_eq!(verdict_after(|_, _, _, _| {}), Verdict::Linearizable);
    assert_eq!(verdict_after(|_, contact, _, _| contact.groups.swap(1, 2)), Verdict::Violated);
}

#[test]
fn one_group_that_loses_its_writes_is_violated() {
    let after_restart = |loses: bool| {
        verdict_after(|fleet, _, folder, before| {
            fleet.signal(0, Signal::Kill).unwrap();
            if loses {
                let [journal, earlier] = [folder, before].map(|it| it.join("journal-0-group-3"));
                fs::remove_dir_all(&journal).and_then(|()| fs::rename(earlier, journal)).unwrap();
            }
            fleet.restart(0).unwrap();
        })
    };
    assert_eq!([false, true].map(after_restart), [Verdict::Linearizable, Verdict::Violated]);
}

fn leaders(row: &Value) -> Vec<u64> {
    list(&row["group_leaders"]).iter().map(|it| it.as_u64().unwrap()).collect()
}

#[test]
fn leaders_start_spread_and_a_fault_shows_the_worst_group_and_the_leaders_afterwards() {
    let flags = format!("--system raft,multi-paxos,pbft --groups 4 {LOAD} --measure 3s");
    for row in predict(FAST, &flags) {
        assert_eq!(leaders(&row), [0, 1, 2, if row["system"] == "pbft" { 3 } else { 0 }], "{row}");
    }
    for row in predict(FAST, &format!("{flags} --faults pause:1@500ms/2s")) {
        let (leaders, fault) = (leaders(&row), &faults_of(&row)[0]);
        assert!(leaders[0] == 0 && leaders[1] != 1 && leaders[2] == 2, "{row}");
        assert!(ms(&fault["unavailable_ns"]) > 150, "one group waits for an election: {row}");
        assert!(ms(&row["response_ns"]["p50"]) < 20, "the others go on answering: {row}");
    }
}

#[test]
fn every_group_moves_its_leader_and_changes_its_voters() {
    let row = &predict(
        FAST,
        &format!("--system raft --groups 4 {LOAD} --measure 2s --faults transfer-leader@500ms/1s"),
    )[0];
    assert!(faults_of(row)[0]["node"] == 0 && !leaders(row).contains(&0), "{row}");
    let row = &predict(
        FAST,
        &format!("--system raft --groups 4 {LOAD} --measure 4s --faults replace-leader@500ms/3s"),
    )[0];
    assert!(faults_of(row)[0]["successor"] == 3 && !leaders(row).contains(&0), "{row}");
}

#[test]
fn spread_leaders_share_a_narrow_link_and_the_sweep_names_the_best_number() {
    let (dir, cluster) = (temp_dir(), format!("{FAST}bandwidth = '64 Mbit/s'\nmtu = 9000"));
    // The first writes of all keys fit the switch's queue. Their loss could move a leader.
    let flags = "--system raft --groups 1,3 --keys 60 --value-bytes 8000 --load closed:96 --warmup 500ms --measure 2s";
    let printed = predict_in(dir.path(), &cluster, flags).exits(0).json();
    let sweep = &printed["best_groups"][0];
    assert!(sweep["best_groups"] == 3 && sweep["ratio"].as_f64() > Some(1.5), "{sweep}");
    assert!(cells(&printed).iter().all(|row| row["bottleneck"]["resource"] == "link"), "{printed}");
}

#[test]
fn skewed_keys_make_one_group_the_busiest() {
    let flags = "--system unreplicated --groups 8 --key-distribution uniform,zipf:2 --keys 16 --load open:2000 --connections 2 --measure 1s";
    for row in predict(FAST, flags) {
        let share = row["busiest"]["group"].as_f64().unwrap();
        let expected = if row["key_distribution"] == "uniform" { 0.125..0.17 } else { 0.55..0.75 };
        assert!(expected.contains(&share), "{row}");
    }
}

#[test]
fn groups_take_turns_on_host_machines() {
    let out = temp_dir();
    let hosts = hosts(out.path(), LOGIN);
    let flags =
        "--system raft --groups 1,2 --load closed:8 --keys 10 --warmup 100ms --measure 400ms --turns 200ms";
    let printed = run(&format!("{flags} --hosts {hosts}"), out.path());
    let row = cells(&printed)
        .iter()
        .find(|row| row["system"] == "raft" && row["switches"]["groups"] == "2")
        .unwrap();
    assert!(
        row["verdict"] == "linearizable"
            && list(&row["group_leaders"]).len() == 2
            && row["busiest"]["link"].is_f64(),
        "{row}"
    );
    assert!(
        row["busiest"]["group"].as_f64() >= Some(0.5) && row["busiest"]["process"].as_f64() > Some(0.0),
        "{row}"
    );
}

#[test]
fn the_unreplicated_server_leads_each_of_its_groups() {
    let rows = predict(FAST, "--system unreplicated --groups 1,2 --load open:100 --measure 500ms");
    assert!(rows.iter().all(|row| row["use"][0]["leads"] == true), "{rows:?}");
}
