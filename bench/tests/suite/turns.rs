//! Clusters that take turns.

mod flattery;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;

use qlab_report::format::turn::Turn;
use qlab_report::format::validate::validate;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::hosts::{LOGIN, some_hosts};
use crate::{End, cells, in_repository, list, ms, processes_of, qlab, run, run_dir, run_until, temp_dir};

const SHORT: &str = "--turns 50ms --warmup 50ms --measure 200ms --keys 20";

fn turns(cell: &Value) -> Vec<Turn> {
    serde_json::from_value(cell["turns"].clone()).unwrap()
}

fn cycles(cell: &Value) -> Vec<u32> {
    turns(cell).iter().map(|turn| turn.cycle).collect()
}

fn of<'a>(printed: &'a Value, system: &str) -> &'a Value {
    cells(printed).iter().find(|cell| cell["system"] == system).unwrap()
}

#[test]
fn the_systems_of_a_round_share_their_cycles_and_each_ratio_has_an_interval() {
    let flags = format!("--system raft,gossip --load open:1000,closed:4 --repeats 2 {SHORT}");
    let printed = run(&flags, temp_dir().path());
    for pair in cells(&printed).chunks(2) {
        assert!(pair[0]["load"] == pair[1]["load"] && cycles(&pair[0]) == cycles(&pair[1]), "{pair:?}");
    }
    assert_eq!(BTreeSet::from_iter(cells(&printed).iter().map(cycles)).len(), 4);
    for cell in cells(&printed) {
        let answered: u64 = turns(cell).iter().map(|turn| turn.operations).sum();
        assert!(cell["judged_ops"].as_u64() > Some(answered), "also replaced turns are judged: {cell}");
    }
    let ratios = list(&printed["ratios"]);
    assert!(
        ratios
            .iter()
            .any(|it| it["figure"] == "throughput_per_s" && it["low"].as_f64() < it["high"].as_f64()),
        "{ratios:?}"
    );
}

#[test]
fn clusters_and_their_generators_share_other_host_machines() {
    let dir = temp_dir();
    let hosts = some_hosts(5, dir.path(), LOGIN);
    let flags = format!("--system raft,gossip --load open:500 --generators 2 --hosts {hosts} {SHORT}");
    let printed = run(&flags, &dir.path().join("out"));
    assert_eq!(cycles(of(&printed, "raft")), cycles(of(&printed, "gossip")));
    assert_eq!(processes_of(dir.path()), 0);
}

#[test]
fn a_load_from_the_controller_takes_turns_with_replicas_on_other_host_machines() {
    let dir = temp_dir();
    let hosts = some_hosts(3, dir.path(), LOGIN);
    let printed = run(
        &format!("--system raft,dynamo --load open:500 --hosts {hosts} {SHORT}"),
        &dir.path().join("out"),
    );
    assert!(cells(&printed).iter().flat_map(turns).any(|turn| turn.operations > 0), "{printed}");
    assert_eq!(cycles(of(&printed, "raft")), cycles(of(&printed, "dynamo")));
    assert!(of(&printed, "dynamo")["convergence"]["after_load_ns"].is_u64(), "{printed}");
}

#[test]
fn groups_share_their_floor() {
    let flags = "--system unreplicated --durability memory --load closed:1 --connections 1,2,3,4,5,6,7,8,9,10,11,12,13 --turns 100ms \
                 --warmup 0s --measure 100ms --keys 5";
    let mut all = Vec::from_iter(cells(&run(flags, temp_dir().path())).iter().map(cycles));
    all.sort();
    assert_eq!(all, [vec![vec![1]; 11], vec![vec![1, 2], vec![2]]].concat());
}

#[test]
fn distances_lengthen_the_turns_and_objectives_get_an_undivided_window() {
    let far = "run --system raft --sites virginia+ireland+tokyo --load open:100 --turns 20ms --warmup 200ms --measure 500ms --keys 5 --json";
    let cell = qlab(far, temp_dir().path()).end().says("too short for the latency of raft").row();
    assert!(turns(&cell).iter().all(|turn| turn.length_ns > 400_000_000), "{cell}");
    let bounded = format!("run --system unreplicated --slo failed=0 {SHORT} --json");
    assert!(
        qlab(&bounded, temp_dir().path()).end().says("cells with SLOs take no turns").row()["turns"]
            .is_null()
    );
}

#[test]
fn saturate_is_searched_once_with_and_without_turns() {
    for turns in ["50ms", "off"] {
        // Such values allow 128 outstanding requests.
        let flags = "--system unreplicated --load saturate --durability memory --value-bytes 131072 --keys 2 --warmup 0s --measure 100ms";
        let printed = run(&format!("{flags} --repeats 2 --turns {turns}"), temp_dir().path());
        let [first, second] = cells(&printed) else { panic!("{printed}") };
        assert!(
            [first, second]
                .iter()
                .all(|cell| cell["load"] == "saturate" && cell["outstanding"] == first["outstanding"]),
            "{printed}"
        );
        assert!([16, 32, 64, 128].contains(&first["outstanding"].as_u64().unwrap()));
    }
}

#[test]
fn capacities_are_searched_together_and_confirmed_in_undivided_windows() {
    let flags = "capacity unreplicated abd --slo p50=5s --max-rate 100 --repeats 1 --durability memory --turns 200ms --warmup 0s --measure 1s --keys 5 --json";
    let out = temp_dir();
    let printed = qlab(flags, out.path()).end().json();
    assert_eq!(cycles(&cells(&printed)[0]), cycles(&cells(&printed)[1]));
    let is_confirmation = |cell: &Value| cell["cell"].as_str().unwrap().contains("confirm=1s");
    assert!(cells(&printed).iter().all(|cell| is_confirmation(cell) == cell["turns"].is_null()), "{printed}");
    assert_eq!(validate(run_dir(&printed)), []);
}

