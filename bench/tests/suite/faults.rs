//! Faults of real processes: replicas are killed, paused and restarted under load, and the recorded history is checked.

use std::time::Duration;

use laboratory::agent::Signal;
use laboratory::cluster::Cluster;
use laboratory::cluster::fleet::{Fleet, FleetSpec};
use laboratory::common::interrupt::Interrupt;
use laboratory::measure::generators::{Generators, WATCH_INTERVAL, drive};
use laboratory::measure::nemesis::Nemesis;
use laboratory::workloads::pieces::Judge;
use laboratory::workloads::verdict;
use qlab_checker::{Model, Options, Pieces};
use qlab_host::control::{Order, Status};
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::mix::Mix;
use qlab_loadgen::run::{Moment, Outcome, Spec};
use qlab_loadgen::values::ValueSizes;
use qlab_report::Verdict;
use qlab_system::Behaviour;

use crate::{ClusterDir, cluster, wait_until};

const CONNECTIONS: u32 = 4;

/// A system, and the number of replicas that tolerate one fault.
type System = (&'static str, u16);
const RAFT: System = ("raft", 3);
const MULTI_PAXOS: System = ("multi-paxos", 3);
const PBFT: System = ("pbft", 4);

/// Replicas that make and send snapshots within seconds, and whose links can be disturbed.
fn replicas((system, replicas): System, dir: &ClusterDir, durability: &str) -> FleetSpec {
    let options = "snapshot_log_bytes = 300000".parse().unwrap();
    FleetSpec {
        options,
        durability: durability.into(),
        emulated_link: true,
        ..cluster(system, replicas, dir)
    }
}

fn fleet(system: System, dir: &ClusterDir, durability: &str) -> Fleet {
    Fleet::start(replicas(system, dir, durability), &Interrupt::default()).unwrap()
}

fn spec(measure: Duration) -> Spec {
    Spec {
        load: "open:2000".parse().unwrap(),
        mix: Mix::ycsb('a').unwrap(),
        keys: 200,
        values: ValueSizes::fixed(64).unwrap(),
        warmup: Duration::from_millis(300),
        measure,
        cooldown: Duration::from_millis(100),
        slice: Duration::from_millis(100),
        connect_timeout: Duration::from_secs(20),
        timeout: Duration::from_millis(500),
        give_up: Duration::from_secs(20),
        ..Spec::default()
    }
}

/// Runs a load during which `disturb` is called some twenty times a second with the number of the call.
fn under_load(cluster: &mut Fleet, spec: &Spec, mut disturb: impl FnMut(&mut Fleet, u32)) -> Outcome {
    let mut calls = 0;
    drive(cluster, &Generators::one(CONNECTIONS), spec, &Interrupt::default(), |cluster, moment| {
        // Reports of the progress take the place of some of the calls between moments.
        if matches!(moment, None | Some((Moment::Progress(_), _))) {
            calls += 1;
            disturb(cluster, calls);
        }
        Ok(WATCH_INTERVAL)
    })
    .unwrap()
    .outcome
}

/// Waits for a leader: a stall of the machine can start an election at any time.
fn leader(fleet: &mut Fleet) -> usize {
    let mut leader = None;
    wait_until("a leader", || {
        leader = fleet.leader().unwrap();
        leader.is_some()
    });
    leader.unwrap()
}

/// Expects a correct history, and that all replicas except the Byzantine one reach the same state.
fn expect_correct(fleet: &mut Fleet, byzantine: Option<usize>, outcome: &Outcome) {
    assert!(outcome.verified, "not every key could be read after the load: {:?}", outcome.counters);
    let judge = Judge::start(Pieces::new(Model::Kv, Options::default()), 1, false).unwrap();
    let judgement = judge.conclude(outcome.history.clone()).unwrap();
    assert_eq!(judgement.verdict, Verdict::Linearizable, "{}", judgement.explanation);
    for _ in 0..200 {
        let mut statuses = fleet.statuses().unwrap();
        statuses.retain(|status| Some(usize::from(status.node)) != byzantine);
        if let Some(agreed) = verdict::agreement(&statuses) {
            return agreed.unwrap();
        }
        std::thread::park_timeout(Duration::from_millis(50));
    }
    panic!("the replicas do not reach the same index: {:?}", fleet.statuses());
}

/// Runs a load of some seconds, which `disturb` disturbs, and expects a correct cluster afterwards.
fn disturbed(
    system: System,
    durability: &str,
    seconds: u64,
    disturb: impl FnMut(&mut Fleet, u32),
) -> Outcome {
    let dir = ClusterDir::new();
    let mut cluster = fleet(system, &dir, durability);
    let outcome = under_load(&mut cluster, &spec(Duration::from_secs(seconds)), disturb);
    expect_correct(&mut cluster, None, &outcome);
    cluster.stop().unwrap();
    outcome
}

#[test]
fn raft_loses_no_write_when_the_leader_is_killed_and_a_follower_is_paused() {
    kill_leader_and_pause_follower(RAFT);
}

#[test]
fn pbft_loses_no_write_when_the_primary_is_killed_and_a_backup_is_paused() {
    kill_leader_and_pause_follower(PBFT);
}

fn kill_leader_and_pause_follower(system: System) {
    let (mut killed, mut paused) = (None, None);
    let outcome = disturbed(system, "fdatasync", 6, |fleet, call| match call {
        20 => {
            let leader = leader(fleet);
            fleet.signal(leader, Signal::Kill).unwrap();
            killed = Some(leader);
        }
        60 => fleet.restart(killed.unwrap()).unwrap(),
        75 => {
            let leader = fleet.leader().unwrap();
            let follower = (0..fleet.replicas()).find(|node| Some(*node) != leader).unwrap();
            fleet.signal(follower, Signal::Pause).unwrap();
            paused = Some(follower);
        }
        95 => fleet.signal(paused.unwrap(), Signal::Resume).unwrap(),
        _ => {}
    });
    assert!(paused.is_some(), "the load ended before the follower was paused");
    assert!(outcome.counters.completed > 5_000, "too few operations were completed: {:?}", outcome.counters);
}

#[test]
fn raft_serves_no_stale_read_when_a_paused_leader_continues_after_an_election() {
    pause_leader(RAFT);
}

#[test]
fn pbft_serves_no_stale_read_when_a_paused_primary_continues_after_a_view_change() {
    pause_leader(PBFT);
}

fn pause_leader(system: System) {
    let mut paused = None;
    disturbed(system, "memory", 4, |fleet, call| match call {
        15 => {
            let leader = leader(fleet);
            fleet.signal(leader, Signal::Pause).unwrap();
            paused = Some(leader);
        }
        45 => fleet.signal(paused.unwrap(), Signal::Resume).unwrap(),
        _ => {}
    });
    assert!(paused.is_some(), "the load ended before the leader was paused");
}

#[test]
fn raft_recovers_all_acknowledged_writes_after_all_replicas_were_killed() {
    kill_all_replicas(RAFT);
}

#[test]
fn pbft_recovers_all_acknowledged_writes_after_all_replicas_were_killed() {
    kill_all_replicas(PBFT);
}

fn kill_all_replicas(system: System) {
    disturbed(system, "fdatasync", 4, |fleet, call| {
        if call == 20 {
            (0..fleet.replicas()).for_each(|node| fleet.signal(node, Signal::Kill).unwrap());
            (0..fleet.replicas()).for_each(|node| fleet.begin_restart(node).unwrap());
            (0..fleet.replicas()).for_each(|node| wait_until("a restart", || fleet.restarted(node).unwrap()));
        }
    });
}

#[test]
fn raft_loses_no_write_with_a_partition_a_slow_disk_and_a_lossy_link() {
    let mut cut_off = None;
    disturbed(RAFT, "fdatasync", 5, |fleet, call| match call {
        15 => {
            let leader = leader(fleet);
            let others = (0..fleet.replicas())
                .filter(|node| *node != leader)
                .map(|node| fleet.address(node))
                .collect();
            fleet.order(leader, &Order::Partition { from: others }).unwrap();
            cut_off = Some(leader);
        }
        45 => fleet.order(cut_off.unwrap(), &Order::Partition { from: Vec::new() }).unwrap(),
        50 => fleet.order(0, &Order::SyncDelay { ms: 50 }).unwrap(),
        65 => fleet.order(0, &Order::SyncDelay { ms: 0 }).unwrap(),
        70 => fleet.order(1, &Order::Link { delay_ms: 3, jitter_ms: 5, loss: 0.05 }).unwrap(),
        85 => fleet.order(1, &Order::Link { delay_ms: 0, jitter_ms: 0, loss: 0.0 }).unwrap(),
        _ => {}
    });
    assert!(cut_off.is_some(), "the load ended before the leader was cut off");
}

#[test]
fn a_silent_primary_is_replaced() {
    let run = run_with_byzantine_primary(Behaviour::Silent, LIGHT_LOAD);
    assert_ne!(run.leader, Some(run.byzantine), "the Byzantine primary was not replaced");
}

#[test]
fn a_primary_that_ignores_a_session_is_replaced() {
    let run = run_with_byzantine_primary(Behaviour::Censoring, LIGHT_LOAD);
    assert_ne!(run.leader, Some(run.byzantine), "the Byzantine primary was not replaced");
}

#[test]
fn correct_replicas_agree_when_the_primary_equivocates() {
    run_with_byzantine_primary(Behaviour::Equivocating, LIGHT_LOAD);
}

#[test]
fn invalid_signatures_of_a_primary_are_counted_and_cause_no_violation() {
    let run = run_with_byzantine_primary(Behaviour::Forging, LIGHT_LOAD);
    assert!(run.misbehaved > 0, "no replica counted an invalid message");
}

/// With N outstanding requests, N are answered in each `ANSWER_TIME_MAX`.
#[test]
fn a_slow_primary_does_not_reduce_throughput_below_the_lower_bound() {
    let run = run_with_byzantine_primary(Behaviour::Slow, "closed:64");
    let floor_per_s = 64.0 / ANSWER_TIME_MAX.as_secs_f64();
    assert!(run.answered_per_s >= floor_per_s, "{} of {floor_per_s}", run.answered_per_s);
    assert!(run.silence > Duration::from_millis(300), "the primary was not slow: {:?}", run.silence);
}

/// The longest time in which PBFT answers a request, whatever the primary does: the timeouts of the client and of the backups, and
/// the time for agreement, each half a second.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(1500);

/// That time holds only if the replicas work off the backlog of a view change within their timeout. With a heavier load beside other
/// tests they do not, and change the view again with a doubled timeout.
const LIGHT_LOAD: &str = "open:200";

/// The effects of a Byzantine primary.
#[derive(Debug)]
struct ByzantineRun {
    byzantine: usize,
    /// The leader at the end, according to the other replicas.
    leader: Option<usize>,
    /// Number of invalid messages that the other replicas counted.
    misbehaved: u64,
    answered_per_s: f64,
    /// The longest time without an answer.
    silence: Duration,
}

/// Runs a load, and makes the primary Byzantine from the first second to the end.
fn run_with_byzantine_primary(behaviour: Behaviour, load: &str) -> ByzantineRun {
    let dir = ClusterDir::uncrowded();
    let fleet = FleetSpec { byzantine: true, ..replicas(PBFT, &dir, "fdatasync") };
    let mut cluster = Fleet::start(fleet, &Interrupt::default()).unwrap();
    let mut struck = None;
    let spec = Spec { load: load.parse().unwrap(), ..spec(Duration::from_secs(4)) };
    let outcome = under_load(&mut cluster, &spec, |fleet, call| {
        if call >= 15
            && struck.is_none()
            && let Some(leader) = fleet.leader().unwrap()
        {
            fleet.set_behaviour(leader, Some(behaviour)).unwrap();
            struck = Some((leader, monotonic_ns()));
        }
    });
    let (byzantine, struck_ns) = struck.expect("the cluster elects a leader");
    expect_correct(&mut cluster, Some(byzantine), &outcome);
    let mut others: Vec<Status> = cluster.statuses().unwrap();
    others.retain(|status| usize::from(status.node) != byzantine);
    cluster.stop().unwrap();
    let window = outcome.recorder.window();
    let mut moments: Vec<u64> = outcome.history.iter().map(|operation| operation.completed_ns).collect();
    moments.retain(|ns| *ns > struck_ns && window.contains(*ns));
    moments.sort_unstable();
    let silences = moments.windows(2).map(|pair| pair[1] - pair[0]);
    let until_end = Duration::from_nanos(window.end_ns - moments.last().copied().unwrap_or(struck_ns));
    assert!(until_end < ANSWER_TIME_MAX, "{behaviour:?}: no operation is answered in the last {until_end:?}");
    ByzantineRun {
        byzantine,
        leader: others[0].leader.map(usize::from),
        misbehaved: others.iter().map(|status| status.misbehaved).sum(),
        answered_per_s: moments.len() as f64 * 1e9 / (window.end_ns - struck_ns) as f64,
        silence: Duration::from_nanos(silences.max().unwrap_or(0)),
    }
}

#[test]
fn only_replicas_started_with_byzantine_support_can_become_byzantine() {
    let dir = ClusterDir::new();
    let mut fleet = fleet(PBFT, &dir, "memory");
    let refusal = fleet.set_behaviour(0, Some(Behaviour::Silent)).unwrap_err().to_string();
    assert!(refusal.contains("without support for Byzantine faults"), "{refusal}");
    fleet.stop().unwrap();
}

#[test]
fn a_replica_without_its_journal_cannot_restart_under_its_old_identity() {
    let dir = ClusterDir::new();
    let mut fleet = fleet(RAFT, &dir, "fdatasync");
    fleet.signal(1, Signal::Kill).unwrap();
    std::fs::remove_dir_all(dir.path().join("fleet/journal-1")).unwrap();
    let refusal = format!("{:#}", fleet.restart(1).unwrap_err());
    assert!(refusal.contains("start the replica under a new identity"), "{refusal}");
}

#[test]
fn every_leadership_transfer_of_raft_succeeds_under_load() {
    transfer_leadership(RAFT);
}

#[test]
fn every_leadership_transfer_of_multi_paxos_succeeds_under_load() {
    transfer_leadership(MULTI_PAXOS);
}

/// Elections take longer than a transfer may, so that neither a stalled machine nor a leader that only steps down starts one in time.
fn transfer_leadership(system: System) {
    const TRANSFERS: usize = 10;
    let dir = ClusterDir::new();
    let mut spec_of_fleet = replicas(system, &dir, "fdatasync");
    let timeouts = "election_timeout_min_ms = 1500\nelection_timeout_max_ms = 2000";
    spec_of_fleet.options.extend(timeouts.parse::<toml::Table>().unwrap());
    let mut cluster = Fleet::start(spec_of_fleet, &Interrupt::default()).unwrap();
    let load = Spec { load: "closed:256".parse().unwrap(), ..spec(Duration::from_secs(6)) };
    let transfer = || Nemesis::new(&"transfer-leader@500ms/1200ms".parse().unwrap(), 3, true);
    let (mut nemesis, mut strikes, mut has_begun) = (transfer(), Vec::new(), false);
    let outcome = drive(
        &mut cluster,
        &Generators::one(CONNECTIONS),
        &load,
        &Interrupt::default(),
        |cluster, moment| {
            if let Some((Moment::MeasureStart, now_ns)) = moment {
                nemesis.begin(now_ns);
                has_begun = true;
            }
            let next = nemesis.act(cluster)?;
            if has_begun && next.is_none() && strikes.len() < TRANSFERS {
                strikes.extend(std::mem::replace(&mut nemesis, transfer()).into_strikes());
                if strikes.len() < TRANSFERS {
                    // The next one is due in 100 ms.
                    nemesis.begin(monotonic_ns() - 400_000_000);
                }
            }
            Ok(next.unwrap_or(WATCH_INTERVAL))
        },
    )
    .unwrap()
    .outcome;
    assert_eq!(strikes.len(), TRANSFERS, "{strikes:?}");
    for strike in strikes {
        assert!(strike.successor.is_some(), "the first election chose no successor: {strike:?}");
    }
    expect_correct(&mut cluster, None, &outcome);
    cluster.stop().unwrap();
}

#[test]
fn a_kill_strikes_even_if_its_whole_time_has_passed_in_a_stall_and_a_loss_is_missed() {
    let dir = ClusterDir::new();
    let mut cluster = fleet(RAFT, &dir, "fdatasync");
    let mut nemesis = Nemesis::new(&"loss@500ms/50ms,kill-all@600ms/50ms".parse().unwrap(), 3, true);
    nemesis.begin(monotonic_ns() - 1_000_000_000);
    nemesis.act(&mut cluster).unwrap();
    nemesis.heal(&mut cluster).unwrap();
    let strikes = nemesis.into_strikes();
    assert!(strikes[0].at_ns.is_none() && strikes[1].victims.len() == 3, "{strikes:?}");
    assert!(strikes[1].until_ns > strikes[1].at_ns && strikes[1].at_ns.is_some(), "{strikes:?}");
    cluster.stop().unwrap();
}
