//! Certificates, and the messages of a view change, which contain them.

use qlab_bft::quorum::Quorum;
use qlab_kernel::fields::{List, ShortList};
use qlab_kernel::{Index, NodeId, NodeSet, Term, wire};
use qlab_keys::{Claim, Digest, Hasher, SIGNATURE_BYTES, Signature, Signer, Statement};

use super::{ENTRIES_MAX, Signed, acceptance_statement, checkpoint_statement};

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

/// States that an entry is prepared: 2f + 1 replicas have accepted it, the primary included (OSDI '99 §4.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared {
    /// View in which the entry is prepared.
    pub view: Term,
    /// Sequence number of the entry.
    pub seq: Index,
    /// Digest of the entry's requests.
    pub digest: Digest,
    /// Valid signatures over [`acceptance_statement`] of the view's primary and of 2f backups, in ascending order of replica.
    pub signatures: Vec<Signed>,
}

/// A vote for a later view (OSDI '99 §4.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewChange {
    /// The view voted for.
    pub view: Term,
    /// The replica that votes.
    pub voter: NodeId,
    /// The voter's last stable checkpoint: the paper's *n* and *C*.
    pub stable: StableCheckpoint,
    /// The paper's *P*: for each entry after `stable` that is prepared at the voter, the certificate of the highest view, in
    /// ascending order.
    pub prepared: Vec<Prepared>,
    /// The voter's signature over [`ViewChange::digest`].
    pub signature: Signature,
}

/// An element of the paper's *O*: an entry that the new primary must propose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Sequence number of the entry.
    pub seq: Index,
    /// Digest of the entry's requests.
    pub digest: Digest,
    /// The new primary's signature over its pre-prepare.
    pub signature: Signature,
}

/// The message with which a primary begins its view (OSDI '99 §4.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewView {
    /// The view that begins.
    pub view: Term,
    /// The paper's *V*: voter and digest of each vote, in ascending order. The votes themselves were sent to all replicas.
    pub votes: Vec<(NodeId, Digest)>,
    /// The paper's *O*, in ascending order.
    pub proposals: Vec<Proposal>,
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

    fn hash(&self, hasher: &mut Hasher) {
        hasher.field(&self.seq).field(&self.digest);
        hash_signed(hasher, &self.signatures);
    }
}

impl Prepared {
    fn is_formed(&self, quorum: Quorum) -> bool {
        let signers = || self.signatures.iter().map(|(node, _)| *node);
        self.signatures.len() == quorum.certificate()
            && quorum.are_distinct(signers())
            && signers().any(|signer| signer == quorum.primary(self.view))
    }

    /// Adds the signatures that must be verified, without those in the certificates of `known`, which are valid.
    fn claims<'a>(&self, known: impl Iterator<Item = &'a Self>, claims: &mut Vec<Claim>) {
        let known: Vec<&Self> = known.filter(|other| self.certifies_the_same_as(other)).collect();
        let is_unknown = |signed: &Signed| known.iter().all(|other| !other.signatures.contains(signed));
        let statement = acceptance_statement(self.view, self.seq, &self.digest);
        claims.extend(
            self.signatures.iter().copied().filter(is_unknown).map(|signed| claim(signed, statement)),
        );
    }

    fn certifies_the_same_as(&self, other: &Self) -> bool {
        (self.view, self.seq, self.digest) == (other.view, other.seq, other.digest)
    }
}

impl ViewChange {
    /// The digest that the voter signs, and by which a [`NewView`] names the vote.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("view-change");
        hasher.field(&self.view).field(&self.voter);
        self.stable.hash(&mut hasher);
        hasher.field(&(self.prepared.len() as u64));
        for Prepared { view, seq, digest, signatures } in &self.prepared {
            hasher.field(view).field(seq).field(digest);
            hash_signed(&mut hasher, signatures);
        }
        hasher.finish()
    }

    /// Whether the vote is well-formed. Its certificates must be in order, within the window after its checkpoint, and of earlier views.
    pub(crate) fn is_formed(&self, quorum: Quorum, log_window: usize) -> bool {
        let mut after = self.stable.seq;
        let last = Index(after.0 + log_window as u64);
        let in_order = self.prepared.iter().all(|prepared| {
            let fits = prepared.seq > after && prepared.seq <= last && prepared.view < self.view;
            after = prepared.seq;
            fits && prepared.is_formed(quorum)
        });
        self.view > Term::ZERO && quorum.has(self.voter) && self.stable.is_formed(quorum) && in_order
    }

    /// The signatures that must be verified for the vote to be valid, the voter's own first. `known` returns the valid
    /// certificates for a sequence number; signatures that these contain are left out. All correct voters send nearly the same
    /// signatures, thousands of them, and the view change waits for their verification.
    pub(crate) fn claims<'a, K: Iterator<Item = &'a Prepared>>(
        &self,
        known: impl Fn(Index) -> K,
    ) -> Vec<Claim> {
        let mut claims = vec![claim((self.voter, self.signature), self.digest())];
        self.stable.claims(&mut claims);
        for prepared in &self.prepared {
            prepared.claims(known(prepared.seq), &mut claims);
        }
        claims
    }

    /// The vote's certificate for a sequence number.
    pub(crate) fn prepared_at(&self, seq: Index) -> Option<&Prepared> {
        let place = self.prepared.binary_search_by_key(&seq, |prepared| prepared.seq).ok()?;
        self.prepared.get(place)
    }

    /// Maximum bytes of an encoded vote with `prepared` certificates.
    pub(crate) const fn bytes_max(prepared: usize, replicas: usize) -> usize {
        let signed = 2 + 64;
        let faulty = (replicas - 1) / 3;
        let stable = 8 + 32 + 2 + (2 * faulty + 1) * signed;
        let certificate = 8 + 8 + 32 + 2 + (2 * faulty + 1) * signed;
        // Room for the record or message around it.
        64 + 8 + 2 + stable + 4 + prepared * certificate + 64
    }
}

