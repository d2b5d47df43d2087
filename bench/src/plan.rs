//! Plans: an experiment is a list of cells, and lists in a cell expand to their cross product.
//!
//! | module | what it holds |
//! |---|---|
//! | `draft` | the text of a plan, read with line numbers, and written again after changes |
//! | `scalar` | one value, and its conversions within bounds |
//! | `point` | one cell after expansion: one system under one load |
//! | `keys`, `complete` | the checks of each key of a cell, and of all together |
//! | `system` | the systems that a plan can name |
//! | `outside`, `running` | what a cell may ask of a system from outside; a cluster that already runs |
//! | `preset` | the workloads of YCSB and Maelstrom, by name |
//! | `workload`, `audit` | the workload of a point, and the operations that it carries for the verdict |
//! | `subject` | what is measured of a system: its service, or also what its adapter adds |
//! | `groups` | the division of the keys among independent groups |
//! | `failover` | when clients leave a replica |
//! | `notes` | parameters that do not have the effect which their values suggest, and the timeouts that sites set |
//! | `size` | whether a cell fits into stores, queues and windows |
//! | `duration` | about how long a plan takes |
//! | `load` | `closed:64`, `open:20000/constant`, `capacity:p99=10ms` |
//! | `turns` | which points take turns, the memory that they need, and the limits of `saturate` |
//! | `slo` | `p99=10ms,failed=0,throughput=20k` |
//! | `max_rate` | the limit of all rates |
//! | `machine` | the replicated state machine: a store or locks |
//! | `sites`, `distances` | the sites of replicas and clients, and the round-trip times between them |
//! | `hosts` | the host machines of the load generators, and the real distances |
//! | `gossip`, `clocks` | the tables `[cell.gossip]` and `[cell.clock]` |
//! | `faults` | `kill-leader@2s/1s,pause-follower@4s` |

mod audit;
mod clocks;
mod complete;
mod deletions;
mod disk;
mod distances;
mod draft;
mod duration;
mod failover;
mod faults;
mod gossip;
mod groups;
mod hosts;
mod keys;
mod load;
mod machine;
mod max_rate;
mod notes;
mod objects;
mod options;
mod outside;
mod point;
mod preset;
mod profile;
mod running;
mod scalar;
mod sites;
mod size;
mod sizes;
mod slo;
mod subject;
mod swaps;
mod system;
mod turns;
mod workload;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use qlab_report::format::place::{CONFIRM, Place};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

pub(crate) use self::disk::EmulatedDisk;
pub use clocks::ClockSetup;
pub use distances::Distances;
pub(crate) use draft::systems::without;
pub use draft::{Draft, PLAN_KEYS, PlanError, flag};
pub(crate) use draft::{has_ratios, invalid};
pub(crate) use duration::{HEAVY_BYTES, REST};
pub(crate) use failover::Failover;
pub use faults::{Change, Effect, End, Factor, Fault, Kind, Random, Schedule, Victim};
pub use gossip::GossipSetup;
pub(crate) use groups::SEGMENT_BYTES_MIN;
pub(crate) use hosts::CONTROLLER;
pub(crate) use load::CLOSED_LOOP_PER_S;
pub use load::Load;
pub(crate) use machine::FAILED_TRIES;
pub use machine::Machine;
pub(crate) use max_rate::RATE_PER_S_MIN;
pub use options::SystemOption;
pub use outside::BETWEEN_NODES;
pub use point::Point;
pub use preset::Preset;
pub use running::{ClusterArgs, Running, RunningArgs, Spent};
pub use scalar::{Scalar, in_range};
pub(crate) use sites::ROUND_TRIP_MIN;
pub use sites::{ClientSite, Placement, Sites};
pub use slo::Slo;
pub(crate) use slo::objective_ns;
pub use subject::Subject;
pub use system::{Capabilities, System};

use crate::common::files::{is_path, read_file};

/// The plan of the program without arguments.
pub const MAIN_JOB: &str = "comparison";

