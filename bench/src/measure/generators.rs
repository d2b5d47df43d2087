//! The load generators of a measurement, and the loop that watches the cluster meanwhile.
//!
//! Usually there is one, a thread of this program. Several generators share a load: each takes its part of the same tape, all begin
//! at the same time, and their results are merged. They run as threads here, or on other host machines, which send their histories
//! [packed](qlab_workloads::packed) when the load has ended.

mod offering;
mod remote;
mod sited;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::run::{Moment, Outcome, RunError, Spec, Turns};
use qlab_loadgen::share::Share;
use qlab_loadgen::window::Window;
use qlab_report::Interference;
use qlab_workloads::packed::Packed;
use tokio::sync::watch;

pub(super) use self::offering::Offering;
pub(super) use self::remote::{Gathered, gather};
use crate::agent::generator::loops::LoopId;
use crate::agent::generator::{Load, LoadStacks, Target};
use crate::cluster::Cluster;
use crate::common::clock::wait;
use crate::common::interrupt::Interrupt;
use crate::common::resources;
use crate::hosts::Agent;
use crate::hosts::clock::Clocks;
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
    /// About how far the clock of each is ahead.
    aheads_ns: Vec<u64>,
    /// The host machine that coordinates turns; `None` if the replicas run on this one.
    coordinator: Option<IpAddr>,
    placement: Option<Placement>,
    faults: Schedule,
    /// How their clients notice a failure.
    pub(crate) failover: Failover,
    is_profiled: bool,
}

/// The results of all generators.
#[derive(Debug)]
pub struct Loaded {
    /// The merged results.
    pub outcome: Outcome,
    /// The measurements at each site of clients; none without sites.
    pub by_site: Vec<Recorder>,
    /// The history of each generator on another host machine, which `outcome` lacks.
    pub packed: Vec<Packed>,
    /// That of the window on the generators' host machines; none if that is this one.
    pub interference: Interference,
    /// Their profile; none unless the cell asks for one.
    pub stacks: LoadStacks,
}

impl Loaded {
    /// Those of a generator on this host machine.
    fn here(outcome: Outcome, stacks: LoadStacks) -> Self {
        Self {
            outcome,
            by_site: Vec::new(),
            packed: Vec::new(),
            interference: Interference::default(),
            stacks,
        }
    }
}

impl Generators {
    /// Those of a measurement whose host machines have these clocks.
    pub fn of(trial: &Trial<'_>, clocks: &Clocks) -> Self {
        Self {
            connections: trial.point.connections,
            count: trial.point.generators,
            hosts: trial.generator_hosts(),
            aheads_ns: trial.point.generator_places.iter().map(|place| clocks.ahead_ns(*place)).collect(),
            coordinator: trial.coordinator().map(|host| host.address),
            placement: trial.point.placement.clone(),
            faults: trial.point.faults.clone(),
            failover: trial.point.failover(),
            is_profiled: trial.point.is_profiled,
        }
    }

    /// The work of each generator.
    fn loads(
        &self,
        target: &Target,
        spec: &Spec,
        start: &watch::Receiver<Option<u64>>,
        has_turns: bool,
    ) -> Vec<Load> {
        let shares_loop = spec.contexts && self.count > 1 && matches!(spec.load, Offered::Closed { .. });
        let shared_loop = shares_loop.then(LoopId::draw);
        let connections = |number| Share { number, of: self.count }.part(self.connections) as usize;
        let load = |number| {
            let share = Share { number, of: self.count };
            let is_shared = self.count > 1;
            let spec = if is_shared { spec.clone().shared(share, start.clone()) } else { spec.clone() };
            Load {
                target: target.clone(),
                connections: connections(number),
                earlier_connections: (0..number).map(connections).sum(),
                spec,
                shared_loop,
                failover: self.failover,
                has_turns,
                is_profiled: self.is_profiled,
            }
        };
        let mut loads = Vec::from_iter((0..self.count).map(load));
        if let Some(placement) = self.placement.as_ref().filter(|it| it.clients.len() > 1) {
            sited::place(&mut loads, spec, placement, &self.faults);
        }
        for (load, view) in loads.iter_mut().zip(self.placement.iter().flat_map(|it| it.views().cycle())) {
            if let Target::Outside(contact) = &mut load.target
                && !view.is_emulated()
            {
                contact.nearest = Some(view.by_distance()[0]);
            }
        }
        for (load, host) in loads.iter_mut().zip(&self.hosts) {
            let sharing = self.hosts.iter().filter(|other| other.name == host.name).count();
            let own_max = resources::operations_max(host.ready.resources.memory) / sharing;
            load.spec.history_operations_max = load.spec.history_operations_max.min(own_max);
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
    Ok(Loaded::here(outcome, Ok(Vec::new())))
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
        all.packed.extend(next.packed);
        all.stacks = all.stacks.and_then(|own| Ok([own, next.stacks?].concat()));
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
    let (outcome, stacks) = load.offer(turns, &mut observe, std::pin::pin!(stop))?;
    Ok(Loaded::here(outcome, stacks))
}
