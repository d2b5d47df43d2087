//! Changes of the voters: drawn in the fault phase, and required to complete in the healed world.

use qlab_kernel::{Members, NodeSet};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use super::World;
use super::healing::CHECK_INTERVAL;
use crate::laws::Verdict;

const LAW: &str = "L a change of the voters completes after the last fault";

impl World<'_> {
    pub(super) fn note_initial_voters(&mut self) {
        let members = self.processes[0].running.as_ref().and_then(|running| running.members());
        self.voter_sets.extend(members.map(|members| members.voters));
    }

    /// Asks for a random set of voters. A minority of them may be lost for good, and then may never catch up. Returns whether it asked.
    pub(crate) fn draw_change(&mut self, salt: u64) -> bool {
        let voters = draw_subset(NodeSet::first(self.schedule.nodes), &mut Pcg32::seed_from_u64(salt));
        let is_possible = !self.voter_sets.is_empty() && voters.has_majority_in(self.remaining());
        if is_possible {
            self.trace.log(self.now, || format!("the voters are to be {voters}"));
            self.voter_sets.push(voters);
            self.ask_for(voters);
        }
        is_possible
    }

    /// Whether every set of voters that may be in a log keeps a majority if this process is lost.
    pub(crate) fn keeps_majorities_without(&self, process: usize) -> bool {
        let remaining = self.remaining().without(self.processes[process].node);
        self.voter_sets.iter().all(|voters| voters.has_majority_in(remaining))
    }

    /// If the voters may have changed, changes them once more, and then to all replicas that remain. These can then converge.
    pub(super) fn complete_changes(&mut self) -> Verdict {
        if self.voter_sets.iter().all(|voters| *voters == NodeSet::first(self.schedule.nodes)) {
            return Ok(());
        }
        let remaining = self.remaining();
        // Late messages of a former leader can keep a voter from helping to elect another.
        let late = self.late_max();
        for voters in [draw_subset(remaining, &mut self.chance), remaining] {
            // Even if they are the voters now, a leader may still work on an earlier request.
            self.ask_for(voters);
            self.run_until(self.now + CHECK_INTERVAL)?;
            self.wait_for(LAW, late + self.facts.convergence_timeout, |world| {
                world.ask_for(voters);
                Ok((!world.has_voters(voters)).then(|| format!("the voters have not become {voters}")))
            })?;
            self.outcome.marks.add("changed the voters in a calm world", 1);
            if voters != remaining {
                // Removed replicas still run, and only these voters count.
                self.voter_sets = vec![voters];
                self.check_lasting_faults()?;
                self.heal();
            }
        }
        Ok(())
    }

    /// The replicas that are not lost for good.
    fn remaining(&self) -> NodeSet {
        self.processes.iter().filter(|host| !host.lost).map(|host| host.node).collect()
    }

    /// Every replica that runs is asked, so also a leader that has been replaced.
    fn ask_for(&mut self, voters: NodeSet) {
        for process in 0..self.processes.len() {
            if let Some(running) = &mut self.processes[process].running {
                running.change_members(voters);
                self.schedule_burst(process);
            }
        }
    }

    /// Whether each of `voters` knows that they are the voters, and follows one of them.
    fn has_voters(&self, voters: NodeSet) -> bool {
        voters.iter().all(|node| {
            let core = self.processes[usize::from(node.0)].running.as_ref();
            core.is_some_and(|core| {
                core.members() == Some(Members { voters, is_changing: false })
                    && core.leader().is_some_and(|leader| voters.contains(leader))
            })
        })
    }
}

/// Some of `nodes`, at least one.
fn draw_subset(nodes: NodeSet, chance: &mut Pcg32) -> NodeSet {
    let certain = chance.random_range(0..nodes.len());
    let is_drawn = |(place, _): &(usize, _)| *place == certain || chance.random();
    nodes.iter().enumerate().filter(is_drawn).map(|(_, node)| node).collect()
}
