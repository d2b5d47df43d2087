//! Rounds, and the views in which one replica leads them.
//!
//! A commit needs correct leaders in three consecutive rounds: two that propose, and one that collects the last votes. If 3f + 1 replicas
//! lead in turn, three correct ones always follow each other. The three-chain rule needs four such rounds, which one crash among four
//! replicas would prevent. So there a view has two rounds. A stable leader's view has more rounds than a run lasts.
//!
//! A replica times out the last round of its view, and thereby gives up the earlier ones. The paper's rules need no change for that.

use qlab_bft::quorum::Quorum;
use qlab_kernel::{NodeId, NodeSet, Reader, Sink, Term, Wire, WireError};

use crate::config::{CommitRule, Config, Leader};

/// The number of a round, from 1. The genesis block has round 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Round(pub(crate) u64);

impl Round {
    pub(crate) const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Wire for Round {
    fn encode(&self, sink: &mut impl Sink) {
        self.0.encode(sink);
    }

    /// Leaves room above the round, so that no arithmetic overflows.
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let value = u64::decode(reader)?;
        (value <= u64::MAX / 2).then_some(Self(value)).ok_or(WireError::Invalid { what: "round", value })
    }
}

/// Who leads which round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rotation {
    quorum: Quorum,
    rounds_in_view: u64,
}

impl Rotation {
    pub(crate) const fn new(members: NodeSet, config: &Config) -> Self {
        let rounds_in_view = match (config.leader, config.commit_rule) {
            (Leader::Rotating, CommitRule::TwoChain) => 1,
            (Leader::Rotating, CommitRule::ThreeChain) => 2,
            (Leader::Stable, _) => 1 << 32,
        };
        Self { quorum: Quorum::of(members), rounds_in_view }
    }

    pub(crate) const fn view(self, round: Round) -> Term {
        Term(round.0.saturating_sub(1) / self.rounds_in_view)
    }

    pub(crate) fn leader(self, round: Round) -> NodeId {
        self.quorum.primary(self.view(round))
    }

    pub(crate) const fn last_of_view(self, round: Round) -> Round {
        Round((self.view(round).0 + 1) * self.rounds_in_view)
    }
}
