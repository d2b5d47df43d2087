//! Makes one measurement of any system: starts a cluster, loads it, injects the faults, lets a probe watch it, and judges the run.
//! What differs among [workloads](crate::workloads) is theirs.
//!
//! | module | what it holds |
//! |---|---|
//! | [`load`], [`generators`] | the load, and its generators, here or on other host machines |
//! | `turns`, `saturation` | the load in turns; the search for the closed loop with the highest throughput |
//! | [`nemesis`], [`effects`] | faults during a measurement, and their effects on clients |
//! | [`probes`] | figures that no client can see: the spread of writes, the errors of clocks |
//! | [`conditions`] | the clocks and the other programs of the host machines |
//! | [`live`] | what is shown of a measurement while it runs |
//! | `watcher` | everything that acts on the cluster or reads it while the load runs |
//! | `evidence` | the answers without which a verdict could not fail |
//! | [`row`], [`validity`] | its row, and the doubts about it |
//! | `busiest` | the highest use of a group, a process, a machine, a journal and a link |
//! | `sites` | its figures for each site of clients |
//! | [`tail`] | where the time of its requests went |
//! | [`expected`] | cost and latency by the protocol's formulas |

mod busiest;
pub mod conditions;
pub mod effects;
mod evidence;
pub mod expected;
pub mod generators;
pub mod live;
pub mod load;
pub mod nemesis;
pub mod probes;
pub mod row;
pub(crate) mod saturation;
mod sites;
pub mod tail;
pub(crate) mod turns;
pub mod validity;
mod watcher;

use std::time::Duration;

use qlab_host::trace::Trace;
use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::run::{Outcome, Spec};
use qlab_os::model::SeatUsage;
use qlab_report::capacity::{GOODPUT_MIN, Obstacle};
use qlab_report::internal::{Prediction, Sampled};
use qlab_report::{Convergence, Freshness, Interference, Verdict};
use tokio::sync::watch;

use self::conditions::{ConditionWatch, Conditions};
use self::generators::{Gathered, Generators, Loaded, drive, gather, idle};
use self::live::Live;
use self::nemesis::Strike;
use self::probes::spread::visibility::Visibility;
use self::probes::{Evidence, Probed};
use self::tail::{Distances, Explained, Traced, Traces};
use self::turns::{Line, Turned};
use self::watcher::{Concluded, Watcher};
use crate::agent::ProcessName;
use crate::cluster::used::Used;
use crate::cluster::{self, Claims, Cluster};
use crate::hosts::clock::Readings;
use crate::model::Seen;
use crate::trial::Trial;
use crate::workloads::verdict::Judgement;
use crate::workloads::{Findings, Setting};

/// The results of one measurement.
pub struct Measurement {
    /// The results of the load generators; without operations if there is no load.
    pub outcome: Outcome,
    /// The measurements at each site of clients; none without sites.
    pub by_site: Vec<Recorder>,
    /// The order of two operations is unknown if they are closer than this; `None` if all load generators read the same clock.
    pub clock_error_ns: Option<u64>,
    /// Resources that each replica used for the window; empty if the window was never reached, or if a replica was killed or the voters changed in it.
    pub used: Vec<Used>,
    /// Times of a long window, each with the peak of the largest replica's memory until then, in bytes.
    pub(crate) memory_peaks: Vec<(Duration, u64)>,
    /// What the kernels of the host machines did to the window.
    pub interference: Interference,
    /// Where the time of the requests went; `None` if the replicas are not the laboratory's own, or if there is no load.
    pub explained: Option<Explained>,
    /// Some of the operations of the window.
    pub sample: Vec<Sampled>,
    /// The course of each fault of the cell's schedule.
    pub strikes: Vec<Strike>,
    /// The leader of each group at the end; none if nothing needs them, or if no leader lasts.
    pub(crate) leaders: Vec<Option<usize>>,
    /// The verdict on correctness.
    pub judgement: Judgement,
    /// How fresh reads were where they may be stale; the costs of repair are in `used`.
    pub freshness: Freshness,
    /// Time from the end of the load until replicas that may differ were equal.
    pub converged_after_ns: Option<u64>,
    /// The figures of the probe.
    pub probed: Probed,
    /// Largest error of the replicas' clocks, as a share of the times that the probe measured; `None` on one host machine.
    pub probe_clock_error: Option<f64>,
    /// What the replicas have said about themselves.
    pub claims: Claims,
    /// Whether keys could not be removed from a cluster that already runs.
    pub has_left_keys: bool,
    /// `None` if it was real.
    pub(crate) prediction: Option<Prediction>,
    /// `None` if its window was undivided.
    pub(crate) turned: Option<Turned>,
    /// Remarks for the user.
    pub remarks: Vec<String>,
}

