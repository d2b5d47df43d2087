//! The conditions that a seed draws: cluster, workload, machines and experiment.

use std::time::Duration;

use qlab_gossip::GossipStore;
use qlab_kernel::Protocol;
use qlab_loadgen::keys::{KeyDistribution, YCSB_SKEW};
use qlab_report::format::numbers::bytes;
use qlab_system::Options;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

use super::experiment::Experiment;
use super::machine::{LARGE_BYTES, Machine, pick};
use super::numbers::{percent, seconds};
use crate::plan::{Draft, Placement, Plan, Point, ROUND_TRIP_MIN, System};
use crate::registry::{Registry, is_builtin};

/// The sites of distant clusters. Their longest round trips are about 25, 75 and 140 ms.
const NEAR: &str = "ireland+london+frankfurt";
const FAR: &str = "virginia+oregon+iowa";
const FARTHEST: &str = "virginia+ireland+california";
/// Most bytes of all values together. Each run writes and reads all keys once.
const STATE_BYTES_MAX: u32 = 2 << 20;
/// Most connections of all groups to all replicas together. Their handshakes take a millisecond of real time
/// each.
const HANDSHAKES_MAX: u32 = 2048;
/// The largest values of a seed whose clients pack their operations into few requests.
const PACKED_BYTES_MAX: u32 = 128;
/// The smallest values that a seed may mix with tiny ones.
const MIXED_BYTES_MIN: u32 = 512;
/// The deletions among the writes of a seed that has any.
const DELETED_SHARE: f64 = 0.2;

#[derive(Clone, Debug)]
pub(super) struct Conditions {
    pub(super) seed: u64,
    /// The cell, with a load of one request and without faults.
    pub(super) point: Point,
    /// Its keys as lines of a plan.
    cell: String,
    pub(super) machine: Machine,
    pub(super) experiment: Experiment,
    /// Draws further experiments.
    chance: Pcg64,
}

impl Conditions {
    pub(super) fn draw(system: System, seed: u64) -> anyhow::Result<Self> {
        Self::draw_sizes(system, seed, true)
    }

    /// Unless `may_mix`, all values have the largest size that the seed draws.
    pub(super) fn draw_sizes(system: System, seed: u64, may_mix: bool) -> anyhow::Result<Self> {
        let mut chance = Pcg64::seed_from_u64(seed);
        let mut cell = draw_cell(system, may_mix, &mut chance, &mut Pcg64::seed_from_u64(!seed));
        let point_of = |cell: &str| anyhow::Ok(plan(seed, cell, "", "load = 'closed:1'")?.points.remove(0));
        let point = point_of(&cell)?;
        let machine = Machine::draw(&point, stretch(&point), &mut chance);
        let experiment =
            Experiment::draw(&point, stretch(&point), &mut chance).map_err(anyhow::Error::msg)?;
        // NewReno cannot carry the full load after random loss. BBR can, so the rest of the stack gets that test too.
        if matches!(&experiment, Experiment::Faults(faults) if faults.has_loss()) && chance.random() {
            cell += "congestion = 'bbr'\n";
        }
        Ok(Self { seed, point: point_of(&cell)?, cell, machine, experiment, chance })
    }

    pub(super) fn draw_another_experiment(&mut self) -> anyhow::Result<()> {
        let drawn = Experiment::draw(&self.point, stretch(&self.point), &mut self.chance);
        self.experiment = drawn.map_err(anyhow::Error::msg)?;
        Ok(())
    }

    /// The plan of one run. `load` has further lines of its cell.
    pub(super) fn plan(&self, measure: Duration, load: &str) -> anyhow::Result<Plan> {
        plan(self.seed, &self.cell, &format!("measure = '{}ms'", measure.as_millis()), load)
    }

    /// Zero without sites.
    pub(super) fn round_trip(&self) -> Duration {
        self.point.placement.as_ref().map(Placement::longest_round_trip).unwrap_or_default()
    }

