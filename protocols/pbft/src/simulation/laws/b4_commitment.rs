//! B4: for each entry that a replica treats as committed, 2f + 1 replicas hold a certificate durably. Up to f of them may be Byzantine.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_engine::process::Done;
use qlab_kernel::Index;
use qlab_keys::Digest;

use super::b1_agreement::Agreement;
use super::ledger::Ledger;
use crate::Pbft;

const LAW: &str = "B4 certificates of committed entries are durable on 2f + 1 replicas";
/// Entries after the last executed one that are checked.
const AHEAD: u64 = 8;

/// The digests that each process treats as committed, by entry. They have been checked.
#[derive(Debug, Default)]
pub(crate) struct Commitment(HashMap<(usize, Index), Digest>);

impl Commitment {
    pub(crate) fn check(
        &mut self,
        burst: &ObservedBurst<'_, Pbft>,
        agreement: &mut Agreement,
        ledger: &Ledger,
    ) -> Verdict {
        for done in &burst.output.done {
            if let Done::Applied { index, .. } = done {
                self.check_entry(burst, *index, agreement, ledger)?;
            }
        }
        let executed = burst.core.executed().0;
        (executed + 1..=executed + AHEAD)
            .try_for_each(|seq| self.check_entry(burst, Index(seq), agreement, ledger))
    }

    fn check_entry(
        &mut self,
        burst: &ObservedBurst<'_, Pbft>,
        seq: Index,
        agreement: &mut Agreement,
        ledger: &Ledger,
    ) -> Verdict {
        let Some(digest) = burst.core.committed_at(seq) else { return Ok(()) };
        let (node, process) = (burst.node, burst.process);
        if self.0.insert((process, seq), digest) == Some(digest) {
            return Ok(());
        }
        agreement.check(seq, digest, &format!("{node}"))?;
        if ledger.committed(seq).is_none_or(|certificate| certificate.digest != digest) {
            let what = format!(
                "{node} treats {digest:?} as committed at {seq}, but too few disks hold its certificate"
            );
            return broken(LAW, what);
        }
        Ok(())
    }

    pub(crate) fn ended(&mut self, process: usize) {
        self.0.retain(|(owner, _), _| *owner != process);
    }
}
