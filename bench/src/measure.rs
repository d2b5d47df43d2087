//! Makes one measurement of any system: starts a cluster, loads it, injects the faults, lets a probe watch it, and judges the run.
//!
//! | module | what it holds |
//! |---|---|
//! | [`load`], [`generators`] | the load, and its generators, here or on other host machines |
//! | [`nemesis`], [`effects`] | faults during a measurement, and their effects on clients |
//! | [`probes`] | figures that no client can see: the spread of writes, the errors of clocks |
//! | [`conditions`] | the clocks and the other programs of the host machines |
//! | [`live`] | what is shown of a measurement while it runs |
//! | [`judge`], [`verdict`], [`eventual`], [`convergence`], [`ordered`], [`sets`] | verdicts on the correctness of runs |
//! | `evidence` | the operations without which a verdict could not fail |
//! | [`row`], [`validity`] | its row, and the doubts about it |
//! | `sample` | some of its operations, for a chart |
//! | [`tail`] | where the time of its requests went |
//! | [`expected`] | cost and latency by the protocol's formulas |

pub mod conditions;
pub mod convergence;
pub mod effects;
pub mod eventual;
pub(crate) mod evidence;
pub mod expected;
pub mod generators;
pub mod judge;
pub mod live;
pub mod load;
pub mod nemesis;
pub mod ordered;
pub mod probes;
pub mod row;
mod sample;
pub mod sets;
pub mod tail;
pub mod validity;
pub mod verdict;

use std::time::Duration;

use qlab_host::trace::Trace;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::run::{Moment, Outcome, Spec};
use qlab_report::internal::Sampled;
use qlab_report::{Freshness, Interference, Verdict};
use qlab_system::Eventual;
use tokio::sync::watch;

use self::conditions::{ConditionWatch, Conditions};
use self::convergence::Comparison;
use self::generators::{Generators, Loaded, WATCH_INTERVAL, drive, idle};
use self::judge::{Judge, guarantee};
use self::live::{Live, State};
use self::nemesis::{Nemesis, Strike};
use self::probes::{Evidence, Probe, Probed};
use self::tail::{Distances, Explained, Traced, Traces};
use self::verdict::Judgement;
use crate::cluster::fleet::Fleet;
use crate::cluster::used::Used;
use crate::cluster::{self, Claims, Cluster};
use crate::common::clock::{Stopwatch, wait};
use crate::trial::Trial;

/// Longest time that replicas may take after the load to reach the same index.
const AGREEMENT_TIME_MAX: Duration = Duration::from_secs(20);

/// The results of one measurement.
pub struct Measurement {
    /// The results of the load generators; without operations if there is no load.
    pub outcome: Outcome,
    /// Largest error of a time in the history; `None` if all load generators read the same clock.
    pub clock_error_ns: Option<u64>,
    /// Resources that each replica used for the window; empty if the window was never reached, or if a replica was killed or the voters changed in it.
    pub used: Vec<Used>,
    /// What the kernels of the host machines did to the window.
    pub interference: Interference,
    /// Where the time of the requests went; `None` if the replicas are not the laboratory's own, or if there is no load.
    pub explained: Option<Explained>,
    /// Some of the operations of the window.
    pub sample: Vec<Sampled>,
    /// The course of each fault of the cell's schedule.
    pub strikes: Vec<Strike>,
    /// The verdict on correctness.
    pub judgement: Judgement,
    /// How fresh reads were where they may be stale; the costs of repair are in `used`.
    pub freshness: Freshness,
    /// The figures of the probe.
    pub probed: Probed,
    /// Largest error of the replicas' clocks, as a share of the times that the probe measured; `None` on one host machine.
    pub probe_clock_error: Option<f64>,
    /// What the replicas have said about themselves.
    pub claims: Claims,
    /// Whether keys could not be removed from a cluster that already runs.
    pub has_left_keys: bool,
    /// Remarks for the user.
    pub remarks: Vec<String>,
}

