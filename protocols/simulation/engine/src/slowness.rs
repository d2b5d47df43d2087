//! Disks and links that stay slow. Worlds with the fault `disk-stall` may have such disks, and those with `delay` such links.

use std::time::Duration;

use rand::RngExt;
use rand_pcg::Pcg32;

use crate::client_answers::ClientNumber;
use crate::draw::{below, percent, pick};
use crate::faults::Fault;
use crate::schedule::Schedule;

/// Longest lasting delay of a link that still counts as timely.
const TIMELY_DELAY_MAX: Duration = Duration::from_millis(6);

/// Times that are added to every sync or message. A missing entry adds nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slowness {
    /// By replica.
    syncs: Vec<Duration>,
    /// For all links of a replica, in both directions.
    distances: Vec<Duration>,
    /// By sender and receiver.
    links: Vec<Vec<Duration>>,
    /// By client and replica.
    client_links: Vec<Vec<Duration>>,
}

impl Slowness {
    /// Each link has its own delay, but all are timely.
    pub(crate) fn timely(schedule: &Schedule, chance: &mut Pcg32) -> Self {
        if !schedule.faults.contains(Fault::Delay) {
            return Self::default();
        }
        let mut rows = |count, max| -> Vec<Vec<Duration>> {
            (0..count).map(|_| (0..schedule.nodes).map(|_| below(chance, max)).collect()).collect()
        };
        let links = rows(schedule.nodes, schedule.conditions.latency_max);
        Self { links, client_links: rows(schedule.clients, TIMELY_DELAY_MAX), ..Self::default() }
    }

    /// In addition, any number of replicas have slow disks or are far away.
    pub(crate) fn any(schedule: &Schedule, chance: &mut Pcg32) -> Self {
        let mut draw = |fault| {
            let nodes = if schedule.faults.contains(fault) { schedule.nodes } else { 0 };
            let (share, max) =
                (pick(chance, &[30, 30, 100]), Duration::from_millis(pick(chance, &[20, 100, 500])));
            (0..nodes)
                .map(|_| if percent(chance, share) { below(chance, max) } else { Duration::ZERO })
                .collect()
        };
        Self {
            syncs: draw(Fault::DiskStall),
            distances: draw(Fault::Delay),
            ..Self::timely(schedule, chance)
        }
    }

    /// One disk is slower than most timeouts.
    pub(crate) fn of_disk(node: usize, chance: &mut Pcg32) -> Self {
        let mut syncs = vec![Duration::ZERO; node];
        syncs.push(Duration::from_millis(chance.random_range(100..400)));
        Self { syncs, ..Self::default() }
    }

    pub(crate) fn sync(&self, node: usize) -> Duration {
        at(&self.syncs, node)
    }

    pub(crate) fn link(&self, from: usize, to: usize) -> Duration {
        let own = self.links.get(from).map_or(Duration::ZERO, |row| at(row, to));
        own + at(&self.distances, from).max(at(&self.distances, to))
    }

    pub(crate) fn client_link(&self, client: ClientNumber, node: usize) -> Duration {
        let own = self.client_links.get(client as usize).map_or(Duration::ZERO, |row| at(row, node));
        own + at(&self.distances, node)
    }
}

fn at(times: &[Duration], node: usize) -> Duration {
    times.get(node).copied().unwrap_or_default()
}
