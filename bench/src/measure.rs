//! Makes one measurement of any system: starts a cluster, loads it, injects the faults, lets a probe watch it, and judges the run.
//! What differs among [workloads](crate::workloads) is theirs.
//!
//! | module | what it holds |
//! |---|---|
//! | [`load`], [`generators`] | the load, and its generators, here or on other host machines |
//! | `window`, `turns` | the measured part of the load, which is continuous or interleaved |
//! | `saturation` | the search for the closed loop with the highest throughput |
//! | [`nemesis`], [`effects`] | faults during a measurement, and their effects on clients |
//! | [`probes`] | figures that no client can see: the spread of writes, the errors of clocks |
//! | [`conditions`] | the clocks and the other programs of the host machines |
//! | `pauses` | the times in which they stood still, and what these add to latencies |
//! | [`live`] | what is shown of a measurement while it runs |
//! | `watcher` | everything that acts on the cluster or reads it while the load runs |
//! | `leaders` | whether the planned replicas have led |
//! | `evidence` | the answers without which a verdict could not fail |
//! | [`row`], [`validity`] | its row, and the doubts about it |
//! | `busiest` | the highest use of a group, a process, a machine, a journal and a link |
//! | `sites`, `sizes` | its figures for each site of clients, and for each size of values |
//! | `profile` | where its CPU time went |
//! | [`tail`] | where the time of its requests went |
//! | `simulated` | tests of whole measurements with counted steps |
//! | [`expected`] | cost and latency by the protocol's formulas |

mod busiest;
pub mod conditions;
mod continuous;
pub mod effects;
mod evidence;
pub mod expected;
pub mod generators;
pub(crate) mod leaders;
pub mod live;
pub mod load;
pub mod nemesis;
mod pauses;
pub mod probes;
pub(crate) mod profile;
pub mod row;
pub(crate) mod saturation;
#[cfg(test)]
mod simulated;
mod sites;
mod sizes;
pub mod tail;
pub(crate) mod turns;
pub mod validity;
mod watcher;
pub(crate) mod window;

use std::time::Duration;

use qlab_host::trace::Trace;
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::run::{Outcome, Spec};
use qlab_os::model::SeatUsage;
use qlab_report::analysis::capacity::{GOODPUT_MIN, Obstacle};
use qlab_report::format::operations::Sampled;
use qlab_report::format::pauses::Pauses;
use qlab_report::format::prediction::Prediction;
use qlab_report::{Convergence, Freshness, Interference, Verdict};
use tokio::sync::watch;

use self::conditions::{ConditionWatch, Conditions};
use self::generators::{Gathered, Generators, Loaded, gather};
use self::leaders::WrongLeader;
use self::live::Live;
use self::nemesis::Strike;
use self::probes::spread::visibility::Visibility;
use self::probes::{Evidence, Probe, Probed};
use self::profile::Profile;
use self::tail::{Distances, Explained, Traced, Traces};
use self::turns::Line;
use self::watcher::{Concluded, Watcher};
use self::window::Window;
use crate::agent::{ProcessName, Profiling};
use crate::cluster::{self, Claims};
use crate::hosts::clock::Readings;
use crate::model::Seen;
use crate::plan::Point;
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
    /// What was measured of the cluster meanwhile.
    pub window: Window,
    /// Times of a long window, each with the peak of the largest replica's memory until then, in bytes.
    pub(crate) memory_peaks: Vec<(Duration, u64)>,
    /// What the kernels of the host machines did to the window.
    pub interference: Interference,
    /// When they stood still.
    pub(crate) pauses: Pauses,
    /// The share that hypervisors withheld from a fixed probe afterwards; `None` if there was no reason for one.
    pub(crate) probed_stolen_share: Option<f64>,
    /// Where the time of the requests went; `None` if the replicas are not the laboratory's own, or if there is no load.
    pub explained: Option<Explained>,
    /// Empty unless the cell is profiled.
    pub(crate) profile: Profile,
    /// Some of the operations of the window.
    pub sample: Vec<Sampled>,
    /// The course of each fault of the cell's schedule.
    pub strikes: Vec<Strike>,
    /// The leader of each group at the end; none if nothing needs them, or if no leader lasts.
    pub(crate) leaders: Vec<Option<usize>>,
    /// Set if another replica than the planned one has led before the first fault.
    pub(crate) wrong_leader: Option<WrongLeader>,
    /// The verdict on correctness.
    pub judgement: Judgement,
    /// How fresh reads were where they may be stale; the costs of repair are in `window`.
    pub freshness: Freshness,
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
    /// Remarks for the user.
    pub remarks: Vec<String>,
}

