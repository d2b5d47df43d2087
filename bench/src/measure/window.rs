//! The measured part of a load. It is continuous, or joined from [turns](super::turns).

use std::time::Duration;

use qlab_loadgen::run::Spec;
use qlab_report::format::cell::Server;
use qlab_report::format::turn::Turn;

use super::continuous::Disagreement;
use super::generators::{Generators, Loaded, drive, idle};
use super::saturation::Saturation;
use super::watcher::Watcher;
use crate::cluster::Cluster;
use crate::cluster::used::Used;
use crate::trial::Trial;

/// What was measured of the cluster in a window of either kind.
#[derive(Debug, Default)]
pub struct Window {
    /// The planned length, or that of all turns that count.
    pub(crate) length: Duration,
    /// The resources of each replica. There are none if the window was never reached, or if a replica was
    /// killed or the voters changed in it.
    pub(crate) used: Vec<Used>,
    /// What the members of a product have counted.
    pub(crate) server: Option<Server>,
    /// Time from the end of the load until replicas that may differ were equal; the median of the turns.
    pub(crate) converged_after_ns: Option<u64>,
    /// Whether such replicas keep up only because the load pauses.
    pub(crate) needs_pauses: bool,
    /// `None` if the window is continuous.
    pub(crate) turns: Option<Turns>,
}

/// The parts of an interleaved window.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// The turns of all complete cycles.
    pub(crate) all: Vec<Turn>,
    /// The times of those that count.
    pub(super) spans: Vec<qlab_loadgen::window::Window>,
    /// The search, if the load was `saturate`.
    pub(crate) saturation: Option<Saturation>,
    /// Operations that failed in the turns that were replaced.
    pub(super) replaced_failures: u64,
    /// The turns that count in which the queue of an open loop grew.
    pub(super) growing: usize,
    /// Whether a continuous window was made, and how it has contradicted the turns.
    pub(super) is_compared: bool,
    pub(super) disagreement: Option<Disagreement>,
}

impl Window {
    pub(crate) const fn is_continuous(&self) -> bool {
        self.turns.is_none()
    }

    /// Whether the queue grew in most turns. One alone may have ended in a stall.
    pub(super) fn has_growing_queue(&self) -> bool {
        self.turns.as_ref().is_some_and(|it| it.growing > 1 && 2 * it.growing > self.counted_turns().count())
    }

    pub(crate) fn disagreement(&self) -> Option<Disagreement> {
        self.turns.as_ref()?.disagreement
    }

    /// The turns that make the window.
    pub(crate) fn counted_turns(&self) -> impl Iterator<Item = &Turn> {
        self.turns.iter().flat_map(|turns| &turns.all).filter(|turn| !turn.is_replaced)
    }
}

/// Offers the load without a pause. A cluster without clients is only watched for that time.
pub(super) fn continuous(
    cluster: &mut (dyn Cluster + 'static),
    trial: &Trial<'_>,
    generators: &Generators,
    spec: &Spec,
    watcher: &mut Watcher<'_>,
) -> anyhow::Result<(Loaded, Window)> {
    watcher.pauses().resume()?;
    let watch = |cluster: &mut (dyn Cluster + 'static), moment| watcher.watch(cluster, moment);
    let loaded = if trial.point.has_load() {
        drive(cluster, generators, spec, trial.interrupt, watch)?
    } else {
        idle(cluster, spec, trial.interrupt, watch)?
    };
    watcher.pauses().rest();
    let window = Window {
        length: trial.measure(),
        used: watcher.used(),
        server: cluster.server(),
        converged_after_ns: watcher.converged_after_ns,
        needs_pauses: false,
        turns: None,
    };
    Ok((loaded, window))
}