/// Starts a cluster, puts `spec`'s load on it, judges the run, and ends the cluster. `live` shows the progress.
pub fn measure(trial: &Trial<'_>, spec: &Spec, live: &mut Live<'_>) -> anyhow::Result<Measurement> {
    let Some(model) = trial.model else { return Ok(carry_out(trial, spec, None, live)?.0) };
    let mut hardware = model.hardware(trial.point)?;
    trial.handicap.unwrap_or_default().apply(&mut hardware);
    let (measured, seats) =
        qlab_os::model::run(hardware.clone(), trial.seed(), || carry_out(trial, spec, None, live))?;
    let total = measured.outcome.recorder.total();
    let is_closed_loop = trial.point.has_load() && trial.point.load.rate_per_s().is_none();
    let keeps_up = !is_closed_loop
        && total.completed as f64 >= GOODPUT_MIN * total.offered() as f64
        && trial
            .point
            .objective
            .is_none_or(|objective| Obstacle::of(&row::cell(trial, &measured), objective).is_none());
    let seen = Seen {
        used: seats,
        replicas: trial.point.processes() as usize,
        leaders: measured.leaders.clone(),
        awaited_peers: trial.point.awaited_peers(),
        keeps_up,
        response_ns: total.response.mean(),
        distance_ns: expected::mean_distance_ns(trial.point, &hardware, &measured.leaders),
        write_share: 1.0 - trial.point.mix.read_fraction(),
    };
    let prediction = crate::model::prediction(&model.blueprint.name, &hardware, &seen);
    Ok(Measurement { prediction: Some(prediction), ..measured })
}

/// The same in the turns that come over `line`.
pub(crate) fn in_turns(trial: &Trial<'_>, spec: &Spec, line: Line) -> anyhow::Result<Measurement> {
    let hidden = indicatif::ProgressBar::hidden();
    let (mut measured, ..) =
        carry_out(trial, spec, Some(line), &mut Live::new(&hidden, "", false, trial.point.generators))?;
    if let Some(turned) = &mut measured.turned {
        // The edges of the window enclose the pauses, and by its end the replicas have long converged.
        measured.used = std::mem::take(&mut turned.used);
        measured
            .claims
            .server
            .iter_mut()
            .for_each(|server| (server.cpu_ns, server.syncing_ns) = (None, None));
        let failed = turned.replaced_failures;
        measured.remarks.extend(
            (failed > 0)
                .then(|| format!("{failed} further operations failed in cycles that were measured again")),
        );
        measured.converged_after_ns =
            measured.converged_after_ns.and(turned.converged_after.map(nanoseconds));
        measured.probed.visibility.iter_mut().for_each(|visibility| visibility.grows |= turned.falls_behind);
    }
    if trial.point.rotates_leader() {
        measured.used.iter_mut().for_each(|used| used.leads = None);
    }
    Ok(measured)
}