/// Starts a cluster, puts `spec`'s load on it, judges the run, and ends the cluster. `live` shows the progress.
pub fn measure(trial: &Trial<'_>, spec: &Spec, live: Live<'_>) -> anyhow::Result<Measurement> {
    let Some(model) = trial.model else { return Ok(carry_out(trial, spec, None, None, live)?.0) };
    let mut hardware = model.hardware(trial.point)?;
    trial.handicap.unwrap_or_default().apply(&mut hardware);
    let (measured, seats) =
        qlab_os::model::run(hardware.clone(), trial.seed(), || carry_out(trial, spec, None, None, live))?;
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
    let live = Live::new(&hidden, "", false, trial.point.generators);
    Ok(carry_out(trial, spec, Some(line), None, live)?.0)
}

/// The same inside a model that the caller runs, with a further probe. Also returns what each seat has used.
pub(crate) fn observed(
    trial: &Trial<'_>,
    spec: &Spec,
    observer: &mut dyn Probe,
) -> anyhow::Result<(Measurement, Vec<SeatUsage>)> {
    let hidden = indicatif::ProgressBar::hidden();
    carry_out(trial, spec, None, Some(observer), Live::new(&hidden, "", false, trial.point.generators))
}

/// In a model, it also returns what each seat has used.
fn carry_out(
    trial: &Trial<'_>,
    spec: &Spec,
    line: Option<Line>,
    observer: Option<&mut dyn Probe>,
    live: Live<'_>,
) -> anyhow::Result<(Measurement, Vec<SeatUsage>)> {
    let (point, are_generators_here) = (trial.point, trial.point.generator_places.is_empty());
    // The histories of other host machines are merged before they are judged.
    let histories = if are_generators_here { point.generators } else { 1 };
    let check =
        point.workload().check(Setting { generators: histories, is_one_host: trial.hosts.is_empty() })?;
    let condition_watch = ConditionWatch::watch(trial)?;
    let generators = Generators::of(trial, &condition_watch.clocks);
    let object = check.object();
    let mut cluster = cluster::start(trial, &condition_watch.clocks, check.clients())?;
    let taker = check.taker();
    let history_taker = taker.clone().filter(|_| are_generators_here);
    let (settled, is_settled) = watch::channel(false);
    let mut watcher = Watcher::new(trial, check, condition_watch, live, settled);
    let is_observed = observer.is_some();
    if let Some(observer) = observer {
        watcher.add_observer(observer);
    }
    watcher.prepare(&mut *cluster)?;

    let is_judged_meanwhile = history_taker.is_some();
    let loading = Spec { history_taker, settled: Some(is_settled), object, ..spec.clone() };
    let (loaded, mut window) = match line {
        Some(line) => turns::interleaved(&mut *cluster, trial, &generators, &loading, &mut watcher, line)?,
        None => window::continuous(&mut *cluster, trial, &generators, &loading, &mut watcher)?,
    };
    if point.rotates_leader() {
        // A replica can have the same role at two readings by chance.
        for used in &mut window.used {
            used.leads = None;
        }
    }
    let Loaded { mut outcome, by_site, packed, interference: at_generators, stacks } = loaded;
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
        let why_full = if is_judged_meanwhile { "the judge could not keep up" } else { "no more fit" };
        remarks.push(format!("the load ended early with {operations} operations in memory: {why_full}"));
    }
    let Concluded { findings, memory_peaks, mut strikes, wrong_leader, probe, condition_watch } =
        watcher.conclude(&mut *cluster, &mut outcome)?;
    let Findings { mut judgement, freshness, visible_ns, remark } = findings;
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
    remarks.extend(failures(point, &outcome, &window));
    remarks.extend(window.disagreement().map(|it| it.remark()));
    // An observed measurement makes no row, and so needs no traces.
    let is_traced = point.has_load() && point.system.capabilities().instructions && !is_observed;
    // A violation gets its row even if a host machine is lost now.
    let is_violated = judgement.verdict == Verdict::Violated;
    let traces = is_traced.then(|| cluster.traces()).filter(|it| it.is_ok() || !is_violated).transpose()?;
    let clocks = &condition_watch.clocks;
    let readings = clocks.read().or_else(|error| is_violated.then(|| clocks.first()).ok_or(error))?;
    let needs_probe = window.is_continuous() && !is_violated && !trial.interrupt.is_requested();
    let probed_stolen_share =
        if needs_probe { condition_watch.probe_steal(trial, at_generators)? } else { None };
    let conditions = condition_watch.finish(at_generators, readings, is_violated)?;
    let needs_leaders =
        trial.model.is_some() && !point.rotates_leader() || point.groups > 1 && point.has_lasting_leaders();
    let statuses =
        needs_leaders.then(|| cluster.statuses()).filter(|it| it.is_ok() || !is_violated).transpose()?;
    let leaders = nemesis::leaders(&statuses.unwrap_or_default(), cluster.replicas());
    let profile = profile::step(trial, &mut *cluster, Profiling::Report)
        .and_then(|of_replicas| {
            Ok(Profile::of(stacks.map_err(anyhow::Error::msg)?, of_replicas, &window.used))
        })
        .or_else(|error| is_violated.then(Profile::default).ok_or(error))?;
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
    let parts = window.turns.as_ref().map_or(vec![outcome.recorder.window()], |turns| turns.spans.clone());
    let measured = Measurement {
        profile,
        pauses: conditions.pauses.figures(&parts, &outcome, point.objective),
        explained: traces.map(|traces| explain(trial, &outcome, traces, &conditions, &strikes)),
        outcome,
        by_site,
        clock_error_ns: clock_errors_ns.into_iter().max().filter(|error_ns| *error_ns > 0),
        sample,
        window,
        memory_peaks,
        interference: conditions.interference,
        probed_stolen_share,
        strikes,
        leaders,
        wrong_leader,
        judgement,
        freshness,
        probe_clock_error: probed.typical_ns.and_then(|time_ns| conditions.clock_error_share(time_ns)),
        probed,
        claims,
        has_left_keys,
        prediction: None,
        remarks,
    };
    Ok((measured, conditions.seats))
}