    /// A time for near replicas, stretched as the timeouts of distant ones are.
    pub(super) fn stretched(&self, time: Duration) -> Duration {
        Duration::from_millis(time.mul_f64(stretch(&self.point)).as_millis() as u64)
    }

    /// Sessions of all groups.
    pub(super) fn sessions(&self) -> u64 {
        u64::from(self.point.connections) * u64::from(self.point.groups)
    }

    /// The cluster, the machines and the workload in words.
    pub(super) fn lines(&self) -> Vec<String> {
        let point = &self.point;
        let sites = point.placement.as_ref().map(|placement| {
            format!(
                ", sites {} (round trips up to {})",
                placement.replicas[..3.min(placement.replicas.len())].join("+"),
                seconds(self.round_trip())
            )
        });
        let operations = match (point.object_kind(), point.mix.delete_fraction()) {
            (Some(_), _) => ", one counter".to_owned(),
            (None, 0.0) => String::new(),
            (None, share) => format!(", {} deletions", percent(share)),
        };
        vec![
            format!(
                "cluster: replicas {}, groups {}, connections {} ({}){}",
                point.replicas,
                point.groups,
                point.connections,
                point.congestion.name(),
                sites.unwrap_or_default()
            ),
            self.machine.line(),
            format!(
                "workload: values of {}, {} reads{operations}, keys {} ({}), pack {}",
                Vec::from_iter(point.values.parts().iter().map(|it| bytes((*it.bytes.end()).into())))
                    .join(" and "),
                percent(point.mix.read_fraction()),
                point.keys,
                point.key_distribution,
                point.pack
            ),
        ]
    }
}

/// How much longer the timeouts of a point are than those of near replicas.
fn stretch(point: &Point) -> f64 {
    let round_trip = point.placement.as_ref().map(Placement::longest_round_trip).unwrap_or_default();
    round_trip.max(ROUND_TRIP_MIN).div_duration_f64(ROUND_TRIP_MIN)
}

/// Every system gets the same workload from a seed, as far as it can take it. Large clusters, large
/// values and many connections are rare, because they take long to simulate.
///
/// `own_chance` draws the operations that only some systems have.
fn draw_cell(system: System, may_mix: bool, chance: &mut Pcg64, own_chance: &mut Pcg64) -> String {
    let value_bytes: u32 =
        16 << pick(&[0, 0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 4, 5, 5, 6, 6, 7, 8, 9, 10, 11, 12, 13], chance);
    let is_larger = chance.random_ratio(1, if value_bytes < LARGE_BYTES { 3 } else { 10 });
    let size = if is_larger { pick(&[4, 4, 4, 5, 5, 5, 5, 5, 6, 7, 7, 8, 9], chance) } else { 3 };
    let replicas = nearest_size(system, size);
    let bytes_max = Registry::installed().value_bytes_max(system.name(), &Options::new(), replicas as usize);
    let value_bytes = bytes_max.map_or(value_bytes, |bytes_max| value_bytes.min(bytes_max as u32));
    let has_many = chance.random_ratio(1, 24);
    let connections = pick(if has_many { &[32, 32, 64, 64, 128, 512] } else { &[1, 1, 2, 4, 8, 16] }, chance);
    let connections = connections.min(HANDSHAKES_MAX / replicas);
    let groups = if chance.random_ratio(1, 8) { pick(&[2, 2, 4], chance) } else { 1 };
    let groups = groups.min(HANDSHAKES_MAX / replicas / connections);
    let read_fraction = pick(&[0.0, 0.0, 0.5, 0.5, 0.9], chance);
    let skewed = KeyDistribution::Zipf { skew: YCSB_SKEW };
    // Of at least 16 keys, this share makes a single one hot.
    let one_hot = KeyDistribution::Hotspot { keys: 0.001, operations: pick(&[0.5, 0.9], chance) };
    let distributions = [KeyDistribution::Uniform, skewed, one_hot, KeyDistribution::Fresh];
    let distribution = pick(&distributions, chance);
    // Many small operations on ever new keys make the longest logs and the most repairs.
    let is_packed = chance.random_ratio(1, 4) && value_bytes <= PACKED_BYTES_MAX;
    let distribution = if is_packed || system.writes_once() { KeyDistribution::Fresh } else { distribution };
    let keys = pick(&[16, 100, 500], chance).min(STATE_BYTES_MAX / value_bytes);
    let mut cell = format!(
        "system = '{system}'\nreplicas = {replicas}\nconnections = {connections}\n\
         read_fraction = {read_fraction:?}\n"
    );
    if system.name() == GossipStore::NAME && own_chance.random_ratio(1, 8) {
        cell += "workload = 'g-counter'\n";
    } else {
        cell += &format!("groups = {groups}\nkeys = {keys}\nkey_distribution = '{distribution}'\n");
        let can_delete = is_builtin(system.name()) && distribution != KeyDistribution::Fresh;
        if can_delete && own_chance.random_ratio(1, 6) {
            cell += &format!("delete_fraction = {:.2}\n", DELETED_SHARE * (1.0 - read_fraction));
        }
        // The laws count the mean size, from which a short run could stray far if large values were rare.
        let is_mixed = may_mix && value_bytes >= MIXED_BYTES_MIN && own_chance.random_ratio(1, 4);
        let small = if is_mixed { "16:50%+" } else { "" };
        cell += &format!("value_bytes = '{small}{value_bytes}'\n");
    }
    if is_packed {
        cell += "pack = 64\n";
    }
    let sites = chance.random_ratio(1, 5).then(|| pick(&[NEAR, NEAR, NEAR, FAR, FAR, FARTHEST], chance));
    // A single server is at the site of its clients.
    if let Some(sites) = sites.filter(|_| replicas > 1) {
        cell += &format!("sites = '{sites}'\n");
    }
    cell
}

