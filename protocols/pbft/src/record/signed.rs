//! Records of version 0.5.0 and earlier, whose replicas signed every pre-prepare and prepare. They are only read, without their signatures.

use qlab_kernel::fields::{List, ShortList};
use qlab_kernel::{Index, NodeId, NodeSet, Term, wire};
use qlab_keys::{Digest, Signature};

use crate::message::{ENTRIES_MAX, PrePrepare, Signed, StableCheckpoint};

/// A pre-prepare with the signature of its primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPrePrepare {
    pub(crate) pre_prepare: PrePrepare,
    signature: Signature,
}

/// A certificate with the signatures of its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedCertificate {
    pub(crate) view: Term,
    pub(crate) seq: Index,
    pub(crate) digest: Digest,
    signatures: Vec<Signed>,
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
