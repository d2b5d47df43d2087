//! What replicas sign, and the certificates of 2f + 1 such signatures.

use std::sync::Arc;

use qlab_kernel::fields::ShortList;
use qlab_kernel::{Index, NodeId, NodeSet, Wire, wire};
use qlab_keys::{Claim, Digest, Hasher, Signature, Signer, Statement};

use crate::rounds::Round;

/// Names a block. The default is the genesis block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockId {
    pub(crate) round: Round,
    pub(crate) digest: Digest,
}

/// A vote for a block, with the ancestors that its certificate may commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vote {
    pub(crate) block: BlockId,
    pub(crate) parent: BlockId,
    pub(crate) grandparent: BlockId,
}

/// The signer votes in no round up to `round` any more, and its highest QC is of `high_round`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeout {
    pub(crate) round: Round,
    pub(crate) high_round: Round,
}

/// The signer has executed `block` as entry `index`, and can give the state after it to peers, even after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    pub(crate) index: Index,
    pub(crate) block: BlockId,
}

/// Something that replicas sign.
pub(crate) trait Signable: Wire + Copy + PartialEq {
    const DOMAIN: &'static str;

    fn statement(&self) -> Statement {
        Hasher::new(Self::DOMAIN).field(self).finish()
    }

    fn claim(&self, signer: NodeId, signature: Signature) -> Claim {
        Claim { signer: Signer::Replica(signer), statement: self.statement(), signature }
    }
}

impl Signable for Vote {
    const DOMAIN: &'static str = "jolteon vote";
}

impl Signable for Timeout {
    const DOMAIN: &'static str = "jolteon timeout";
}

impl Signable for Checkpoint {
    const DOMAIN: &'static str = "jolteon checkpoint";
}

/// Signatures of the same content, in the order of their signers. The default needs none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate<T> {
    pub(crate) of: T,
    pub(crate) signatures: Vec<(NodeId, Signature)>,
}

/// A quorum certificate.
pub(crate) type Qc = Arc<Certificate<Vote>>;

impl Certificate<Vote> {
    pub(crate) const fn block(&self) -> BlockId {
        self.of.block
    }

    pub(crate) const fn round(&self) -> Round {
        self.of.block.round
    }
}

/// A timeout certificate: for each signer, the round of its highest QC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tc {
    pub(crate) round: Round,
    pub(crate) signatures: Vec<(NodeId, (Round, Signature))>,
}

impl Tc {
    /// The round of the highest QC that a signer had.
    pub(crate) fn high_round(&self) -> Round {
        self.signatures.iter().map(|(_, (high_round, _))| *high_round).max().unwrap_or_default()
    }
}

/// The best certificates that a replica knows.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// The paper's *qc_high*.
    pub(crate) high: Qc,
    /// The QC that commits the latest block. A higher one may commit nothing.
    pub(crate) commit: Qc,
    /// The TC that began the current round, if one did. `high` is as high as any QC that it reports.
    pub(crate) tc: Option<Arc<Tc>>,
    /// The last stable checkpoint. `commit` covers its block.
    pub(crate) stable: Certificate<Checkpoint>,
}

wire!(struct BlockId { round, digest });
wire!(struct Vote { block, parent, grandparent });
wire!(struct Timeout { round, high_round });
wire!(struct Checkpoint { index, block });
wire!(struct Certificate<T> { of, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct Tc { round, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct Certificates { high, commit, tc, stable });
