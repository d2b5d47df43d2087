//! Loads that delete keys.

use qlab_loadgen::keys::KeyDistribution;
use qlab_machines::MachineKind;

use super::Point;
use crate::registry;

impl Point {
    /// Adds the deletions to the mix, if the system and the rest of the load allow them.
    pub(super) fn complete_deletions(&mut self) -> Result<(), String> {
        let (system, share) = (self.system, self.delete_fraction);
        if share == 0.0 {
            return Ok(());
        }
        let reason = if !registry::is_builtin(system.name()) {
            format!("only built-in stores get deletions, not {system}")
        } else if system.writes_once() {
            format!("{system} writes each key once and cannot delete it")
        } else if self.machine.kind == MachineKind::Locks {
            "locks are not deleted".to_owned()
        } else if !self.is_service() || self.object_kind().is_some() {
            format!("this load of {system} has no deletions")
        } else if self.key_distribution == KeyDistribution::Fresh || self.mix.insert_fraction() > 0.0 {
            "the load writes new keys, which have no value to delete".to_owned()
        } else if let Some(mix) = self.mix.with_deletions(share) {
            self.mix = mix;
            return Ok(());
        } else {
            let writes = 1.0 - self.mix.read_fraction() - self.mix.modify_fraction();
            return Err(format!(
                "delete_fraction is {share}, but deletions replace writes: set it to at most {writes:.2}"
            ));
        };
        let is_of_file = self.preset.as_ref().is_some_and(|preset| preset.delete_fraction == share);
        let key = if is_of_file { "the workload's deleteproportion" } else { "delete_fraction" };
        Err(format!("{key} is {share}, but {reason}: set it to 0"))
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn deletions_are_refused_with_the_reason() {
        for (cell, reason) in [
            ("system = 'etcd'", "only built-in stores get deletions, not etcd"),
            ("system = 'paxos'", "paxos writes each key once"),
            ("machine = 'locks'", "locks are not deleted"),
            ("key_distribution = 'fresh'", "no value to delete"),
            ("workload = 'd'", "no value to delete"),
            ("read_fraction = 0.95", "set it to at most 0.05"),
        ] {
            let error = error(&format!("delete_fraction = 0.1\n{cell}"));
            assert!(error.contains(reason), "{cell}: {error}");
        }
    }

    #[test]
    fn deletions_join_a_workload_and_mark_its_row() {
        let points = plan("workload = 'a'\ndelete_fraction = [0, 0.5]").unwrap().points;
        let shares =
            points.iter().map(|it| (it.mix.read_fraction(), it.all_switches().remove("delete_fraction")));
        assert_eq!(Vec::from_iter(shares), [(0.5, None), (0.5, Some("0.5".to_owned()))]);
    }

    #[test]
    fn the_deletions_of_a_property_file_reach_the_load_or_are_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "readproportion=0.7\nupdateproportion=0.2\ndeleteproportion=0.1").unwrap();
        let workload = format!("workload = '{}'\n", file.path().display());
        let point = plan(&workload).unwrap().points.remove(0);
        assert!(
            (point.mix.read_fraction() - 0.7).abs() < 1e-9 && point.mix.delete_fraction() == 0.1,
            "{:?}",
            point.mix
        );
        assert!(
            error(&format!("{workload}system = 'etcd'"))
                .contains("deleteproportion is 0.1, but only built-in")
        );
    }
}
