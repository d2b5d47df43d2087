//! The cluster on which `qlab predict` runs a measurement in virtual time.
//!
//! Formulas miss batching, and network simulators charge nothing for computing. So a prediction runs the real code, and all its threads
//! take turns on one real thread.
//!
//! | module | what it holds |
//! |---|---|
//! | `blueprint` | a cluster file |
//! | `bottleneck` | what limits a predicted row |
//! | `handicap` | conditions that both a real and a modelled cluster can have, to compare the two |

mod blueprint;
mod bottleneck;
mod handicap;

use std::net::Ipv4Addr;
use std::time::Duration;

use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::{Disk, Hardware, Link, Seat};
use qlab_timed::calibration::distribution;

pub(crate) use self::blueprint::{Blueprint, Machine, bits};
pub(crate) use self::bottleneck::prediction;

pub(crate) use self::handicap::{Handicap, Pinning};
use crate::common::calibration::Calibration;
use crate::plan::{Placement, Point};

/// What every prediction says about itself. A test compares it with the published study.
pub(crate) const ACCURACY: &str = "these figures are predicted. In the published test, the error of the throughput in nine of ten new cases \
    was up to 31 %, above the target of 30 %. Their p50 had a median error of 29 %, above the target of 20 %, and was mostly \
    too low; a p99 is that of quiet machines. Test the model here with qlab predict --validate";

/// Clients without a machine in the file have as many as they need: their work takes next to no time, and their link has no limit.
const CLIENTS_SPEED: f64 = 1000.0;

/// A cluster file, and the figures of this host machine that complete it.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) blueprint: Blueprint,
    pub(crate) calibration: Calibration,
}

impl Model {
    /// The resources of a point. Each replica has the seat of its number, and the clients have the last.
    pub(crate) fn hardware(&self, point: &Point) -> anyhow::Result<Hardware> {
        let (mut machines, mut homes) = self.blueprint.place(point).map_err(anyhow::Error::msg)?;
        let clients = homes.len();
        homes.push(machines.iter().position(|machine| machine.has_clients).unwrap_or_else(|| {
            let (cores, common) = (Some(point.generators as usize), self.blueprint.common.clone());
            machines.push(Machine {
                cores,
                speed: CLIENTS_SPEED,
                bytes_per_s: f64::INFINITY,
                // They are beside the first machine.
                zone: machines[0].zone,
                round_trips: machines[0]
                    .round_trips
                    .iter()
                    .map(|time| common.round_trip.max(*time))
                    .collect(),
                ..common
            });
            machines.len() - 1
        }));
        let mut hardware = Hardware { costs: self.calibration.costs.clone(), ..Hardware::default() };
        let mut cores = Vec::new();
        for machine in &machines {
            let first = hardware.core_speeds.len();
            hardware
                .core_speeds
                .resize(first + machine.cores.unwrap_or(self.calibration.cores), machine.speed);
            cores.push(first..hardware.core_speeds.len());
            hardware.links.push(Link { bytes_per_s: machine.bytes_per_s, mtu: machine.mtu });
            hardware.disks.push(self.disk(machine));
        }
        let round_trip = |placement: Option<&Placement>, from: usize, to: usize| {
            let of_sites = placement.filter(|_| from != to).map(|placement| match from.max(to) == clients {
                true => placement.from_clients(from.min(to)),
                false => placement.between(from, to),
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
        Ok(hardware)
    }

    /// The file, with the calibration as comments.
    pub(crate) fn text(&self) -> String {
        let Blueprint { name, source, .. } = &self.blueprint;
        let figures =
            self.calibration.lines().map(|(topic, figures)| format!("#   {topic}: {figures}\n")).concat();
        format!(
            "# The run was predicted on cluster {name}, with these figures of the machine that computed it:\n{figures}\n{source}"
        )
    }

    fn disk(&self, machine: &Machine) -> Disk {
        let here = &self.calibration.disk;
        let stated = |median: Duration| {
            // A log-logistic distribution, whose tail falls slowly, as that of a disk does.
            let shape = machine.sync_p99.unwrap_or(median).div_duration_f64(median).log(99.0);
            let sync = distribution(|share| nanoseconds(median.mul_f64((share / (1.0 - share)).powf(shape))));
            Disk { sync, syncs_per_s: f64::INFINITY, bytes_per_s: here.bytes_per_s, ..Disk::default() }
        };
        let disk = machine.sync.map_or_else(|| here.clone(), stated);
        Disk {
            syncs_per_s: machine.syncs_per_s.unwrap_or(disk.syncs_per_s),
            bytes_per_s: machine.disk_bytes_per_s.unwrap_or(disk.bytes_per_s),
            is_serial: disk.is_serial && machine.syncs_per_s.or(machine.disk_bytes_per_s).is_none(),
            ..disk
        }
    }
}