/// The plan that needs the feature of this name.
const LIBRARIES: &str = "libraries";

/// The plans inside the program, by name.
const EMBEDDED: [(&str, &str); 52] = [
    (MAIN_JOB, include_str!("../plans/comparison.toml")),
    ("quick", include_str!("../plans/quick.toml")),
    ("floor", include_str!("../plans/floor.toml")),
    ("single", include_str!("../plans/single.toml")),
    ("layers", include_str!("../plans/layers.toml")),
    ("overview", include_str!("../plans/overview.toml")),
    ("headline", include_str!("../plans/headline.toml")),
    ("workloads", include_str!("../plans/workloads.toml")),
    ("headline-capacity", include_str!("../plans/headline-capacity.toml")),
    ("headline-faults", include_str!("../plans/headline-faults.toml")),
    ("fault-grid", include_str!("../plans/fault-grid.toml")),
    ("headline-machines", include_str!("../plans/headline-machines.toml")),
    ("long-windows", include_str!("../plans/long-windows.toml")),
    ("processors", include_str!("../plans/processors.toml")),
    ("endurance", include_str!("../plans/endurance.toml")),
    ("scaling", include_str!("../plans/scaling.toml")),
    ("groups", include_str!("../plans/groups.toml")),
    ("connections", include_str!("../plans/connections.toml")),
    ("regions", include_str!("../plans/regions.toml")),
    ("conflicts", include_str!("../plans/conflicts.toml")),
    ("lost-region", include_str!("../plans/lost-region.toml")),
    ("congestion", include_str!("../plans/congestion.toml")),
    ("slowdown", include_str!("../plans/slowdown.toml")),
    ("batching", include_str!("../plans/batching.toml")),
    ("pipelining", include_str!("../plans/pipelining.toml")),
    ("ablation", include_str!("../plans/ablation.toml")),
    ("ablation-capacity", include_str!("../plans/ablation-capacity.toml")),
    ("quorum", include_str!("../plans/quorum.toml")),
    ("wan", include_str!("../plans/wan.toml")),
    ("locks", include_str!("../plans/locks.toml")),
    ("faults", include_str!("../plans/faults.toml")),
    ("quorum-faults", include_str!("../plans/quorum-faults.toml")),
    ("outages", include_str!("../plans/outages.toml")),
    ("partitions", include_str!("../plans/partitions.toml")),
    ("membership", include_str!("../plans/membership.toml")),
    ("random-faults", include_str!("../plans/random-faults.toml")),
    ("byzantine", include_str!("../plans/byzantine.toml")),
    ("bft", include_str!("../plans/bft.toml")),
    ("bft-regions", include_str!("../plans/bft-regions.toml")),
    ("bft-small", include_str!("../plans/bft-small.toml")),
    ("products", include_str!("../plans/products.toml")),
    ("products-tuned", include_str!("../plans/products-tuned.toml")),
    ("products-faults", include_str!("../plans/products-faults.toml")),
    ("products-control", include_str!("../plans/products-control.toml")),
    (LIBRARIES, include_str!("../plans/libraries.toml")),
    ("gossip", include_str!("../plans/gossip.toml")),
    ("gossip-interval", include_str!("../plans/gossip-interval.toml")),
    ("crdts", include_str!("../plans/crdts.toml")),
    ("gossip-quick", include_str!("../plans/gossip-quick.toml")),
    ("gossip-worlds", include_str!("../plans/gossip-worlds.toml")),
    ("clock", include_str!("../plans/clock.toml")),
    ("clock-quick", include_str!("../plans/clock-quick.toml")),
];

/// The longest warm-up and the longest measurement.
const TIME_MAX: Duration = Duration::from_secs(3600);

