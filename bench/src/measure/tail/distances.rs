//! The times that datagrams take in any case: between emulated sites, and under the fault `delay`.

use std::ops::Range;
use std::time::Duration;

use qlab_loadgen::clock::nanoseconds;
use qlab_system::formulas::nth_smallest;

use crate::measure::nemesis::Strike;
use crate::plan::{Kind, Placement, Point};

/// The flight times of a request that one replica answers, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Flight {
    /// From the client to the replica.
    pub(super) there_ns: u64,
    /// From the replica to the client.
    pub(super) back_ns: u64,
    /// One round trip from the replica to its nearest quorum.
    pub(super) quorum_ns: u64,
    /// Round trips to the quorum that a write needs.
    pub(super) round_trips: u64,
}

/// The flight times of a measurement.
#[derive(Debug)]
pub struct Distances {
    /// Those between the sites, by the site of the clients and the number of the replica.
    flights: Vec<Vec<Flight>>,
    awaits_peers: bool,
    /// When the datagrams of replicas were delayed, and by how much.
    delays: Vec<(Range<u64>, Duration)>,
}

impl Distances {
    /// Those of a point whose faults had this course.
    pub fn of(point: &Point, strikes: &[Strike]) -> Self {
        let (processes, awaited_peers) = (point.processes() as usize, point.awaited_peers());
        // Where leaders rotate, a replica learns of a commit from the next leader.
        let round_trips =
            u64::from(point.system.about().quorum_round_trips.max(1)) + u64::from(point.rotates_leader());
        let flight = |view: Option<&Placement>, node| {
            let Some(placement) = view else {
                return Flight { round_trips, ..Flight::default() };
            };
            let one_way_ns = nanoseconds(placement.from_clients(node) / 2);
            // The replica is the nearest member of its quorum.
            let to_all = (0..processes).map(|other| placement.between(node, other));
            let quorum_ns = nanoseconds(nth_smallest(to_all, processes.min(awaited_peers + 1)));
            Flight { there_ns: one_way_ns, back_ns: one_way_ns, quorum_ns, round_trips }
        };
        let of_site = |site| {
            let view = point.placement.as_ref().and_then(|placement| placement.views().nth(site));
            (0..processes).map(|node| flight(view.as_ref(), node)).collect()
        };
        let delay = |strike: &Strike| match strike.fault.kind {
            Kind::Delay(delay) => Some((strike.at_ns?..strike.until_ns?, delay)),
            _ => None,
        };
        Self {
            flights: (0..point.client_sites()).map(of_site).collect(),
            awaits_peers: awaited_peers > 0,
            delays: strikes.iter().filter_map(delay).collect(),
        }
    }

    /// Those of a request that arrived at a replica at `at_ns`.
    pub(super) fn flight(&self, generator: usize, node: usize, at_ns: u64) -> Flight {
        let delays = self.delays.iter().filter(|(time_ns, _)| time_ns.contains(&at_ns));
        let (flight, delay_ns) = (
            self.flights[generator % self.flights.len()][node],
            nanoseconds(delays.map(|(_, delay)| delay).sum()),
        );
        let quorum_ns = flight.quorum_ns + if self.awaits_peers { 2 * delay_ns } else { 0 };
        Flight { back_ns: flight.back_ns + delay_ns, quorum_ns, ..flight }
    }
}
