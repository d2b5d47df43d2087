//! One measurement of a plan: what is measured, with which program, where, and when it must end.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use qlab_report::Cell;
use qlab_system::distance::in_flight_bytes;
use qlab_transport::{SOCKET_BUFFER_BYTES, Tuning};

use crate::common::clock::milliseconds;
use crate::common::interrupt::Interrupt;
use crate::common::machine;
use crate::hosts::Agent;
use crate::model::{Handicap, Model};
use crate::plan::{Fault, Load, Plan, Point, Schedule, Slot, Subject};

/// One measurement, of a cluster of its own.
pub struct Trial<'a> {
    /// The plan.
    pub plan: &'a Plan,
    /// The place of the measurement in the plan.
    pub slot: Slot,
    /// How often it was made before with another leader than the planned one. The replicas of each repeat draw other timeouts.
    pub(crate) repeats: u32,
    /// The point to measure.
    pub point: &'a Point,
    /// The program whose processes are the replicas: this one.
    pub program: &'a Path,
    /// A folder for the replicas, which need not exist.
    pub dir: PathBuf,
    /// The host machines, as [`Point::host_place`] assigns them to replicas, and after these those of the load generators; none if everything
    /// runs on this one.
    pub hosts: &'a [Arc<Agent>],
    /// The cluster in whose virtual time it runs; `None` if it is real.
    pub(crate) model: Option<&'a Model>,
    /// The conditions under which a prediction and a measurement are compared; `None` outside such a comparison.
    pub(crate) handicap: Option<Handicap>,
    /// Ends the measurement.
    pub interrupt: &'a Interrupt,
}

