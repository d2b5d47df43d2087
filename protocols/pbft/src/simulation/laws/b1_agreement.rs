//! B1: no two different digests are ever committed for one entry, in any views. This holds for the certificates on disks and for
//! what correct replicas treat as committed.

use std::collections::HashMap;

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::Index;
use qlab_keys::Digest;

const LAW: &str = "B1 an entry has at most one committed digest";

/// The digest first committed for every entry, and its source.
#[derive(Debug, Default)]
pub(crate) struct Agreement(HashMap<Index, (Digest, String)>);

impl Agreement {
    /// Checks a committed digest. `source` names the replica or the certificates that commit it.
    pub(crate) fn check(&mut self, seq: Index, digest: Digest, source: &str) -> Verdict {
        let (first, first_source) = self.0.entry(seq).or_insert_with(|| (digest, source.to_owned()));
        if *first != digest {
            return broken(
                LAW,
                format!(
                    "entry {seq} is committed as {first:?} by {first_source} and as {digest:?} by {source}"
                ),
            );
        }
        Ok(())
    }
}
