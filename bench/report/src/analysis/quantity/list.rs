//! The list of figures: name, id, metric, nature and source of each. `table.csv` has its columns in this order, so a new one goes to the end.

use super::definition::Better::{More, Neither};
use super::definition::Nature::{Context, Cost, Detail, Failure, Speed, Wait};
use super::definition::Source::{Capacity, Fault, Quantile, Real, Share, Total, Whole};
use super::definition::{Definition, figure};
use crate::format::{extras::Extras, metrics::*};
use crate::{Cell, FaultEffect, Verdict};

/// Small virtual machines often pause for so long.
const PAUSE_NS: f64 = 20e6;
/// Figures that count slices of 100 ms differ by one slice by chance, and by the delay of the strike.
const SLICE_NS: f64 = 150e6;
/// The precision of timers.
const TIMER_NS: f64 = 1e6;
/// The share of failures up to which a row is valid.
const RARE: f64 = 0.001;

/// Stands for every counter of a protocol, which is read by its name.
pub(super) static COUNTER: Definition = figure("counter.", "counter.", OWN_COUNTER, Context, Whole(|_| None)).better(Neither);

pub(super) static LIST: &[Definition] = &[
    figure("capacity", "capacity_per_s", CAPACITY, Speed, Capacity).better(More),
    figure("throughput", "throughput_per_s", THROUGHPUT, Speed, Real(|it| it.cell.throughput_per_s)).better(More).compared_if(Cell::is_closed_loop),
    figure("p50", "response_p50_ns", P50, Speed, Quantile(|it| it.cell.response_ns, 500)).compared_if(is_open),
    figure("p90", "response_p90_ns", RESPONSE, Detail, Quantile(|it| it.cell.response_ns, 900)),
    figure("p99", "response_p99_ns", P99, Speed, Quantile(|it| it.cell.response_ns, 990)),
    figure("p99.9", "response_p999_ns", P999, Detail, Quantile(|it| it.cell.response_ns, 999)).slack(PAUSE_NS),
    figure("max", "response_max_ns", RESPONSE, Detail, Quantile(|it| it.cell.response_ns, 1_000)).slack(PAUSE_NS),
    figure("read p50", "read_p50_ns", READ_P50, Detail, Quantile(|it| it.extras.read_ns, 500)).compared_if(is_mixed),
    figure("read p99", "read_p99_ns", READ_P99, Detail, Quantile(|it| it.extras.read_ns, 990)).compared_if(is_mixed),
    figure("write p50", "write_p50_ns", WRITE_P50, Detail, Quantile(|it| it.extras.write_ns, 500)).compared_if(is_mixed),
    figure("write p99", "write_p99_ns", WRITE_P99, Detail, Quantile(|it| it.extras.write_ns, 990)).compared_if(is_mixed),
    // Costs.
    figure("CPU/op", "cpu_us_per_op", CPU, Speed, Real(|it| it.cell.cpu_us_per_op)),
    figure("leader CPU/op", "leader_cpu_us_per_op", LEADER_CPU, Detail, Real(|it| it.cell.cpu_us_per_op_by_role.leader)),
    figure("messages/op", "messages_per_op", MESSAGES, Cost, Real(|it| it.cell.messages_per_op)),
    figure("bytes/op", "bytes_per_op", MESSAGE_BYTES, Cost, Real(|it| it.cell.bytes_per_op)),
    figure("fsyncs/op", "fsyncs_per_op", FSYNCS, Cost, Real(|it| it.cell.fsyncs_per_op)),
    figure("signatures/op", "signatures_per_op", SIGNATURES, Cost, Real(|it| it.cell.signatures_per_op)),
    figure("round trips/decision", "round_trips_per_decision", ROUND_TRIPS, Cost, Real(|it| it.cell.round_trips_per_decision)),
    figure("memory", "memory_peak_bytes", MEMORY_PEAK, Context, Whole(|it| it.cell.memory_peak_bytes)),
    // Failures.
    figure("failed", "failed", FAILED, Context, Total(|it| Some(it.failures()?.0))),
    figure("failed share", "failed_share", FAILED_SHARE, Failure, Share(|it| it.failures())).slack(RARE),
    figure("outages", "outages", OUTAGES, Failure, Total(|it| it.outages())),
    figure("retries", "retries", RETRIES, Context, Whole(|it| it.cell.retries)),
    figure("refusals", "refusals", REFUSALS, Context, Whole(|it| it.cell.refusals)),
    figure("redirects", "redirects", REDIRECTS, Context, Whole(|it| it.cell.redirects)),
    // Faults.
    figure("unavailable", "unavailable_ns", UNAVAILABLE, Wait, Fault(every, |row, at| row.faults[at].unavailable_ns)).slack(PAUSE_NS),
    figure("unavailable protocol", "unavailable_protocol_ns", PROTOCOL_PART, Context, Fault(every, |row, at| Extras::of(row).outages[at].protocol_ns)).slack(PAUSE_NS),
    figure("unavailable client", "unavailable_client_ns", CLIENT_PART, Context, Fault(every, |row, at| Extras::of(row).outages[at].client_ns)).slack(PAUSE_NS),
    figure("below half", "degraded_ns", DEGRADED, Wait, Fault(every, |row, at| row.faults[at].degraded_ns)).slack(SLICE_NS),
    figure("recovered", "recovered_ns", RECOVERED, Wait, Fault(every, |row, at| row.faults[at].recovered_ns)).slack(SLICE_NS),
    figure("unrecovered", "unrecovered", UNRECOVERED, Failure, Total(|it| it.unrecovered())).compared_if(|it| it.fault_schedule.is_some()),
    figure("meanwhile", "meanwhile_per_s", MEANWHILE, Detail, Fault(every, |row, at| Some(row.faults[at].answered_per_s(row.measure_ms)?.round() as u64))).better(More),
    figure("caught up", "caught_up_ns", CAUGHT_UP, Wait, Fault(adds_replica, |row, at| row.faults[at].caught_up_ns)).slack(PAUSE_NS),
    figure("p99 before", "p99_before_ns", P99_BEFORE, Detail, Whole(|it| it.cell.faults.first()?.p99_before_ns)).slack(PAUSE_NS).latency(),
    figure("p99 meanwhile", "p99_meanwhile_ns", P99_MEANWHILE, Detail, Fault(every, |row, at| row.faults[at].p99_meanwhile_ns)).slack(PAUSE_NS).latency(),
    // Stores whose reads may be stale.
    figure("visible p50", "visible_p50_ns", VISIBLE, Wait, Quantile(|it| it.cell.visible_ns, 500)).slack(TIMER_NS).compared_if(is_weak),
    figure("visible p99", "visible_p99_ns", VISIBLE_P99, Wait, Quantile(|it| it.cell.visible_ns, 990)).slack(PAUSE_NS).compared_if(is_weak),
    figure("visible max", "visible_max_ns", VISIBLE, Detail, Quantile(|it| it.cell.visible_ns, 1_000)).slack(PAUSE_NS).compared_if(is_weak),
    figure("converged after load", "converged_after_load_ns", AFTER_LOAD, Detail, Whole(|it| it.cell.convergence.after_load_ns)).slack(PAUSE_NS),
    figure("converged after fault", "converged_after_fault_ns", AFTER_FAULT, Wait, Whole(|it| it.cell.convergence.after_fault_ns)).slack(PAUSE_NS),
    figure("stale reads", "stale_reads", STALE_READS, Detail, Real(|it| it.cell.freshness.stale)).slack(RARE),
    figure("writes missed", "missed_writes", MISSED_WRITES, Context, Real(|it| it.cell.freshness.missed_writes)),
    figure("values/read", "values_per_read", VALUES_PER_READ, Context, Real(|it| it.cell.freshness.values_per_read)),
    figure("repairs/op", "repairs_per_op", REPAIRS, Context, Real(|it| it.cell.freshness.repairs_per_op)),
    figure("copies at ack", "copies_at_acknowledgement", COPIES, Context, Real(|it| it.cell.convergence.copies_at_acknowledgement)).better(More),
    figure("overwritten", "overwritten_writes", OVERWRITTEN, Context, Real(|it| it.cell.convergence.overwritten)),
    figure("fresh below 1ms", "fresh_below_1ms", FRESH_1MS, Context, Real(|it| it.cell.freshness.below_1ms)).better(More),
    figure("fresh below 2ms", "fresh_below_2ms", FRESH_2MS, Context, Real(|it| it.cell.freshness.below_2ms)).better(More),
    figure("fresh below 5ms", "fresh_below_5ms", FRESH_5MS, Context, Real(|it| it.cell.freshness.below_5ms)).better(More),
    figure("fresh below 10ms", "fresh_below_10ms", FRESH_10MS, Context, Real(|it| it.cell.freshness.below_10ms)).better(More),
    figure("fresh below 50ms", "fresh_below_50ms", FRESH_50MS, Context, Real(|it| it.cell.freshness.below_50ms)).better(More),
    figure("fresh later", "fresh_later", FRESH_LATER, Context, Real(|it| it.cell.freshness.later)).better(More),
    // Locks.
    figure("hand-off p50", "hand_off_p50_ns", HAND_OFF_P50, Speed, Quantile(|it| it.cell.hand_off_ns, 500)),
    figure("hand-off p99", "hand_off_p99_ns", HAND_OFF_P99, Detail, Quantile(|it| it.cell.hand_off_ns, 990)),
    figure("freed p50", "freed_p50_ns", FREED_P50, Wait, Quantile(|it| it.cell.freed_ns, 500)).slack(TIMER_NS),
    // Studies of gossip.
    figure("half know it", "gossip_half_p50_ns", HALF_KNOW, Detail, Real(|it| Some(it.cell.gossip?.half_ns?.p50))).compared_if(is_study),
    figure("most know it", "gossip_most_p50_ns", MOST_KNOW, Detail, Real(|it| Some(it.cell.gossip?.most_ns?.p50))).compared_if(is_study),
    figure("all know it", "gossip_all_p50_ns", ALL_KNOW, Wait, Real(|it| Some(it.cell.gossip?.all_ns?.p50))).slack(TIMER_NS).compared_if(is_study),
    figure("rounds to all", "gossip_rounds_to_all", ROUNDS_TO_ALL, Context, Real(|it| Some(it.cell.gossip?.rounds_to_all()?.p50))).compared_if(is_study),
    figure("bytes/node", "gossip_bytes_per_node", BYTES_PER_NODE, Context, Real(|it| Some(it.cell.gossip?.bytes_per_node))).compared_if(is_study),
    figure("probes unanswered", "gossip_unanswered_share", UNANSWERED_SHARE, Context, Share(|it| Some((it.cell.gossip?.unanswered?, it.cell.gossip?.probes)))).compared_if(is_study),
    figure("false deaths/probe", "gossip_false_deaths_share", FALSE_DEATHS_SHARE, Failure, Share(|it| it.cell.gossip.map(|it| (it.false_deaths, it.probes)))).slack(RARE).compared_if(is_study),
    figure("death detected", "gossip_detection_p50_ns", DETECTION, Wait, Real(|it| Some(it.cell.gossip?.detection_ns?.p50))).slack(PAUSE_NS).compared_if(is_study),
    // Clocks.
    figure("bound p50", "clock_bound_p50_ns", BOUND_P50, Wait, Quantile(|it| it.cell.clock.unwrap_or_default().bound_ns, 500)),
    figure("bound p99", "clock_bound_p99_ns", BOUND_P99, Wait, Quantile(|it| it.cell.clock.unwrap_or_default().bound_ns, 990)),
    figure("error p50", "clock_error_p50_ns", ERROR_P50, Wait, Quantile(|it| it.cell.clock.unwrap_or_default().error_ns, 500)),
    figure("error p99", "clock_error_p99_ns", ERROR_P99, Detail, Quantile(|it| it.cell.clock.unwrap_or_default().error_ns, 990)),
    figure("error max", "clock_error_max_ns", ERROR_MAX, Detail, Quantile(|it| it.cell.clock.unwrap_or_default().error_ns, 1_000)),
    figure("claims", "clock_claims", CLAIMS, Context, Whole(|it| Some(it.cell.clock?.claims()))).better(More),
    figure("outside the bound", "clock_outside_share", OUTSIDE_SHARE, Failure, Share(|it| it.cell.clock.map(|it| (it.outside, it.claims())))),
    figure("steps", "clock_steps", STEPS, Failure, Whole(|it| Some(it.cell.clock?.steps))),
    figure("out-voted", "clock_out_voted_max", OUT_VOTED, Context, Whole(|it| Some(it.cell.clock?.out_voted_max))).better(Neither),
    // Sites.
    figure("mean of all sites", "sites_mean_ns", SITES_MEAN, Detail, Real(|it| it.mean_of_sites_ns())).latency(),
    figure("worst site mean", "worst_site_mean_ns", WORST_MEAN, Wait, Whole(|it| it.worst_site()?.mean_ns)).slack(TIMER_NS).latency(),
    figure("worst site p99", "worst_site_p99_ns", WORST_P99, Detail, Whole(|it| it.worst_site()?.response_ns.p99)).latency(),
    figure("worst site unavailable", "worst_site_unavailable_ns", UNAVAILABLE, Wait, Whole(|it| it.worst_loss(|it| it.unavailable_ns))).slack(PAUSE_NS),
    figure("p50 after", "p50_after_ns", P50_AFTER, Detail, Whole(|it| it.worst_loss(|it| it.after_ns.p50))).latency(),
    figure("p99 after", "p99_after_ns", P99_AFTER, Detail, Whole(|it| it.worst_loss(|it| it.after_ns.p99))).latency(),
    // What the members of a product report.
    figure("sync mean", "server_sync_mean_ns", SYNC_MEAN, Context, Whole(|it| it.extras.server?.sync_mean_ns)),
    figure("sync p99", "server_sync_p99_ns", SYNC_P99, Context, Whole(|it| it.extras.server?.sync_p99_ns)),
    figure("syncing", "server_syncing_share", SYNCING_SHARE, Context, Real(|it| it.of_window(it.extras.server?.syncing_ns))),
    figure("commit mean", "server_commit_mean_ns", COMMIT_MEAN, Context, Whole(|it| it.extras.server?.commit_mean_ns)),
    figure("commit p99", "server_commit_p99_ns", COMMIT_P99, Context, Whole(|it| it.extras.server?.commit_p99_ns)),
    figure("CPU cores", "server_cores", SERVER_CORES, Context, Real(|it| it.of_window(it.extras.server?.cpu_ns))),
    figure("leader changes", "server_leader_changes", LEADER_CHANGES, Context, Total(|it| it.extras.server?.leader_changes)),
    // Predictions.
    figure("loop use", "loop_use", LOOP_USE, Context, Real(|it| it.busiest(|it| it.main_loop))),
    figure("journal use", "journal_use", JOURNAL_USE, Context, Real(|it| it.busiest(|it| it.journal))),
    figure("disk use", "disk_use", DISK_USE, Context, Real(|it| it.busiest(|it| it.disk))),
    figure("sync wait", "sync_wait", SYNC_WAIT, Context, Real(|it| it.busiest(|it| it.syncing))),
    figure("link use", "link_use", LINK_USE, Context, Real(|it| it.busiest(|it| it.link))),
];

fn is_open(cell: &Cell) -> bool {
    !cell.is_closed_loop()
}

fn is_mixed(cell: &Cell) -> bool {
    cell.read_fraction.fract() != 0.0
}

/// In a linearizable system, a write is visible when it is answered.
fn is_weak(cell: &Cell) -> bool {
    cell.verdict != Verdict::Linearizable
}

fn is_study(cell: &Cell) -> bool {
    !cell.is_service()
}

fn every(_: &FaultEffect) -> bool {
    true
}

fn adds_replica(fault: &FaultEffect) -> bool {
    fault.is_change() && fault.kind != "shrink"
}
