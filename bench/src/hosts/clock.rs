//! The clocks of the host machines of a measurement.
//!
//! The host machine of the first load generator compares all others with its own, so the distance of the controller enters no
//! [bound](qlab_probes::offsets).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use qlab_clocks::sync::Interval;
use qlab_loadgen::clock::monotonic_ns;
use qlab_probes::offsets::{Offsets, Unbounded};
use qlab_probes::path::{ClockWatch, Exchange};

use super::{Agent, Dialogue};
use crate::agent::{Order, Report, paths};

/// Interval between two probes of a host machine, and of one with a load generator, whose bound enters the verdict.
const INTERVAL: Duration = Duration::from_millis(100);
const GENERATOR_INTERVAL: Duration = Duration::from_millis(20);

/// Compares the clocks until it is dropped. By default, there is only that of this host machine.
#[derive(Default)]
pub struct Clocks {
    watch: Option<Watch>,
    /// The name of each host machine, by its place.
    hosts: BTreeMap<usize, String>,
    /// The place of the host machine that compares them; `None` for this one.
    reference: Option<usize>,
    reference_ahead_ns: u64,
    first: Readings,
}

enum Watch {
    Here(ClockWatch),
    There(Dialogue),
}

/// What is known of the clock of each host machine, by its place.
pub type Readings = BTreeMap<usize, Offsets>;

impl Clocks {
    /// Begins to compare the clocks at these places in `hosts`. Without `generators`, a load comes from this host machine.
    pub fn watch(
        hosts: &[Arc<Agent>],
        replicas: &BTreeSet<usize>,
        generators: &[usize],
        has_load: bool,
    ) -> anyhow::Result<Self> {
        let places = BTreeSet::from_iter(replicas.iter().chain(generators).copied());
        if places.is_empty() {
            return Ok(Self::default());
        }
        let reference = generators.first().or(replicas.first().filter(|_| !has_load)).copied();
        let agent = reference.map(|place| &*hosts[place]);
        let targets = Vec::from_iter(places.iter().map(|place| {
            let is_exact = Some(*place) == reference;
            let interval =
                if generators.contains(place) && !is_exact { GENERATOR_INTERVAL } else { INTERVAL };
            (hosts[*place].probed_from(agent), interval)
        }));
        let (exchanges, watch) = match agent.map(Agent::dialogue) {
            None => paths::watch_clocks(targets).map(|watch| (watch.exchanges(), Watch::Here(watch)))?,
            Some(there) => (exchanges(there.ask(&Order::WatchClocks(targets))?)?, Watch::There(there)),
        };
        let clocks = Self {
            watch: Some(watch),
            hosts: places.into_iter().map(|place| (place, hosts[place].name.clone())).collect(),
            reference,
            reference_ahead_ns: agent.map_or(0, Agent::ahead_ns),
            first: Readings::new(),
        };
        Ok(Self { first: clocks.readings(&exchanges)?, ..clocks })
    }

    /// About how far the clock of a host machine is ahead.
    pub fn ahead_ns(&self, place: usize) -> u64 {
        self.first[&place].ahead_ns()
    }

    /// What the clock of a host machine shows now, roughly. `None` is this one.
    pub fn now_ns(&self, place: Option<usize>) -> u64 {
        monotonic_ns().wrapping_add(self.ahead_of(place))
    }

    /// [`Self::ahead_ns`], where `None` is this host machine.
    pub(crate) fn ahead_of(&self, place: Option<usize>) -> u64 {
        place.map_or(0, |place| self.ahead_ns(place))
    }

    /// About the longest time of a datagram between two of the host machines.
    pub(crate) fn one_way_max(&self) -> Duration {
        Duration::from_nanos(2 * self.first.values().map(Offsets::error_ns).max().unwrap_or(0))
    }

    /// The results of the first exchanges.
    pub fn first(&self) -> Readings {
        self.first.clone()
    }

    /// The results of all exchanges so far.
    pub fn read(&self) -> anyhow::Result<Readings> {
        match &self.watch {
            None => Ok(Readings::new()),
            Some(Watch::Here(watch)) => self.readings(&watch.exchanges()),
            Some(Watch::There(there)) => self.readings(&exchanges(there.ask(&Order::ReadClocks)?)?),
        }
    }

    /// An upper bound of the present difference between the wall clocks at two of these places, in nanoseconds.
    pub fn wall_skew_ns(&self, places: &BTreeSet<usize>) -> anyhow::Result<u64> {
        let (readings, now_ns) = (self.read()?, monotonic_ns());
        let walls: Vec<Interval> = places.iter().map(|place| readings[place].wall(now_ns)).collect();
        let latest_ns = walls.iter().map(|wall| wall.latest_ns).max().unwrap_or(0);
        Ok(latest_ns - walls.iter().map(|wall| wall.earliest_ns).min().unwrap_or(0))
    }

    fn readings(&self, exchanges: &[Vec<Exchange>]) -> anyhow::Result<Readings> {
        let until_ns = exchanges.iter().filter_map(|own| Some(own.last()?.returned_ns)).max().unwrap_or(0);
        let read = |((place, name), own): ((&usize, &String), &Vec<Exchange>)| {
            let offsets = Offsets::of(own, until_ns, self.reference_ahead_ns, self.reference == Some(*place));
            Ok((*place, offsets.map_err(|why| UnknownClock(name.clone(), why))?))
        };
        self.hosts.iter().zip(exchanges).map(read).collect()
    }
}

/// The error for a host machine whose times cannot be converted.
#[derive(Debug, thiserror::Error)]
#[error("host {} {}", .0, match .1 {
    Unbounded::Silent => "answers no probes any more",
    Unbounded::Jumped => "has a clock that jumped against another one",
})]
pub(crate) struct UnknownClock(String, Unbounded);

fn exchanges(report: Report) -> anyhow::Result<Vec<Vec<Exchange>>> {
    let Report::Exchanges(exchanges) = report else { bail!("a host has not compared the clocks") };
    Ok(exchanges)
}
