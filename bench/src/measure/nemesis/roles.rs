//! Which replica has which role at a moment, according to the statuses of those that serve.
//!
//! Where leaders rotate, no fault waits for a leader. The fault stays with its replica when the turn of that replica ends.
//!
//! With several groups, the leader is the replica that leads most of them, and the follower is the one that leads fewest.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use qlab_host::control::Status;
use qlab_kernel::NodeId;

use crate::plan::{End, Victim};

/// The replicas that faults mean by `leader` and `follower`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Roles {
    pub(super) leader: Option<usize>,
    pub(super) follower: Option<usize>,
}

impl Roles {
    /// Of equals, the follower is the first voter after the leader that serves. In a system without a leader, it is the last one that serves.
    pub(super) fn of(groups: &[Vec<Status>], voters: &BTreeSet<usize>, has_leader: bool) -> Self {
        if !has_leader {
            return Self {
                leader: None,
                follower: voters.iter().copied().rfind(|node| serves(groups, *node)),
            };
        }
        Self::among(&Vec::from_iter(leaders(groups, voters.len()).into_iter().flatten()), groups, voters)
    }

    /// Where leaders rotate, replicas seldom agree on one. The leader of a group is the serving replica that most of them name.
    pub(super) fn in_rotation(groups: &[Vec<Status>], voters: &BTreeSet<usize>) -> Self {
        let leader = |serving: &Vec<Status>| {
            let support = |own: &&Status| {
                let names_it = |status: &&Status| status.leader == Some(own.node);
                (serving.iter().filter(names_it).count(), names_it(own))
            };
            serving.iter().max_by_key(support).map(|status| usize::from(status.node))
        };
        Self::among(&Vec::from_iter(groups.iter().filter_map(leader)), groups, voters)
    }

    /// `leaders` has one for each group that has any.
    fn among(leaders: &[usize], groups: &[Vec<Status>], voters: &BTreeSet<usize>) -> Self {
        let led = |node: &usize| leaders.iter().filter(|leader| *leader == node).count();
        let leader = leaders.iter().copied().min_by_key(|node| Reverse(led(node)));
        let follower = |leader| after(leader, voters).filter(|node| serves(groups, *node)).min_by_key(led);
        Self { leader, follower: leader.and_then(follower) }
    }

    /// The replica; `None` if no replica has this role.
    pub(super) fn victim(self, victim: Victim) -> Option<usize> {
        match victim {
            Victim::Leader => self.leader,
            Victim::Follower => self.follower,
            Victim::Replica(number) => Some(number.into()),
        }
    }

    /// The replicas at one end of a cut; `None` if a role is vacant.
    pub(super) fn end(self, end: End, replicas: usize) -> Option<Vec<usize>> {
        Some(match end {
            End::One(victim) => vec![self.victim(victim)?],
            End::Others => {
                let named = [self.leader?, self.follower?];
                (0..replicas).filter(|node| !named.contains(node)).collect()
            }
        })
    }

    /// The leader and the voters after it; without a leader the last ones.
    pub(super) fn majority(self, voters: &BTreeSet<usize>) -> Vec<usize> {
        let in_order: Vec<usize> = match self.leader {
            Some(leader) => [leader].into_iter().chain(after(leader, voters)).collect(),
            None => voters.iter().rev().copied().collect(),
        };
        in_order.into_iter().take(voters.len() / 2 + 1).collect()
    }
}

fn serves(groups: &[Vec<Status>], node: usize) -> bool {
    groups.iter().all(|serving| serving.iter().any(|status| usize::from(status.node) == node))
}

/// The other voters, from the one after `node` round to the one before it.
fn after(node: usize, voters: &BTreeSet<usize>) -> impl Iterator<Item = usize> {
    voters.range(node + 1..).chain(voters.range(..node)).copied()
}

/// The leader of each group, if it and a majority of the voters agree on it.
pub fn leaders(groups: &[Vec<Status>], replicas: usize) -> Vec<Option<usize>> {
    groups.iter().map(|serving| leader(serving, replicas)).collect()
}

