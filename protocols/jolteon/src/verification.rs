//! Checks of what peers send.

use qlab_kernel::{NodeId, mutant};
use qlab_keys::Signature;

use crate::Jolteon;
use crate::certificate::{Certificate, Qc, Signable, Tc, Timeout};

/// No correct replica sends this message.
#[derive(Debug)]
pub(crate) struct Invalid;

pub(crate) type Checked = Result<(), Invalid>;

pub(crate) fn require(holds: bool) -> Checked {
    holds.then_some(()).ok_or(Invalid)
}

impl Jolteon {
    pub(crate) fn verify_signature(
        &self,
        from: NodeId,
        content: &impl Signable,
        signature: Signature,
    ) -> Checked {
        require(from == self.seat.me || self.authenticator.are_valid(&[content.claim(from, signature)]))
    }

    pub(crate) fn verify_qc(&self, qc: &Qc) -> Checked {
        if *qc == self.safety.certificates.high || **qc == Certificate::default() {
            return Ok(());
        }
        self.verify_certificate(qc, self.voting.last)
    }

    /// `own` is something that this replica has signed.
    pub(crate) fn verify_certificate<T: Signable>(
        &self,
        certificate: &Certificate<T>,
        own: Option<(T, Signature)>,
    ) -> Checked {
        let Certificate { of, signatures } = certificate;
        self.check_signers(signatures)?;
        let unknown = signatures
            .iter()
            .filter(|(signer, signature)| *signer != self.seat.me || own != Some((*of, *signature)));
        let claims: Vec<_> = unknown.map(|(signer, signature)| of.claim(*signer, *signature)).collect();
        require(self.authenticator.are_valid(&claims))
    }

    pub(crate) fn verify_tc(&self, tc: &Tc) -> Checked {
        if self.safety.certificates.tc.as_deref() == Some(tc) {
            return Ok(());
        }
        self.check_signers(&tc.signatures)?;
        let claim = |&(signer, (high_round, signature))| {
            Timeout { round: tc.round, high_round }.claim(signer, signature)
        };
        require(self.authenticator.are_valid(&tc.signatures.iter().map(claim).collect::<Vec<_>>()))
    }

    fn check_signers<T>(&self, signatures: &[(NodeId, T)]) -> Checked {
        let are_distinct = self.quorum.are_distinct(signatures.iter().map(|(signer, _)| *signer));
        require(signatures.len() == self.quorum.certificate() && mutant!(are_distinct, COUNTED_TWICE, true))
    }
}