/// An experiment, checked and expanded.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Names the folder of its runs: lower-case letters, digits and dashes. Required.
    pub name: String,
    /// Purpose of the plan, in one sentence.
    pub description: String,
    /// Number of measurements of each point; each one is a row.
    pub rounds: u32,
    /// Duration of the load before each measurement.
    pub warmup: Duration,
    /// Duration of each measurement.
    pub measure: Duration,
    /// Duration for which each capacity must hold once more, and at least that of a measurement. If it does not hold, the search steps down.
    /// By default, only capacities that were searched in shorter turns are confirmed.
    pub(crate) confirm: Option<Duration>,
    /// Length of a turn, such as `200ms`: the clusters of a round are alive together, and take the load in turns until each has had `measure`.
    /// By default, and with `off`, each has one undivided window.
    pub(crate) turns: Option<Duration>,
    /// Further rounds follow until the 95 % interval of every ratio is within this share of it, such as `5%`. It sets `turns` to `200ms` and
    /// `max_time` to `10m`, unless they are given.
    pub(crate) precision: Option<f64>,
    /// No further round begins unless it is expected to end within this time. By default there is no limit.
    pub(crate) max_time: Option<Duration>,
    /// Seed of the order of measurements and of the tapes.
    pub seed: u64,
    /// Whether each round has its own order; by default it has.
    pub shuffle: bool,
    /// The highest rate that any load may offer, in operations per second; `None` if there is no limit.
    pub max_rate_per_s: Option<f64>,
    /// The points to measure in each round.
    pub points: Vec<Point>,
    /// The plan as TOML, exactly as it runs.
    pub source: String,
    /// What the user should know about how it was read.
    pub notes: Vec<String>,
    /// The figures of each emulated disk that a cluster names, once a run has read or calibrated them.
    pub(crate) disks: BTreeMap<String, String>,
}

/// One planned measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// Number of the round, from 1.
    pub round: u32,
    /// Index into [`Plan::points`].
    pub point: usize,
}