/// Starts a cluster, puts `spec`'s load on it, judges the run, and ends the cluster. `live` shows the progress.
pub fn measure(trial: &Trial<'_>, spec: &Spec, live: &mut Live<'_>) -> anyhow::Result<Measurement> {
    let point = trial.point;
    let probe = probes::of(trial);
    let condition_watch = ConditionWatch::watch(trial)?;
    let mut cluster = cluster::start(trial, &condition_watch.clocks)?;
    let (settled, is_settled) = watch::channel(false);
    let mut watcher = Watcher::new(trial, probe, condition_watch, settled);
    watcher.prepare(&mut *cluster)?;

    let generators = Generators::of(trial);
    let judge = guarantee(point).map(|guarantee| Judge::start(guarantee, generators.count)).transpose()?;
    let history_taker = judge.as_ref().filter(|_| generators.are_here()).map(Judge::taker);
    let why_full = if history_taker.is_some() { "the judge could not keep up" } else { "no more fit" };
    let loading = Spec { history_taker, settled: Some(is_settled), ..spec.clone() };
    let watch = |cluster: &mut dyn Cluster, moment| watcher.watch(cluster, moment, live);
    let Loaded { mut outcome, clock_error_ns, interference: at_generators } = match point.has_load() {
        true => drive(&mut *cluster, &generators, &loading, trial.interrupt, watch)?,
        false => idle(&mut *cluster, &loading, trial.interrupt, watch)?,
    };
    // The judge waits for pieces as long as the specification holds a sender.
    drop(loading);
    watcher.conclude(&mut *cluster)?;

    let mut remarks = Vec::new();
    if outcome.stopped && !trial.interrupt.is_requested() {
        let operations = outcome.history.len();
        remarks.push(format!("the load ended early with {operations} operations in memory: {why_full}"));
    }
    let sample = sample::of(&outcome.history, outcome.recorder.window());
    let (mut judgement, freshness) = watcher.judge(&mut *cluster, judge, &mut outcome)?;
    if point.has_load() && spec.verify && !outcome.verified {
        judgement.mark_incomplete("not every key could be read after the load");
    }
    if point.has_load() {
        evidence::require(point, outcome.recorder.tally(), &mut judgement);
    }
    let full = outcome.counters.full;
    remarks.extend((full > 0).then(|| format!("{full} writes were refused: {}", point.limit_of_stores())));
    remarks.extend(
        outcome.errors.iter().map(|(error, calls)| {
            format!("{} answered {calls} calls with the error {error:?}", point.system)
        }),
    );
    let used = watcher.used();
    let traces = cluster.fleet().filter(|_| point.has_load()).map(Fleet::traces).transpose()?;
    let Watcher { nemesis, probe, condition_watch, comparison, .. } = watcher;
    let conditions = condition_watch.finish(at_generators)?;
    let claims = cluster.claims();
    let not_removed = cluster.stop().err().map(|error| format!("{error:#}"));
    let has_left_keys = not_removed.is_some() && point.running.is_some();
    remarks.extend(not_removed);

    let mut strikes = nemesis.into_strikes();
    let evidence =
        Evidence { trial, recorder: &outcome.recorder, strikes: &strikes, conditions: &conditions };
    let mut probed = probe.map(|probe| probe.report(&evidence, &mut judgement)).unwrap_or_default();
    if let (Some(visibility), Some(Comparison::Equal { after_ns })) = (&mut probed.visibility, comparison) {
        visibility.convergence.after_load_ns = Some(after_ns);
    }
    strikes.retain(|strike| point.faults.faults().contains(&strike.fault));
    remarks.extend((!judgement.explanation.is_empty()).then(|| judgement.explanation.clone()));
    Ok(Measurement {
        explained: traces.map(|traces| explain(trial, &outcome, traces, &conditions, &strikes)),
        outcome,
        clock_error_ns,
        sample,
        used,
        interference: conditions.interference,
        strikes,
        judgement,
        freshness,
        probe_clock_error: probed.typical_ns.and_then(|time_ns| conditions.clock_error_share(time_ns)),
        probed,
        claims,
        has_left_keys,
        remarks,
    })
}

fn explain(
    trial: &Trial<'_>,
    outcome: &Outcome,
    traces: Vec<(usize, Trace)>,
    conditions: &Conditions,
    strikes: &[Strike],
) -> Explained {
    let traced = |(node, trace): (usize, Trace)| {
        let here_ns = conditions.here(trial.place(node), trace.since_ns).middle_ns();
        Traced { node, ahead_ns: trace.since_ns.wrapping_sub(here_ns), trace }
    };
    let traces = Traces {
        window: outcome.recorder.window(),
        response_ns: &outcome.recorder.total().response,
        generators: &outcome.traces,
        replicas: &traces.into_iter().map(traced).collect::<Vec<_>>(),
        awaited_peers: trial.point.awaited_peers(),
        distances: &Distances::of(trial.point, strikes),
        are_answers_counted: trial.point.system.about().tolerates_byzantine,
        is_one_host: trial.hosts.is_empty(),
    };
    traces.explain()
}