/// The largest cluster up to this size that the system can have, or else its usual one.
fn nearest_size(system: System, size: u32) -> u32 {
    let usual = system.about().replicas;
    let is_valid = |replicas: &u32| {
        system.entry().is_some_and(|entry| (entry.configure)(&Options::new(), *replicas as usize).is_ok())
    };
    if system == system.floor() { usual } else { (usual..=size).rev().find(is_valid).unwrap_or(usual) }
}

fn plan(seed: u64, cell: &str, header: &str, load: &str) -> anyhow::Result<Plan> {
    let text = format!("name = 'stack'\nwarmup = '0s'\n{header}\n[[cell]]\nname = 'drawn'\n{cell}{load}");
    Ok(Plan { seed, ..Draft::parse(&format!("the conditions of seed {seed}"), &text)?.finish()? })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use qlab_system::Keys;

    use super::*;

    #[test]
    fn every_store_can_take_the_conditions_of_its_seeds() {
        for entry in Registry::installed().entries().filter(|entry| entry.about.keys != Keys::Nothing) {
            for seed in 0..60 {
                let conditions = Conditions::draw(entry.about.name.parse().unwrap(), seed).unwrap();
                conditions.machine.blueprint().unwrap();
            }
        }
    }

    #[test]
    fn seeds_reach_both_ends_of_each_range() {
        let all = Vec::from_iter((0..500).map(|seed| Conditions::draw(System::DEFAULT, seed).unwrap()));
        let ends = |of: fn(&Conditions) -> u32| {
            let values = BTreeSet::from_iter(all.iter().map(of));
            [values.first(), values.last()].map(|end| *end.unwrap())
        };
        assert_eq!(ends(|it| it.point.replicas), [3, 9]);
        assert_eq!(ends(|it| it.point.groups.into()), [1, 4]);
        assert_eq!(ends(|it| it.point.values.largest()), [16, 128 << 10]);
        assert_eq!(ends(|it| it.point.connections), [1, 512]);
        assert_eq!(ends(|it| (it.machine.link_bytes_per_s() * 8e-6).round() as u32), [100, 10_000]);
        assert_eq!(ends(|it| it.round_trip().as_millis() as u32), [0, 138]);
    }
}
