//! The list of figures: name, id, metric, nature and source of each, and the tables that show it. Tables and `table.csv` have their columns
//! in this order, so a new one goes to the end.

use super::definition::Better::{More, Neither};
use super::definition::Join::{Geometric, Middle, Total};
use super::definition::Nature::{Context, Cost, Detail, Failure, Speed, Wait};
use super::definition::{Definition, Section::*, expected, figure};
use super::source::{Source::*, real};
use crate::analysis::capacity::visible_p99_ns;
use crate::format::metrics::Unit::{Count, Microseconds, Nanoseconds, Number};
use super::bounds;
use crate::format::{congestion::limiting_share, latencies::Times::*, metrics::*, numbers::ratio, pauses::has_set, profile::Component};
use crate::{Cell, FaultEffect, Gossip, Verdict};

/// Small virtual machines often pause for so long.
const PAUSE_NS: f64 = 20e6;
/// Figures that count slices of 100 ms differ by one slice by chance, and by the delay of the strike.
const SLICE_NS: f64 = 150e6;
/// The precision of timers.
const TIMER_NS: f64 = 1e6;
/// The share of failures up to which a row is valid.
const RARE: f64 = 0.001;
/// The share of futile operations from which tables show it. The audit makes 3 % of the compare-and-sets fail on purpose.
const FUTILE_MIN: f64 = 0.05;

