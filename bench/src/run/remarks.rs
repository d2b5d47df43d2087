//! Remarks on conditions that change the figures of a run: limits of the host machines and of the transport.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use qlab_report::analysis::objective::Objective;
use qlab_report::format::conditions::{Conditions, Probed};
use qlab_report::format::congestion::limiting_share;
use qlab_report::format::numbers::{bytes, nanoseconds};
use qlab_report::{Cell, Durability, Health, Limits, Machine, Reason};
use qlab_transport::{Congestion, SOCKET_BUFFER_BYTES, Tuning};

use crate::cluster::Seen;
use crate::common::{machine::machine, processors::FOREIGN_SHARE_MAX};
use crate::hosts::Agent;
use crate::model::Model;
use crate::plan::{CONTROLLER, Plan, Point};

/// File systems whose syncs reach no disk.
const IN_MEMORY: [&str; 2] = ["tmpfs", "ramfs"];
/// Share of a stream's bandwidth from which it may be the bottleneck. Headers and acknowledgements need a part of the window.
const STREAM_SHARE_MAX: f64 = 0.7;
/// Share of the processor time that a hypervisor may withhold without a remark.
const WITHHELD_SHARE_MAX: f64 = 0.01;

/// Remarks before the first measurement. `work` is the folder of the journals on this host machine.
pub(super) fn of_run(
    plan: &Plan,
    hosts: &[Arc<Agent>],
    work: &Path,
    conditions: &Conditions,
    model: Option<&Model>,
) -> Vec<String> {
    let is_used = hosts.is_empty() || plan.loads_from_here();
    let here = conditions.hosts.get(CONTROLLER).cloned().unwrap_or_default();
    let mut remarks =
        if is_used { of_machine(&machine(work), &here, plan, hosts.is_empty()) } else { Vec::new() };
    for (place, agent) in hosts.iter().enumerate() {
        let own = of_machine(
            &agent.ready.machine,
            &agent.ready.probed,
            plan,
            !plan.replicas_at(place, hosts.len()).is_empty(),
        );
        remarks.extend(own.iter().map(|remark| format!("host {}: {remark}", agent.name)));
    }
    let undivided = plan.points.iter().filter(|_| plan.turns.is_some()).filter_map(Point::why_undivided);
    remarks.extend(undivided.map(|kind| format!("{kind} take no turns: each has a continuous window")));
    remarks.extend(model.into_iter().flat_map(Model::remarks));
    remarks
}

/// A hypervisor does not count, because it cannot be ended.
pub(super) fn of_other_programs(cell: &Cell, seen: &Seen) -> Option<String> {
    let share = cell.interference.foreign_share? - cell.interference.stolen_share.unwrap_or(0.0);
    let others = if seen.has_hidden_processes { "those that are not members of the cluster" } else { "them" };
    (cell.reasons.contains(&Reason::MachineBusy) && share > FOREIGN_SHARE_MAX)
        .then(|| format!("other programs use a host of this run: end {others}, or expect suspect metrics"))
}

pub(super) fn of_hypervisor(health: &Health) -> Option<String> {
    let percent = 100.0 * health.steal_fraction.filter(|share| *share > WITHHELD_SHARE_MAX)?;
    Some(format!("CPU steal was {percent:.0} %, which raises high percentiles"))
}