#[test]
fn a_precision_ends_with_its_time_and_needs_a_ratio() {
    let (out, flags) = (temp_dir(), format!("run --system unreplicated {SHORT} --repeats 3 --precision 1%"));
    let ended = qlab(&format!("{flags} --load closed:1,closed:2 --max-time 1ms --json"), out.path()).end();
    let printed = ended.says("--max-time is over after round 1").json();
    assert!(printed["precision"]["is_met"] == false && cells(&printed).len() == 2, "{printed}");
    assert_eq!(validate(run_dir(&printed)), []);
    qlab(&flags, out.path()).end().exits(2).says("--precision: it applies to ratios");
    qlab("run --turns 1ms", out.path()).end().exits(2).says("--turns: \"1ms\" is not a time from 20ms");
}

#[test]
fn an_interrupted_run_keeps_its_complete_cycles_and_leaves_no_process() {
    interrupt(temp_dir().path(), "");
}

#[test]
fn an_interrupt_also_ends_the_turns_that_other_host_machines_have_queued() {
    let dir = temp_dir();
    interrupt(dir.path(), &format!("--hosts {}", some_hosts(4, dir.path(), LOGIN)));
}

fn interrupt(dir: &Path, hosts: &str) {
    let flags = "--system unreplicated,raft --load closed:2 --turns 50ms --warmup 0s --measure 10m --keys 5 --live --json";
    let mut child = qlab(&format!("run {flags} {hosts}"), &dir.join("out")).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    lines.by_ref().filter(|line| line.contains("/s, p50")).nth(6).unwrap();
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let printed = child.end().exits(1).json();
    let kept = cycles(of(&printed, "raft"));
    assert!(kept.len() >= 3 && kept == cycles(of(&printed, "unreplicated")), "{printed}");
    assert_eq!((validate(run_dir(&printed)), processes_of(dir)), (vec![], 0));
}

/// The flags for a node of `uneven.py` and its floor.
fn uneven(arguments: &str) -> String {
    format!(
        "--program '{} {arguments}' --replicas 1 --read-fraction 0.5 --keys 2",
        in_repository("bench/tests/nodes/uneven.py").display()
    )
}

#[test]
#[ignore = "needs Python"]
fn a_system_that_does_its_work_later_gains_nothing() {
    // It begins at once, or only when its threads were seen to sleep. An operation takes a millisecond.
    for (quiet_s, load) in [(0.002, "closed:4"), (0.04, "closed:4"), (0.002, "open:4000/constant")] {
        let flags = format!(
            "{} --load {load} --turns 50ms --warmup 50ms --measure 200ms",
            uneven(&format!("defers {quiet_s}"))
        );
        let is_deferred = |cell: &Value| {
            cell["system"] != "maelstrom" || turns(cell).iter().any(|it| 2 * it.deferred_ns > it.length_ns)
        };
        let printed = run_until(&flags, temp_dir().path(), is_deferred);
        assert!(
            of(&printed, "maelstrom")["throughput_per_s"].as_f64() < Some(1100.0),
            "{quiet_s} {load}: {printed}"
        );
    }
}

#[test]
#[ignore = "needs Python"]
fn a_system_that_stalls_every_two_seconds_of_load_shows_that_in_its_p99() {
    // A stall delays 5 % of the operations, evenly up to its length, also if turns are shorter.
    let flags = format!(
        "{} --system maelstrom --load open:500/constant --turns 50ms --warmup 50ms --measure 5s",
        uneven("stalls 0.1 1000")
    );
    let has_stalls = |cell: &Value| {
        turns(cell).iter().filter(|it| !it.is_replaced && it.max_ns > Some(80_000_000)).count() >= 2
    };
    let cell = &run_until(&flags, temp_dir().path(), has_stalls)["cells"][0];
    assert!(ms(&cell["response_ns"]["p99"]) >= 40, "{cell}");
    assert!(turns(cell).iter().any(|turn| turn.length_ns > 90_000_000 && turn.operations > 40), "{cell}");
}

#[test]
#[ignore = "needs etcd and Valkey in the path"]
fn products_take_turns_with_built_in_systems() {
    let printed = run(&format!("--system raft,etcd,valkey --load closed:4 {SHORT}"), temp_dir().path());
    assert!(
        ["etcd", "valkey"].iter().all(|system| cycles(of(&printed, system)) == cycles(of(&printed, "raft"))),
        "{printed}"
    );
}

#[test]
fn a_load_that_gathers_says_so_and_its_operations_share_datagrams() {
    let flags =
        "--system unreplicated --load open:4000,closed:1 --gather-us 5000 --connections 2 --value-bytes 8";
    for cell in cells(&run(&format!("{flags} {SHORT}"), temp_dir().path())) {
        let gathers = cell["load"] != "closed:1";
        assert_eq!(cell["switches"]["gather_us"] == "5000", gathers, "{cell}");
        assert_eq!(cell["ops_per_datagram"].as_f64().unwrap() > 3.0, gathers, "{cell}");
        assert!(!gathers || ms(&cell["response_ns"]["p50"]) >= 2, "{cell}");
    }
}

#[test]
fn a_busy_client_of_byzantine_replicas_gets_fewer_than_four_copies_of_a_value() {
    let flags = format!("--system pbft --durability memory --read-fraction 1 --value-bytes 1000 {SHORT}");
    let has_all = |cell: &Value| cell["bytes_per_op"].as_f64().unwrap() > 4000.0;
    run_until(&format!("{flags} --load closed:64 --connections 2"), temp_dir().path(), |cell| !has_all(cell));
}
