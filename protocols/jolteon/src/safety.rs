//! The state that is durable before a replica's signature counts, and the paper's rules on it. All certificates here are valid.

use std::sync::Arc;

use qlab_kernel::{mutant, wire};

use crate::block::Block;
use crate::certificate::{BlockId, Certificates, Qc, Tc, Vote};
use crate::config::CommitRule;
use crate::rounds::Round;

/// What a replica has promised, and what it knows to be certified.
#[derive(Clone, Debug, Default)]
pub struct Safety {
    /// The block of the last vote. Its round is the paper's *r_vote*.
    pub(crate) voted: BlockId,
    pub(crate) timed_out: Round,
    /// The paper's *r_lock*. Only the three-chain rule reads it.
    pub(crate) locked: Round,
    pub(crate) certificates: Certificates,
}

wire!(struct Safety { voted, timed_out, locked, certificates });

impl CommitRule {
    /// **The commit rule**: the block that a certificate of this vote commits, with its ancestors. The genesis block stands for none.
    pub(crate) fn commits(self, vote: &Vote) -> BlockId {
        let follows =
            |child: BlockId, parent: BlockId| mutant!(child.round == parent.round.next(), GAP, true);
        let is_two_chain = follows(vote.block, vote.parent);
        match self {
            Self::TwoChain if is_two_chain => vote.parent,
            Self::ThreeChain if is_two_chain && follows(vote.parent, vote.grandparent) => vote.grandparent,
            _ => BlockId::default(),
        }
    }
}

impl Safety {
    /// The paper's *r_cur*.
    pub(crate) fn round(&self) -> Round {
        self.certificates.tc.as_ref().map_or(self.certificates.high.round(), |tc| tc.round).next()
    }

    /// Whether this replica can still vote in the current round.
    pub(crate) fn is_open(&self) -> bool {
        self.round() > self.voted.round && mutant!(!self.has_timed_out(), VOTE_AFTER_TIMEOUT, true)
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.round() <= self.timed_out
    }

    /// **The voting rule**, for a proposal whose QC has been observed.
    pub(crate) fn may_vote(&self, block: &Block, tc: Option<&Tc>, rule: CommitRule) -> bool {
        let (round, parent) = (block.id.round, block.qc.round());
        let respects =
            |tc: &Tc| round == tc.round.next() && mutant!(parent >= tc.high_round(), IGNORED_QC, true);
        let is_safe = match rule {
            CommitRule::TwoChain => round == parent.next() || tc.is_some_and(respects),
            CommitRule::ThreeChain => mutant!(parent >= self.locked, IGNORED_LOCK, true),
        };
        round == self.round() && self.is_open() && is_safe
    }

    /// The latest block that is known to be committed.
    pub(crate) fn committed(&self, rule: CommitRule) -> BlockId {
        rule.commits(&self.certificates.commit.of)
    }

    /// The paper's *Advance Round* and *Lock*.
    pub(crate) fn observe_qc(&mut self, qc: &Qc, rule: CommitRule) {
        self.locked = self.locked.max(qc.of.parent.round);
        if rule.commits(&qc.of).round > self.committed(rule).round {
            self.certificates.commit = Arc::clone(qc);
        }
        if qc.round() > self.certificates.high.round() {
            self.certificates.high = Arc::clone(qc);
            self.certificates.tc.take_if(|tc| tc.round <= qc.round());
        }
    }

    /// Advances the round, and returns whether it did. A TC counts only with its highest QC, without which no leader could use it.
    pub(crate) fn observe_tc(&mut self, tc: &Arc<Tc>) -> bool {
        let advances = tc.round >= self.round() && tc.high_round() <= self.certificates.high.round();
        if advances {
            self.certificates.tc = Some(Arc::clone(tc));
        }
        advances
    }
}
