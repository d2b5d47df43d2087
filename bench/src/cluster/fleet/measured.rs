//! The laboratory's own replicas as the cluster of a measurement.

use std::time::Duration;

use anyhow::Context;
use qlab_host::control::{Order, Status};
use qlab_report::{Activity, Interference};
use qlab_system::Leader;

use super::{Fleet, FleetSpec};
use crate::agent::generator::Target;
use crate::cluster::used::Used;
use crate::cluster::{Cluster, struck};
use crate::common::clock::milliseconds;
use crate::common::interrupt::Interrupt;
use crate::hosts::clock::ClockWatches;
use crate::plan::{DELAY, Kind, LOSS, Subject};
use crate::trial::Trial;

/// Longest time until the first replica leads a cluster with sites.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(30);
/// What [`Kind::SlowDisk`] adds to each commit of a journal, in milliseconds.
const SLOW_DISK_MS: u64 = 50;

/// Starts the replicas of a measurement. `clocks` are those of its host machines.
pub(in crate::cluster) fn start(trial: &Trial<'_>, clocks: &ClockWatches) -> anyhow::Result<Fleet> {
    let point = trial.point;
    let mut fleet = Fleet::start(spec(trial, clocks)?, trial.interrupt)?;
    if let Subject::Gossip(setup) = &point.subject {
        fleet.hide_from_clients(setup.victims(point).len());
    }
    if point.placement.is_some() && point.system.about().leader == Leader::Transferable {
        make_first_replica_lead(&mut fleet, trial.interrupt)?;
    }
    Ok(fleet)
}

impl Cluster for Fleet {
    fn target(&self) -> Target {
        Target::Fleet(Box::new(self.contact()))
    }

    fn replicas(&self) -> usize {
        self.replicas()
    }

    fn statuses(&mut self) -> anyhow::Result<Vec<Status>> {
        self.statuses()
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        Ok(self.statuses()?.iter().map(used).collect())
    }

    fn strike(&mut self, kind: Kind, node: Option<usize>) -> anyhow::Result<()> {
        strike(kind, node, self)
    }

    fn undo(&mut self, kind: Kind, node: Option<usize>) -> anyhow::Result<()> {
        undo(kind, node, self)
    }

    fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        self.restarted(node)
    }

    fn expect_alive(&mut self) -> anyhow::Result<()> {
        self.expect_alive()
    }

    fn interference(&mut self) -> anyhow::Result<Interference> {
        self.stations.interference()
    }

    fn fleet(&mut self) -> Option<&mut Fleet> {
        Some(self)
    }

    fn stop(self: Box<Self>) -> anyhow::Result<()> {
        (*self).stop()
    }
}

fn strike(kind: Kind, node: Option<usize>, fleet: &mut Fleet) -> anyhow::Result<()> {
    match kind {
        Kind::Kill(_) => fleet.kill(struck(node)),
        Kind::Pause(_) => fleet.pause(struck(node)),
        Kind::Partition(_) => {
            let node = struck(node);
            let others = (0..fleet.replicas()).filter(|other| *other != node);
            let from = others.map(|other| fleet.address(other)).collect();
            fleet.order(node, &Order::Partition { from })
        }
        Kind::SlowDisk(_) => fleet.order(struck(node), &Order::SyncDelay { ms: SLOW_DISK_MS }),
        Kind::Transfer => fleet.order(struck(node), &Order::Yield { to: None }),
        Kind::Overload => Ok(()),
        Kind::Loss => disturb_links(fleet, 0, LOSS),
        Kind::Delay => disturb_links(fleet, milliseconds(DELAY), 0.0),
        Kind::Byzantine(behaviour) => fleet.set_behaviour(struck(node), Some(behaviour)),
        Kind::Crash { replicas } => {
            (fleet.replicas() - usize::from(replicas)..fleet.replicas()).try_for_each(|node| fleet.kill(node))
        }
        Kind::Split => fleet.serving().into_iter().try_for_each(|node| {
            let half = fleet.replicas() / 2;
            let others = if node < half { half..fleet.replicas() } else { 0..half };
            let from = others.map(|other| fleet.address(other)).collect();
            fleet.order(node, &Order::Partition { from })
        }),
        Kind::Isolate { from } => {
            let cut = Order::Link { delay_ms: 0, jitter_ms: 0, loss: 1.0 };
            (from.into()..fleet.replicas()).try_for_each(|node| fleet.order(node, &cut))
        }
    }
}

fn undo(kind: Kind, node: Option<usize>, fleet: &mut Fleet) -> anyhow::Result<()> {
    match kind {
        Kind::Kill(_) => fleet.begin_restart(struck(node)),
        Kind::Pause(_) => fleet.resume(struck(node)),
        Kind::Partition(_) => fleet.order(struck(node), &Order::Partition { from: Vec::new() }),
        Kind::SlowDisk(_) => fleet.order(struck(node), &Order::SyncDelay { ms: 0 }),
        Kind::Split => {
            let whole = Order::Partition { from: Vec::new() };
            fleet.serving().into_iter().try_for_each(|node| fleet.order(node, &whole))
        }
        Kind::Transfer | Kind::Overload | Kind::Crash { .. } => Ok(()),
        Kind::Loss | Kind::Delay | Kind::Isolate { .. } => disturb_links(fleet, 0, 0.0),
        Kind::Byzantine(_) => fleet.set_behaviour(struck(node), None),
    }
}

fn disturb_links(fleet: &mut Fleet, delay_ms: u64, loss: f64) -> anyhow::Result<()> {
    fleet
        .serving()
        .into_iter()
        .try_for_each(|node| fleet.order(node, &Order::Link { delay_ms, jitter_ms: 0, loss }))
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
        hosts: trial.replica_hosts(),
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
