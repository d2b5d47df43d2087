//! What replicas sign, so that others can forward it: proofs of checkpoints, and the messages of a view change.

use qlab_bft::quorum::Quorum;
use qlab_kernel::fields::{List, ShortList};
use qlab_kernel::{Index, NodeId, NodeSet, Sink, Term, Wire, wire};
use qlab_keys::{Claim, Digest, Hasher, SIGNATURE_BYTES, Signature, Signer, Statement};

use super::{ENTRIES_MAX, Signed, checkpoint_statement};

/// Proof that a quorum has durably executed the same entries up to `seq` (OSDI '99 §4.3). Sequence number 0 is the common initial
/// state and needs no signatures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StableCheckpoint {
    /// The last entry of the checkpoint.
    pub seq: Index,
    /// Hash of the history up to `seq`.
    pub digest: Digest,
    /// Signatures of 2f + 1 replicas, in ascending order of replica.
    pub signatures: Vec<Signed>,
}

/// The digest of an entry in a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Proposal {
    /// The view.
    pub view: Term,
    /// Digest of the entry's requests.
    pub digest: Digest,
}

/// What a voter says about one entry. It proves nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Sequence number of the entry.
    pub seq: Index,
    /// The paper's *P*: the voter's certificate of the highest view. It counts as pre-prepared, too.
    pub prepared: Option<Proposal>,
    /// The paper's *Q*: digests that the voter has pre-prepared, each with the highest such view. They are fewer than the replicas.
    pub pre_prepared: Vec<Proposal>,
}

/// A vote for a later view (TOCS 2002 §4.5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewChange {
    /// The view voted for.
    pub view: Term,
    /// The replica that votes.
    pub voter: NodeId,
    /// The voter's last stable checkpoint: the paper's *h*.
    pub stable: StableCheckpoint,
    /// The entries in the window after `stable` that the voter has pre-prepared or prepared, in ascending order.
    pub reports: Vec<Report>,
    /// The voter's signature over [`ViewChange::digest`].
    pub signature: Signature,
}

/// The message with which a primary begins its view. It lacks the paper's *X*, because every replica computes the [plan](crate::plan) from
/// the votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewView {
    /// The view that begins.
    pub view: Term,
    /// The paper's *V*: voter and digest of each vote, in ascending order. The votes themselves were sent to all replicas.
    pub votes: Vec<(NodeId, Digest)>,
    /// The new primary's signature over [`NewView::statement`].
    pub signature: Signature,
}

impl StableCheckpoint {
    /// Whether the proof is well-formed. Its signatures are not checked here: [`Self::claims`] lists them.
    pub(crate) fn is_formed(&self, quorum: Quorum) -> bool {
        self.seq == Index::ZERO && self.digest == Digest::default() && self.signatures.is_empty()
            || self.seq > Index::ZERO
                && self.signatures.len() == quorum.certificate()
                && quorum.are_distinct(self.signatures.iter().map(|(node, _)| *node))
    }

    pub(crate) fn claims(&self, claims: &mut Vec<Claim>) {
        let statement = checkpoint_statement(self.seq, &self.digest);
        claims.extend(self.signatures.iter().map(|signed| claim(*signed, statement)));
    }
}

impl Report {
    /// The highest view in which the voter has pre-prepared this digest.
    pub(crate) fn pre_prepared_in(&self, digest: &Digest) -> Option<Term> {
        self.proposals().filter(|proposal| proposal.digest == *digest).map(|proposal| proposal.view).max()
    }

    pub(crate) fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.prepared.iter().chain(&self.pre_prepared)
    }
}

impl ViewChange {
    /// The vote of `voter`, whose signature `sign` makes.
    pub fn signed(
        view: Term,
        voter: NodeId,
        stable: StableCheckpoint,
        reports: Vec<Report>,
        sign: impl FnOnce(&Statement) -> Signature,
    ) -> Self {
        let unsigned = Self { view, voter, stable, reports, signature: Signature([0; SIGNATURE_BYTES]) };
        Self { signature: sign(&unsigned.digest()), ..unsigned }
    }

    /// The digest that the voter signs, and by which a [`NewView`] names the vote.
    #[must_use]
    pub fn digest(&self) -> Digest {
        // BLAKE3 hashes up to 16 chunks in parallel, but only if it gets them at once.
        let mut fields = self.stable.to_bytes();
        List::<ENTRIES_MAX>::encode(&self.reports, &mut fields);
        let mut hasher = Hasher::new("vote");
        hasher.field(&self.view).field(&self.voter).put(&fields);
        hasher.finish()
    }

    /// Whether the vote is well-formed. Its reports must be in order, within the window after its checkpoint, and of earlier views.
    pub(crate) fn is_formed(&self, quorum: Quorum, log_window: usize) -> bool {
        let window = self.stable.seq.0 + 1..=self.stable.seq.0 + log_window as u64;
        let fits = |report: &Report| {
            window.contains(&report.seq.0)
                && report.pre_prepared.len() <= quorum.peers()
                && report.proposals().all(|proposal| proposal.view < self.view)
        };
        let ascends = self.reports.is_sorted_by(|before, after| before.seq < after.seq);
        self.view > Term::ZERO && self.stable.is_formed(quorum) && ascends && self.reports.iter().all(fits)
    }

    /// The signatures that must be verified for the vote to be valid, the voter's own first.
    pub(crate) fn claims(&self) -> Vec<Claim> {
        let mut claims = vec![claim((self.voter, self.signature), self.digest())];
        self.stable.claims(&mut claims);
        claims
    }

    /// The vote's report on an entry.
    pub(crate) fn report(&self, seq: Index) -> Option<&Report> {
        let place = self.reports.binary_search_by_key(&seq, |report| report.seq).ok()?;
        self.reports.get(place)
    }

    /// The entries that it reports as prepared, in ascending order.
    pub(crate) fn prepared(&self) -> impl DoubleEndedIterator<Item = (Index, Proposal)> {
        self.reports.iter().filter_map(|report| Some((report.seq, report.prepared?)))
    }
}

impl NewView {
    /// The message that begins `view` with these votes. `sign` makes the signature of the primary.
    pub fn signed(
        view: Term,
        votes: Vec<(NodeId, Digest)>,
        sign: impl FnOnce(&Statement) -> Signature,
    ) -> Self {
        let unsigned = Self { view, votes, signature: Signature([0; SIGNATURE_BYTES]) };
        Self { signature: sign(&unsigned.statement()), ..unsigned }
    }

    /// The statement that the new primary signs.
    #[must_use]
    pub fn statement(&self) -> Statement {
        let mut hasher = Hasher::new("new-view");
        hasher.field(&self.view).field(&(self.votes.len() as u64));
        for (voter, digest) in &self.votes {
            hasher.field(voter).field(digest);
        }
        hasher.finish()
    }
}

/// A replica's signature as a claim to verify.
pub(crate) const fn claim((node, signature): Signed, statement: Statement) -> Claim {
    Claim { signer: Signer::Replica(node), statement, signature }
}

wire!(struct StableCheckpoint { seq, digest, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct Proposal { view, digest });
wire!(struct Report { seq, prepared, pre_prepared: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct ViewChange { view, voter, stable, reports: List<ENTRIES_MAX>, signature });
wire!(struct NewView { view, votes: ShortList<{ NodeSet::CAPACITY }>, signature });
