//! The cases in which predictions are compared with measurements.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde::Deserialize;

use crate::cli::RunArgs;
use crate::model::{Handicap, Pinning};
use crate::plan::{Plan, PlanError, invalid};

/// Groups that are drawn, each with two systems.
const DRAWN_GROUPS: usize = 15;
const OUTSTANDING: u32 = 256;

/// One system under a closed loop.
pub(super) struct Case {
    /// The part of the list, which has a summary of its own.
    pub(super) set: &'static str,
    /// The systems with the same conditions are compared.
    pub(super) conditions: String,
    /// It has one point.
    pub(super) plan: Plan,
    pub(super) handicap: Handicap,
    /// Whether open loops are compared. The closed one then only gives the first rate to try.
    pub(super) is_open: bool,
}

#[derive(Deserialize)]
struct List {
    groups: Vec<Group>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Group {
    systems: Vec<String>,
    pinning: Option<Pinning>,
    replicas: Option<u32>,
    value_bytes: Option<u32>,
    connections: Option<u32>,
    outstanding: Option<u32>,
    is_open: bool,
    gather_us: Option<u32>,
    datagram_bytes: Option<u32>,
    link_mbit_per_s: Option<u64>,
    sync_delay_ms: Option<u64>,
    sites: Option<String>,
}

/// The cells that the flags describe; or else the fixed cases, and those that the seed draws.
pub(super) fn of(run: &RunArgs) -> Result<Vec<Case>, PlanError> {
    let given = run.plan()?;
    if given.points.iter().any(|point| point.disk.is_some()) {
        return Err(invalid("--validate".to_owned(), "it tests the model of the real disk: remove disk"));
    }
    if run.plan.is_some() || (RunArgs { system: Vec::new(), ..run.clone() }).has_cell_flags() {
        return Ok(split("given", &given, None, Handicap::default(), false));
    }
    let fixed = toml::from_str::<List>(include_str!("cases.toml")).expect("a test reads the list").groups;
    let mut rng = Pcg64::seed_from_u64(given.seed);
    let drawn = Vec::from_iter((0..DRAWN_GROUPS).map(|_| Group::draw(&fixed, &mut rng)));
    let mut cases = Vec::new();
    for (set, group) in fixed.iter().map(|it| ("fixed", it)).chain(drawn.iter().map(|it| ("drawn", it))) {
        let is_here = run.measurement.hosts.is_none();
        // Other host machines are tested with the cores that they have.
        if is_here || group.pinning.is_none() {
            let handicap = group.handicap(is_here);
            let mut plan = group.flags(run).plan()?;
            // A plan drops that from a closed loop, but the open ones are derived from it.
            plan.points
                .iter_mut()
                .for_each(|point| point.gather_us = group.gather_us.unwrap_or_default().into());
            plan.points.retain(|point| group.pinning != Some(Pinning::Apart) || point.replicas == 1);
            cases.extend(split(set, &plan, Some(group.words(handicap)), handicap, group.is_open));
        }
    }
    Ok(cases)
}

fn split(
    set: &'static str,
    plan: &Plan,
    conditions: Option<String>,
    handicap: Handicap,
    is_open: bool,
) -> Vec<Case> {
    let cases = plan.points.iter().map(|point| Case {
        set,
        conditions: conditions.clone().unwrap_or_else(|| point.cell.clone()),
        plan: Plan { points: vec![point.clone()], ..plan.clone() },
        handicap,
        is_open,
    });
    cases.collect()
}

impl Group {
    /// Its values and connections are those of no fixed group.
    fn draw(fixed: &[Self], rng: &mut Pcg64) -> Self {
        fn one<T: Copy>(rng: &mut Pcg64, values: &[T]) -> T {
            values[rng.random_range(0..values.len())]
        }
        let (mut systems, obstacle) = (fixed[0].systems.clone(), rng.random_range(0..8));
        let (connections, outstanding) =
            (one(rng, &[8, 32, 64, 256]), one(rng, &[4, 32, OUTSTANDING, OUTSTANDING, 1024]));
        Self {
            systems: (0..2).map(|_| systems.remove(rng.random_range(0..systems.len()))).collect(),
            pinning: one(rng, &[None, None, Some(Pinning::OneCore), Some(Pinning::LeaderAlone)]),
            replicas: one(rng, &[None, None, Some(4), Some(7)]),
            value_bytes: Some(one(rng, &[64, 500, 1000, 2000])),
            connections: Some(connections),
            outstanding: Some(outstanding),
            is_open: obstacle == 3,
            gather_us: one(rng, &[None, Some(500)]),
            datagram_bytes: one(rng, &[None, Some(1452)]),
            link_mbit_per_s: (obstacle == 0).then(|| one(rng, &[100, 300])),
            sync_delay_ms: (obstacle == 1).then(|| one(rng, &[2, 10])),
            sites: fixed.iter().find_map(|group| group.sites.clone()).filter(|_| obstacle == 2),
        }
    }