/// The leader of a group, if it and a majority of the voters agree on it. There are `replicas` voters, unless the leader names them.
pub(super) fn leader(serving: &[Status], replicas: usize) -> Option<usize> {
    let leads = |leader: &&Status| {
        let followers = serving.iter().filter(|status| status.leader == Some(leader.node));
        let is_followed = match leader.members {
            Some(members) => {
                members.voters.has_majority_in(followers.map(|status| NodeId(status.node)).collect())
            }
            None => 2 * followers.count() > replicas,
        };
        leader.leader == Some(leader.node) && is_followed
    };
    serving.iter().find(leads).map(|status| usize::from(status.node))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The roles among three replicas, of which these serve and name these leaders.
    fn roles(serving: &[(u16, Option<u16>)], has_leader: bool) -> (Option<usize>, Option<usize>) {
        let status = |(node, leader): &(u16, Option<u16>)| Status {
            node: *node,
            leader: *leader,
            ..Status::default()
        };
        let roles = Roles::of(&[serving.iter().map(status).collect()], &(0..3).collect(), has_leader);
        (roles.leader, roles.follower)
    }

    #[test]
    fn the_leader_is_the_replica_that_a_majority_follows() {
        assert_eq!(roles(&[(0, Some(1)), (1, Some(1)), (2, Some(1))], true), (Some(1), Some(2)));
        let one_is_down = [(0, Some(1)), (1, Some(1))];
        assert_eq!(roles(&one_is_down, true).1, Some(0), "a replica that is down is not struck again");
    }

    #[test]
    fn a_rotating_leader_needs_no_majority_but_must_serve() {
        let roles = |named: &[u16]| {
            let status =
                |(node, leader): (u16, &u16)| Status { node, leader: Some(*leader), ..Status::default() };
            let roles =
                Roles::in_rotation(&[Vec::from_iter((0..).zip(named).map(status))], &(0..4).collect());
            roles.leader.zip(roles.follower)
        };
        assert_eq!(roles(&[1, 2, 1, 0]), Some((1, 2)));
        assert_eq!(roles(&[0, 2, 3, 1]), Some((0, 1)), "only replica 0 names itself");
        assert_eq!(roles(&[3, 3, 3]), Some((2, 0)), "replica 3 is down");
        assert_eq!(roles(&[]), None);
    }

    #[test]
    fn the_leader_leads_most_groups_and_the_follower_fewest() {
        for (leaders, expected) in [([0, 1, 2, 0], (0, 1)), ([0, 1, 1, 2], (1, 2)), ([2, 0, 0, 2], (2, 1))] {
            let group = |leader| {
                Vec::from_iter((0..3).map(|node| Status { node, leader: Some(leader), ..Status::default() }))
            };
            let Roles { leader, follower } = Roles::of(&leaders.map(group), &(0..3).collect(), true);
            assert_eq!(leader.zip(follower), Some(expected), "{leaders:?}");
        }
    }

    #[test]
    fn a_deposed_leader_is_not_struck() {
        assert_eq!(roles(&[(0, Some(0)), (1, Some(1)), (2, Some(1))], true).0, Some(1));
        assert_eq!(roles(&[(0, Some(0)), (1, None), (2, Some(1))], true), (None, None));
        assert_eq!(roles(&[], true), (None, None));
    }

    #[test]
    fn without_a_leader_the_last_serving_replica_is_struck() {
        assert_eq!(roles(&[(0, None), (1, None)], false), (None, Some(1)));
        assert_eq!(roles(&[], false), (None, None));
    }

    #[test]
    fn a_majority_begins_with_the_leader_and_the_others_have_no_role() {
        let roles = Roles { leader: Some(3), follower: Some(4) };
        assert_eq!(roles.majority(&(0..5).collect()), [3, 4, 0]);
        assert_eq!(Roles::default().majority(&[0, 2, 3, 5].into()), [5, 3, 2]);
        assert_eq!(
            (roles.end(End::Others, 5), Roles::default().end(End::Others, 5)),
            (Some(vec![0, 1, 2]), None)
        );
    }
}
