//! Eventually consistent stores under load and faults, beside the linearizable ones.

use qlab_report::{Cell, Verdict};

use crate::hosts::{LOGIN, some_hosts};
use crate::predict::{FAST, predict};
use crate::{cells, qlab_in, run, sorted, temp_dir};

const LOAD: &str = "--read-fraction 0.5 --keys 100 --warmup 300ms";
const MILLISECOND: u64 = 1_000_000;

fn rows<const N: usize>(arguments: &str) -> [Cell; N] {
    sorted(cells(&run(&format!("{arguments} {LOAD}"), temp_dir().path())))
}

fn predicted<const N: usize>(arguments: &str) -> [Cell; N] {
    sorted(&predict(FAST, &format!("{arguments} {LOAD}")))
}

#[test]
fn gossip_and_raft_get_the_same_load_and_differ_in_visibility() {
    let [gossip, raft] =
        predicted("--system gossip --system raft --replicas 3 --load open:1000 --measure 1s");
    assert_eq!((gossip.verdict, raft.verdict), (Verdict::Converged, Verdict::Linearizable));
    assert_eq!(gossip.response_ns.count, raft.response_ns.count);
    assert_eq!(gossip.visible_ns.count, raft.visible_ns.count, "every write of 100 keys is tracked");
    assert!(raft.visible_ns.max <= raft.response_ns.max, "{raft:?}");
    // A write waits for the next round, and then for the disks of the peers.
    assert!(gossip.visible_ns.p50 > gossip.response_ns.p50, "{gossip:?}");
    let copies = gossip.convergence.copies_at_acknowledgement.unwrap();
    assert!((1.0..2.0).contains(&copies) && gossip.freshness.stale > Some(0.0), "{gossip:?}");
    assert!(gossip.convergence.after_load_ns.is_some(), "{gossip:?}");
}

#[test]
fn writes_that_clients_overwrite_everywhere_are_not_visible_before_they_are_replicated() {
    // Each replica overwrites each key about every 100 ms.
    let [gossip] = predicted(
        "--system gossip --replicas 3 --durability memory --option gossip.round_interval_ms=4000 --load open:6000 --measure 1s",
    );
    assert!(gossip.visible_ns.p90 > Some(500 * MILLISECOND), "{gossip:?}");
}

#[test]
fn clients_of_gossip_are_answered_on_both_sides_of_a_partition() {
    let flags = "--system gossip --replicas 3 --load open:1000/constant --measure 3s --faults partition-follower@500ms/2s";
    let [gossip] = predicted(flags);
    assert_eq!((gossip.verdict, gossip.errors, gossip.unknown), (Verdict::Converged, 0, 0));
    // A third of the clients would wait 250 ms if their replica did not answer.
    assert!(gossip.response_ns.p90 < Some(250 * MILLISECOND), "{gossip:?}");
    assert!(gossip.visible_ns.max > Some(1_500 * MILLISECOND), "the replicas were not separated: {gossip:?}");
    assert!(gossip.convergence.after_fault_ns > Some(0), "{gossip:?}");
}

#[test]
fn a_killed_replica_of_gossip_loses_no_write_that_only_it_had() {
    // No round comes between most writes and the kill, and no later write of their keys hides a loss.
    let [gossip] = rows(
        "--system gossip --replicas 3 --option gossip.round_interval_ms=1000 --load open:1000/constant \
         --key-distribution fresh --measure 2s --faults kill-follower@1s/500ms",
    );
    assert_eq!((gossip.verdict, gossip.faults[0].node), (Verdict::Converged, Some(2)), "{gossip:?}");
}

#[test]
fn dynamo_with_fewer_copies_than_replicas_converges_after_a_late_kill() {
    let [dynamo] = rows(
        "--system dynamo --replicas 5 --option dynamo.copies=3 --load open:1000/constant --measure 2s \
         --faults kill-follower@1s/900ms",
    );
    assert_eq!(dynamo.verdict, Verdict::Converged, "{dynamo:?}");
    assert!(dynamo.convergence.after_load_ns.is_some() && dynamo.visible_ns.count > 0, "{dynamo:?}");
}

#[test]
fn gossip_serves_several_generators_and_sites() {
    let [shared] = rows(
        "--system gossip --replicas 3 --load closed:32 --generators 2 --key-distribution zipf:0.99 --measure 1s",
    );
    assert!(shared.verdict == Verdict::Converged && shared.visible_ns.count > 0, "{shared:?}");
    let [far] = predicted(
        "--system gossip --sites virginia+ireland+california --client-site virginia --load open:200 --measure 1s",
    );
    assert_eq!(far.verdict, Verdict::Converged);
    // The nearest replica answers, and a write needs 30 ms or more to reach the others.
    assert!(far.visible_ns.p50.unwrap() > far.response_ns.p50.unwrap() + 20 * MILLISECOND, "{far:?}");
}

#[test]
fn the_generators_of_dynamo_share_a_closed_loop_in_turns_and_on_other_hosts() {
    let dir = temp_dir();
    let flags = "--system dynamo --generators 3 --load closed:3 --keys 3 --key-distribution zipf:4 --read-fraction 0.5 --measure 1s";
    for place in
        [String::new(), "--turns 200ms".to_owned(), format!("--hosts {}", some_hosts(5, dir.path(), LOGIN))]
    {
        let [row] = sorted(cells(&run(&format!("{flags} --warmup 200ms {place}"), &dir.path().join("out"))));
        // With a loop of its own, each generator would have one operation at a time, and no key would have siblings.
        assert!(
            row.verdict == Verdict::Converged && row.freshness.values_per_read > Some(1.0),
            "{place}: {row:?}"
        );
    }
}

#[test]
fn the_program_without_arguments_compares_seven_systems_in_80_columns() {
    let printed = qlab_in(temp_dir().path(), "").exits(0).says("round 3: 7 clusters in turns").stdout;
    let lines: Vec<&str> = printed.lines().filter(|line| !line.ends_with("report.html")).collect();
    assert!(lines.iter().all(|line| line.chars().count() <= 80), "{printed}");
    assert!(lines[0].contains("÷ raft") && lines[0].contains("95% CI"), "{printed}");
    let verdict = |system: &str| {
        let row = lines.iter().find(|line| line.split(' ').next() == Some(system));
        row.and_then(|row| row.split_whitespace().skip(1).find(|word| !word.starts_with('(')))
    };
    for system in ["unreplicated", "raft", "multi-paxos", "pbft", "abd"] {
        assert_eq!(verdict(system), Some("linearizable"), "{printed}");
    }
    assert_eq!([verdict("dynamo"), verdict("gossip")], [Some("converged"); 2], "{printed}");
}
