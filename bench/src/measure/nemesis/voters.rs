//! Changes of the voters: which replicas go and come, and when a change is complete.
//!
//! Each replica that will join runs from the start, as an empty spare with the next number. It catches up as a learner. Once a majority of
//! the new voters has caught up and answers, the voters change by joint consensus. A removed replica continues to run. A change waits for
//! the one before it. All groups make the same change, each at its own pace.

use std::collections::BTreeSet;

use qlab_host::control::{Order, Status};
use qlab_kernel::{Members, NodeId};
use qlab_loadgen::clock::monotonic_ns;

use super::Strike;
use super::roles::{self, Roles};
use crate::agent::ProcessName;
use crate::cluster::{Cluster, Instruction};
use crate::plan::Change;

/// The replicas that vote, or will once the change that is under way is complete.
#[derive(Default)]
pub(super) struct Voters {
    pub(super) nodes: BTreeSet<usize>,
    /// The spare that joins next.
    spare: usize,
}

impl Voters {
    /// The first `count` replicas vote, and the others are spares.
    pub(super) fn first(count: usize) -> Self {
        Self { nodes: (0..count).collect(), spare: count }
    }

    /// Determines the replicas that a change removes and adds; `None` if a role is vacant.
    pub(super) fn aim(
        &mut self,
        change: Change,
        strike: &mut Strike,
        roles: Roles,
        groups: &[Vec<Status>],
    ) -> Option<()> {
        // Only a group's leader shows who follows.
        let leader = roles.leader.filter(|_| !roles::leaders(groups, self.nodes.len()).contains(&None))?;
        let follows = |node: &usize| {
            groups.iter().all(|serving| {
                let own = serving.iter().find(|status| usize::from(status.node) == *node);
                own.is_some_and(|own| own.leader.map(usize::from) == roles::leader(serving, self.nodes.len()))
            })
        };
        let removed = match change {
            Change::ReplaceLeader => Some(leader),
            Change::ReplaceFollower | Change::Shrink => {
                Some(self.nodes.iter().copied().find(|node| !follows(node)).or(roles.follower)?)
            }
            Change::Grow => None,
        };
        (strike.victims, strike.successor) =
            (Vec::from_iter(removed), (change != Change::Shrink).then_some(self.spare));
        self.nodes.retain(|node| Some(*node) != removed);
        self.nodes.extend(strike.successor);
        self.spare += usize::from(strike.successor.is_some());
        Some(())
    }

    /// Asks every leader for the change, and notes its progress. Returns whether it is complete: in each group, one of the new voters leads them.
    pub(super) fn pursue(&self, strike: &mut Strike, cluster: &mut dyn Cluster) -> anyhow::Result<bool> {
        let numbers: Vec<u16> = self.nodes.iter().map(|node| *node as u16).collect();
        let voters = numbers.iter().copied().map(NodeId).collect();
        let (mut has_caught_up, mut is_complete) = (strike.successor.is_some(), true);
        for (group, serving) in (0..).zip(cluster.statuses()?) {
            let leaders = || serving.iter().filter(|status| status.leader == Some(status.node));
            has_caught_up &=
                leaders().any(|status| status.members.is_some_and(|members| members.voters == voters));
            let followed =
                roles::leader(&serving, self.nodes.len()).filter(|leader| self.nodes.contains(leader));
            let has_changed = |status: &Status| {
                Some(usize::from(status.node)) == followed
                    && status.members == Some(Members { voters, is_changing: false })
            };
            if !leaders().any(has_changed) {
                is_complete = false;
                for Status { node, .. } in leaders() {
                    let order = Order::ChangeMembers { voters: numbers.clone() };
                    cluster.instruct(Instruction::Order(ProcessName { node: *node, group }, order))?;
                }
            }
        }
        if has_caught_up {
            strike.caught_up_ns.get_or_insert_with(monotonic_ns);
        }
        Ok(is_complete)
    }
}
