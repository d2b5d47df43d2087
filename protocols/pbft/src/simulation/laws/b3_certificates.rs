//! B3: 2f + 1 replicas, the primary included, have signed a prepared entry. No two different digests are prepared for one entry in
//! one view.

use std::collections::HashMap;

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::{Index, NodeId, NodeSet, Term};
use qlab_keys::Digest;

use super::ledger::{Certificate, Ledger};
use crate::message::{Prepared, acceptance_statement};

const VALID: &str = "B3 prepared entries have valid certificates";
const UNIQUE: &str = "B3 an entry has at most one prepared digest in a view";

/// The digest first prepared for every entry and view, and the process that holds it. Only durable certificates count. One that a
/// crash removes was never sent to other replicas, and may contain a signature of the replica itself that was never sent either.
#[derive(Debug, Default)]
pub(crate) struct Certificates(HashMap<(Term, Index), (Digest, usize)>);

impl Certificates {
    /// A certificate has become durable.
    pub(crate) fn check_unique(&mut self, process: usize, certificate: &Certificate) -> Verdict {
        let Certificate { seq, view, digest } = *certificate;
        let (first, holder) = *self.0.entry((view, seq)).or_insert((digest, process));
        if first != digest {
            let what = format!(
                "entry {seq}, view {view}: process {holder} prepared {first:?} and {process} {digest:?}"
            );
            return broken(UNIQUE, what);
        }
        Ok(())
    }
}

/// Checks a certificate that a replica persists.
pub(crate) fn check(node: NodeId, prepared: &Prepared, ledger: &Ledger) -> Verdict {
    prove(prepared, ledger)
        .or_else(|why| broken(VALID, format!("{node} persists an invalid certificate: {why}")))
}

/// Verifies that 2f + 1 replicas, the primary included, have signed an entry. The error names the defect of the certificate.
pub(crate) fn prove(prepared: &Prepared, ledger: &Ledger) -> Result<(), String> {
    let Prepared { view, seq, digest, ref signatures } = *prepared;
    let statement = acceptance_statement(view, seq, &digest);
    let valid = signatures.iter().filter(|(node, signature)| ledger.is_signed(*node, &statement, *signature));
    let signers: NodeSet = valid.map(|(node, _)| *node).collect();
    if signers.len() < ledger.certificate_size() || !signers.contains(ledger.primary(view)) {
        return Err(format!("entry {seq} in view {view} has valid signatures of only {signers:?}"));
    }
    Ok(())
}