impl Trial<'_> {
    /// Seed of all random choices. It is equal for the systems of a cell within a round, so that all of them get the same tape.
    pub fn seed(&self) -> u64 {
        self.plan.seed.wrapping_add(u64::from(self.slot.round))
    }

    /// The replica that is to lead each group; none if it does not matter which replica leads, or if qlab cannot choose it.
    pub(crate) fn planned_leaders(&self) -> Vec<u16> {
        let point = self.point;
        let do_places_differ = point.placement.is_some()
            || self.handicap.is_some()
            || self.model.is_some_and(|model| model.blueprint.has_unequal_places());
        let is_planned = point.has_lasting_leaders() && point.system.capabilities().instructions;
        if !is_planned || !do_places_differ && point.groups == 1 {
            return Vec::new();
        }
        let leader = |group: u16| if point.spreads_leaders() { group % point.replicas as u16 } else { 0 };
        (0..point.groups).map(leader).collect()
    }

    /// Place of a replica's host machine in `hosts`; `None` if everything runs on this one.
    pub fn place(&self, node: usize) -> Option<usize> {
        (!self.hosts.is_empty()).then(|| self.point.host_place(node, self.hosts.len()))
    }

    /// The host machine of each replica; none if everything runs on this one.
    pub fn replica_hosts(&self) -> Vec<Arc<Agent>> {
        let places = (0..self.point.processes() as usize).filter_map(|node| self.place(node));
        places.map(|place| Arc::clone(&self.hosts[place])).collect()
    }

    /// The host machine of each load generator; none if all are threads of this program.
    pub fn generator_hosts(&self) -> Vec<Arc<Agent>> {
        self.point.generator_places.iter().map(|place| Arc::clone(&self.hosts[*place])).collect()
    }

    /// The places of the host machines of its replicas.
    pub(crate) fn replica_places(&self) -> BTreeSet<usize> {
        (0..self.point.started_replicas() as usize).filter_map(|node| self.place(node)).collect()
    }

    /// The host machine that coordinates turns; `None` if everything runs on this one.
    pub(crate) fn coordinator(&self) -> Option<&Arc<Agent>> {
        self.hosts.first()
    }

    /// The longest time of an order and its answer; zero if everything runs on this host machine.
    pub(crate) fn control_round_trip(&self) -> Duration {
        self.used_hosts().map(Agent::round_trip).max().unwrap_or_default()
    }

    /// The congestion controller and the windows of replicas and clients. Windows beyond the bandwidth of a
    /// modelled link would only lengthen its queue.
    pub(crate) fn tuning(&self) -> Tuning {
        let mut round_trip = self.point.round_trip();
        let mut link_bytes_per_s = f64::INFINITY;
        if let Some(hardware) = self.model.and_then(|model| model.hardware(self.point).ok()) {
            let delays_ns = hardware.seats.iter().flat_map(|seat| &seat.delays_ns);
            round_trip = round_trip.max(Duration::from_nanos(2 * delays_ns.max().unwrap_or(&0)));
            let replicas = &hardware.seats[..hardware.seats.len() - 1];
            let links = replicas.iter().map(|seat| hardware.links[seat.link]);
            link_bytes_per_s =
                links.map(|link| link.bytes_per_s.min(link.flow_bytes_per_s)).fold(0.0, f64::max);
        }
        let of_link = link_bytes_per_s * round_trip.as_secs_f64();
        let in_flight_bytes = f64::from(in_flight_bytes(round_trip)).min(of_link) as u32;
        Tuning { congestion: self.point.congestion, in_flight_bytes, other_groups: self.point.groups - 1 }
    }

    /// Whether a kernel grants its sockets smaller buffers than the transport asks for.
    pub(crate) fn has_small_buffers(&self) -> bool {
        let here = (self.model.is_none() && self.point.generator_places.is_empty())
            .then(|| machine::socket_buffer_bytes().ok().map(|[receive, _]| receive));
        let there = self.used_hosts().map(|agent| agent.ready.machine.limits.receive_buffer_bytes);
        there.chain(here).flatten().any(|granted| granted < SOCKET_BUFFER_BYTES as u64)
    }

    /// The host machines of its replicas and load generators, each once.
    pub(crate) fn used_hosts(&self) -> impl Iterator<Item = &Agent> {
        let mut places = self.replica_places();
        places.extend(&self.point.generator_places);
        places.into_iter().map(|place| &*self.hosts[place])
    }

    /// Whether the plan asks for the load `saturate`. The point has a closed loop instead, once that is found.
    pub(crate) fn saturates(&self) -> bool {
        self.plan.points[self.slot.point].load == Load::Saturate
    }

    /// Duration of the measurement.
    pub fn measure(&self) -> Duration {
        self.point.measure(self.plan.measure)
    }

    /// All faults of the measurement: those of the cell's schedule, or those that the options of gossip and clocks ask for.
    pub fn faults(&self) -> Schedule {
        let third = self.measure() / 3;
        let kinds = match &self.point.subject {
            Subject::Service => Vec::new(),
            Subject::Gossip(setup) => setup.faults(),
            Subject::Clocks(setup) => setup.faults(),
        };
        let of_options = kinds.into_iter().map(|kind| Fault { kind, start: third, duration: third });
        self.point.faults.faults().iter().copied().chain(of_options).collect()
    }

    /// A row with the parameters of the measurement and without figures.
    pub fn row(&self) -> Cell {
        let Self { plan, point, .. } = self;
        let number = |key, value| if point.has(key) { value } else { 0 };
        let text = |key, value| if point.has(key) { value } else { String::new() };
        // The rounds of a load in percent have different rates, and are one row. Saturated systems have different closed loops.
        let load = if point.percent_of.is_some() || self.saturates() {
            plan.points[self.slot.point].load
        } else {
            point.load
        };
        Cell {
            system: point.system.name().into(),
            cell: point.cell.clone(),
            place: point.place.clone(),
            round: self.slot.round,
            replicas: point.replicas,
            // A cluster that already runs has yet to say what it is.
            durability: point.running.is_none().then_some(point.durability),
            value_bytes: number("value_bytes", point.values.mean().into()),
            read_fraction: point.mix.read_fraction(),
            keys: number("keys", point.keys.into()),
            key_distribution: text("key_distribution", point.key_distribution.to_string()),
            load: text("load", load.to_string()),
            connections: number("connections", point.connections.into()) as u32,
            warmup_ms: milliseconds(point.warmup(plan.warmup)),
            measure_ms: milliseconds(self.measure()),
            seed: plan.seed,
            fault_schedule: (!point.faults.is_empty()).then(|| point.faults.to_string()),
            switches: point.all_switches(),
            expected: point.expected,
            positions: plan.positions(&point.place),
            version: point.system.entry().and_then(|entry| entry.version).map(str::to_owned),
            ..Cell::default()
        }
    }
}
