//! Proposal numbers.

use qlab_kernel::{NodeId, Term, wire};

/// A proposal number (Paxos Made Simple §2.2). Ballots are ordered, and no two proposers share one, because each contains its
/// proposer's number. A restarted proposer does not reuse a ballot either: the ballot is durable before it is sent, or it
/// contains the proposer's incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Number of the round, compared first.
    pub round: Term,
    /// The proposer.
    pub node: NodeId,
    /// Incarnation of the proposer, which counts its starts. Zero in Multi-Paxos, where a restarted proposer begins above all its
    /// earlier ballots.
    pub incarnation: u32,
}

impl Ballot {
    /// Lower than every ballot.
    pub const ZERO: Self = Self { round: Term::ZERO, node: NodeId(0), incarnation: 0 };
    /// Higher than every ballot. A value known to be chosen is stored as if accepted in this ballot, because no other value can replace it.
    pub const CHOSEN: Self = Self { round: Term(u64::MAX), node: NodeId(u16::MAX), incarnation: u32::MAX };
    /// The highest valid round. No cluster reaches it, and arithmetic on valid rounds cannot overflow.
    pub(crate) const ROUND_MAX: u64 = 1 << 62;

    /// The ballot of `node` in the round after this one.
    #[must_use]
    pub const fn next_of(self, node: NodeId) -> Self {
        Self { round: self.round.next(), node, incarnation: 0 }
    }

    /// The same ballot with the given incarnation of its proposer.
    #[must_use]
    pub(crate) const fn of_incarnation(self, incarnation: u32) -> Self {
        Self { incarnation, ..self }
    }

    /// Whether the ballot's round is valid for a proposal.
    #[must_use]
    pub(crate) fn is_proposable(self) -> bool {
        (1..=Self::ROUND_MAX).contains(&self.round.0)
    }
}

impl std::fmt::Display for Ballot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.round, self.node)?;
        if self.incarnation > 0 { write!(f, ".{}", self.incarnation) } else { Ok(()) }
    }
}

wire!(struct Ballot { round, node, incarnation });

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn ballots_of_different_proposers_differ_and_the_next_ballot_is_higher(
            round in 0..Ballot::ROUND_MAX, node in 0_u16..64, other in 0_u16..64,
        ) {
            let seen = Ballot { round: Term(round), node: NodeId(node), incarnation: 0 };
            prop_assert!(seen.next_of(NodeId(other)) > seen && seen.next_of(NodeId(other)) < Ballot::CHOSEN);
            prop_assert_eq!(seen.next_of(NodeId(node)) == seen.next_of(NodeId(other)), node == other);
        }
    }
}