/// Remarks on the failures that the columns of a row do not show.
fn failures(point: &Point, outcome: &Outcome, window: &Window) -> Vec<String> {
    let mut remarks = Vec::new();
    let full = outcome.counters.full;
    if full > 0 {
        remarks.push(format!("{full} writes were refused: {}", point.limit_of_stores()));
    }
    let rereads = outcome.counters.rereads;
    if rereads > 0 {
        remarks.push(format!(
            "{rereads} reads of full keys followed these refusals, and do not count as operations"
        ));
    }
    for (error, calls) in &outcome.errors {
        remarks.push(format!("{} answered {calls} calls with the error {error:?}", point.system));
    }
    let failed = window.turns.as_ref().map_or(0, |turns| turns.replaced_failures);
    if failed > 0 {
        remarks.push(format!("{failed} further operations failed in cycles that were measured again"));
    }
    remarks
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
        let pauses = conditions.pauses.at(trial.place(node));
        Traced { node, group, ahead_ns: trace.since_ns.wrapping_sub(here_ns), trace, pauses }
    };
    let of_generator = |number| conditions.pauses.at(trial.point.generator_places.get(number).copied());
    let traces = Traces {
        window: outcome.recorder.window(),
        response_ns: &outcome.recorder.total().response,
        generators: &outcome.traces,
        replicas: &traces.into_iter().map(traced).collect::<Vec<_>>(),
        healed_ns: strikes.iter().filter_map(|strike| strike.until_ns).collect(),
        // A Byzantine leader may send heartbeats and order nothing, so only requests show its failure.
        do_elections_need_requests: trial.point.system.about().tolerates_byzantine,
        awaited_peers: trial.point.awaited_peers(),
        distances: &Distances::of(trial.point, strikes),
        are_answers_counted: trial.point.system.about().tolerates_byzantine,
        generator_pauses: (0..outcome.traces.len()).map(of_generator).collect(),
    };
    traces.explain()
}