impl NewView {
    /// The message that begins `view` with these votes and proposals. `sign` makes the signatures of the primary.
    pub(crate) fn signed(
        view: Term,
        votes: Vec<(NodeId, Digest)>,
        proposals: &[(Index, Digest)],
        sign: impl Fn(&Statement) -> Signature,
    ) -> Self {
        let propose = |&(seq, digest): &(Index, Digest)| {
            let signature = sign(&acceptance_statement(view, seq, &digest));
            Proposal { seq, digest, signature }
        };
        let proposals = proposals.iter().map(propose).collect();
        let unsigned = Self { view, votes, proposals, signature: Signature([0; SIGNATURE_BYTES]) };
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
        for Proposal { seq, digest, signature } in &self.proposals {
            hasher.field(seq).field(digest).field(signature);
        }
        hasher.finish()
    }
}

/// A replica's signature as a claim to verify.
pub(crate) const fn claim((node, signature): Signed, statement: Statement) -> Claim {
    Claim { signer: Signer::Replica(node), statement, signature }
}

fn hash_signed(hasher: &mut Hasher, signatures: &[Signed]) {
    hasher.field(&(signatures.len() as u64));
    for (node, signature) in signatures {
        hasher.field(node).field(signature);
    }
}

wire!(struct StableCheckpoint { seq, digest, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct Prepared { view, seq, digest, signatures: ShortList<{ NodeSet::CAPACITY }> });
wire!(struct ViewChange { view, voter, stable, prepared: List<ENTRIES_MAX>, signature });
wire!(struct Proposal { seq, digest, signature });
wire!(struct NewView { view, votes: ShortList<{ NodeSet::CAPACITY }>, proposals: List<ENTRIES_MAX>, signature });

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_keys::SIGNATURE_BYTES;

    fn certificate(digest: u8, signatures: &[(u16, u8)]) -> Prepared {
        let signed = |(node, byte): &(u16, u8)| (NodeId(*node), Signature([*byte; SIGNATURE_BYTES]));
        Prepared {
            view: Term(0),
            seq: Index(7),
            digest: Digest([digest; 32]),
            signatures: signatures.iter().map(signed).collect(),
        }
    }

    /// The signers whose signatures must be verified.
    fn signers_to_verify(of: &Prepared, known: &[Prepared]) -> Vec<Signer> {
        let mut claims = Vec::new();
        of.claims(known.iter(), &mut claims);
        claims.into_iter().map(|claim| claim.signer).collect()
    }

    #[test]
    fn signatures_in_known_valid_certificates_are_not_verified_again() {
        let replicas = |nodes: &[u16]| -> Vec<Signer> {
            nodes.iter().map(|node| Signer::Replica(NodeId(*node))).collect()
        };
        let vote = certificate(9, &[(1, 11), (2, 12)]);
        let others = [certificate(9, &[(1, 11), (3, 13)]), certificate(9, &[(2, 12), (3, 13)])];
        assert_eq!(signers_to_verify(&vote, &[]), replicas(&[1, 2]));
        assert_eq!(signers_to_verify(&vote, std::slice::from_ref(&vote)), replicas(&[]));
        assert_eq!(signers_to_verify(&vote, &others[..1]), replicas(&[2]));
        assert_eq!(signers_to_verify(&vote, &others), replicas(&[]));
    }

    #[test]
    fn a_signature_is_known_only_with_equal_statement_signer_and_bytes() {
        let vote = certificate(9, &[(1, 11), (2, 12)]);
        for (different, known) in [
            ("another digest", certificate(8, &[(1, 11), (2, 12)])),
            ("another view", Prepared { view: Term(4), ..vote.clone() }),
            ("another entry", Prepared { seq: Index(8), ..vote.clone() }),
            ("other signatures", certificate(9, &[(1, 12), (2, 11)])),
            ("other replicas", certificate(9, &[(2, 11), (3, 12)])),
        ] {
            assert_eq!(signers_to_verify(&vote, &[known]).len(), 2, "{different}");
        }
    }
}
