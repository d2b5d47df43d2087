//! The primary of a view, and the sizes of quorums.

use qlab_kernel::{NodeId, NodeSet, Term};
use qlab_parts::ConfigError;
use qlab_parts::config::require;

/// Refuses a number of replicas that tolerates nothing, or no more than a smaller one.
pub fn check_size(replicas: usize) -> Result<(), ConfigError> {
    require(replicas >= 4 && replicas % 3 == 1, || {
        format!("{replicas} replicas are not 3f + 1: choose 4, 7, 10, …")
    })
}

/// Answers that a client waits for: f + 1, so that one is from a correct replica.
pub const fn matching(replicas: usize) -> usize {
    replicas.saturating_sub(1) / 3 + 1
}

/// The members of a cluster of 3f + 1 replicas.
#[derive(Clone, Copy, Debug)]
pub struct Quorum {
    members: NodeSet,
}

impl Quorum {
    /// The quorums among these 3f + 1 replicas.
    pub const fn of(members: NodeSet) -> Self {
        Self { members }
    }

    /// *f*: the maximum number of Byzantine replicas.
    pub const fn faulty(self) -> usize {
        (self.members.len() - 1) / 3
    }

    /// f + 1: at least one of them is correct.
    pub const fn weak(self) -> usize {
        self.faulty() + 1
    }

    /// 2f: the number of matching prepares from backups that make an entry prepared.
    pub const fn prepares(self) -> usize {
        2 * self.faulty()
    }

    /// 2f + 1: any two quorums of this size share a correct replica.
    pub const fn certificate(self) -> usize {
        2 * self.faulty() + 1
    }

    /// 3f: all replicas but one.
    pub const fn peers(self) -> usize {
        3 * self.faulty()
    }

    /// PBFT's *p = v mod |R|*.
    pub fn primary(self, view: Term) -> NodeId {
        let place = view.0 % self.members.len() as u64;
        self.members.iter().nth(place as usize).expect("a remainder is below the number of members")
    }

    /// Whether the replica is a member.
    pub fn has(self, node: NodeId) -> bool {
        self.members.contains(node)
    }

    /// Whether all nodes are members and in strictly ascending order, so that none counts twice.
    pub fn are_distinct(self, nodes: impl Iterator<Item = NodeId>) -> bool {
        let mut before = None;
        nodes.into_iter().all(|node| {
            let ascends = before.is_none_or(|before| before < node);
            before = Some(node);
            ascends && self.has(node)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_certificates_share_a_correct_replica() {
        for faulty in 1..6 {
            let quorum = Quorum::of(NodeSet::first(3 * faulty + 1));
            assert_eq!(quorum.faulty(), faulty);
            assert!(2 * quorum.certificate() - (3 * faulty + 1) > faulty);
            assert_eq!(quorum.weak(), faulty + 1);
        }
    }

    #[test]
    fn replicas_are_primary_in_turn_and_duplicate_voters_are_rejected() {
        let quorum = Quorum::of(NodeSet::first(4));
        let primaries: Vec<u16> = (0..6).map(|view| quorum.primary(Term(view)).0).collect();
        assert_eq!(primaries, [0, 1, 2, 3, 0, 1]);
        let distinct = |nodes: &[u16]| quorum.are_distinct(nodes.iter().map(|node| NodeId(*node)));
        assert!(distinct(&[0, 1, 3]));
        assert!(!distinct(&[0, 0, 1]) && !distinct(&[1, 0]) && !distinct(&[0, 4]) && !distinct(&[0, 200]));
    }
}