pub(super) static LIST: &[Definition] = &[
    figure("capacity", "capacity_per_s", CAPACITY, Speed, Searched(|it| it.boundary_per_s())).better(More).join(Geometric),
    expected("offered", "offered_per_s", OFFERED, Real(|it| it.offered_per_s)),
    figure("throughput", "throughput_per_s", THROUGHPUT, Speed, Real(|it| it.throughput_per_s)).better(More).compared_if(Cell::is_closed_loop).on(&[Main]),
    expected("p50 expected", "expected_p50_ns", EXPECTED_P50, Whole(|it| it.expected_p50_ns)).on(&[Main]),
    // In a closed loop, latency follows from the throughput: a table would show the same fact a second time.
    figure("p50", "response_p50_ns", P50, Speed, Latency(Responses, 500)).only(is_open).on(&[Main]),
    figure("p90", "response_p90_ns", RESPONSE, Detail, Latency(Responses, 900)),
    figure("p99", "response_p99_ns", P99, Speed, Latency(Responses, 990)).shown_if(is_open).on(&[Main]),
    figure("p99.9", "response_p999_ns", P999, Detail, Latency(Responses, 999)).slack(PAUSE_NS).shown_if(is_open).on(&[Main]),
    figure("max", "response_max_ns", RESPONSE, Detail, Latency(Responses, 1_000)).slack(PAUSE_NS),
    figure("read p50", "read_p50_ns", READ_P50, Detail, Latency(Reads, 500)).only(is_mixed).on(&[Main]),
    figure("read p90", "read_p90_ns", READ, Context, Latency(Reads, 900)).only(is_mixed),
    figure("read p99", "read_p99_ns", READ_P99, Detail, Latency(Reads, 990)).only(is_mixed).on(&[Main]),
    figure("read p99.9", "read_p999_ns", READ, Context, Latency(Reads, 999)).only(is_mixed),
    figure("read max", "read_max_ns", READ, Context, Latency(Reads, 1_000)).only(is_mixed),
    figure("write p50", "write_p50_ns", WRITE_P50, Detail, Latency(Writes, 500)).only(is_mixed).on(&[Main]),
    figure("write p90", "write_p90_ns", WRITE, Context, Latency(Writes, 900)).only(is_mixed),
    figure("write p99", "write_p99_ns", WRITE_P99, Detail, Latency(Writes, 990)).only(is_mixed).on(&[Main]),
    figure("write p99.9", "write_p999_ns", WRITE, Context, Latency(Writes, 999)).only(is_mixed),
    figure("write max", "write_max_ns", WRITE, Context, Latency(Writes, 1_000)).only(is_mixed),
    figure("visible p50", "visible_p50_ns", VISIBLE, Wait, Latency(Visibility, 500)).slack(TIMER_NS).compared_if(is_weak),
    figure("visible p99", "visible_p99_ns", VISIBLE_P99, Wait, Latency(Visibility, 990)).slack(PAUSE_NS).compared_if(is_weak).on(&[Main]).if_any(is_eventual),
    figure("visible max", "visible_max_ns", VISIBLE, Detail, Latency(Visibility, 1_000)).slack(PAUSE_NS).compared_if(is_weak),
    // Costs.
    figure("CPU/op", "cpu_us_per_op", CPU, Speed, Real(|it| it.cpu_us_per_op)).on(&[Main]),
    figure("leader CPU/op", "leader_cpu_us_per_op", BUSIEST_CPU, Detail, Real(|it| it.cpu_us_per_op_by_role.leader)).on(&[Main]).if_any(Cell::rotates_leader),
    figure("follower CPU/op", "follower_cpu_us_per_op", FOLLOWER_CPU, Context, Real(|it| it.cpu_us_per_op_by_role.follower)),
    figure("client CPU/op", "client_cpu_us_per_op", CLIENT_CPU, Context, Real(|it| it.cpu_us_per_op_by_role.client)),
    figure("fsyncs/op", "fsyncs_per_op", FSYNCS, Cost, Real(|it| it.fsyncs_per_op)).on(&[Main]),
    expected("fsyncs expected", "expected_fsyncs_per_op", EXPECTED_FSYNCS, Real(|it| it.expected_fsyncs_per_op)).on(&[Main]),
    figure("messages/op", "messages_per_op", MESSAGES, Cost, Real(|it| it.messages_per_op)).on(&[Main]),
    expected("messages expected", "expected_messages_per_op", EXPECTED_MESSAGES, Real(|it| it.expected_messages_per_op)).on(&[Main]),
    figure("signatures/op", "signatures_per_op", SIGNATURES, Cost, Real(|it| it.signatures_per_op)).on(&[Main]),
    expected("signatures expected", "expected_signatures_per_op", EXPECTED_SIGNATURES, Real(|it| it.expected_signatures_per_op)).on(&[Main]),
    figure("bytes/op", "bytes_per_op", MESSAGE_BYTES, Cost, Real(|it| it.bytes_per_op)).on(&[Main]),
    figure("memory", "memory_peak_bytes", MEMORY_PEAK.shown("peak memory of\nthe largest replica"), Context, Whole(|it| it.memory_peak_bytes)),
    // Failures.
    figure("failed", "failed", FAILED, Context, Whole(|it| Some(it.failures()?.0))).join(Total),
    figure("failed share", "failed_share", own(Unit::Share, "operations that were refused, never sent or left with an unknown outcome, among all"), Failure, Share(|it| it.failures())).slack(RARE),
    figure("outages", "outages", own(Count, "measurements without planned faults in which nothing was answered for half a second"), Failure, Whole(|it| it.outages())).join(Total),
    figure("checked", "judged_ops", JUDGED, Context, Whole(|it| Some(it.judged_ops).filter(|ops| *ops > 0))).better(More).join(Total),
    figure("retries", "retries", RETRIES, Context, Whole(|it| it.retries)).on(&[Main]).if_any(|it| it.retries > Some(0)),
    figure("refusals", "refusals", REFUSALS, Context, Whole(|it| it.refusals)).on(&[Main]).if_any(|it| it.refusals > Some(0)),
    figure("redirects", "redirects", REDIRECTS, Context, Whole(|it| it.redirects)).on(&[Main]).if_any(|it| it.redirects > Some(0)),
    // Faults.
    expected("struck at", "struck_at_ns", STRUCK_AT, Fault(every, |it, _| real(it.at_ns))),
    figure("unavailable", "unavailable_ns", UNAVAILABLE, Wait, Fault(every, |it, _| real(it.unavailable_ns))).cut_off(bounds::of_silence).slack(PAUSE_NS).on(&[Faults]),
    figure("unavailable protocol", "unavailable_protocol_ns", PROTOCOL_PART, Context, Fault(every, |it, _| real(it.protocol_ns()))).cut_off(bounds::of_protocol_part).slack(PAUSE_NS).on(&[Faults]),
    figure("unavailable client", "unavailable_client_ns", CLIENT_PART, Context, Fault(every, |it, _| real(it.client_ns))).slack(PAUSE_NS).on(&[Faults]),
    figure("below half", "degraded_ns", DEGRADED, Wait, Fault(every, |it, _| real(it.degraded_ns))).cut_off(bounds::of_degradation).slack(SLICE_NS).on(&[Faults]),
    figure("recovered", "recovered_ns", RECOVERED, Wait, Fault(every, |it, _| real(it.recovered_ns))).cut_off(bounds::of_recovery).slack(SLICE_NS).on(&[Faults]),
    figure("unrecovered", "unrecovered", own(Count, "faults after which the system did not recover"), Failure, Whole(|it| it.unrecovered())).compared_if(|it| it.fault_schedule.is_some()).join(Total),
    figure("meanwhile", "meanwhile_per_s", MEANWHILE, Detail, Fault(every, |it, row| it.answered_per_s(row.measure_ms))).better(More).on(&[Faults]),
    figure("caught up", "caught_up_ns", CAUGHT_UP, Wait, Fault(catches_up, |it, _| real(it.caught_up_ns))).slack(PAUSE_NS).on(&[Faults]),
    figure("p99 before", "p99_before_ns", P99_BEFORE, Detail, Fault(every, |it, _| real(it.p99_before_ns))).slack(PAUSE_NS).quantile(990).on(&[Faults]).if_any(has_p99_of_faults),
    figure("p99 meanwhile", "p99_meanwhile_ns", P99_MEANWHILE, Detail, Fault(every, |it, _| real(it.p99_meanwhile_ns))).slack(PAUSE_NS).quantile(990).on(&[Faults]).if_any(has_p99_of_faults),
    figure("failed in fault", "failed_in_fault", own(Count, "operations without a result that are due to one fault"), Context, Fault(every, |it, row| attributes_failures(row).then_some(it.failed as f64))).join(Total),
    // Decisions of single values, and locks.
    figure("round trips/decision", "round_trips_per_decision", ROUND_TRIPS, Cost, Real(|it| it.round_trips_per_decision)).on(&[Main]),
    figure("hand-off p50", "hand_off_p50_ns", HAND_OFF_P50, Speed, Quantile(|it| it.hand_off_ns, 500)).on(&[Main]),
    figure("hand-off p99", "hand_off_p99_ns", HAND_OFF_P99, Detail, Quantile(|it| it.hand_off_ns, 990)).on(&[Main]),
    figure("freed p50", "freed_p50_ns", FREED_P50, Wait, Quantile(|it| it.freed_ns, 500)).slack(TIMER_NS).on(&[Main]),
    // Stores whose reads may be stale.
    figure("stale reads", "stale_reads", STALE_READS, Detail, Real(|it| it.freshness.stale)).slack(RARE).on(&[Main, Freshness]),
    figure("writes missed", "missed_writes", MISSED_WRITES, Context, Real(|it| it.freshness.missed_writes)).on(&[Freshness]),
    figure("values/read", "values_per_read", VALUES_PER_READ, Context, Real(|it| it.freshness.values_per_read)).on(&[Freshness]),
    figure("fresh below 1ms", "fresh_below_1ms", FRESH_1MS, Context, Real(|it| it.freshness.below_1ms)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("fresh below 2ms", "fresh_below_2ms", FRESH_2MS, Context, Real(|it| it.freshness.below_2ms)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("fresh below 5ms", "fresh_below_5ms", FRESH_5MS, Context, Real(|it| it.freshness.below_5ms)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("fresh below 10ms", "fresh_below_10ms", FRESH_10MS, Context, Real(|it| it.freshness.below_10ms)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("fresh below 50ms", "fresh_below_50ms", FRESH_50MS, Context, Real(|it| it.freshness.below_50ms)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("fresh later", "fresh_later", FRESH_LATER, Context, Real(|it| it.freshness.later)).better(More).form(percent::<2>).on(&[Freshness]),
    figure("repairs/op", "repairs_per_op", REPAIRS, Context, Real(|it| it.freshness.repairs_per_op)).on(&[Freshness]),
    figure("copies at ack", "copies_at_acknowledgement", COPIES, Context, Real(|it| it.convergence.copies_at_acknowledgement)).better(More).form(decimals::<2>).on(&[Main]),
    figure("overwritten", "overwritten_writes", OVERWRITTEN, Context, Real(|it| it.convergence.overwritten)).shown_if(Cell::is_service).on(&[Main]),
    figure("converged after load", "converged_after_load_ns", AFTER_LOAD, Detail, Whole(|it| it.convergence.after_load_ns)).slack(PAUSE_NS).on(&[Main]),
    figure("converged after fault", "converged_after_fault_ns", AFTER_FAULT, Wait, Whole(|it| it.convergence.after_fault_ns)).slack(PAUSE_NS).on(&[Main]),
    // Studies of gossip.
    figure("half know it", "gossip_half_p50_ns", HALF_KNOW, Detail, Updates(|it| it.half_ns)).only(is_study).on(&[Main]),
    figure("most know it", "gossip_most_p50_ns", MOST_KNOW, Detail, Updates(|it| it.most_ns)).only(is_study).on(&[Main]),
    figure("all know it", "gossip_all_p50_ns", ALL_KNOW, Wait, Updates(|it| it.all_ns)).slack(TIMER_NS).only(is_study).on(&[Main]),
    figure("rounds to all", "gossip_rounds_to_all", ROUNDS_TO_ALL, Context, Updates(Gossip::rounds_to_all)).only(is_study).form(decimals::<1>).on(&[Main]),
    expected("rounds expected", "gossip_expected_rounds", EXPECTED_ROUNDS, Real(|it| Some(it.gossip?.expected_rounds))).shown_if(is_study).form(decimals::<2>).on(&[Main]),
    figure("bytes/node", "gossip_bytes_per_node", BYTES_PER_NODE, Context, Real(|it| Some(it.gossip?.bytes_per_node))).only(is_study).on(&[Main]),
    figure("probes unanswered", "gossip_unanswered_share", UNANSWERED_SHARE, Context, Share(|it| Some((it.gossip?.unanswered?, it.gossip?.probes)))).only(is_study).on(&[Main]),
    expected("unanswered expected", "gossip_unanswered_expected", EXPECTED_UNANSWERED, Real(|it| it.gossip?.unanswered_expected)).shown_if(is_study).on(&[Main]),
    figure("false deaths/probe", "gossip_false_deaths_share", FALSE_DEATHS_SHARE, Failure, Share(|it| it.gossip.map(|it| (it.false_deaths, it.probes)))).slack(RARE).only(is_study).on(&[Main]),
    figure("death detected", "gossip_detection_p50_ns", DETECTION, Wait, Updates(|it| it.detection_ns)).slack(PAUSE_NS).only(is_study).on(&[Main]),
    // Clocks.
    figure("claims", "clock_claims", CLAIMS, Context, Whole(|it| Some(it.clock?.claims()))).better(More).on(&[Main]),
    figure("bound p50", "clock_bound_p50_ns", BOUND_P50, Wait, Quantile(|it| it.clock.unwrap_or_default().bound_ns, 500)).on(&[Main]),
    figure("bound p99", "clock_bound_p99_ns", BOUND_P99, Wait, Quantile(|it| it.clock.unwrap_or_default().bound_ns, 990)).on(&[Main]),
    figure("error p50", "clock_error_p50_ns", ERROR_P50, Wait, Quantile(|it| it.clock.unwrap_or_default().error_ns, 500)).on(&[Main]),
    figure("error p99", "clock_error_p99_ns", ERROR_P99, Detail, Quantile(|it| it.clock.unwrap_or_default().error_ns, 990)).on(&[Main]),
    figure("error max", "clock_error_max_ns", ERROR_MAX, Detail, Quantile(|it| it.clock.unwrap_or_default().error_ns, 1_000)).on(&[Main]),
    figure("outside the bound", "clock_outside_share", OUTSIDE_SHARE, Failure, Share(|it| it.clock.map(|it| (it.outside, it.claims())))).on(&[Main]),
    figure("steps", "clock_steps", STEPS, Failure, Whole(|it| Some(it.clock?.steps))).on(&[Main]),
    figure("out-voted", "clock_out_voted_max", OUT_VOTED, Context, Whole(|it| Some(it.clock?.out_voted_max))).better(Neither).on(&[Main]),
    // Searches for a capacity.
    figure("p99 at capacity", "capacity_p99_ns", own(Nanoseconds, "p99 of the response times at the highest rate that passed").shown("p99\nat it"), Context, Searched(|it| real(it.pass?.response_ns.p99))).join(Middle).on(&[Capacities]),
    figure("visible at capacity", "capacity_visible_p99_ns", own(Nanoseconds, "p99 of the time until a write is visible at the highest rate that passed").shown("visible\np99\nat it"), Context, Searched(|it| real(visible_p99_ns(it.pass?)))).join(Middle).on(&[Capacities]).if_any(|it| is_eventual(it) && it.visible_ns.count > 0),
    figure("CPU/op at capacity", "capacity_cpu_us_per_op", own(Microseconds, "CPU time per operation at the highest rate that passed").shown("CPU\nµs/op\nat it"), Context, Searched(|it| it.pass?.cpu_us_per_op)).join(Middle).on(&[Capacities]),
    figure("failed at capacity", "capacity_failed", own(Count, "operations without a result at the highest rate that passed"), Context, Searched(|it| Some(it.pass?.failed() as f64))).join(Total),
    figure("first capacity", "first_capacity_per_s", FIRST_CAPACITY, Context, Overload(|it, _, _| it.first_per_s())).better(More),
    figure("overload throughput", "overload_per_s", MEANWHILE, Context, Overload(|_, row, it| it.answered_per_s(row.measure_ms))).better(More),
    figure("overload", "overload_ratio", OVERLOAD, Detail, Overload(|search, row, it| Some(it.answered_per_s(row.measure_ms)? / search.first_per_s()?))).better(More).form(ratio),
    figure("drained", "drained_ns", DRAINED, Detail, Overload(|_, _, it| real(it.drained_ns()))).slack(SLICE_NS),
    figure("undrained", "undrained", own(Count, "overloads whose backlog remained until the measurement ended"), Detail, Overload(|_, _, it| it.until_ns.map(|_| it.recovered_ns.is_none().into()))).join(Total),
    figure("overload failed", "overload_failed", own(Count, "operations without a result in the measurements of the overloads"), Detail, Overload(|_, row, _| Some(row.failed() as f64))).join(Total),
    // Sites.
    figure("mean of all sites", "sites_mean_ns", SITES_MEAN, Detail, Real(|it| it.mean_of_sites_ns())).latency(),
    figure("site mean", "site_mean_ns", WORST_MEAN, Wait, Site(|it| it.mean_ns)).slack(TIMER_NS).latency(),
    figure("worst site p99", "worst_site_p99_ns", WORST_P99, Detail, Whole(|it| it.worst_site()?.response_ns.p99)).quantile(990),
    expected("site read expected", "site_read_expected_ns", READ_EXPECTED, Site(|it| it.expected_read_ns.filter(|_| it.read_ns.count > 0))).on(&[Sites]),
    figure("site read p50", "site_read_p50_ns", READ_P50, Detail, Site(|it| it.read_ns.p50)).slack(TIMER_NS).quantile(500).on(&[Sites]),
    figure("site read p99", "site_read_p99_ns", READ_P99, Detail, Site(|it| it.read_ns.p99)).slack(TIMER_NS).quantile(990).on(&[Sites]),
    expected("site write expected", "site_write_expected_ns", WRITE_EXPECTED, Site(|it| it.expected_write_ns.filter(|_| it.write_ns.count > 0))).on(&[Sites]),
    figure("site write p50", "site_write_p50_ns", WRITE_P50, Detail, Site(|it| it.write_ns.p50)).slack(TIMER_NS).quantile(500).on(&[Sites]),
    figure("site write p99", "site_write_p99_ns", WRITE_P99, Detail, Site(|it| it.write_ns.p99)).slack(TIMER_NS).quantile(990).on(&[Sites]),
    figure("site unavailable", "site_unavailable_ns", UNAVAILABLE, Wait, Loss(|it| it.unavailable_ns)).slack(PAUSE_NS).on(&[Losses]),
    figure("site unavailable protocol", "site_unavailable_protocol_ns", PROTOCOL_PART, Context, Loss(|it| it.protocol_ns())).slack(PAUSE_NS).on(&[Losses]),
    figure("site unavailable client", "site_unavailable_client_ns", CLIENT_PART, Context, Loss(|it| it.client_ns)).slack(PAUSE_NS).on(&[Losses]),
    figure("p50 after", "p50_after_ns", P50_AFTER, Detail, Loss(|it| it.after_ns.p50)).quantile(500).on(&[Losses]),
    figure("p99 after", "p99_after_ns", P99_AFTER, Detail, Loss(|it| it.after_ns.p99)).quantile(990).on(&[Losses]),
    // What the members of a product report.
    figure("sync mean", "server_sync_mean_ns", SYNC_MEAN, Context, Whole(|it| it.server?.sync_mean_ns)).on(&[Server]),
    figure("sync p99", "server_sync_p99_ns", SYNC_P99, Context, Whole(|it| it.server?.sync_p99_ns)).on(&[Server]),
    figure("syncing", "server_syncing_share", SYNCING_SHARE, Context, Real(|it| it.of_window(it.server?.syncing_ns))).form(percent::<0>).on(&[Server]),
    figure("commit mean", "server_commit_mean_ns", COMMIT_MEAN, Context, Whole(|it| it.server?.commit_mean_ns)).on(&[Server]),
    figure("commit p99", "server_commit_p99_ns", COMMIT_P99, Context, Whole(|it| it.server?.commit_p99_ns)).on(&[Server]),
    figure("CPU cores", "server_cores", SERVER_CORES, Context, Real(|it| it.of_window(it.server?.cpu_ns))).form(decimals::<2>).on(&[Server]),
    figure("leader changes", "server_leader_changes", LEADER_CHANGES, Context, Whole(|it| it.server?.leader_changes)).join(Total).on(&[Server]),
    // Predictions.
    figure("loop use", "loop_use", LOOP_USE, Context, Replica(|it| it.main_loop)).join(Middle).on(&[Usage]),
    figure("journal use", "journal_use", JOURNAL_USE, Context, Replica(|it| it.journal)).join(Middle).on(&[Usage]),
    figure("disk use", "disk_use", DISK_USE, Context, Replica(|it| it.disk)).join(Middle).on(&[Usage]),
    figure("sync wait", "sync_wait", SYNC_WAIT, Context, Replica(|it| it.syncing)).join(Middle).on(&[Usage]),
    figure("link use", "link_use", LINK_USE, Context, Replica(|it| it.link)).join(Middle).on(&[Usage]),
    // Where the time went.
    figure("median generator", "median_generator_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.generator))).latency(),
    figure("median network", "median_network_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.network))).latency(),
    figure("median batch", "median_batch_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.batch))).latency(),
    figure("median journal", "median_journal_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.journal))).latency(),
    figure("median quorum", "median_quorum_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.quorum))).latency(),
    figure("median execution", "median_execution_ns", MEDIAN_STAGES, Context, Whole(|it| Some(it.tail?.median_ns.execution))).latency(),
    figure("slowest generator", "slowest_generator_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.generator))).latency(),
    figure("slowest network", "slowest_network_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.network))).latency(),
    figure("slowest batch", "slowest_batch_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.batch))).latency(),
    figure("slowest journal", "slowest_journal_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.journal))).latency(),
    figure("slowest quorum", "slowest_quorum_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.quorum))).latency(),
    figure("slowest execution", "slowest_execution_ns", SLOWEST_STAGES, Context, Whole(|it| Some(it.tail?.slowest_ns.execution))).latency(),
    figure("slowest mean", "slowest_mean_ns", SLOWEST_MEAN, Context, Whole(|it| Some(it.tail?.slowest_mean_ns))).latency(),
    figure("tail disk", "tail_disk_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.disk))).better(Neither),
    figure("tail network", "tail_network_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.network))).better(Neither),
    figure("tail processor", "tail_processor_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.processor))).better(Neither),
    figure("tail snapshot", "tail_snapshot_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.snapshot))).better(Neither),
    figure("tail election", "tail_election_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.election))).better(Neither),
    figure("tail retry", "tail_retry_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.retry))).better(Neither),
    figure("tail backlog", "tail_backlog_share", TAIL_SHARES, Context, Real(|it| Some(it.tail?.shares.backlog))).better(Neither),
    // The counters of protocols.
    figure("counter", "counter", own(Count, "a counter that the protocol declares"), Context, Counter(|_, _, count| Some(count))).better(Neither),
    figure("counter/op", "counter_per_op", own(Number, "such a counter for each operation"), Context, Counter(|row, _, count| Some(count * 1e3 / (row.throughput_per_s? * row.window_ms())))).better(Neither),
    figure("counter share", "counter_share", own(Unit::Share, "a counter `PART_of_WHOLE` relative to the counter `WHOLE`"), Context, Counter(|row, name, count| divided(row, name).filter(|it| it.0.is_none()).map(|it| count / it.1))).better(Neither),
    figure("counter mean", "counter_mean_ns", own(Nanoseconds, "a counter `TIME_us_of_WHOLE` divided by the counter `WHOLE`"), Context, Counter(|row, name, us| divided(row, name).filter(|it| it.0.is_some()).map(|it| us / it.1 * 1e3))).better(Neither),
    figure("new leaders", "elected", ELECTED.shown("new\nleaders"), Context, Whole(|it| Some(it.activity?.elected))).join(Total).on(&[Main]).if_any(|it| !it.rotates_leader() && it.activity.is_some_and(|it| it.elected > 0)),
    figure("meanwhile share", "meanwhile_share", own(Unit::Share, "`meanwhile` relative to the rate that an open loop offers"), Context, Fault(every, |it, row| Some(it.answered_per_s(row.measure_ms)? / row.offered_per_s?))).better(More),
    figure("interpolated capacity", "interpolated_capacity_per_s", INTERPOLATED, Context, Searched(|it| it.interpolated_per_s())).better(More),
    // How much travels together.
    figure("ops/datagram", "ops_per_datagram", PER_DATAGRAM, Context, Real(|it| it.ops_per_datagram)).better(Neither).on(&[Main]),
    // Turns.
    figure("outstanding", "outstanding", OUTSTANDING, Context, Whole(|it| it.outstanding.map(u64::from))).better(Neither).on(&[Main]),
    figure("turns", "turns_kept", TURNS_KEPT, Context, Whole(|it| Some(it.in_turns?.kept))).better(Neither).join(Total).compared_if(|_| false),
    figure("replaced turns", "turns_replaced", TURNS_REPLACED, Context, Whole(|it| Some(it.in_turns?.replaced))).join(Total).compared_if(|_| false),
    // The busiest parts.
    figure("busiest group", "busiest_group_share", BUSIEST_GROUP, Context, Real(|it| it.busiest.group)).form(percent::<0>),
    figure("busiest process", "busiest_process_cores", BUSIEST_PROCESS, Context, Real(|it| it.busiest.process)).better(Neither).compared_if(|_| false),
    figure("busiest machine", "busiest_machine_share", BUSIEST_MACHINE, Context, Real(|it| it.busiest.machine)).better(Neither).compared_if(|_| false),
    figure("busiest journal", "busiest_journal_share", BUSIEST_JOURNAL, Context, Real(|it| it.busiest.journal)).better(Neither).compared_if(|_| false),
    figure("busiest link", "busiest_link_share", BUSIEST_LINK, Context, Real(|it| it.busiest.link)).better(Neither).compared_if(|_| false),
    figure("busiest sender", "busiest_sent_bytes_per_s", BUSIEST_SENDER, Context, Real(|it| it.busiest.sent_bytes_per_s)).better(Neither).compared_if(|_| false),
    // Retries and congestion.
    figure("retries in fault", "retries_in_fault", FAULT_RETRIES, Context, Fault(every, |it, _| real(it.retries))).on(&[Faults]),
    figure("congested", "congested_share", CONGESTED, Context, Real(|it| it.congested_share)).form(percent::<0>).compared_if(|_| false).on(&[Main]).if_any(|it| limiting_share(it).is_some()),
    // Pauses of the host machines.
    figure("paused", "paused_share", PAUSED, Context, Real(|it| it.pauses.paused_share)).form(percent::<1>).compared_if(|_| false).on(&[Main]).if_any(has_paused_quantile),
    figure("longest pause", "longest_pause_ns", LONGEST_PAUSE, Context, Whole(|it| it.pauses.longest_pause_ns)).compared_if(|_| false).on(&[Main]).if_any(has_paused_quantile),
    // Bursts, sizes and batches.
    figure("burst p99 after", "burst_p99_after_ns", P99_DRAINED, Detail, Fault(FaultEffect::is_overload, |it, _| real(it.p99_after_ns))).slack(PAUSE_NS).quantile(990).on(&[Faults]),
    figure("burst drained", "burst_drained_ns", DRAINED, Detail, Fault(FaultEffect::is_overload, |it, _| real(it.drained_ns()))).slack(SLICE_NS).on(&[Faults]),
    figure("size p50", "size_p50_ns", SIZE_P50, Detail, Size(|it| it.response_ns.p50)).quantile(500),
    figure("size p99", "size_p99_ns", SIZE_P99, Detail, Size(|it| it.response_ns.p99)).quantile(990),
    figure("ops/entry", "ops_per_entry", PER_ENTRY, Context, Real(|it| it.activity.map(|it| it.commands as f64 / it.entries as f64))).better(Neither).on(&[Main]).if_any(Cell::limits_batches),
    // Profiles.
    of_component("CPU kernel", "cpu_kernel_us_per_op", |it| it.sampled_us(None, Component::Kernel)),
    of_component("CPU transport", "cpu_transport_us_per_op", |it| it.sampled_us(None, Component::Transport)),
    of_component("CPU hashes", "cpu_hashes_us_per_op", |it| it.sampled_us(None, Component::Hashes)),
    of_component("CPU signatures", "cpu_signatures_us_per_op", |it| it.sampled_us(None, Component::Signatures)),
    of_component("CPU journal", "cpu_journal_us_per_op", |it| it.sampled_us(None, Component::Journal)),
    of_component("CPU protocol", "cpu_protocol_us_per_op", |it| it.sampled_us(None, Component::Protocol)),
    of_component("CPU machine", "cpu_machine_us_per_op", |it| it.sampled_us(None, Component::Machine)),
    of_component("CPU copies", "cpu_copies_us_per_op", |it| it.sampled_us(None, Component::Copies)),
    of_component("CPU generator", "cpu_generator_us_per_op", |it| it.sampled_us(None, Component::Generator)),
    of_component("CPU rest", "cpu_rest_us_per_op", |it| it.sampled_us(None, Component::Rest)),
    // Operations that the throughput counts although they did nothing.
    figure("empty reads", "empty_reads_share", EMPTY_READS, Context, Real(|it| it.empty_reads_share)).form(percent::<0>).on(&[Main, Futile]).if_any(|it| it.empty_reads_share >= Some(FUTILE_MIN)),
    figure("failed tries", "failed_tries_share", FAILED_TRIES, Context, Real(Cell::failed_tries_share)).form(percent::<0>).on(&[Main, Futile]).if_any(|it| it.failed_tries_share() >= Some(FUTILE_MIN)),
    figure("failed swaps", "failed_swaps_share", FAILED_SWAPS, Context, Real(|it| it.failed_swaps_share)).form(percent::<0>).on(&[Main, Futile]).if_any(|it| it.failed_swaps_share >= Some(FUTILE_MIN)),
];

/// The metric of a figure that no file stores.
const fn own(unit: Unit, meaning: &'static str) -> Metric {
    derived("", unit, meaning, "")
}

fn decimals<const DIGITS: usize>(value: f64) -> String {
    format!("{value:.DIGITS$}")
}

fn percent<const DIGITS: usize>(share: f64) -> String {
    decimals::<DIGITS>(100.0 * share) + " %"
}

/// For a counter `PART_of_WHOLE` or `TIME_us_of_WHOLE`: the name of the time, and the count of the whole.
pub(crate) fn divided<'a>(cell: &Cell, counter: &'a str) -> Option<(Option<&'a str>, f64)> {
    let (part, whole) = counter.rsplit_once("_of_")?;
    Some((part.strip_suffix("_us"), *cell.counters.get(whole)? as f64))
}

/// A run that was read without its slices does not.
fn attributes_failures(cell: &Cell) -> bool {
    cell.failed() == 0 || cell.faults.iter().any(|it| it.failed > 0)
}

fn has_paused_quantile(cell: &Cell) -> bool {
    let mut quantiles = cell.response_ns.with_shares().into_iter();
    quantiles.any(|(per_mille, ns)| ns.is_some_and(|ns| has_set(cell.pauses.added_ns(per_mille), ns as f64)))
}

/// After a change of the voters or an overload, the p99 says more than the outage.
fn has_p99_of_faults(cell: &Cell) -> bool {
    cell.faults.iter().any(|it| it.is_change() || it.is_overload())
}

const fn of_component(name: &'static str, id: &'static str, read: fn(&Cell) -> Option<f64>) -> Definition {
    figure(name, id, own(Microseconds, "CPU time per operation in this component, by the samples of a profiled row"), Context, Real(read))
}

fn is_eventual(cell: &Cell) -> bool {
    cell.freshness.promise.is_some()
}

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

/// A replica that restarts has that time only in some systems.
fn catches_up(fault: &FaultEffect) -> bool {
    fault.is_change() && fault.kind != "shrink" || fault.caught_up_ns.is_some()
}
