//! The load generators of a measurement, and the loop that watches the cluster meanwhile.
//!
//! Usually there is one, a thread of this program. Several generators share a load: each takes its part of the same tape, all begin
//! at the same time, and their results are merged. They run as threads here, or on other host machines. The clocks of those are
//! compared throughout the run. In the merged history, each time becomes the earliest or the latest that it can have been, so that
//! the order of two operations counts only if it is certain.

mod offering;
mod sited;

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_clocks::sync::interval::Interval;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::history::{Kind, NEVER, Operation};
use qlab_loadgen::internal::{Audit, Portion, Taken, Turns};
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::run::{Moment, Outcome, RunError, Spec};
use qlab_loadgen::share::Share;
use qlab_loadgen::window::Window;
use qlab_report::Interference;
use tokio::sync::watch;

pub(super) use self::offering::Offering;
use crate::agent::generator::{Load, Target};
use crate::agent::{Order, Report};
use crate::cluster::Cluster;
use crate::common::clock::wait;
use crate::common::interrupt::Interrupt;
use crate::hosts::Agent;
use crate::hosts::clock::{ClockWatch, EXCHANGE_INTERVAL};
use crate::plan::{Failover, Placement, Schedule};
use crate::trial::Trial;

/// Interval between checks that all replicas are alive.
pub const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The load generators of a measurement.
#[derive(Clone)]
pub struct Generators {
    /// Client connections of all of them together.
    pub connections: u32,
    /// Number of generators, at least 1.
    pub count: u32,
    /// The host machine of each generator; none if all are threads of this program.
    pub hosts: Vec<Arc<Agent>>,
    /// Their operations that exist for the verdict.
    pub audit: Audit,
    placement: Option<Placement>,
    faults: Schedule,
    gather_ns: Option<NonZeroU64>,
    /// How their clients notice a failure.
    pub(crate) failover: Failover,
}

/// The results of all generators.
#[derive(Debug)]
pub struct Loaded {
    /// The merged results.
    pub outcome: Outcome,
    /// The measurements at each site of clients; none without sites.
    pub by_site: Vec<Recorder>,
    /// Largest error of a time in the history; `None` if all generators read the same clock.
    pub clock_error_ns: Option<u64>,
    /// That of the window on the generators' host machines; none if that is this one.
    pub interference: Interference,
}

impl Generators {
    /// Those of a measurement.
    pub fn of(trial: &Trial<'_>) -> Self {
        Self {
            connections: trial.point.connections,
            count: trial.point.generators,
            hosts: trial.generator_hosts(),
            audit: trial.point.audit(trial.point.warmup(trial.plan.warmup)),
            placement: trial.point.placement.clone(),
            faults: trial.point.faults.clone(),
            gather_ns: NonZeroU64::new(1000 * trial.point.gather_us),
            failover: trial.point.failover(),
        }
    }

    /// Whether all generators run here. Then the history can be judged while the load continues.
    pub const fn are_here(&self) -> bool {
        self.hosts.is_empty()
    }

    /// The work of each generator.
    fn loads(
        &self,
        target: &Target,
        spec: &Spec,
        start: &watch::Receiver<Option<u64>>,
        has_turns: bool,
    ) -> Vec<Load> {
        let load = |number| {
            let share = Share { number, of: self.count };
            let is_shared = self.count > 1;
            let spec = if is_shared { spec.clone().shared(share, start.clone()) } else { spec.clone() };
            let connections = share.part(self.connections) as usize;
            Load {
                target: target.clone(),
                connections,
                spec,
                audit: self.audit.clone(),
                portion: Portion::default(),
                gather_ns: self.gather_ns,
                failover: self.failover,
                has_turns,
            }
        };
        let mut loads = Vec::from_iter((0..self.count).map(load));
        if let Some(placement) = self.placement.as_ref().filter(|it| it.clients.len() > 1) {
            sited::place(&mut loads, spec, placement, &self.faults);
        }
        loads
    }
}

