//! Parameters that no row would use. They are refused, because the run would not be the one that was asked for.
//!
//! A parameter may apply to only some rows: those of its cell, or for a flag those of the whole plan. A cell that has no use for a flag does
//! without it. So does a cell whose own parameter a flag has made useless. The stored plan then repeats the run.

use qlab_machines::MachineKind;

use super::{Draft, DraftCell, PlanError, invalid};
use crate::plan::keys::{TOLERATE, TURN_LENGTH_KEY};
use crate::plan::{EmulatedDisk, Point, Sites, Subject};

/// What a study with simulated nodes does without.
const OF_PROCESSES: [&str; 9] = [
    "replicas",
    TOLERATE,
    "durability",
    EmulatedDisk::KEY,
    "load",
    "value_bytes",
    "gossip.round_interval_ms",
    "gossip.probe_interval_ms",
    "gossip.probe_timeout_ms",
];

impl Draft {
    /// Refuses or removes the parameters that cells do not use. `points` has those of each cell. Returns whether any was removed.
    pub(super) fn remove_unused(&mut self, points: &[&[Point]]) -> Result<bool, PlanError> {
        let has_turns = self.header.contains_key("turns") || self.header.contains_key("precision");
        let why_unused = |points: &[Point], key: &str| match key {
            TURN_LENGTH_KEY => (!has_turns).then(|| "a plan without turns".to_owned()),
            _ => points
                .iter()
                .map(|point| point.why_unused(key))
                .collect::<Option<Vec<_>>>()?
                .into_iter()
                .next(),
        };
        let mut unused = Vec::new();
        for (place, (cell, own)) in self.cells.iter().zip(points).enumerate() {
            for (key, given) in &cell.parameters {
                let Some(what) = why_unused(own, key) else { continue };
                let is_excused = match given.is_flag() {
                    true => points.iter().any(|points| why_unused(points, key).is_none()),
                    false => cell.has_flags(),
                };
                if !is_excused {
                    return Err(invalid(
                        given.place.clone(),
                        &format!("{key} has no meaning for {what}: remove it"),
                    ));
                }
                unused.push((place, key.clone(), what));
            }
        }
        for (place, key, what) in &unused {
            self.cells[*place].parameters.remove(key);
            self.note(format!(
                "the cell {} does without {key}, which has no meaning for {what}",
                self.cells[*place].name
            ));
            self.source = None;
        }
        Ok(!unused.is_empty())
    }
}

impl DraftCell {
    fn has_flags(&self) -> bool {
        self.parameters.values().any(super::Setting::is_flag)
    }
}

impl Point {
    /// What makes a parameter useless for this point, as a noun; `None` if the point uses it.
    fn why_unused(&self, key: &str) -> Option<String> {
        let system = self.system;
        let what = match key {
            _ if self.subject.is_simulated() && OF_PROCESSES.contains(&key) => "simulated nodes",
            "gossip.simulated_periods" if matches!(&self.subject, Subject::Gossip(it) if it.simulated_periods > 0 && it.simulated_nodes == 0) => {
                "nodes that are not simulated"
            }
            _ if let Some((owner, _)) = key.split_once('.') => {
                return (owner != system.name()).then(|| system.to_string());
            }
            "keys" | "key_distribution" if self.requests().is_some() => "a workload without keys",
            Sites::LEADER if self.rotates_leader() => "leaders that rotate",
            "value_bytes" if self.machine.kind == MachineKind::Locks => "locks",
            EmulatedDisk::KEY if !self.has_journal() => "the durability memory",
            "gather_us" if self.objective.is_none() && self.load.is_closed() => "a closed loop",
            "spin_us" if system.outsider().is_some() => system.name(),
            "pack" if system.outsider().is_some_and(|outsider| !outsider.packs) => system.name(),
            _ if !self.has(key) => system.name(),
            _ => return None,
        };
        Some(what.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};
    use crate::plan::{Draft, Plan, Scalar};

    #[test]
    fn a_parameter_that_no_row_of_its_cell_uses_is_refused() {
        for (cell, parameter, what) in [
            ("system = 'gossip'\nworkload = 'g-counter'", "keys = 500", "a workload without keys"),
            (
                "system = 'gossip'\nworkload = 'g-set'",
                "key_distribution = 'uniform'",
                "a workload without keys",
            ),
            ("system = 'maelstrom-floor'\nworkload = 'echo'", "keys = 5", "a workload without keys"),
            ("machine = 'locks'", "value_bytes = 1000", "locks"),
            ("load = ['closed:1', 'saturate']", "gather_us = 100", "a closed loop"),
            ("system = 'etcd'", "spin_us = 10", "etcd"),
            ("system = 'zookeeper'", "pack = 8", "zookeeper"),
            (
                "system = 'jolteon'\nsites = 'virginia+ireland'",
                "leader_site = 'ireland'",
                "leaders that rotate",
            ),
            ("system = 'raft'", "turn_length = '1s'", "a plan without turns"),
            ("system = 'gossip'\ngossip.simulated_nodes = 10", "replicas = 5", "simulated nodes"),
            ("system = 'gossip'", "gossip.simulated_periods = 5", "nodes that are not simulated"),
        ] {
            plan(cell).unwrap();
            let (key, error) = (parameter.split(' ').next().unwrap(), error(&format!("{cell}\n{parameter}")));
            assert!(error.contains(&format!("{key} has no meaning for {what}: remove it")), "{error}");
        }
        for cell in [
            "system = 'gossip'\nworkload = ['a', 'g-counter']\nkeys = 5",
            "system = ['etcd', 'zookeeper']\npack = 8",
        ] {
            plan(cell).unwrap();
        }
    }

    #[test]
    fn a_flag_must_apply_to_one_cell_and_the_stored_plan_repeats_the_run() {
        let text = "name = 'x'\n[[cell]]\nname = 'a'\nsystem = 'gossip'\nworkload = 'g-set'\nload = 'open:10'\ngather_us = 50\n\
                    [[cell]]\nname = 'b'\n";
        let with = |key, value: &str, cells: &[&str]| -> Result<Plan, String> {
            let mut draft = Draft::parse("x", text).unwrap();
            draft.keep_cells(&Vec::from_iter(cells.iter().map(|name| (*name).to_owned()))).unwrap();
            draft.set(key, vec![Scalar::Text(value.to_owned())]);
            draft.finish().map_err(|error| error.to_string())
        };
        assert!(with("keys", "5", &["a"]).unwrap_err().starts_with("--keys: keys has no meaning"));
        for (key, value, note) in [
            ("keys", "5", "the cell a does without keys"),
            ("load", "closed:1", "the cell a does without gather_us"),
        ] {
            let plan = with(key, value, &["a", "b"]).unwrap();
            assert!(plan.notes.concat().contains(note), "{:?}", plan.notes);
            assert_eq!(Draft::parse("x", &plan.source).and_then(Draft::finish).unwrap().points, plan.points);
        }
    }
}