impl Plan {
    /// The names of the plans inside the program, if it has their systems.
    pub fn names() -> impl Iterator<Item = &'static str> {
        EMBEDDED
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| cfg!(feature = "libraries") || *name != LIBRARIES)
    }

    /// The name and the text of a plan inside the program.
    pub(crate) fn embedded(typed: &str) -> Option<(&'static str, &'static str)> {
        qlab_input::name(typed, EMBEDDED, |(name, _)| *name)
    }

    /// Whether this names a plan inside the program, and no file.
    pub(crate) fn is_built_in(typed: &str) -> bool {
        Self::embedded(typed).is_some()
    }

    /// Reads a plan by name, or from a file.
    pub fn draft(name_or_path: &str) -> Result<Draft, PlanError> {
        if let Some((name, text)) = Self::embedded(name_or_path) {
            return Draft::parse(&format!("plans/{name}.toml"), text);
        }
        if is_path(name_or_path) {
            return Draft::parse(name_or_path, &read_file(name_or_path).map_err(PlanError)?);
        }
        let known = Vec::from_iter(Self::names()).join(", ");
        Err(PlanError(format!(
            "unknown plan {name_or_path:?}; choose one of {known}, or give the path of a .toml file"
        )))
    }

    /// The names of all switches that any point sets: the switch columns of `cells.csv`.
    pub fn switch_names(&self) -> Vec<String> {
        let names: BTreeSet<String> =
            self.points.iter().flat_map(|point| point.all_switches().into_keys()).collect();
        names.into_iter().collect()
    }

    /// Whether any point has objectives to keep.
    pub fn has_slo(&self) -> bool {
        self.points.iter().any(|point| !point.slo.is_empty())
    }

    /// The parameters that have several values in a cell.
    pub fn varied(&self) -> Vec<String> {
        let keys: BTreeSet<&String> =
            self.points.iter().flat_map(|point| point.place.varied.keys()).collect();
        keys.into_iter().cloned().chain(self.confirm.map(|_| CONFIRM.to_owned())).collect()
    }

    /// The position of each varied value of a place in its list. Cells of one name may have lists of their own: if none has all the
    /// values, the parameter has no position.
    pub(crate) fn positions(&self, place: &Place) -> BTreeMap<String, u32> {
        let position = |(key, own): (&String, &String)| {
            let mut lists = BTreeMap::<&str, Vec<&String>>::new();
            for point in self.points.iter().filter(|point| point.place.cell == place.cell) {
                let list = lists.entry(point.system.name()).or_default();
                list.extend(point.place.varied.get(key).filter(|value| !list.contains(value)));
            }
            let longest = lists.values().max_by_key(|list| list.len())?;
            let position = longest.iter().position(|value| *value == own)?;
            lists
                .values()
                .flatten()
                .all(|value| longest.contains(value))
                .then(|| (key.clone(), position as u32))
        };
        place.varied.iter().filter_map(position).collect()
    }

    /// The round trips between the emulated sites that are used, in milliseconds, by the name of their matrix.
    pub(crate) fn round_trips_ms(&self) -> BTreeMap<String, BTreeMap<String, f64>> {
        let mut matrices = BTreeMap::<_, BTreeMap<_, _>>::new();
        for point in &self.points {
            if let Some(placement) = point.placement.as_ref().filter(|it| it.is_emulated()) {
                matrices
                    .entry(point.sites.distances().to_owned())
                    .or_default()
                    .extend(placement.round_trips_ms());
            }
        }
        matrices
    }

    /// The meanings of the counters that the systems declare, by system and name.
    pub fn counters(&self) -> BTreeMap<String, BTreeMap<String, String>> {
        let mut by_system: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
        for point in &self.points {
            for counter in
                point.system.counters().iter().chain(point.machine.tries().then_some(&FAILED_TRIES))
            {
                let meanings = by_system.entry(point.system.name().to_owned()).or_default();
                meanings.insert(counter.name.to_owned(), counter.meaning.to_owned());
            }
        }
        by_system
    }

    /// The largest number of replicas that are started to serve clients.
    pub fn replicas_max(&self) -> u32 {
        self.services().map(Point::started_replicas).max().unwrap_or_default()
    }

    fn services(&self) -> impl Iterator<Item = &Point> {
        self.points.iter().filter(|point| point.is_service())
    }

    /// The replicas that any point places on one of `hosts` host machines.
    pub fn replicas_at(&self, place: usize, hosts: usize) -> BTreeSet<usize> {
        let at = |point: &Point| {
            let nodes = 0..point.started_replicas() as usize;
            nodes.filter(|node| point.host_place(*node, hosts) == place).collect::<Vec<_>>()
        };
        self.points.iter().flat_map(at).collect()
    }

    /// The names of all systems that are measured.
    pub fn system_names(&self) -> Vec<&'static str> {
        let names: BTreeSet<&str> = self.points.iter().map(|point| point.system.name()).collect();
        names.into_iter().collect()
    }

    /// All measurements in order, round by round. The plan's seed shuffles each round if the plan wants that.
    pub fn schedule(&self) -> Vec<Slot> {
        self.round_orders().take(self.rounds as usize).flatten().collect()
    }

    /// The measurements of each round, also beyond the planned ones.
    pub(crate) fn round_orders(&self) -> impl Iterator<Item = Vec<Slot>> {
        let mut chance = Pcg64::seed_from_u64(self.seed);
        (1..).map(move |round| self.round_order(round, &mut chance))
    }

    fn round_order(&self, round: u32, chance: &mut Pcg64) -> Vec<Slot> {
        let mut order: Vec<usize> = (0..self.points.len()).collect();
        if self.shuffle {
            shuffle(&mut order, chance);
        }
        order.retain(|point| self.points[*point].rounds_max.is_none_or(|most| round <= most));
        // A load in percent needs the throughput of another cell. A program of the user that does not work is to fail at once.
        let is_first = |point: &Point| round == 1 && point.system == System::PROGRAM;
        order
            .sort_by_key(|point| (self.points[*point].percent_of.is_some(), !is_first(&self.points[*point])));
        order.into_iter().map(|point| Slot { round, point }).collect()
    }
}