/// Everything that acts on the cluster or reads it while the load runs.
struct Watcher<'a> {
    trial: &'a Trial<'a>,
    nemesis: Nemesis,
    probe: Option<Box<dyn Probe>>,
    condition_watch: ConditionWatch,
    /// The replicas' resources at the start of the window, at its end, and when the replicas had converged.
    edges: Vec<Vec<Used>>,
    /// The promise of the store, if it is eventually consistent. Its replicas must converge before the last reads of all keys.
    eventual: Option<Eventual>,
    converging: Option<convergence::Wait>,
    comparison: Option<Comparison>,
    /// Tells the load generators that the last reads may begin.
    settled: watch::Sender<bool>,
    skew_ns: u64,
    /// The wall clock's offset at the start. If the clock is set meanwhile, timestamps are out of order by that much more.
    wall_offset_ns: i64,
}

impl<'a> Watcher<'a> {
    fn new(
        trial: &'a Trial<'a>,
        probe: Option<Box<dyn Probe>>,
        condition_watch: ConditionWatch,
        settled: watch::Sender<bool>,
    ) -> Self {
        Self {
            trial,
            nemesis: Nemesis::of(trial),
            probe,
            condition_watch,
            edges: Vec::new(),
            eventual: trial.point.eventual(),
            converging: None,
            comparison: None,
            settled,
            skew_ns: 0,
            wall_offset_ns: convergence::wall_offset_ns(),
        }
    }

    fn prepare(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let (Some(probe), Some(fleet)) = (&mut self.probe, cluster.fleet()) else { return Ok(()) };
        probe.started(fleet, self.trial)?;
        fleet.set_usual_links(self.trial.point.usual_links())?;
        probe.prepare(fleet, self.trial)?;
        self.read_skew(fleet)
    }

    /// Called at every moment of the load, and in between. Returns the time after which it is to be called again.
    fn watch(
        &mut self,
        cluster: &mut dyn Cluster,
        moment: Option<(Moment, u64)>,
        live: &mut Live<'_>,
    ) -> anyhow::Result<Duration> {
        let mut next = WATCH_INTERVAL;
        if let (Some(probe), Some(fleet)) = (&mut self.probe, cluster.fleet()) {
            next = next.min(probe.watch(fleet, moment.as_ref().map(|(moment, _)| moment))?);
        }
        if let Some((moment, now_ns)) = moment {
            self.on_moment(cluster, moment, now_ns, live)?;
        }
        next = next.min(self.compare(cluster)?);
        if self.nemesis.is_about_to_strike()
            && let (Some(probe), Some(fleet)) = (&mut self.probe, cluster.fleet())
        {
            probe.before_strike(fleet)?;
        }
        Ok(self.nemesis.act(cluster)?.map_or(next, |due| due.min(next)))
    }

    fn on_moment(
        &mut self,
        cluster: &mut dyn Cluster,
        moment: Moment,
        now_ns: u64,
        live: &mut Live<'_>,
    ) -> anyhow::Result<()> {
        match moment {
            Moment::MeasureStart => {
                cluster.fleet().map_or(Ok(()), |fleet| fleet.set_tracing(true))?;
                self.condition_watch.begin(cluster)?;
                self.nemesis.begin(now_ns);
                self.edges.push(cluster.used()?);
                cluster.note_edge();
            }
            Moment::MeasureEnd => {
                self.condition_watch.end(cluster)?;
                self.nemesis.heal(cluster)?;
                cluster.fleet().into_iter().for_each(Fleet::wait_for_all);
                self.edges.push(cluster.used()?);
                cluster.note_edge();
            }
            Moment::Progress(progress) => live.note(progress, |second| {
                let leader = self.trial.point.system.has_leader().then(|| leader(cluster)).transpose()?;
                Ok(State { leader, faults: self.nemesis.lasting(&second) })
            })?,
            Moment::Drained => {
                cluster.fleet().map_or(Ok(()), |fleet| fleet.set_tracing(false))?;
                self.converging = self.eventual.map(|it| convergence::Wait::begin(&it, now_ns))
            }
            Moment::Connected | Moment::Preloaded | Moment::Ready | Moment::Verified => {}
        }
        Ok(())
    }

