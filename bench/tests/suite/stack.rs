//! `qlab sim --stack`. Most tests ask only for exact replays and for verdicts. `.ci/simulate` checks the laws in
//! further seeds.

use laboratory::cluster::fleet::Fleet;
use laboratory::common::interrupt::Interrupt;
use qlab_host::config::Config;
use qlab_os::model::{self, Hardware, Seat, Steps};
use qlab_report::Campaign;
use qlab_transport::Identity;

use super::*;

/// A seed that is quick to simulate, and restarts replicas of every store.
const RESTARTING_SEED: u64 = 15;

/// What a simulation prints. A broken law is no failure of the test.
fn simulated(arguments: &str) -> String {
    let ended = program(&format!("sim {arguments} --stack")).end();
    assert!(matches!(ended.code, Some(0 | 1)) && !ended.stdout.is_empty(), "{ended}");
    ended.stdout
}

fn objects(printed: &str) -> Vec<Value> {
    printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn every_store_keeps_its_verdict_and_replays_a_restart_exactly() {
    let flags = format!("--seeds {RESTARTING_SEED}..{} --json", RESTARTING_SEED + 1);
    let [first, second] = [(); 2].map(|()| objects(&simulated(&flags)));
    let stores =
        qlab_node::entry::builtin().into_iter().filter(|it| it.about.keys != qlab_system::Keys::Nothing);
    let names = Vec::from_iter(stores.map(|store| format!("{}-stack", store.about.name)));
    assert_eq!(Vec::from_iter(first.iter().map(|campaign| campaign["system"].as_str().unwrap())), names);
    for (one, other) in first.iter().zip(&second) {
        for key in ["digest", "events", "operations", "simulated_ms", "failures"] {
            assert!(!one[key].is_null() && one[key] == other[key], "{key}: {one} and {other}");
        }
        let struck = |kind: &str| one["faults_effective"][kind].is_u64();
        assert!(["kill", "kill-majority", "kill-all", "power-loss"].into_iter().any(struck), "{one}");
        assert!(one["marks"]["checked verdict"] == 1 && one["operations"].as_u64() > Some(100), "{one}");
        assert!(list(&one["failures"]).iter().all(|failure| failure["law"] != "verdict"), "{one}");
    }
    let digests = std::collections::BTreeSet::from_iter(first.iter().map(|it| it["digest"].to_string()));
    assert_eq!(digests.len(), first.len());
}

#[test]
fn conditions_that_invite_a_collapse_keep_every_law() {
    let cases = [
        ("pbft", 1, "overlapping restarts, with slow cores"),
        ("pbft", 11, "large values on full links"),
        ("pbft", 340, "openings that take longer than the timeout"),
        ("raft", 18, "a deep queue, with slow cores"),
        ("multi-paxos", 29, "a follower that returns"),
        ("dynamo", 289, "many hints"),
        ("caspaxos", 400_001, "conflicts while a replica is dead"),
        ("caspaxos", 400_111, "a first loop with a handful of operations"),
        ("epaxos", 400_212, "commits that wait in a long queue"),
        ("jolteon", 400_055, "a lone timeout in an idle cluster"),
        ("dynamo", 400_128, "a hot key that refuses most writes"),
        ("epaxos", 300_094, "a slow disk, and a hot key that makes all clients move"),
        ("unreplicated", 42, "a request that takes longer than the timeout"),
    ];
    for (system, seed, condition) in cases {
        let ended = program(&format!("sim {system} --stack --seed {seed}")).end();
        assert_eq!(ended.code, Some(0), "{condition}: {ended}");
    }
}

#[test]
fn a_seed_is_the_same_alone_and_among_others_and_its_campaign_is_stored() {
    let (out, seeds) = (temp_dir(), RESTARTING_SEED..RESTARTING_SEED + 3);
    let printed =
        simulated(&format!("unreplicated --seeds {seeds:?} --json --out '{}'", out.path().display()));
    let alone = |seed| objects(&simulated(&format!("unreplicated --seed {seed} --json"))).remove(0);
    let (mut digest, mut events) = (model::Digest::default(), 0);
    for simulation in seeds.map(alone) {
        digest.add(u64::from_str_radix(simulation["digest"].as_str().unwrap(), 16).unwrap());
        events += simulation["events"].as_u64().unwrap();
    }
    assert_eq!(objects(&printed)[0]["digest"], format!("{:016x}", digest.value()));
    let stored = Campaign::read_all(out.path()).unwrap().remove(0);
    assert_eq!((&stored.system[..], stored.worlds, stored.events), ("unreplicated-stack", 3, events));
    assert_eq!(stored.problems(), [""; 0]);
}

#[test]
fn what_has_no_whole_stack_is_refused() {
    program("sim clock --stack").end().exits(2).says("clock is no store");
    for flag in ["--faults loss", "--machine locks", "--variant omni", "--seed 1 --trace"] {
        program(&format!("sim raft --stack {flag}")).end().exits(2).says("cannot be used with");
    }
}

#[test]
fn real_replicas_get_no_seeded_keys_even_beside_a_simulation() {
    let seat = Seat { cores: 0..1, link: 0, disk: 0, address: [127, 0, 0, 1].into(), delays_ns: vec![0] };
    let hardware = Hardware { steps: Steps::Counted, seats: vec![seat], ..Hardware::default() };
    let real_secrets = || {
        let dir = temp_dir();
        let fleet = Fleet::start(cluster("unreplicated", 1, &dir), &Interrupt::default()).unwrap();
        let config = fs::read(dir.path().join("fleet/replica-0.json")).unwrap();
        let Config { replicas, clients, hash_key, .. } = serde_json::from_slice(&config).unwrap();
        fleet.stop().unwrap();
        [replicas[0].to_string(), clients[0].to_string(), hash_key.to_string()]
    };
    let [(seeded, beside, after), (seeded_again, beside_again, after_again)] = [(); 2].map(|()| {
        let (seeded, beside) = model::run(hardware.clone(), 11, || {
            (Identity::generate().unwrap().fingerprint(), std::thread::spawn(real_secrets).join().unwrap())
        });
        (seeded.to_string(), beside, real_secrets())
    });
    assert_eq!(seeded, seeded_again);
    let all = [&[seeded][..], &beside, &after, &beside_again, &after_again].concat();
    assert_eq!(std::collections::BTreeSet::from_iter(&all).len(), all.len(), "{all:?}");
}
