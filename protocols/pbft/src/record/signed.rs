//! Records of version 0.5.0 and earlier, whose replicas signed every pre-prepare and prepare. They are only read.
//!
//! Those replicas did not record all that they pre-prepared. So the holder of such a certificate shows it to its peers: see `forgotten`.

use qlab_bft::quorum::Quorum;
use qlab_kernel::fields::{List, ShortList};
use qlab_kernel::{Index, NodeId, NodeSet, Term, wire};
use qlab_keys::{Claim, Digest, Hasher, Signature};

use crate::message::{ENTRIES_MAX, PrePrepare, Proposal, Signed, StableCheckpoint, claim};

/// A pre-prepare with the signature of its primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPrePrepare {
    pub(crate) pre_prepare: PrePrepare,
    signature: Signature,
}

/// A certificate with the signatures of its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedCertificate {
    view: Term,
    pub(crate) seq: Index,
    digest: Digest,
    signatures: Vec<Signed>,
}

impl SignedCertificate {
    pub(crate) const fn proposal(&self) -> Proposal {
        Proposal { view: self.view, digest: self.digest }
    }

    /// The signatures to verify; `None` unless they are those of 2f + 1 replicas.
    pub(crate) fn claims(&self, quorum: Quorum) -> Option<Vec<Claim>> {
        let statement = Hasher::new("accept").field(&self.view).field(&self.seq).field(&self.digest).finish();
        let signers = self.signatures.iter().map(|(node, _)| *node);
        let is_formed = self.signatures.len() == quorum.certificate() && quorum.are_distinct(signers);
        is_formed.then(|| self.signatures.iter().map(|signed| claim(*signed, statement)).collect())
    }
}

/// A vote with such certificates. Its replica votes for the same view again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedVote {
    pub(crate) view: Term,
    voter: NodeId,
    stable: StableCheckpoint,
    certificates: Vec<SignedCertificate>,
    signature: Signature,
}

wire!(struct SignedPrePrepare { pre_prepare, signature });
wire!(struct SignedCertificate { view, seq, digest, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct SignedVote { view, voter, stable, certificates: List<ENTRIES_MAX>, signature });
