//! What the figures of a measurement depend on besides its cluster: the clocks of the host machines, and the processor time that
//! other programs use.

use qlab_clocks::sync::Interval;

use crate::run::cluster::Cluster;
use crate::run::hosts::clock::{ClockWatches, Offsets};
use crate::run::processors::ProcessorTime;
use crate::run::trial::Trial;

/// Watches the host machines of a measurement.
pub struct Surroundings {
    /// The clocks of the other host machines; of none if no probe needs them.
    pub clocks: ClockWatches,
    /// Whether replicas or load generators run on this host machine. If not, it may be busy.
    is_used_here: bool,
    processors: Option<ProcessorTime>,
    foreign: Option<f64>,
}

/// The results.
pub struct Conditions {
    clocks: Vec<Offsets>,
    /// The share of processor time that other programs used in the window, on the busiest host machine; `None` if no kernel
    /// reports it.
    pub foreign: Option<f64>,
}

impl Surroundings {
    /// Starts before the cluster does. Clocks are compared if a probe reads times of the replicas.
    pub fn watch(trial: &Trial<'_>, compares_clocks: bool) -> anyhow::Result<Self> {
        Ok(Self {
            clocks: ClockWatches::start(if compares_clocks { trial.hosts } else { &[] })?,
            is_used_here: trial.hosts.is_empty() || trial.point.has_load() && trial.generators().are_here(),
            processors: None,
            foreign: None,
        })
    }

    /// The window begins.
    pub fn begin(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.processors = ProcessorTime::read().filter(|_| self.is_used_here);
        // Begins the period of the next such question.
        cluster.fleet().map_or(Ok(()), |fleet| fleet.foreign_share().map(drop))
    }

    /// The window ends.
    pub fn end(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let here = self.processors.and_then(|before| ProcessorTime::read()?.foreign_share_since(before));
        let elsewhere = cluster.fleet().map_or(Ok(None), |fleet| fleet.foreign_share())?;
        self.foreign = here.into_iter().chain(elsewhere).max_by(f64::total_cmp);
        Ok(())
    }

    /// `at_generators` is the share of other programs on the host machines of the load generators.
    pub fn finish(self, at_generators: Option<f64>) -> anyhow::Result<Conditions> {
        let foreign = self.foreign.into_iter().chain(at_generators).max_by(f64::total_cmp);
        Ok(Conditions { clocks: self.clocks.finish()?, foreign })
    }
}

impl Conditions {
    /// The interval of this host machine's clock in which that of the host machine at `place` showed `at_ns`.
    pub fn here(&self, place: Option<usize>, at_ns: u64) -> Interval {
        place.map_or(Interval::around(at_ns, 0), |place| self.clocks[place].here(at_ns))
    }

    /// The interval of the first host machine's clock in which that of the host machine at `place` showed `at_ns`.
    pub fn at_first(&self, place: Option<usize>, at_ns: u64) -> Interval {
        match place {
            None | Some(0) => Interval::around(at_ns, 0),
            Some(_) => self.clocks[0].there(self.here(place, at_ns)),
        }
    }

    /// The largest error of a converted time, as a share of `time_ns`; `None` if no time is converted.
    pub fn clock_error_share(&self, time_ns: f64) -> Option<f64> {
        self.clocks.iter().map(Offsets::error_ns).max().map(|error_ns| error_ns as f64 / time_ns)
    }
}
