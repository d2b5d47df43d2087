//! B3: 2f backups have sent a prepare for a prepared entry. No two different digests are prepared for one entry in
//! one view.

use std::collections::HashMap;

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::{Index, NodeId, NodeSet, Term};
use qlab_keys::Digest;

use super::ledger::{Certificate, Ledger};
use crate::message::Message;

const VALID: &str = "B3 prepared entries have valid certificates";
const UNIQUE: &str = "B3 an entry has at most one prepared digest in a view";

/// The prepares of correct replicas, and their certificates.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    senders: HashMap<(Term, Index, Digest), NodeSet>,
    /// The digest first prepared for every entry and view, and the process that holds it. Only durable certificates count. One that a
    /// crash removes was never sent to other replicas, and may count a prepare of the replica itself that was never sent either.
    first: HashMap<(Term, Index), (Digest, usize)>,
}

impl Certificates {
    /// A certificate has become durable.
    pub(crate) fn check_unique(&mut self, process: usize, certificate: &Certificate) -> Verdict {
        let Certificate { seq, view, digest } = *certificate;
        let (first, holder) = *self.first.entry((view, seq)).or_insert((digest, process));
        if first != digest {
            let what = format!(
                "entry {seq}, view {view}: process {holder} prepared {first:?} and {process} {digest:?}"
            );
            return broken(UNIQUE, what);
        }
        Ok(())
    }

    pub(crate) fn note_message(&mut self, node: NodeId, message: &Message) {
        if let Message::Prepare { view, seq, digest } = *message {
            self.senders.entry((view, seq, digest)).or_default().insert(node);
        }
    }

    /// Checks a certificate that a replica persists. Its own prepare may not have left yet, and Byzantine replicas may have sent any.
    pub(crate) fn check(&self, node: NodeId, certificate: &Certificate, ledger: &Ledger) -> Verdict {
        let Certificate { seq, view, digest } = *certificate;
        let mut senders = self.senders.get(&(view, seq, digest)).copied().unwrap_or_default();
        senders.insert(node);
        if senders.union(ledger.byzantine()).without(ledger.primary(view)).len() < 2 * ledger.faulty() {
            return broken(VALID, format!("{node} has prepared {seq} in view {view} with only {senders:?}"));
        }
        Ok(())
    }
}
