//! When an entry is prepared: the signatures of its pre-prepare and of 2f prepares are valid (OSDI '99 §4.2).
//!
//! The connection authenticates the sender of a message. Its signature matters only in a certificate, which must convince every
//! other replica in a view change. So a signature is verified when it is about to enter a certificate, together with the others of
//! the same burst. Prepares that arrive after the certificate is complete are never verified.

use std::collections::BTreeSet;

use qlab_kernel::{Effects, Event, Index, NodeId, mutant};
use qlab_keys::Claim;

use crate::Pbft;
use crate::message::{Prepared, acceptance_statement, claim};
use crate::record::Record;
use crate::slots::{Acceptance, Validity};

impl Pbft {
    /// Persists a certificate for each of these entries that has become prepared.
    pub(crate) fn certify(&mut self, entries: &BTreeSet<Index>, effects: &mut Effects<Self>) {
        // An invalid signature drops out, and the next prepare takes its place.
        while self.verify_candidates(entries, effects) {}
        for &seq in entries {
            if let Some(candidates) = self.candidates(seq) {
                self.persist_certificate(seq, &candidates, effects);
            }
        }
    }

    /// The signatures that make an entry prepared if they are valid: the paper's *prepared(m, v, n, i)*. `None` if the entry lacks
    /// its requests, the pre-prepare or 2f matching prepares, or is prepared already.
    fn candidates(&self, seq: Index) -> Option<Vec<(NodeId, Acceptance)>> {
        let slot = self.slots.get(seq).filter(|slot| !slot.is_prepared_in(self.view))?;
        let pre_prepare = slot.accepted?.pre_prepare;
        if pre_prepare.validity == Validity::Invalid || slot.body(&pre_prepare.digest).is_none() {
            return None;
        }
        let mut candidates: Vec<_> = slot.prepares(&pre_prepare.digest).collect();
        if candidates.len() < self.quorum.prepares() {
            return None;
        }
        // Those that need no verification come first.
        candidates.sort_by_key(|(_, prepare)| prepare.validity != Validity::Valid);
        candidates.truncate(self.quorum.prepares());
        candidates.push((self.quorum.primary(self.view), pre_prepare));
        Some(candidates)
    }

    /// Verifies the candidates of all entries as one batch. Returns whether a signature was invalid.
    fn verify_candidates(&mut self, entries: &BTreeSet<Index>, effects: &mut Effects<Self>) -> bool {
        let (mut places, mut claims) = (Vec::new(), Vec::<Claim>::new());
        for &seq in entries {
            for (signer, Acceptance { digest, signature, validity }) in
                self.candidates(seq).into_iter().flatten()
            {
                if validity == Validity::Unverified {
                    places.push((seq, signer));
                    claims.push(claim((signer, signature), acceptance_statement(self.view, seq, &digest)));
                }
            }
        }
        let verdicts = self.authenticator.verify_all(&claims);
        let primary = self.quorum.primary(self.view);
        for (&(seq, signer), &is_valid) in places.iter().zip(&verdicts) {
            mutant!("pbft: an invalid signature enters a certificate", is_valid = true);
            let slot = self.slots.at(seq);
            let acceptance =
                if signer == primary { slot.pre_prepare_mut() } else { slot.prepare_mut(signer) };
            acceptance.expect("a candidate is in its slot").validity =
                if is_valid { Validity::Valid } else { Validity::Invalid };
            if !is_valid {
                effects.event(Event::Misbehaved(signer));
            }
        }
        verdicts.contains(&false)
    }

    fn persist_certificate(
        &mut self,
        seq: Index,
        signers: &[(NodeId, Acceptance)],
        effects: &mut Effects<Self>,
    ) {
        assert!(
            signers.iter().all(|(_, acceptance)| acceptance.validity == Validity::Valid),
            "the certificate of entry {seq} has a signature that is not known to be valid"
        );
        let (view, digest) = (self.view, signers[0].1.digest);
        let mut signatures: Vec<_> = signers.iter().map(|(node, it)| (*node, it.signature)).collect();
        signatures.sort_unstable_by_key(|(node, _)| *node);
        let prepared = Prepared { view, seq, digest, signatures };
        let lsn = effects.persist(Record::Prepared(prepared.clone()));
        let slot = self.slots.at(seq);
        slot.recorded(lsn);
        slot.prepared = Some((prepared, lsn));
        self.writing.push_back((lsn, seq));
        mutant!(EARLY_COMMIT, { crate::mutants::commit_early(self.seat, view, seq, digest, effects) });
    }
}
