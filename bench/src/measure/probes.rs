//! Probes watch the replicas during a measurement, for figures that no client can see.
//!
//! | module | what it measures |
//! |---|---|
//! | [`spread`] | how writes spread in an eventually consistent store, and how gossip detects failures |
//! | [`clocks`] | the errors of synchronised clocks |

pub mod clocks;
pub mod spread;

use std::time::Duration;

use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::run::Moment;
use qlab_report::{Clock, Gossip};

use self::clocks::ClockProbe;
use self::spread::SpreadProbe;
use self::spread::visibility::Visibility;
use crate::cluster::Cluster;
use crate::measure::conditions::Conditions;
use crate::measure::nemesis::Strike;
use crate::plan::Subject;
use crate::trial::Trial;
use crate::workloads::Probing;
use crate::workloads::verdict::Judgement;

/// The steps of a probe, in the order in which a measurement calls them.
pub trait Probe {
    /// The cluster has started, and its links are still undisturbed.
    fn started(&mut self, _cluster: &mut dyn Cluster, _trial: &Trial<'_>) -> anyhow::Result<()> {
        Ok(())
    }

    /// The load is about to begin.
    fn prepare(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()>;

    /// Called at every moment of the load, and in between. Returns the time after which it is to be called again.
    fn watch(&mut self, cluster: &mut dyn Cluster, moment: Option<&Moment>) -> anyhow::Result<Duration>;

    /// A fault is about to strike: what a replica has not reported may be lost.
    fn before_strike(&mut self, _cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        Ok(())
    }

    /// The load has ended, and the cluster still runs.
    fn conclude(&mut self, _cluster: &mut dyn Cluster, _trial: &Trial<'_>) -> anyhow::Result<()> {
        Ok(())
    }

    /// Computes the figures, and adds what the probe has found to the judgement.
    fn report(&self, _evidence: &Evidence<'_>, _judgement: &mut Judgement) -> Probed {
        Probed::default()
    }
}

/// What the rest of a measurement has found.
pub struct Evidence<'a> {
    /// The measurement.
    pub trial: &'a Trial<'a>,
    /// What the clients have seen.
    pub recorder: &'a Recorder,
    /// The course of each fault.
    pub strikes: &'a [Strike],
    /// The clocks of the host machines.
    pub conditions: &'a Conditions,
}

/// The figures of a probe.
#[derive(Debug, Default)]
pub struct Probed {
    /// When writes became visible.
    pub visibility: Option<Visibility>,
    /// The figures of gossip.
    pub gossip: Option<Gossip>,
    /// The figures of clocks.
    pub clock: Option<Clock>,
    /// A typical time that the probe has measured. The clocks of the host machines must be known much better.
    pub typical_ns: Option<f64>,
}

/// The probe of a measurement, if it needs one.
pub fn of(trial: &Trial<'_>) -> Option<Box<dyn Probe>> {
    match (trial.point.workload().probe()?, &trial.point.subject) {
        (Probing::Spread(eventual), _) => Some(Box::new(SpreadProbe::new(trial, eventual))),
        (Probing::Clocks, Subject::Clocks(setup)) => Some(Box::new(ClockProbe::new(setup.clone()))),
        (Probing::Clocks, _) => None,
    }
}
