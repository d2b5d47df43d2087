//! The numbers that replicas have in the protocol of each group.
//!
//! Protocols start with member 0 as their leader, or can be told to. To spread the leaders, replica g is member 0 of group g, and the
//! other voters follow in their order. Spares keep their numbers. Outside the fleet and the clients, all numbers are those of replicas.

use qlab_host::control::{Order, Status};
use qlab_kernel::NodeId;

/// The seating of one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seating {
    voters: u16,
    /// The replica that is member 0.
    first: u16,
}

impl Seating {
    /// `first` counts round the voters.
    pub(super) const fn new(voters: u16, first: u16) -> Self {
        Self { voters, first: first % voters }
    }

    pub(super) const fn member(self, node: u16) -> u16 {
        if node < self.voters { (node + self.voters - self.first) % self.voters } else { node }
    }

    pub(super) const fn node(self, member: u16) -> u16 {
        if member < self.voters { (member + self.first) % self.voters } else { member }
    }

    /// Rearranges what is listed by replica, so that it is listed by member.
    pub(super) fn by_member<T>(self, mut by_node: Vec<T>) -> Vec<T> {
        by_node[..self.voters.into()].rotate_left(self.first.into());
        by_node
    }

    /// An order that names replicas, for a member.
    pub(super) fn inward(self, order: Order) -> Order {
        match order {
            Order::Start { addresses } => Order::Start { addresses: self.by_member(addresses) },
            Order::Yield { to } => Order::Yield { to: to.map(|node| self.member(node)) },
            Order::ChangeMembers { voters } => {
                Order::ChangeMembers { voters: voters.into_iter().map(|node| self.member(node)).collect() }
            }
            order => order,
        }
    }

    /// The status of a member, with the numbers of replicas.
    pub(super) fn outward(self, mut status: Status) -> Status {
        status.node = self.node(status.node);
        status.leader = status.leader.map(|member| self.node(member));
        if let Some(members) = &mut status.members {
            members.voters = members.voters.iter().map(|member| NodeId(self.node(member.0))).collect();
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_group_has_its_first_member_at_the_next_voter_and_spares_keep_their_numbers() {
        for (group, nodes) in [(0, [0, 1, 2, 3]), (1, [1, 2, 0, 3]), (5, [2, 0, 1, 3])] {
            let seating = Seating::new(3, group);
            assert_eq!(seating.by_member(vec![0, 1, 2, 3]), nodes);
            assert_eq!([0, 1, 2, 3].map(|member| seating.node(member)), nodes);
            assert_eq!(nodes.map(|node| seating.member(node)), [0, 1, 2, 3]);
        }
    }
}
