//! Campaigns of simulated worlds: the file that each writes under `results/campaigns`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::format::{
    run_dir::{entries_of, read_json, write_new},
    utc,
};
use crate::{Code, Machine, RunError};

/// The folder of campaigns, relative to the folder of results.
pub(crate) const CAMPAIGNS: &str = "campaigns";
/// Version of the file format.
pub const FORMAT: u32 = 1;
/// Ends the `system` of a campaign that simulates the whole stack.
pub const STACK_SUFFIX: &str = "-stack";

/// The results of many simulated worlds of one system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Campaign {
    /// Version of the file format, `FORMAT`.
    pub format: u32,
    /// Name of the system.
    pub system: String,
    /// Start time in UTC, as in `20261122T120902Z`.
    pub began: String,
    /// The first seed.
    pub seed_from: u64,
    /// The seed after the last.
    pub seed_to: u64,
    /// The faults injected: `swarm`, `none` or a list.
    pub faults: String,
    /// Number of worlds that were run: all seeds, unless the campaign was interrupted.
    pub worlds: u64,
    /// Number of simulated events.
    pub events: u64,
    /// Number of messages delivered: between replicas, from clients and to clients.
    pub messages: u64,
    /// Number of client operations that were checked.
    pub operations: u64,
    /// Simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// Wall-clock time that the campaign took, in milliseconds.
    pub elapsed_ms: u64,
    /// Number of faults that took effect, by kind.
    pub faults_effective: BTreeMap<String, u64>,
    /// Number of notable events, by name.
    pub marks: BTreeMap<String, u64>,
    /// Worlds in which a law was violated.
    pub failures: Vec<Failure>,
    /// The code that was run.
    pub code: Code,
    /// The host machine.
    pub machine: Machine,
}

/// A world in which a law was violated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Seed of the world.
    pub seed: u64,
    /// The law's number and name.
    pub law: String,
    /// How it was violated.
    pub what: String,
}

impl Campaign {
    /// Simulated time, in hours.
    pub fn simulated_hours(&self) -> f64 {
        self.simulated_ms as f64 / 3_600_000.0
    }

    pub(crate) fn is_of_stack(&self) -> bool {
        self.system.ends_with(STACK_SUFFIX)
    }

    /// Writes the campaign to a new file under `results`, and returns its path. Campaigns that began in the same second get
    /// different files.
    pub fn write(&self, results: &Path) -> Result<PathBuf, RunError> {
        let stem = format!("{}-{}", self.began, self.code.commit());
        write_new(&results.join(CAMPAIGNS).join(&self.system), &stem, self)
    }

    /// Every campaign under `results`, oldest first for each system.
    pub fn read_all(results: &Path) -> Result<Vec<Self>, RunError> {
        let dir = results.join(CAMPAIGNS);
        if !dir.exists() {
            return Ok(Vec::new());
        }
        let systems = entries_of(&dir)?.into_iter();
        let files = systems.map(|system| entries_of(&system)).collect::<Result<Vec<_>, _>>()?;
        files.concat().iter().map(|path| read_json(path)).collect()
    }

    /// The contradictions in the campaign's data.
    pub fn problems(&self) -> Vec<String> {
        let checks = [
            (self.format == FORMAT, "format is not the version that this program reads"),
            (utc::is_compact(&self.began), "began is not a time like 20261122T120902Z"),
            (self.seed_from < self.seed_to, "seed_from is not below seed_to"),
            (self.worlds <= self.seed_to.saturating_sub(self.seed_from), "more simulations than seeds"),
            // In the whole stack, one datagram can carry many messages.
            (self.messages <= self.events || self.is_of_stack(), "more messages than events"),
            (
                self.failures.iter().all(|failure| (self.seed_from..self.seed_to).contains(&failure.seed)),
                "a failure has a seed outside seed_from to seed_to",
            ),
        ];
        checks.into_iter().filter(|(holds, _)| !holds).map(|(_, what)| what.to_owned()).collect()
    }
}