/// Remarks on a host machine. `has_journals` says whether replicas run there.
pub fn of_machine(machine: &Machine, probed: &Probed, plan: &Plan, has_journals: bool) -> Vec<String> {
    let Limits { receive_buffer_bytes, send_buffer_bytes, processors, processor_quota, .. } = &machine.limits;
    let wanted = SOCKET_BUFFER_BYTES as u64;
    let granted =
        receive_buffer_bytes.iter().chain(send_buffer_bytes).min().filter(|granted| **granted < wanted);
    let buffers = granted.map(|granted| {
        format!(
            "the kernel limits socket buffers to {granted} bytes, so bursts lose datagrams and throughput falls: \
             sudo sysctl -w net.core.rmem_max={wanted} net.core.wmem_max={wanted}"
        )
    });
    let is_synced_here = |point: &Point| {
        point.durability == Durability::Fdatasync && point.has_real_disk() && point.running.is_none()
    };
    let syncs = has_journals && plan.points.iter().any(is_synced_here);
    let skips_syncs = probed.skips_syncs() || IN_MEMORY.contains(&&machine.filesystem[..]);
    let filesystem = (syncs && skips_syncs).then(|| {
        format!(
            "the journals are on {}, where fdatasync reaches no disk, so writes are faster than durable ones: name a folder on a \
             disk with --out, or as `data` in a hosts file",
            machine.filesystem
        )
    });
    let processors = processors
        .as_ref()
        .map(|allowed| format!("the run may use {} of {} CPUs", allowed.len(), machine.cores));
    let quota =
        processor_quota.map(|quota| format!("a control group limits the run to the time of {quota} CPUs"));
    let offload = probed.lacks_offload().then(|| {
        "the kernel offers no UDP offload (GSO and GRO), so throughput falls: use Linux 5.3 or later"
            .to_owned()
    });
    [buffers, filesystem, offload, processors, quota].into_iter().flatten().collect()
}

/// A remark on all clusters that took turns with this row's. The kernel does not count for each of them.
pub(super) fn of_turns(cell: &Cell) -> Option<String> {
    let dropped = dropped_datagrams(cell).filter(|_| !cell.turns.is_empty())?;
    Some(format!("round {}, while clusters took turns: {dropped}", cell.round))
}

fn dropped_datagrams(cell: &Cell) -> Option<String> {
    // Faults, and searches for a capacity, fill buffers on purpose.
    let is_calm = cell.fault_schedule.is_none() && Objective::of(cell).is_none();
    let dropped = cell.interference.dropped_datagrams.filter(|dropped| is_calm && *dropped > 0)?;
    Some(format!("the kernel dropped {dropped} datagrams because socket buffers were full"))
}

/// Remarks on a row. `round_trip` is the longest one between two of its processes.
pub fn of_row(cell: &Cell, round_trip: Duration, tuning: Tuning) -> Vec<String> {
    let dropped = dropped_datagrams(cell).filter(|_| cell.turns.is_empty());
    let throttled = cell.interference.throttled_ns.filter(|time_ns| *time_ns > 0).map(|time_ns| {
        format!("the quota of CPU time stopped the processes for {}", nanoseconds(time_ns as f64))
    });
    let stream_per_s = f64::from(tuning.stream_window_bytes()) / round_trip.as_secs_f64();
    let operations_per_s = cell.offered_per_s.or(cell.throughput_per_s).unwrap_or_default();
    // Each group has streams of its own.
    let busiest_group = cell.busiest.group;
    let written_per_s = busiest_group.unwrap_or(1.0)
        * operations_per_s
        * (1.0 - cell.read_fraction)
        * cell.value_bytes as f64;
    let stream = (written_per_s > STREAM_SHARE_MAX * stream_per_s).then(|| {
        format!(
            "the load writes {}/s{}, and a QUIC stream carries at most {}/s with a round trip of {}: the row may show this limit of \
             the transport, not one of the protocol",
            bytes(written_per_s),
            if busiest_group.is_some() { " to one group" } else { "" },
            bytes(stream_per_s),
            nanoseconds(round_trip.as_nanos() as f64)
        )
    });
    let stopped = (busiest_group.is_some() && cell.is_closed_loop() && cell.fault_schedule.is_some()).then(|| {
        "in a closed loop, all requests soon wait for a group that is down: use an open loop to see the others go on".to_owned()
    });
    [dropped, throttled, stream, of_congestion(cell, tuning.congestion), stopped]
        .into_iter()
        .flatten()
        .collect()
}

fn of_congestion(cell: &Cell, congestion: Congestion) -> Option<String> {
    let percent = 100.0 * limiting_share(cell)?;
    let other = if congestion == Congestion::Bbr { Congestion::NewReno } else { Congestion::Bbr };
    Some(format!(
        "a congestion window was full for {percent:.0} % of the time: unless a link is full, the row shows a \
         limit of {}, not one of the protocol; compare with --congestion {}",
        congestion.name(),
        other.name()
    ))
}

#[cfg(test)]
mod tests {
    use qlab_report::Interference;

    use super::*;
    use crate::plan::Draft;

