//! The system under test: the laboratory's own replicas, or etcd, behind one interface.

pub mod etcd;
pub mod fleet;
pub mod used;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use qlab_host::control::{Order, Status};
use qlab_report::Activity;
use qlab_system::Leader;

use crate::agent::generator::Target;
use crate::cluster::etcd::EtcdCluster;
use crate::cluster::fleet::{Fleet, FleetSpec};
use crate::cluster::used::Used;
use crate::common::interrupt::Interrupt;
use crate::hosts::clock::ClockWatches;
use crate::plan::{Subject, System};
use crate::trial::Trial;

/// Longest time until the first replica leads a cluster with sites.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(30);

/// A running cluster.
pub enum Cluster {
    /// The laboratory's own replicas.
    Fleet(Box<Fleet>),
    /// An etcd cluster.
    Etcd(EtcdCluster),
}

impl Cluster {
    /// Starts the cluster of a measurement, unless the user interrupts. `clocks` are those of its host machines.
    pub fn start(trial: &Trial<'_>, clocks: &ClockWatches) -> anyhow::Result<Self> {
        let point = trial.point;
        if point.system == System::ETCD {
            let replicas = point.replicas as usize;
            let cluster = EtcdCluster::start(replicas, trial.program, trial.dir.clone(), trial.interrupt)?;
            return Ok(Self::Etcd(cluster));
        }
        let mut fleet = Fleet::start(spec(trial, clocks)?, trial.interrupt)?;
        if let Subject::Gossip(setup) = &point.subject {
            fleet.hide_from_clients(setup.victims(point).len());
        }
        if point.placement.is_some() && point.system.about().leader == Leader::Transferable {
            make_first_replica_lead(&mut fleet, trial.interrupt)?;
        }
        Ok(Self::Fleet(Box::new(fleet)))
    }

    /// The laboratory's own replicas, which can be probed and compared; `None` for etcd.
    pub fn fleet(&mut self) -> Option<&mut Fleet> {
        match self {
            Self::Fleet(fleet) => Some(fleet),
            Self::Etcd(_) => None,
        }
    }

    /// How load generators reach it.
    pub fn target(&self) -> Target {
        match self {
            Self::Fleet(fleet) => Target::Fleet(Box::new(fleet.contact())),
            Self::Etcd(cluster) => Target::Etcd(cluster.clients().to_vec()),
        }
    }

    /// Number of replicas, whatever their condition.
    pub fn replicas(&self) -> usize {
        match self {
            Self::Fleet(fleet) => fleet.replicas(),
            Self::Etcd(cluster) => cluster.clients().len(),
        }
    }

    /// The present status of every replica that serves, in the order of their numbers; etcd's have only a number and a leader.
    pub fn statuses(&mut self) -> anyhow::Result<Vec<Status>> {
        match self {
            Self::Fleet(fleet) => fleet.statuses(),
            Self::Etcd(cluster) => Ok(cluster.statuses()),
        }
    }

    /// Advances the restart of a killed replica as far as possible without waiting; returns whether it serves.
    pub fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        match self {
            Self::Fleet(fleet) => fleet.restarted(node),
            Self::Etcd(cluster) => Ok(cluster.restarted(node)),
        }
    }

    /// Resources that every replica has used so far.
    pub fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        match self {
            Self::Fleet(fleet) => Ok(fleet.statuses()?.iter().map(used).collect()),
            Self::Etcd(cluster) => cluster.used(),
        }
    }

    /// Fails if a replica has ended unexpectedly.
    pub fn expect_alive(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Fleet(fleet) => fleet.expect_alive(),
            Self::Etcd(cluster) => cluster.expect_alive(),
        }
    }

    /// Ends the cluster and removes its folder.
    pub fn stop(self) -> anyhow::Result<()> {
        match self {
            Self::Fleet(fleet) => fleet.stop(),
            Self::Etcd(cluster) => cluster.stop(),
        }
    }
}

/// Transfers leadership to replica 0, so that the plan determines the leader's site.
fn make_first_replica_lead(fleet: &mut Fleet, interrupt: &Interrupt) -> anyhow::Result<()> {
    let leads = fleet.until(TRANSFER_TIME_MAX, interrupt, |fleet| match fleet.leader()? {
        Some(0) => Ok(Some(())),
        Some(leader) => fleet.order(leader, &Order::Yield { to: Some(0) }).map(|()| None),
        None => Ok(None),
    })?;
    leads.with_context(|| format!("replica 0 has not become the leader after {TRANSFER_TIME_MAX:?}"))
}

/// The configuration of a cluster of the laboratory's own replicas.
fn spec(trial: &Trial<'_>, clocks: &ClockWatches) -> anyhow::Result<FleetSpec> {
    let (point, faults) = (trial.point, trial.faults());
    let now_ns = |node: u32| clocks.now_ns(trial.place(node as usize).unwrap_or_default());
    Ok(FleetSpec {
        program: trial.program.to_owned(),
        dir: trial.dir.clone(),
        hosts: (0..point.replicas as usize)
            .filter_map(|node| trial.place(node).map(|place| Arc::clone(&trial.hosts[place])))
            .collect(),
        system: point.system.name().into(),
        options: point.options(),
        machine: point.machine.kind,
        replicas: u16::try_from(point.replicas).context("too many replicas")?,
        durability: point.durability.name().into(),
        seed: trial.seed(),
        emulated_link: faults.needs_links() || point.placement.is_some() || point.usual_links().is_some(),
        placement: point.placement.clone(),
        byzantine: faults.has_byzantine(),
        spin_us: point.spin_us,
        oscillators: match &point.subject {
            Subject::Clocks(setup) => setup.oscillators(point.replicas, now_ns),
            Subject::Service | Subject::Gossip(_) => Vec::new(),
        },
    })
}

fn used(status: &Status) -> Used {
    let (transport, readings) = (&status.transport, &status.readings);
    Used {
        cpu_us: status.cpu_us,
        leads: Some(status.leader == Some(status.node)),
        syncs: Some(status.journal.syncs),
        slowest_write_ns: Some(status.journal.commit_ns_max),
        messages: Some(transport.peer_frames_out + transport.client_frames_in + transport.client_frames_out),
        signatures: readings.signatures,
        repairs: readings.repairs,
        decisions: readings.decisions.map(|decisions| decisions.values),
        round_trips: readings.decisions.map(|decisions| decisions.round_trips),
        replies: status.replies,
        memory_peak_bytes: Some(status.memory_peak_kib << 10),
        activity: Some(activity(status)),
        counters: status.counters.clone(),
        bytes: Some(transport.peer_bytes_out + transport.client_bytes_in + transport.client_bytes_out),
    }
}

fn activity(status: &Status) -> Activity {
    let Status {
        entries,
        commands,
        queries,
        refused,
        bursts,
        candidacies,
        elected,
        misbehaved,
        images,
        journal,
        ..
    } = *status;
    Activity {
        entries,
        commands,
        queries,
        refused,
        bursts,
        candidacies,
        elected,
        misbehaved,
        snapshots: images,
        journal_commits: journal.commits,
        journal_records: journal.records,
        journal_bytes: journal.bytes,
        journal_ns: journal.commit_ns_total,
    }
}