/// The newest campaign of each system.
pub(crate) fn newest(campaigns: &[Campaign]) -> Vec<&Campaign> {
    let systems: BTreeSet<&str> = campaigns.iter().map(|campaign| &*campaign.system).collect();
    let newest = |system| {
        let of_system = campaigns.iter().filter(|campaign| campaign.system == system);
        of_system.max_by_key(|campaign| &campaign.began)
    };
    systems.into_iter().filter_map(newest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::campaign::{coverage, overview};

    fn campaign(system: &str, began: &str) -> Campaign {
        Campaign {
            format: FORMAT,
            system: system.into(),
            began: began.into(),
            seed_from: 10,
            seed_to: 20,
            faults: "swarm".into(),
            worlds: 10,
            events: 1_000,
            messages: 400,
            operations: 50,
            simulated_ms: 7_200_000,
            elapsed_ms: 2_000,
            faults_effective: [("loss".to_owned(), 7)].into(),
            marks: [("elected".to_owned(), 3)].into(),
            failures: Vec::new(),
            code: Code { git_commit: "0123456789abcdef".into(), ..Code::default() },
            machine: Machine::default(),
        }
    }

    #[test]
    fn campaigns_are_read_back_and_the_newest_of_each_system_is_selected() {
        let results = tempfile::tempdir().unwrap();
        assert_eq!(Campaign::read_all(results.path()).unwrap(), []);
        let all = [
            campaign("paxos", "20260101T000000Z"),
            campaign("raft", "20260101T000000Z"),
            campaign("raft", "20260201T000000Z"),
            Campaign { worlds: 4, ..campaign("raft", "20260301T000000Z") },
        ];
        for campaign in &all {
            campaign.write(results.path()).unwrap();
        }
        let read = Campaign::read_all(results.path()).unwrap();
        assert_eq!(read, all);
        assert_eq!(newest(&read), [&all[0], &all[3]]);
        assert!(read.iter().all(|campaign| campaign.problems().is_empty()));
    }

    #[test]
    fn campaigns_that_began_in_the_same_second_are_written_to_different_files() {
        let results = tempfile::tempdir().unwrap();
        for _ in 0..3 {
            campaign("raft", "20260101T000000Z").write(results.path()).unwrap();
        }
        assert_eq!(Campaign::read_all(results.path()).unwrap().len(), 3);
    }

    #[test]
    fn a_campaign_does_not_remove_the_entry_that_has_its_name() {
        let results = tempfile::tempdir().unwrap();
        let write = || campaign("raft", "20260101T000000Z").write(results.path());
        let taken = write().unwrap();
        std::fs::remove_file(&taken).unwrap();
        // Like the file of another campaign that appears at this moment, the link does not "exist" and yet prevents creation.
        std::os::unix::fs::symlink("nowhere", &taken).unwrap();
        let written = write();
        assert!(taken.is_symlink());
        assert_ne!(written.unwrap(), taken);
    }

    #[test]
    fn only_the_whole_stack_can_have_more_messages_than_events() {
        let problems = |system| {
            Campaign { messages: 9, events: 8, ..campaign(system, "20261122T120902Z") }.problems().len()
        };
        assert_eq!([problems("raft"), problems("raft-stack")], [1, 0]);
    }

    #[test]
    fn contradictions_in_a_campaign_are_reported() {
        let mut contradictory = campaign("raft", "yesterday");
        contradictory.failures.push(Failure { seed: 99, law: "R1".into(), what: "two leaders".into() });
        contradictory.worlds = 11;
        assert_eq!(contradictory.problems().len(), 3, "{:?}", contradictory.problems());
    }

    #[test]
    fn the_overview_has_a_row_per_campaign_and_the_coverage_a_row_per_fault_and_event() {
        let campaign = campaign("raft", "20260101T000000Z");
        assert_eq!(overview(&[&campaign]).row(0), ["raft", "10", "2", "7", "50", "0", "01234567"]);
        assert_eq!(coverage(&campaign).rows.len(), 2);
    }
}