/// Puts a load on a cluster. `watch` is called at every moment of the load with its time, and with `None` in between. It gets the
/// progress of every generator. It may disturb the cluster. It returns the time after which it is to be called again, at most [`WATCH_INTERVAL`]. The first failure,
/// of `watch`, of a replica or of a generator, ends the load.
pub fn drive<C: Cluster + ?Sized>(
    cluster: &mut C,
    generators: &Generators,
    spec: &Spec,
    interrupt: &Interrupt,
    mut watch: impl FnMut(&mut C, Option<(Moment, u64)>) -> anyhow::Result<Duration>,
) -> anyhow::Result<Loaded> {
    Offering::start(&cluster.target(), generators, spec, false, interrupt)?.finish(
        cluster,
        &mut watch,
        Vec::new(),
    )
}

/// Lets the warm-up and the window pass without a load, for a cluster that has no clients. `watch` is called as by [`drive`].
pub fn idle<C: Cluster + ?Sized>(
    cluster: &mut C,
    spec: &Spec,
    interrupt: &Interrupt,
    mut watch: impl FnMut(&mut C, Option<(Moment, u64)>) -> anyhow::Result<Duration>,
) -> anyhow::Result<Loaded> {
    let start_ns = monotonic_ns() + spec.warmup.as_nanos() as u64;
    let window = Window { start_ns, end_ns: start_ns + spec.measure.as_nanos() as u64 };
    for (moment, at_ns) in [(Moment::MeasureStart, window.start_ns), (Moment::MeasureEnd, window.end_ns)] {
        while monotonic_ns() < at_ns {
            anyhow::ensure!(!interrupt.is_requested(), "interrupted");
            cluster.expect_alive()?;
            let next = watch(cluster, None)?;
            wait(next.min(Duration::from_nanos(at_ns.saturating_sub(monotonic_ns()))));
        }
        watch(cluster, Some((moment, at_ns)))?;
    }
    let outcome = Outcome::empty(Recorder::new(window, window.len_ns()));
    Ok(Loaded { outcome, by_site: Vec::new(), clock_error_ns: None, interference: Interference::default() })
}

/// The results of all generators together, or the failure that has stopped them.
fn merge(results: Vec<anyhow::Result<Loaded>>, sites: usize) -> anyhow::Result<Loaded> {
    let (loaded, failures): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    let is_consequence =
        |error: &anyhow::Error| matches!(error.downcast_ref(), Some(RunError::Stopped)) as u8;
    if let Some(failure) = failures.into_iter().filter_map(Result::err).min_by_key(is_consequence) {
        return Err(failure);
    }
    let recorders = || loaded.iter().flatten().map(|it| &it.outcome.recorder);
    let by_site = (0..sites).filter_map(|site| together(recorders().skip(site).step_by(sites))).collect();
    let merged = loaded.into_iter().flatten().reduce(|mut all, next| {
        all.outcome.merge(next.outcome);
        all.clock_error_ns = all.clock_error_ns.max(next.clock_error_ns);
        all.interference = all.interference.and(next.interference);
        all
    });
    Ok(Loaded { by_site, ..merged.context("there is no load generator")? })
}

/// The sum of measurements; `None` if there are none.
pub(super) fn together<'a>(mut recorders: impl Iterator<Item = &'a Recorder>) -> Option<Recorder> {
    let mut all = recorders.next()?.clone();
    recorders.for_each(|recorder| all.merge(recorder));
    Some(all)
}

/// Offers a load from this thread.
fn offer_here(
    load: &Load,
    turns: Turns,
    mut observe: impl FnMut(Moment, u64),
    [interrupt, ended]: [&Interrupt; 2],
) -> anyhow::Result<Loaded> {
    let stop = async {
        tokio::select! {
            () = interrupt.requested() => {}
            () = ended.requested() => {}
        }
    };
    let outcome = load.offer(turns, &mut observe, std::pin::pin!(stop))?;
    Ok(Loaded { outcome, by_site: Vec::new(), clock_error_ns: None, interference: Interference::default() })
}

