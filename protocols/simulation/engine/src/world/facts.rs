//! What [`Subject`] and [`Setup`] say about one world, as plain values.

use std::time::Duration;

use qlab_checker::Model;
use qlab_kernel::{NodeSet, Request};
use qlab_machines::MachineKind;
use rand_pcg::Pcg32;

use crate::clients::Service;
use crate::connectivity::Connectivity;
use crate::extremes::Reach;
use crate::setup::Setup;
use crate::subject::Subject;

pub(crate) struct Facts {
    pub(crate) tolerates_byzantine_replicas: bool,
    pub(crate) twins_percent: u32,
    pub(crate) model: Model,
    pub(crate) local_sessions: bool,
    pub(crate) linearizable: bool,
    pub(crate) acts: bool,
    pub(crate) adapt_request: fn(Request) -> Request,
    pub(crate) steady_clocks: bool,
    pub(crate) reach: Reach,
    pub(crate) convergence_timeout: Duration,
    pub(crate) clock_drift_ppm_max: Option<u32>,
    pub(crate) has_long_records: bool,
    pub(crate) may_fill: bool,
    pub(crate) handover_max: Option<Duration>,
    pub(crate) unordered_reads: bool,
    pub(crate) progress: Option<Connectivity>,
    pub(crate) leader_timeout: Option<Duration>,
    pub(crate) faulty_max: usize,
    pub(crate) matching: usize,
    pub(crate) service: Service,
    pub(crate) with_true_time: NodeSet,
    pub(crate) draw_byzantine_replicas: fn(usize, &mut Pcg32) -> usize,
    pub(crate) machine: MachineKind,
    pub(crate) twins: usize,
    pub(crate) rejoins_empty: bool,
    pub(crate) drift_factor: u32,
    pub(crate) byzantine_replicas: Option<usize>,
    pub(crate) byzantine_clients: Option<usize>,
    pub(crate) records_trace: bool,
}

impl Facts {
    pub(super) fn of<S: Subject>(setup: &Setup<S>, config: &S::Config, nodes: usize) -> Self {
        Self {
            tolerates_byzantine_replicas: S::TOLERATES_BYZANTINE_REPLICAS,
            twins_percent: S::TWINS_PERCENT,
            model: S::DESCRIPTION.model(),
            local_sessions: S::LOCAL_SESSIONS,
            linearizable: S::DESCRIPTION.is_linearizable(),
            acts: S::ACTS,
            adapt_request: S::adapt_request,
            steady_clocks: S::STEADY_CLOCKS,
            reach: S::REACH,
            convergence_timeout: S::convergence_timeout(config),
            clock_drift_ppm_max: S::clock_drift_ppm_max(config),
            has_long_records: S::has_long_records(config),
            may_fill: S::may_fill(config),
            handover_max: S::handover_max(config),
            unordered_reads: S::DESCRIPTION.unordered_reads(config),
            progress: S::progress(nodes, config),
            leader_timeout: S::leader_timeout(nodes, config),
            faulty_max: S::faulty_max(nodes, config),
            matching: S::DESCRIPTION.matching(nodes),
            service: Service::of::<S>(),
            with_true_time: NodeSet::first(nodes)
                .iter()
                .filter(|node| S::has_true_time(*node, config))
                .collect(),
            draw_byzantine_replicas: S::byzantine_replicas,
            machine: setup.machine,
            twins: setup.twins,
            rejoins_empty: setup.rejoins_empty,
            drift_factor: setup.drift_factor,
            byzantine_replicas: setup.byzantine_replicas,
            byzantine_clients: setup.byzantine_clients,
            records_trace: setup.records_trace,
        }
    }
}