    fn flags(&self, run: &RunArgs) -> RunArgs {
        let (mut run, list) =
            (run.clone(), |value: Option<u32>| Vec::from_iter(value.map(|it| it.to_string())));
        if run.system.is_empty() {
            run.system.clone_from(&self.systems);
        }
        run.load = vec![format!("closed:{}", self.outstanding.unwrap_or(OUTSTANDING))];
        let cell = &mut run.cell;
        (cell.replicas, cell.value_bytes, cell.connections) =
            (list(self.replicas), list(self.value_bytes), list(self.connections));
        cell.datagram_bytes = list(self.datagram_bytes);
        // Over a narrow link, the first writes of more keys would still be on their way to some replicas in the window.
        let keys = if self.link_mbit_per_s.is_some() { "200" } else { "2000" };
        (cell.read_fraction, cell.keys, cell.sites) =
            (vec!["0.5".into()], Some(keys.into()), self.sites.clone());
        run
    }

    fn handicap(&self, is_here: bool) -> Handicap {
        Handicap {
            pinning: is_here.then(|| self.pinning.unwrap_or(Pinning::TwoCores)),
            link_bytes_per_s: self.link_mbit_per_s.map(|per_s| per_s * 125_000),
            sync_delay: Duration::from_millis(self.sync_delay_ms.unwrap_or_default()),
            leader_core: None,
        }
    }

    fn words(&self, handicap: Handicap) -> String {
        let cores = match handicap.pinning {
            None => "all cores",
            Some(Pinning::OneCore) => "1 core",
            Some(Pinning::TwoCores) => "2 cores",
            Some(Pinning::LeaderAlone) => "first replica alone",
            Some(Pinning::Apart) => "as lan",
        };
        let parts = [
            Some(cores.to_owned()),
            self.replicas.map(|count| format!("{count} replicas")),
            self.value_bytes.map(|bytes| format!("{bytes} B")),
            self.connections.map(|count| format!("{count} connections")),
            self.outstanding.filter(|count| *count != OUTSTANDING).map(|count| format!("closed:{count}")),
            self.is_open.then(|| "open loop".to_owned()),
            self.gather_us.map(|us| format!("gathers {us} µs")),
            self.datagram_bytes.map(|bytes| format!("datagrams of {bytes} B")),
            self.link_mbit_per_s.map(|per_s| format!("{per_s} Mbit/s")),
            self.sync_delay_ms.map(|ms| format!("syncs +{ms} ms")),
            self.sites.as_ref().map(|_| "3 regions".to_owned()),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_gives_forty_fixed_cases_and_thirty_others() {
        for seed in 0..10 {
            let mut run = RunArgs::quick();
            run.measurement.seed = Some(seed.to_string());
            let (fixed, drawn): (Vec<_>, Vec<_>) =
                of(&run).unwrap().into_iter().partition(|case| case.set == "fixed");
            assert_eq!((fixed.len(), drawn.len()), (40, 30));
            assert!(drawn.iter().all(|new| fixed.iter().all(|old| old.conditions != new.conditions)));
        }
    }
}
