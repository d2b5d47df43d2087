//! What the figures of a measurement depend on besides its cluster: the clocks of the host machines, and what their kernels
//! do to it.

use qlab_clocks::sync::Interval;
use qlab_os::model::{self, SeatUsage, Usage};
use qlab_probes::offsets::Offsets;
use qlab_report::Interference;

use super::pauses::{HostPauses, HostWatch};
use crate::agent::{Order, Report};
use crate::cluster::Cluster;
use crate::common::interference::KernelCounters;
use crate::common::processors::{FOREIGN_SHARE_MAX, probe_stolen_share};
use crate::hosts::clock::{Clocks, Readings};
use crate::hosts::{Agent, Dialogue};
use crate::trial::Trial;

/// Watches the host machines of a measurement.
pub struct ConditionWatch {
    /// The clocks of the other host machines.
    pub clocks: Clocks,
    /// Whether replicas or load generators run on this host machine. If not, it may be busy.
    is_used_here: bool,
    pub(super) pauses: HostWatch,
    at_start: Option<KernelCounters>,
    interference: Interference,
    /// That of a model at the edges of the window.
    usages: Vec<Usage>,
}

/// The results.
pub struct Conditions {
    clocks: Readings,
    /// That of the window, on all host machines.
    pub interference: Interference,
    pub(super) pauses: HostPauses,
    /// What each seat of a model used in the window.
    pub(super) seats: Vec<SeatUsage>,
}

impl ConditionWatch {
    /// Starts before the cluster does.
    pub fn watch(trial: &Trial<'_>) -> anyhow::Result<Self> {
        let is_used_here = trial.model.is_none()
            && (trial.hosts.is_empty() || trial.point.has_load() && trial.point.generator_places.is_empty());
        Ok(Self {
            clocks: Clocks::watch(
                trial.hosts,
                &trial.replica_places(),
                &trial.point.generator_places,
                trial.point.has_load(),
            )?,
            is_used_here,
            pauses: HostWatch::start(trial, is_used_here)?,
            at_start: None,
            interference: Interference::default(),
            usages: Vec::new(),
        })
    }

    /// The window begins.
    pub fn begin(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        self.usages.extend(model::is_active().then(Usage::now));
        self.at_start = self.is_used_here.then(|| KernelCounters::read(cluster.foreign_processes()));
        // Begins the period of the next such question.
        cluster.interference().map(drop)
    }

    /// The window ends.
    pub fn end(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        self.usages.extend(model::is_active().then(Usage::now));
        let here = self
            .at_start
            .as_ref()
            .map(|start| KernelCounters::read(cluster.foreign_processes()).since(start))
            .unwrap_or_default();
        self.interference = here.and(cluster.interference()?);
        Ok(())
    }

    /// Probes the hypervisors of all host machines, if stolen time would otherwise mark a continuous window. Returns the highest share.
    pub(super) fn probe_steal(
        &self,
        trial: &Trial<'_>,
        at_generators: Interference,
    ) -> anyhow::Result<Option<f64>> {
        let Interference { foreign_share, stolen_share, .. } = self.interference.and(at_generators);
        if foreign_share <= Some(FOREIGN_SHARE_MAX) || stolen_share <= Some(0.0) {
            return Ok(None);
        }
        let hosts = Vec::from_iter(trial.used_hosts().map(Agent::dialogue));
        let mut highest = if self.is_used_here { probe_stolen_share() } else { 0.0 };
        for report in Dialogue::ask_all(hosts.iter().map(|host| (host, Order::ProbeSteal)))? {
            if let Report::Stolen(share) = report {
                highest = highest.max(share);
            }
        }
        Ok(Some(highest))
    }

    /// `at_generators` is the interference on other host machines of the load generators.
    /// A violation gets its row even if a host machine is lost now.
    pub fn finish(
        self,
        at_generators: Interference,
        clocks: Readings,
        is_violated: bool,
    ) -> anyhow::Result<Conditions> {
        let seats = if let [before, after] = &self.usages[..] { after.since(before) } else { Vec::new() };
        let pauses = match self.pauses.finish(|place, at_ns| clocks[&place].here(at_ns).middle_ns()) {
            Err(_) if is_violated => HostPauses::default(),
            pauses => pauses?,
        };
        Ok(Conditions { seats, clocks, pauses, interference: self.interference.and(at_generators) })
    }
}

impl Conditions {
    /// The interval of the common clock in which that of the host machine at `place` showed `at_ns`.
    pub fn here(&self, place: Option<usize>, at_ns: u64) -> Interval {
        place.map_or(Interval::around(at_ns, 0), |place| self.clocks[&place].here(at_ns))
    }

    /// The interval of the first host machine's clock in which that of the host machine at `place` showed `at_ns`.
    pub fn at_first(&self, place: Option<usize>, at_ns: u64) -> Interval {
        match place {
            None | Some(0) => Interval::around(at_ns, 0),
            Some(_) => self.clocks[&0].there(self.here(place, at_ns)),
        }
    }

    /// The largest error of a converted time, as a share of `time_ns`; `None` if no time is converted.
    pub fn clock_error_share(&self, time_ns: f64) -> Option<f64> {
        self.clocks.values().map(Offsets::error_ns).max().map(|error_ns| error_ns as f64 / time_ns)
    }
}