/// The Fisher-Yates shuffle, implemented here so that a seed gives the same order with every version of every library.
pub(crate) fn shuffle(order: &mut [usize], chance: &mut Pcg64) {
    for last in (1..order.len()).rev() {
        order.swap(last, chance.random_range(0..=last));
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn embedded(name: &str) -> Plan {
        Plan::draft(name).and_then(Draft::finish).unwrap_or_else(|error| panic!("{error}"))
    }

    /// A plan with one cell, whose keys begin in line 5.
    pub(crate) fn plan(cell: &str) -> Result<Plan, PlanError> {
        let text = format!("name = \"x\"\n\n[[cell]]\nname = \"a\"\n{cell}\n");
        Draft::parse("plans/x.toml", &text).and_then(Draft::finish)
    }

    pub(crate) fn error(cell: &str) -> String {
        plan(cell).expect_err(cell).to_string()
    }

    #[test]
    fn every_embedded_plan_is_valid_and_has_the_name_of_its_file() {
        EMBEDDED.iter().filter(|(name, _)| Plan::names().any(|it| it == *name)).for_each(|(name, text)| {
            let plan = embedded(name);
            assert_eq!((&plan.name[..], &plan.source[..]), (*name, *text));
        });
    }

    #[test]
    fn the_quick_plan_and_the_main_job_measure_for_less_than_a_minute() {
        for plan in ["quick", MAIN_JOB].map(embedded) {
            let seconds = (plan.warmup + plan.measure).as_secs_f64() * plan.schedule().len() as f64;
            assert!(seconds < 45.0, "{seconds} s and the processes' start");
        }
    }

    #[test]
    fn the_ablation_plan_changes_one_switch_in_each_cell() {
        let plan = embedded("ablation");
        for point in plan.points.iter().filter(|point| !point.cell.starts_with("reads")) {
            let (name, load) = point.cell.split_once('/').unwrap();
            // Two sizes are one choice of quorums.
            let switches = point.all_switches().len().min(1);
            assert_eq!(switches, usize::from(name != "default"), "{} in {}", point.system, point.cell);
            let default = format!("default/{load}");
            let is_default = |other: &&Point| other.cell == default && other.system == point.system;
            let default =
                plan.points.iter().find(is_default).expect("every system has a point in the cell default");
            assert_eq!((default.load, default.replicas), (point.load, point.replicas));
        }
    }

    #[test]
    fn each_round_measures_every_point_in_its_own_order() {
        let plan = embedded("floor");
        let slots = plan.schedule();
        assert_eq!(slots, plan.schedule(), "the order is a function of the plan");
        let rounds: Vec<Vec<usize>> = slots
            .chunk_by(|a, b| a.round == b.round)
            .map(|round| round.iter().map(|slot| slot.point).collect())
            .collect();
        assert_eq!(rounds.len(), 5);
        assert!(rounds.iter().all(|round| BTreeSet::from_iter(round).len() == plan.points.len()));
        assert!(BTreeSet::from_iter(&rounds).len() > 1);
    }

    #[test]
    fn the_error_for_an_unknown_plan_lists_the_known_plans() {
        let error = Plan::draft("flor").unwrap_err().to_string();
        assert_eq!(
            error,
            "unknown plan \"flor\"; choose one of comparison, quick, floor, single, layers, overview, \
             headline, workloads, headline-capacity, headline-faults, fault-grid, headline-machines, long-windows, processors, endurance, scaling, groups, connections, regions, \
             conflicts, lost-region, congestion, slowdown, batching, pipelining, ablation, ablation-capacity, \
             quorum, wan, locks, faults, quorum-faults, outages, partitions, membership, random-faults, byzantine, \
             bft, bft-regions, bft-small, \
             products, products-tuned, products-faults, products-control, gossip, gossip-interval, crdts, gossip-quick, gossip-worlds, clock, \
             clock-quick, or give the path of a .toml file"
        );
        assert!(Plan::draft("./none.toml").unwrap_err().to_string().starts_with("./none.toml: "));
    }
}