/// In a model, it also returns what each seat has used.
fn carry_out(
    trial: &Trial<'_>,
    spec: &Spec,
    line: Option<Line>,
    live: &mut Live<'_>,
) -> anyhow::Result<(Measurement, Vec<SeatUsage>)> {
    let (point, are_generators_here) = (trial.point, trial.point.generator_places.is_empty());
    // The histories of other host machines are merged before they are judged.
    let histories = if are_generators_here { point.generators } else { 1 };
    let check =
        point.workload().check(Setting { generators: histories, is_one_host: trial.hosts.is_empty() })?;
    let condition_watch = ConditionWatch::watch(trial)?;
    let generators = Generators::of(trial, &condition_watch.clocks);
    let mut cluster = cluster::start(trial, &condition_watch.clocks, check.clients())?;
    let taker = check.taker();
    let history_taker = taker.clone().filter(|_| are_generators_here);
    let (settled, is_settled) = watch::channel(false);
    let mut watcher = Watcher::new(trial, check, condition_watch, settled);
    watcher.prepare(&mut *cluster)?;

    let why_full = if history_taker.is_some() { "the judge could not keep up" } else { "no more fit" };
    let loading = Spec { history_taker, settled: Some(is_settled), ..spec.clone() };
    let mut watch = |cluster: &mut (dyn Cluster + 'static), moment| watcher.watch(cluster, moment, live);
    let (loaded, turned) = match line {
        Some(line) => turns::take(&mut *cluster, trial, &generators, &loading, line, &mut watch)
            .map(|(loaded, turned)| (loaded, Some(turned)))?,
        None if point.has_load() => {
            (drive(&mut *cluster, &generators, &loading, trial.interrupt, watch)?, None)
        }
        None => (idle(&mut *cluster, &loading, trial.interrupt, watch)?, None),
    };
    let Loaded { mut outcome, by_site, packed, interference: at_generators } = loaded;
    // The judge waits for pieces as long as the specification holds a sender.
    drop(loading);
    let places = &point.generator_places;
    let readings = if are_generators_here { Readings::new() } else { watcher.clocks().read()? };
    let take_keys = &mut |outcome: &mut Outcome| watcher.take_keys(&mut *cluster, outcome);
    let Gathered { sample, clock_errors_ns } =
        gather(&mut outcome, packed, places, &readings, taker, take_keys)?;

    let mut remarks = Vec::new();
    if outcome.stopped && !trial.interrupt.is_requested() {
        let operations =
            if are_generators_here { outcome.history.len() as u64 } else { outcome.counters.completed };
        remarks.push(format!("the load ended early with {operations} operations in memory: {why_full}"));
    }
    let sample = if turned.is_some() { Vec::new() } else { sample };
    let Concluded { findings, used, memory_peaks, mut strikes, probe, condition_watch } =
        watcher.conclude(&mut *cluster, &mut outcome)?;
    let Findings { mut judgement, freshness, visible_ns, converged_after_ns, remark } = findings;
    remarks.extend(remark.filter(|_| point.objective.is_none()));
    if point.has_load() && spec.verify && !outcome.verified {
        judgement.mark_incomplete("not every key could be read after the load");
    }
    if point.has_load() {
        evidence::require(point, outcome.recorder.tally(), &mut judgement);
        // The generators have the sites in turn.
        let recorders = by_site.iter().cycle().chain(std::iter::repeat(&outcome.recorder));
        evidence::require_order(point, recorders.zip(clock_errors_ns.iter().copied()), &mut judgement);
    }
    let full = outcome.counters.full;
    remarks.extend((full > 0).then(|| format!("{full} writes were refused: {}", point.limit_of_stores())));
    remarks.extend(
        outcome.errors.iter().map(|(error, calls)| {
            format!("{} answered {calls} calls with the error {error:?}", point.system)
        }),
    );
    let is_traced = point.has_load() && point.system.capabilities().instructions;
    // A violation gets its row even if a host machine is lost now.
    let is_violated = judgement.verdict == Verdict::Violated;
    let traces = is_traced.then(|| cluster.traces()).filter(|it| it.is_ok() || !is_violated).transpose()?;
    let clocks = &condition_watch.clocks;
    let readings = clocks.read().or_else(|error| is_violated.then(|| clocks.first()).ok_or(error))?;
    let conditions = condition_watch.finish(at_generators, readings);
    let needs_leaders =
        trial.model.is_some() && !point.rotates_leader() || point.groups > 1 && point.has_lasting_leaders();
    let statuses =
        needs_leaders.then(|| cluster.statuses()).filter(|it| it.is_ok() || !is_violated).transpose()?;
    let leaders = nemesis::leaders(&statuses.unwrap_or_default(), cluster.replicas());
    let claims = cluster.claims();
    let not_removed = cluster.stop().err().map(|error| format!("{error:#}"));
    let has_left_keys = not_removed.is_some() && point.running.is_some();
    remarks.extend(not_removed);

    let evidence =
        Evidence { trial, recorder: &outcome.recorder, strikes: &strikes, conditions: &conditions };
    let mut probed = probe.map(|probe| probe.report(&evidence, &mut judgement)).unwrap_or_default();
    let seen_by_reads =
        |visible_ns| Visibility { visible_ns, grows: false, convergence: Convergence::default() };
    probed.visibility = probed.visibility.or(visible_ns.map(seen_by_reads));
    strikes.retain(|strike| point.faults.faults().contains(&strike.fault));
    remarks.extend((!judgement.explanation.is_empty()).then(|| judgement.explanation.clone()));
    let measured = Measurement {
        explained: traces.map(|traces| explain(trial, &outcome, traces, &conditions, &strikes)),
        outcome,
        by_site,
        clock_error_ns: clock_errors_ns.into_iter().max().filter(|error_ns| *error_ns > 0),
        sample,
        used,
        memory_peaks,
        interference: conditions.interference,
        strikes,
        leaders,
        judgement,
        freshness,
        converged_after_ns,
        probe_clock_error: probed.typical_ns.and_then(|time_ns| conditions.clock_error_share(time_ns)),
        probed,
        claims,
        has_left_keys,
        prediction: None,
        turned,
        remarks,
    };
    Ok((measured, conditions.seats))
}

fn explain(
    trial: &Trial<'_>,
    outcome: &Outcome,
    traces: Vec<(ProcessName, Trace)>,
    conditions: &Conditions,
    strikes: &[Strike],
) -> Explained {
    let traced = |(ProcessName { node, group }, trace): (ProcessName, Trace)| {
        let (node, group) = (node.into(), group.into());
        let here_ns = conditions.here(trial.place(node), trace.since_ns).middle_ns();
        Traced { node, group, ahead_ns: trace.since_ns.wrapping_sub(here_ns), trace }
    };
    let traces = Traces {
        window: outcome.recorder.window(),
        response_ns: &outcome.recorder.total().response,
        generators: &outcome.traces,
        replicas: &traces.into_iter().map(traced).collect::<Vec<_>>(),
        healed_ns: strikes.iter().filter_map(|strike| strike.until_ns).collect(),
        awaited_peers: trial.point.awaited_peers(),
        distances: &Distances::of(trial.point, strikes),
        are_answers_counted: trial.point.system.about().tolerates_byzantine,
        is_one_host: trial.hosts.is_empty(),
    };
    traces.explain()
}
