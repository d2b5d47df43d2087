//! The highest use of a group, a process, a machine, a journal and a link during a window.

use std::sync::Arc;

use qlab_report::format::groups::Busiest;

use super::Measurement;
use crate::cluster::used::Used;
use crate::common::cores::Cores;
use crate::hosts::Agent;
use crate::trial::Trial;

/// A prediction has only the busiest group: the model knows the rest better.
pub(super) fn of(trial: &Trial<'_>, measured: &Measurement) -> Busiest {
    let (outcome, used) = (&measured.outcome, &measured.window.used);
    let (recorder, is_known) = (&outcome.recorder, trial.model.is_none() && trial.point.is_service());
    let (window_ns, operations) = (recorder.window().len_ns() as f64, recorder.total().completed as f64);
    let used = if is_known && used.iter().all(|it| !it.by_group.is_empty()) { &used[..] } else { &[] };
    let processes = || used.iter().flat_map(|it| &it.by_group);
    let machine_ns = if trial.hosts.is_empty() {
        let replicas_us = used.iter().map(|it| it.cpu_us).reduce(u64::saturating_add);
        replicas_us.map(|us| (1000 * us + outcome.cpu_ns) as f64 / Cores::allowed().len() as f64)
    } else {
        let per_core_ns = |(used, agent): (&Used, _)| 1e3 * used.cpu_us as f64 / cores(agent) as f64;
        used.iter().zip(trial.replica_hosts()).map(per_core_ns).reduce(f64::max)
    };
    let link_s = |(used, agent): (&Used, Arc<Agent>)| {
        let (sent, received) = (used.sent_bytes?, used.bytes?.saturating_sub(used.sent_bytes?));
        Some(sent.max(received) as f64 / agent.link_bytes_per_s.get()?)
    };
    let link_s = used.iter().zip(trial.replica_hosts()).filter_map(link_s).reduce(f64::max);
    Busiest {
        link: link_s.map(|seconds| 1e9 * seconds / window_ns),
        group: recorder.busiest_group().map(|own| own as f64 / operations),
        process: processes().map(|it| it.cpu_us).max().map(|us| 1e3 * us as f64 / window_ns),
        // In turns, processes also use some time between their windows.
        machine: machine_ns.map(|ns| (ns / window_ns).min(1.0)),
        journal: processes().map(|it| it.journal_ns).max().map(|ns| ns as f64 / window_ns),
        sent_bytes_per_s: used
            .iter()
            .filter_map(|it| it.sent_bytes)
            .max()
            .map(|it| 1e9 * it as f64 / window_ns),
    }
}

/// The highest share of the window in which a replica's process or a load generator had a full congestion
/// window; `None` for systems from outside. It has four decimals, which survive every text format.
pub(super) fn congested_share(trial: &Trial<'_>, measured: &Measurement) -> Option<f64> {
    let recorder = &measured.outcome.recorder;
    let window_ns = recorder.window().len_ns();
    if trial.point.system.outsider().is_some() || !trial.point.is_service() || window_ns == 0 {
        return None;
    }
    let processes = measured.window.used.iter().flat_map(|used| &used.by_group);
    let congested_ns = processes.map(|it| it.congested_ns).fold(recorder.congested_ns(), u64::max);
    Some((1e4 * congested_ns.min(window_ns) as f64 / window_ns as f64).round() / 1e4)
}

fn cores(agent: Arc<Agent>) -> usize {
    let machine = &agent.ready.machine;
    machine.limits.processors.as_ref().map_or(machine.cores as usize, Vec::len)
}