    /// Compares the replicas if the load has ended and they have not converged. Returns the time until the next comparison.
    fn compare(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<Duration> {
        let Some(converging) = &mut self.converging else { return Ok(Duration::MAX) };
        let comparison = match converging.compare(&cluster.statuses()?, monotonic_ns()) {
            Ok(comparison) => comparison,
            Err(next) => return Ok(next),
        };
        if let Comparison::Equal { .. } = comparison {
            self.edges.push(cluster.used()?);
        }
        (self.converging, self.comparison) = (None, Some(comparison));
        self.settled.send_replace(true);
        Ok(Duration::MAX)
    }

    fn conclude(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let (Some(probe), Some(fleet)) = (&mut self.probe, cluster.fleet()) else { return Ok(()) };
        probe.conclude(fleet, self.trial)?;
        self.read_skew(fleet)
    }

    /// Replicas on one host machine read the same wall clock.
    fn read_skew(&mut self, fleet: &mut Fleet) -> anyhow::Result<()> {
        if !self.trial.hosts.is_empty() && self.eventual.is_some_and(|eventual| eventual.last_writer_wins) {
            self.skew_ns = self.skew_ns.max(convergence::wall_skew_ns(fleet)?);
        }
        Ok(())
    }

    /// The verdict on the history and on the replicas' states. Without a load, only a probe can give one.
    fn judge(
        &self,
        cluster: &mut dyn Cluster,
        judge: Option<Judge>,
        outcome: &mut Outcome,
    ) -> anyhow::Result<(Judgement, Freshness)> {
        let history = std::mem::take(&mut outcome.history);
        if let Some(eventual) = &self.eventual {
            let not_compared = Comparison::Unknown("the replicas were not seen to be equal".to_owned());
            let facts = eventual::Facts {
                eventual,
                sightings: outcome.sightings.as_ref(),
                skew_ns: self.skew_ns + self.wall_offset_ns.abs_diff(convergence::wall_offset_ns()),
                comparison: self.comparison.as_ref().unwrap_or(&not_compared),
                has_last_reads: outcome.verified,
            };
            let (judgement, freshness) = eventual::judge(&history, &facts);
            let history = (judgement.verdict == Verdict::Violated).then(|| verdict::judged(history));
            return Ok((Judgement { history, ..judgement }, freshness));
        }
        if self.trial.point.is_set() {
            return Ok((sets::judge(&history, cluster, self.trial.interrupt)?, Freshness::default()));
        }
        if ordered::is_ordered(self.trial.point) {
            return Ok((ordered::judge(history, outcome.verified)?, Freshness::default()));
        }
        let Some(judge) = judge else {
            return Ok((Judgement::of(Verdict::Unchecked, 0), Freshness::default()));
        };
        let mut judgement = judge.finish(history)?;
        if let Some(fleet) = cluster.fleet()
            && let Err(error) = judge_agreement(fleet, &self.nemesis, &mut judgement)
        {
            judgement.mark_incomplete(&format!("the replicas could not be compared: {error:#}"));
        }
        Ok((judgement, Freshness::default()))
    }

    /// The resources of the window. An eventually consistent store may leave work for later: its resources count until it has
    /// converged, with the window's share of the commands that were answered by then.
    fn used(&self) -> Vec<Used> {
        let since = |before: &[Used], after: &[Used]| -> Vec<Used> {
            before.iter().zip(after).map(|(before, after)| after.since(before)).collect()
        };
        let replies = |used: &[Used]| used.iter().map(|used| used.replies).sum::<u64>() as f64;
        match &self.edges[..] {
            // A killed replica's counters start again from zero, and a change leaves replicas idle.
            _ if self.trial.faults().kills() || self.trial.faults().changes().next().is_some() => Vec::new(),
            [before, after] => since(before, after),
            [before, after, converged] => {
                let all = since(before, converged);
                let share = replies(&since(before, after)) / replies(&all).max(1.0);
                all.iter().map(|used| used.scaled(share)).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// The leader of the moment, for a person who watches.
fn leader(cluster: &mut dyn Cluster) -> anyhow::Result<String> {
    let leader = nemesis::leader(&cluster.statuses()?, cluster.replicas());
    Ok(leader.map_or_else(|| "no replica leads".to_owned(), |leader| format!("replica {leader} leads")))
}

/// Waits until all replicas have applied the same index, then compares their hashes. Byzantine and removed ones are left out.
fn judge_agreement(fleet: &mut Fleet, nemesis: &Nemesis, judgement: &mut Judgement) -> anyhow::Result<()> {
    let waited = Stopwatch::start();
    loop {
        let mut statuses = fleet.statuses()?;
        statuses.retain(|status| nemesis.must_agree(status.node.into()));
        match verdict::agreement(&statuses) {
            Some(Ok(())) => return Ok(()),
            Some(Err(difference)) => {
                judgement.violate(&difference);
                return Ok(());
            }
            None if waited.elapsed() > AGREEMENT_TIME_MAX => {
                judgement.mark_incomplete(&format!(
                    "the replicas have not applied the same index after {AGREEMENT_TIME_MAX:?}"
                ));
                return Ok(());
            }
            None => wait(WATCH_INTERVAL),
        }
    }
}
