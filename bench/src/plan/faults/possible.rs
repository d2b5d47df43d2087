//! The faults that a point can take. All others are refused before the run, with the reason.
//!
//! A Byzantine replica is a process with its own keys and journal, which is correct until it is ordered to deviate. Its messages still act
//! after the fault, so it counts as faulty until the end. The comparison of hashes leaves this replica out. The cell can have further
//! faults only if they are Byzantine, and strike at most f of its 3f + 1 replicas. Each fault that names a role counts as one more replica.
//! Byzantine faults that overlap must name different replicas by number: `silent:1@2s,forging:4@2s`.

use std::collections::BTreeSet;

use qlab_loadgen::arrivals::RATE_PER_S_MAX;
use qlab_report::Durability;
use qlab_system::Leader;

use super::{Change, End, Fault, Kind, Victim};
use crate::plan::Point;
use crate::plan::keys::REPLICAS_MAX;

impl Point {
    /// Number of the replicas' processes: the cluster at the start, and the spares that join it.
    pub fn processes(&self) -> u32 {
        self.replicas + self.faults.spares()
    }

    /// Checks that the faults are possible, each by itself and all together.
    pub(in crate::plan) fn check_faults(&self) -> Result<(), String> {
        let faults = self.faults.faults();
        let alone = faults.iter().find_map(|fault| self.refusal_of(fault.kind, self.voters_before(fault)));
        let refusal = alone
            .or_else(|| self.refusal_of_changes())
            .or_else(|| self.refusal_of_mixture().map(str::to_owned))
            .or_else(|| self.refusal_of_byzantine());
        refusal.map_or(Ok(()), |reason| Err(format!("faults: {reason}")))
    }