    #[test]
    fn each_limit_of_a_host_machine_has_a_remark() {
        let plan = Draft::one_cell().finish().unwrap();
        let said = |limits, filesystem: &str| {
            let machine = Machine { cores: 64, filesystem: filesystem.into(), limits, ..Machine::default() };
            of_machine(&machine, &Probed::default(), &plan, true).join("\n")
        };
        let buffers = |bytes| Limits {
            receive_buffer_bytes: Some(bytes),
            send_buffer_bytes: Some(4 << 20),
            ..Limits::default()
        };
        assert_eq!(said(buffers(4 << 20), "ext4"), "");
        assert!(said(buffers(212_992), "ext4").contains("to 212992 bytes"));
        assert!(said(Limits::default(), "tmpfs").contains("fdatasync reaches no disk"));
        let pinned =
            Limits { processors: Some(vec![0, 1, 2, 3]), processor_quota: Some(1.5), ..Limits::default() };
        let pinned = said(pinned, "ext4");
        assert!(pinned.contains("4 of 64 CPUs") && pinned.contains("1.5 CPUs"), "{pinned}");
    }

    #[test]
    fn syncs_that_do_nothing_and_a_missing_offload_have_remarks() {
        let (plan, overlay) = (
            Draft::one_cell().finish().unwrap(),
            Machine { filesystem: "overlay".into(), ..Machine::default() },
        );
        let said = |sync_ns, segments| {
            let probed =
                Probed { sync_ns: Some(sync_ns), send_segments: Some(segments), ..Probed::default() };
            of_machine(&overlay, &probed, &plan, true).join("\n")
        };
        assert_eq!(said(200_000, 64), "");
        assert!(said(2_000, 64).contains("on overlay, where fdatasync reaches no disk"));
        assert!(said(200_000, 1).contains("no UDP offload"));
    }

    #[test]
    fn a_load_near_the_bandwidth_of_a_stream_has_a_remark() {
        let said = |rate_per_s, round_trip_ms| {
            let cell = Cell { offered_per_s: Some(rate_per_s), value_bytes: 16_384, ..Cell::default() };
            of_row(&cell, Duration::from_millis(round_trip_ms), Tuning::default()).join("\n")
        };
        assert!(said(1_800.0, 172).contains("at most 24.4 MB/s"), "{}", said(1_800.0, 172));
        assert_eq!([said(800.0, 172), said(1_800.0, 0)], ["", ""]);
    }

    #[test]
    fn a_larger_window_raises_the_bandwidth_of_a_stream() {
        let cell = Cell { offered_per_s: Some(1_800.0), value_bytes: 16_384, ..Cell::default() };
        let tuning = Tuning { in_flight_bytes: 32 << 20, ..Tuning::default() };
        assert_eq!(of_row(&cell, Duration::from_millis(172), tuning), [""; 0]);
    }

    #[test]
    fn a_full_congestion_window_has_a_remark_that_names_the_controller() {
        let said = |share, congestion| {
            let cell = Cell { congested_share: Some(share), ..Cell::default() };
            of_row(&cell, Duration::ZERO, Tuning { congestion, ..Tuning::default() }).join("\n")
        };
        let cubic = said(0.8, Congestion::Cubic);
        assert!(cubic.contains("full for 80 %") && cubic.contains("limit of cubic"), "{cubic}");
        assert_eq!(said(0.01, Congestion::NewReno), "");
    }

    #[test]
    fn dropped_datagrams_have_a_remark_unless_a_fault_explains_them() {
        let interference =
            Interference { dropped_datagrams: Some(2261), throttled_ns: Some(0), ..Interference::default() };
        let mut cell = Cell { interference, ..Cell::default() };
        assert!(
            of_row(&cell, Duration::ZERO, Tuning::default()).join("\n").contains("dropped 2261 datagrams")
        );
        let mut in_turns = cell.clone();
        in_turns.set_turns(vec![Default::default()]);
        assert_eq!(of_row(&in_turns, Duration::ZERO, Tuning::default()), [""; 0]);
        assert!(of_turns(&in_turns).unwrap().contains("dropped 2261") && of_turns(&cell).is_none());
        cell.fault_schedule = Some("pause-leader@1s/1s".into());
        assert_eq!(of_row(&cell, Duration::ZERO, Tuning::default()), [""; 0]);
    }
}
