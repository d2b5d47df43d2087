//! Loads with compare-and-sets. Each is a read-modify-write: it reads its key, and then replaces what it has read.

use qlab_loadgen::keys::KeyDistribution;
use qlab_machines::MachineKind;

use super::Point;

impl Point {
    /// Gives the mix its share of them, if the system and the rest of the load allow that.
    pub(super) fn complete_swaps(&mut self) -> Result<(), String> {
        let Some(share) = self.cas_fraction else { return Ok(()) };
        let system = self.system;
        let reason = if share == 0.0 {
            None
        } else if !system.swaps() || system.writes_once() {
            Some(format!("{system} has no compare-and-set: leave it out"))
        } else if self.machine.kind == MachineKind::Locks || !self.is_service() || self.requests().is_some() {
            Some(format!("this load of {system} has no compare-and-set: set it to 0"))
        } else if self.key_distribution == KeyDistribution::Fresh {
            Some("the load writes new keys, which have no value to compare: set it to 0".to_owned())
        } else {
            None
        };
        if let Some(reason) = reason {
            return Err(format!("cas_fraction is {share}, but {reason}"));
        }
        let writes = 1.0 - self.mix.read_fraction() - self.mix.insert_fraction();
        self.mix = self.mix.with_modifications(share).ok_or_else(|| {
            format!(
                "cas_fraction is {share}, but compare-and-sets replace writes: set it to at most {writes:.2}"
            )
        })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn compare_and_sets_are_refused_with_the_name_of_the_system_or_the_reason() {
        for (cell, reason) in [
            ("system = ['raft', 'abd']", "abd has no compare-and-set"),
            ("system = 'dynamo'", "dynamo has no compare-and-set"),
            ("system = 'gossip'", "gossip has no compare-and-set"),
            ("system = 'paxos'", "paxos has no compare-and-set"),
            ("machine = 'locks'", "this load of raft has no compare-and-set"),
            ("key_distribution = 'fresh'", "no value to compare"),
            ("read_fraction = 0.95", "set it to at most 0.05"),
            ("read_fraction = 0.5\ndelete_fraction = 0.45", "set it to at most 0.40"),
        ] {
            let error = error(&format!("cas_fraction = 0.1\n{cell}"));
            assert!(error.contains(reason), "{cell}: {error}");
        }
    }

    #[test]
    fn compare_and_sets_replace_writes_and_those_of_a_workload() {
        for (cell, shares) in [
            ("system = 'caspaxos'\nread_fraction = 0.9\ncas_fraction = '2%'", (0.9, 0.02)),
            ("system = 'etcd'\nworkload = 'a'\ncas_fraction = 0.5", (0.5, 0.5)),
            ("workload = 'f'\ncas_fraction = 0.1", (0.5, 0.1)),
            ("system = 'abd'\ncas_fraction = 0", (0.0, 0.0)),
        ] {
            let mix = plan(cell).unwrap().points[0].mix;
            assert_eq!((mix.read_fraction(), mix.modify_fraction()), shares, "{cell}");
        }
    }
}