/// Has the agent of another host machine offer a load.
fn offer_there(
    agent: &Agent,
    load: Load,
    took: impl Fn(Taken),
    observe: impl Fn(Moment, u64),
    start: &watch::Receiver<Option<u64>>,
    interrupts: [&Interrupt; 2],
) -> anyhow::Result<Loaded> {
    let (is_shared, mut settled) = (load.spec.share.of > 1, load.spec.settled.clone());
    let edges = if load.has_turns {
        [Moment::Ready, Moment::Drained]
    } else {
        [Moment::MeasureStart, Moment::MeasureEnd]
    };
    let mut clock = ClockWatch::start(agent)?;
    let ahead_ns = clock.ahead_ns();
    let (sender, reports) = mpsc::channel();
    agent.subscribe(sender);
    agent.carry_out(&Order::Load(Box::new(load)));
    let (mut has_begun, mut is_stopped) = (false, false);
    let (mut operations, mut interference) = (Vec::new(), Interference::default());
    let mut outcome = loop {
        clock.update();
        if !has_begun && let Some(start_ns) = *start.borrow() {
            agent.carry_out(&Order::BeginLoad { at_ns: start_ns.wrapping_add(ahead_ns) });
            has_begun = true;
        }
        if settled.take_if(|settled| *settled.borrow()).is_some() {
            agent.carry_out(&Order::Settled);
        }
        if !is_stopped && interrupts.iter().any(|interrupt| interrupt.is_requested()) {
            agent.carry_out(&Order::EndLoad);
            is_stopped = true;
        }
        match reports.recv_timeout(EXCHANGE_INTERVAL) {
            Ok(Report::Moment { moment, now_ns }) => {
                if edges.contains(&moment) {
                    agent.carry_out(&Order::Interference);
                }
                observe(moment, now_ns.wrapping_sub(ahead_ns));
            }
            Ok(Report::Took(mut taken)) => {
                taken.recorder.begin_at(taken.recorder.window().start_ns.wrapping_sub(ahead_ns));
                took(*taken);
            }
            Ok(Report::Interference(reported)) => interference = reported,
            Ok(Report::Operations(next)) => operations.push(next),
            Ok(Report::LoadEnded { outcome: Ok(outcome) }) => break *outcome,
            Ok(Report::LoadEnded { outcome: Err(reason) } | Report::Lost { reason, .. }) => {
                bail!("the load generator on host machine {}: {reason}", agent.name)
            }
            Ok(_) | Err(_) => {}
        }
    };
    let window = outcome.recorder.window();
    outcome.recorder.begin_at(window.start_ns.wrapping_sub(ahead_ns));
    let offsets = is_shared.then(|| clock.finish());
    let operations = operations.into_iter().flatten();
    // A single generator's times are of one clock, so they keep their exact order and only move with the window.
    let moved = |there_ns: u64| there_ns.wrapping_sub(ahead_ns);
    let here = |there_ns| {
        offsets.as_ref().map_or_else(|| Interval::around(moved(there_ns), 0), |it| it.here(there_ns))
    };
    operations.for_each(|operation| outcome.history.push(widened(operation, here)));
    outcome.sightings.iter_mut().for_each(|sightings| sightings.convert_times(moved));
    Ok(Loaded {
        outcome,
        by_site: Vec::new(),
        clock_error_ns: offsets.map(|offsets| offsets.error_ns()),
        interference,
    })
}

/// The operation by this host machine's clock, with the longest duration that it can have had.
fn widened(operation: Operation, here: impl Fn(u64) -> Interval) -> Operation {
    let Operation { sent_ns, completed_ns, expected, .. } = operation;
    let earliest_ns = |there_ns| here(there_ns).earliest_ns;
    Operation {
        sent_ns: earliest_ns(sent_ns),
        completed_ns: if completed_ns == NEVER { NEVER } else { here(completed_ns).latest_ns },
        // The holder of a lock has relied on it at least until then.
        expected: if operation.kind == Kind::Acquire { earliest_ns(expected) } else { expected },
        ..operation
    }
}
