//! The cluster on which `qlab predict` and `qlab sim --stack` run a measurement in virtual time.
//!
//! Formulas miss batching, and network simulators charge nothing for computing. So a prediction runs the real code, and all its threads
//! take turns on one real thread.
//!
//! | module | what it holds |
//! |---|---|
//! | `blueprint`, `machine`, `reader` | a cluster file; one of its machines; the reading of its text |
//! | `bottleneck` | what limits a predicted row |
//! | `disks` | the disks of a cluster, for a run that emulates them |
//! | `handicap` | conditions that both a real and a modelled cluster can have, to compare the two |
//! | `what_if` | a cluster with one resource doubled |

mod blueprint;
mod bottleneck;
mod disks;
mod handicap;
mod machine;

mod what_if;

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::Context;
use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::{Hardware, Seat, Steps};

pub(crate) use self::blueprint::Blueprint;
pub(crate) use self::bottleneck::{Seen, prediction};
pub(crate) use self::disks::DiskClusters;
pub(crate) use self::handicap::{Handicap, Pinning};
pub(crate) use self::machine::{Machine, StatedDisk};
use crate::common::calibration::Calibration;
use crate::plan::{Placement, Point};

/// What every prediction says about itself. A test compares it with the published study.
const ACCURACY: &str = "these numbers are predicted. In new cases, the median error of the throughput was 8 %, and that of nine in ten up to \
    31 %, above the target of 25 %. The p99 was mostly too low. On a quiet machine, repeated throughputs vary by up to 4 %, where 3 % is wanted. \
    Test the model here with qlab predict --validate";

/// A complete cluster file, and the figures of this host machine that have completed it.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) blueprint: Blueprint,
    pub(crate) calibration: Calibration,
    steps: Steps,
}

/// The seat of the process that a replica has in a group, in a cluster of so many replicas.
pub(crate) fn seat_of(node: u16, group: u16, replicas: usize) -> usize {
    usize::from(group) * replicas + usize::from(node)
}

impl Model {
    /// Calibrates what the file leaves out, with files in `dir`.
    pub(crate) fn calibrate(blueprint: Blueprint, dir: &Path) -> anyhow::Result<Self> {
        let calibration =
            Calibration::measure(dir, blueprint.missing()).context("cannot calibrate this host")?;
        Ok(Self::new(blueprint, calibration))
    }

    pub(crate) fn new(mut blueprint: Blueprint, calibration: Calibration) -> Self {
        blueprint.complete(&calibration);
        let steps = Steps::Timed(Some(blueprint.processor.reference()));
        Self { blueprint, calibration, steps }
    }

    /// A model that counts work. The file must state its cores and disks, and name the reference processor.
    pub(crate) fn counted(blueprint: Blueprint) -> Self {
        let calibration = Calibration { cores: 1, processor: None, disk: None, is_disturbed: false };
        Self { steps: Steps::Counted, ..Self::new(blueprint, calibration) }
    }

    /// The resources of a point. Each process has a [seat](seat_of), and the clients have the last.
    pub(crate) fn hardware(&self, point: &Point) -> anyhow::Result<Hardware> {
        let (mut machines, of_replicas) = self.blueprint.place(point).map_err(anyhow::Error::msg)?;
        let (replicas, mut homes) = (of_replicas.len(), of_replicas.repeat(point.groups.into()));
        let (clients, stated) = (homes.len(), machines.iter().position(|machine| machine.has_clients));
        homes.push(stated.unwrap_or(machines.len()));
        if stated.is_none() {
            machines.push(self.for_clients(point, &machines[0]));
        }
        let costs = self.blueprint.processor.costs();
        let mut hardware = Hardware { steps: self.steps, costs, ..Hardware::default() };
        let mut cores = Vec::new();
        for machine in &machines {
            let first = hardware.core_speeds.len();
            hardware.core_speeds.resize(first + machine.cores.expect("the file is complete"), machine.speed);
            cores.push(first..hardware.core_speeds.len());
            hardware.links.push(machine.link());
            hardware.disks.push(machine.disk.modelled());
        }
        if stated.is_none() {
            hardware.elastic_cores = cores[homes[clients]].clone();
        }
        let round_trip = |placement: Option<&Placement>, from: usize, to: usize| {
            let of_sites = placement.filter(|_| from != to).map(|placement| match from.max(to) == clients {
                true => placement.from_clients(from.min(to) % replicas),
                false => placement.between(from % replicas, to % replicas),
            });
            of_sites.unwrap_or_default().max(self.blueprint.round_trip(&machines, homes[from], homes[to]))
        };
        let delays_ns = |placement: Option<&Placement>, from| {
            Vec::from_iter((0..homes.len()).map(|to| nanoseconds(round_trip(placement, from, to) / 2)))
        };
        let views = point.placement.iter().flat_map(Placement::views);
        hardware.site_delays_ns = views.map(|view| delays_ns(Some(&view), clients)).collect();
        let seat = |(from, &home): (usize, &usize)| Seat {
            cores: cores[home].clone(),
            link: home,
            disk: home,
            address: if machines.len() == 1 {
                Ipv4Addr::LOCALHOST
            } else {
                Ipv4Addr::from_bits(10 << 24 | (1 + home as u32))
            }
            .into(),
            delays_ns: delays_ns(point.placement.as_ref(), from),
        };
        hardware.seats = homes.iter().enumerate().map(seat).collect();
        if !point.disks.is_empty() {
            for (process, seat) in hardware.seats[..clients].iter_mut().enumerate() {
                seat.disk = hardware.disks.len() + process % replicas;
            }
            hardware.disks.extend_from_slice(&point.disks);
        }
        point.doubled.into_iter().for_each(|resource| what_if::double(&mut hardware, resource));
        Ok(hardware)
    }

    /// The machine of clients to which the file gives none. It is beside the first one, and its link has no limit.
    fn for_clients(&self, point: &Point, first: &Machine) -> Machine {
        let common = self.blueprint.common.clone();
        Machine {
            cores: Some(point.generators as usize),
            bytes_per_s: f64::INFINITY,
            flow_bytes_per_s: f64::INFINITY,
            zone: first.zone,
            round_trips: first.round_trips.iter().map(|time| common.round_trip.max(*time)).collect(),
            ..common
        }
    }

    /// The file that repeats a run.
    pub(crate) fn text(&self) -> String {
        let name = self.blueprint.name.replace(char::is_control, " ");
        format!(
            "# The whole model of a run on cluster {name}. To repeat the run, pass this file to --cluster.\n{}",
            self.blueprint.text()
        )
    }

    /// What the user should know about its figures.
    pub(crate) fn remarks(&self) -> impl Iterator<Item = String> {
        let follows_host = self.calibration.processor.as_ref().is_some_and(|found| {
            let key = qlab_probes::calibration::Work::ReferenceWork;
            found.times_ns.get(&key) == self.blueprint.processor.0.get(&key)
        });
        let of_speed = "a speed of 1 is that of this machine in this minute: for numbers that repeat, add processor = \"reference\" to the \
            cluster file";
        let of_speed = (follows_host && self.blueprint.name != "here").then_some(of_speed);
        [Some(ACCURACY), self.calibration.doubt(), of_speed].into_iter().flatten().map(str::to_owned)
    }
}