    fn refusal_of_mixture(&self) -> Option<&'static str> {
        let faults = self.faults.faults();
        let has_other_kills = faults.iter().any(|fault| fault.kind.kills() && fault.kind != Kind::PowerLoss);
        if self.faults.has_byzantine() && !faults.iter().all(|fault| fault.kind.is_byzantine()) {
            Some(
                "a Byzantine fault cannot be combined with other faults, except Byzantine ones: its replica counts as faulty until the end",
            )
        } else if self.faults.losses().next().is_some() && self.faults.changes().next().is_some() {
            Some("lose-site cannot be combined with a change of the voters: name its replicas, as in kill:2")
        } else if self.faults.has(Kind::PowerLoss)
            && has_other_kills
            && self.durability == Durability::Buffered
        {
            Some(
                "with power-loss and durability buffered, every kill would lose all writes: give power-loss a cell of its own",
            )
        } else {
            None
        }
    }

    /// At most f replicas may ever be Byzantine, each with one behaviour at a time. A role can be any replica.
    fn refusal_of_byzantine(&self) -> Option<String> {
        let faults = Vec::from_iter(self.faults.faults().iter().filter(|fault| fault.kind.is_byzantine()));
        let number = |fault: &Fault| match fault.kind {
            Kind::Byzantine(Victim::Replica(number), _) => Some(number),
            _ => None,
        };
        let numbers = BTreeSet::from_iter(faults.iter().copied().filter_map(number));
        let faulty = numbers.len() + faults.iter().filter(|fault| fault.kind.has_roles()).count();
        let (replicas, needed) = (self.replicas as usize, 3 * faulty + 1);
        // The system itself refuses a size that tolerates no fault.
        if faulty > 1 && replicas < needed {
            return Some(format!(
                "up to {faulty} replicas become Byzantine, but {replicas} replicas tolerate {}: strike fewer, or choose {needed} replicas",
                (replicas - 1) / 3
            ));
        }
        faults.iter().enumerate().find_map(|(place, later)| {
            let may_share_victim = |earlier| number(earlier).zip(number(later)).is_none_or(|(a, b)| a == b);
            let earlier = faults[..place].iter().find(|it| later.start < it.end() && may_share_victim(it))?;
            Some(format!(
                "{later} may strike the replica of {earlier}, which has one behaviour at a time: name two replicas by number, or let it begin later"
            ))
        })
    }

    /// Number of the voters when a fault begins.
    fn voters_before(&self, fault: &Fault) -> u32 {
        let earlier = self.faults.changes().filter(|(other, _)| other.start < fault.start);
        earlier.fold(self.replicas, |voters, (_, change)| {
            (voters + u32::from(change == Change::Grow)).saturating_sub(u32::from(change == Change::Shrink))
        })
    }

    /// Why the point cannot take a fault while it has this many voters; `None` if it can.
    pub(super) fn refusal_of(&self, kind: Kind, voters: u32) -> Option<String> {
        if let Kind::Overload(factor) = kind {
            if self.load.rate_per_s().is_some_and(|per_s| per_s * factor.get() > RATE_PER_S_MAX) {
                return Some(format!(
                    "{kind} exceeds {RATE_PER_S_MAX} operations per second: lower the factor"
                ));
            }
            let is_closed = self.load.rate_per_s().is_none() && self.percent_of.is_none();
            return is_closed.then(|| "an overload needs an open loop, whose rate grows".to_owned());
        }
        self.outside_refusal_of(kind)
            .or_else(|| self.system_refusal_of(kind).map(str::to_owned))
            .or_else(|| self.victim_refusal_of(kind, voters))
            .or_else(|| self.site_refusal_of(kind))
    }

    fn site_refusal_of(&self, kind: Kind) -> Option<String> {
        let Kind::LoseSite(site) = kind else { return None };
        let reason = match &self.placement {
            Some(placement) => placement.check_loss(site).err()?,
            None => "the cell has no sites: set some, such as virginia+ireland+tokyo".to_owned(),
        };
        Some(format!("{kind}: {reason}"))
    }

    fn system_refusal_of(&self, kind: Kind) -> Option<&'static str> {
        let (system, about) = (self.system, self.system.about());
        Some(match kind {
            Kind::Byzantine(..) if !about.tolerates_byzantine => {
                "Byzantine faults need a system that tolerates them, such as pbft"
            }
            Kind::Byzantine(_, behaviour)
                if self.configured().is_ok_and(|own| !own.behaviours.contains(&behaviour)) =>
            {
                "this system does not have this Byzantine behaviour: add it to its function misbehave"
            }
            Kind::Transfer if about.leader != Leader::Transferable => {
                "transfer-leader works with raft, multi-paxos and the libraries, but this system cannot transfer leadership"
            }
            Kind::Change(_) if !system.entry().is_some_and(|entry| entry.changes_members) => {
                "the members of this system are fixed: choose raft, whose voters can change"
            }
            _ if kind.kills() && self.durability == Durability::Memory && self.has("durability") => {
                "a replica with durability memory cannot be killed, because its state would be lost"
            }
            Kind::SlowDisk(..) if self.durability == Durability::Memory => {
                "a replica with durability memory has no disk to slow down"
            }
            _ => return None,
        })
    }

    fn victim_refusal_of(&self, kind: Kind, voters: u32) -> Option<String> {
        let (system, processes) = (self.system, self.processes());
        let is_missing =
            |victim: &Victim| matches!(victim, Victim::Replica(number) if u32::from(*number) >= processes);
        let needed = match kind {
            Kind::Cut(End::Others, End::Others) | Kind::CutOneWay(End::Others, End::Others) => 4,
            Kind::Cut(from, to) | Kind::CutOneWay(from, to) if [from, to].contains(&End::Others) => 3,
            Kind::Change(_) => 0,
            _ if kind.has_roles() || kind.is_cut() || matches!(kind, Kind::Partition(_)) => 2,
            _ => 1,
        };
        if let Some(number) = kind.victims().find(is_missing) {
            Some(format!(
                "{kind}: there is no replica {number}: those of {system} are numbered from 0 to {}",
                processes - 1
            ))
        } else if voters < needed && system == system.floor() {
            Some(format!(
                "{kind} has no meaning for {system}, which has no other replica: choose kill:0, pause:0, power-loss, loss or delay"
            ))
        } else if voters < needed {
            Some(format!("{kind} needs at least {needed} replicas"))
        } else if !system.has_leader() && kind.victims().any(|victim| victim == Victim::Leader) {
            Some(format!(
                "{kind}: this system has no leader: name a replica as in kill:2 and cut:0-1, or choose kill-follower, pause-follower, partition-follower or slow-disk-follower"
            ))
        } else {
            None
        }
    }

    /// Each change needs a majority of the voters before it, and must leave one.
    fn refusal_of_changes(&self) -> Option<String> {
        if i64::from(self.processes()) > REPLICAS_MAX {
            return Some(format!(
                "the cluster and its spares are more than {REPLICAS_MAX} replicas: add fewer"
            ));
        }
        for (fault, change) in self.faults.changes() {
            let voters = self.voters_before(fault);
            let absent = self.absent_during(fault, voters);
            if voters == 1 && matches!(change, Change::Shrink | Change::ReplaceFollower) {
                return Some(format!(
                    "{fault} finds one voter and no follower: without that voter, no majority would be left"
                ));
            }
            if 2 * absent >= voters {
                return Some(format!(
                    "{fault} needs a majority of the {voters} voters, but other faults take {absent} of them away for all that time: let it begin earlier or later"
                ));
            }
        }
        None
    }

    /// How many of this many voters are certainly killed, paused or cut off for the whole time of a change.
    fn absent_during(&self, change: &Fault, voters: u32) -> u32 {
        let earlier = || self.faults.changes().filter(|(other, _)| other.start < change.start);
        let removals = || earlier().filter(|(_, change)| *change != Change::Grow);
        let joined = self.replicas + earlier().filter(|(_, change)| *change != Change::Shrink).count() as u32;
        let (mut absent, mut numbers, mut by_role) = (0, BTreeSet::new(), 0);
        for fault in self
            .faults
            .faults()
            .iter()
            .filter(|fault| fault.start <= change.start && fault.end() >= change.end())
        {
            let is_after_removals = removals().all(|(removal, _)| removal.start < fault.start);
            match fault.kind {
                Kind::KillAll | Kind::PowerLoss => absent = voters,
                Kind::KillMajority => absent = absent.max(voters / 2 + 1),
                Kind::Kill(Victim::Replica(number))
                | Kind::Pause(Victim::Replica(number))
                | Kind::Partition(Victim::Replica(number)) => {
                    numbers.extend(Some(number).filter(|number| u32::from(*number) < joined));
                }
                // Each strikes a replica that still serves.
                Kind::Kill(_) | Kind::Pause(_) if is_after_removals => by_role += 1,
                Kind::Partition(_) if is_after_removals => absent = absent.max(1),
                _ => {}
            }
        }
        // A replica with a number may be one that was removed, or one that has a role.
        absent.max(by_role).max(numbers.len().saturating_sub(removals().count()) as u32).min(voters)
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{Draft, Kind, Plan, Schedule};

    fn plan(header: &str, cell: &str, faults: &str) -> Result<Plan, String> {
        let text = format!("name = \"x\"\n{header}\n[[cell]]\nname = \"a\"\n{cell}\nfaults = \"{faults}\"\n");
        Draft::parse("x", &text).and_then(Draft::finish).map_err(|error| error.to_string())
    }

    #[test]
    fn missing_victims_and_faults_that_a_system_cannot_take_are_refused() {
        for (cell, faults, reason) in [
            ("", "kill:3@1s", "kill:3: there is no replica 3: those of raft are numbered from 0 to 2"),
            ("", "cut:0-7@1s", "there is no replica 7"),
            ("", "cut:others-others@1s", "needs at least 4 replicas"),
            ("system = \"abd\"", "cut:leader-0@1s", "this system has no leader"),
            ("system = \"multi-paxos\"", "grow@1s", "the members of this system are fixed"),
            ("system = \"etcd\"", "power-loss@1s", "cannot disturb the links, disks and elections of etcd"),
            ("system = \"unreplicated\"", "partition:0@1s", "which has no other replica"),
            ("durability = \"memory\"", "power-loss@1s", "durability memory cannot be killed"),
            ("durability = \"memory\"", "slow-disk@1s", "has no disk to slow down"),
            ("", "shrink@1s,shrink@2s,shrink@3s", "shrink@3s/1s finds one voter and no follower"),
            (
                "",
                "shrink@1s,kill-follower@2s/3s,grow@3s",
                "needs a majority of the 2 voters, but other faults take 1 of them",
            ),
            ("", "kill-majority@1s/3s,replace-follower@2s", "needs a majority of the 3 voters"),
            ("", "grow@1s,kill:0@3s/3s,kill:3@3s/3s,shrink@4s", "other faults take 2 of them"),
            ("", "shrink@1s,shrink@2s,kill-follower@4s", "kill-follower needs at least 2 replicas"),
            ("durability = \"buffered\"", "kill-all@1s,power-loss@4s", "give power-loss a cell of its own"),
            ("replicas = 63", "grow@1s", "more than 63 replicas"),
            ("", "random,loss@1s", "random stands for a whole schedule"),
            ("", "random:x", "the seed of random"),
        ] {
            let refusal = plan("", cell, faults).expect_err(faults);
            assert!(refusal.contains(reason), "{faults}: {refusal}");
        }
        assert!(plan("measure = \"3s\"", "", "random").unwrap_err().contains("at least 4s"));
    }

    #[test]
    fn at_most_f_replicas_become_byzantine_each_with_one_behaviour_at_a_time() {
        let refusal = |replicas: u32, faults| {
            plan("", &format!("system = 'pbft'\nreplicas = {replicas}"), faults).err()
        };
        assert_eq!(refusal(4, "silent:1@1s,forging:1@2s"), None);
        assert_eq!(refusal(7, "silent:1@1s,forging:2@1s"), None);
        assert_eq!(refusal(7, "silent-leader@1s,silent-leader@3s"), None);
        for (replicas, faults, reason) in [
            (4, "silent:4@1s", "silent:4: there is no replica 4"),
            (4, "silent:1@1s,slow:2@3s", "4 replicas tolerate 1: strike fewer, or choose 7 replicas"),
            (4, "silent-leader@1s,silent-leader@3s", "up to 2 replicas become Byzantine"),
            (4, "silent:1@1s,slow:1@1500ms", "one behaviour at a time"),
            (7, "silent:1@1s,slow-leader@1500ms", "one behaviour at a time"),
            (7, "silent:1@1s,kill:2@3s", "cannot be combined with other faults"),
        ] {
            let refusal = refusal(replicas, faults).expect(faults);
            assert!(refusal.contains(reason), "{faults}: {refusal}");
        }
    }

    #[test]
    fn a_spare_can_be_struck_and_a_dead_follower_can_be_replaced() {
        let faults = "kill:1@1s/3s,replace-follower@2s,kill:3@5s";
        assert_eq!(plan("", "", faults).unwrap().points[0].processes(), 4);
        for faults in [
            "kill:1@1s/6s,shrink@2s,grow@4s",
            "partition-follower@1s/4s,kill-follower@1500ms/4s,grow@2s",
            "grow@1s,cut:others-others@3s",
        ] {
            assert_eq!(plan("", "", faults).err(), None);
        }
    }

    #[test]
    fn a_random_schedule_depends_on_its_seed_alone_and_can_be_typed_back() {
        for system in ["raft", "pbft", "jolteon", "dynamo", "unreplicated", "etcd"] {
            let cell = format!("system = \"{system}\"");
            let drawn =
                |header: &str, faults: &str| plan(header, &cell, faults).unwrap().points[0].faults.clone();
            let mut all: Vec<Schedule> = Vec::new();
            for seed in 0..30 {
                let schedule = drawn(&format!("seed = {seed}"), "random");
                assert_eq!(schedule, drawn("", &format!("random:{seed}")));
                assert_eq!(schedule, drawn("", &schedule.to_string()));
                assert!(!all.contains(&schedule));
                all.push(schedule);
            }
            assert!(all.iter().any(|schedule| schedule.has(Kind::KillAll)));
            let overlaps =
                |schedule: &Schedule| schedule.faults().windows(2).any(|pair| pair[1].start < pair[0].end());
            assert!(all.iter().filter(|schedule| overlaps(schedule)).count() > 20);
        }
        let plan = plan("measure = \"30s\"", "durability = \"buffered\"", "random").unwrap();
        let schedule = &plan.points[0].faults;
        assert!(schedule.window().as_secs() > 25 && !schedule.has(Kind::PowerLoss));
        assert!(plan.notes[0].ends_with(&format!("--faults {schedule}")), "{:?}", plan.notes);
    }
}
