//! What replicas did, by the counts of their hosts.

use serde::{Deserialize, Serialize};

/// Counts of one replica or of several. The [table of metrics](crate::format::metrics) has the meaning of each.
///
/// A new count is an `Option`, because stored runs lack it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the table of metrics describes each field")]
pub struct Activity {
    pub entries: u64,
    pub commands: u64,
    pub queries: u64,
    pub refused: u64,
    pub bursts: u64,
    pub candidacies: u64,
    pub elected: u64,
    pub misbehaved: u64,
    pub snapshots: u64,
    pub journal_commits: u64,
    pub journal_records: u64,
    pub journal_bytes: u64,
    pub journal_ns: u64,
}

impl Activity {
    /// Joins each count with the same count of `other`.
    #[must_use]
    pub fn join(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            entries: join(self.entries, other.entries),
            commands: join(self.commands, other.commands),
            queries: join(self.queries, other.queries),
            refused: join(self.refused, other.refused),
            bursts: join(self.bursts, other.bursts),
            candidacies: join(self.candidacies, other.candidacies),
            elected: join(self.elected, other.elected),
            misbehaved: join(self.misbehaved, other.misbehaved),
            snapshots: join(self.snapshots, other.snapshots),
            journal_commits: join(self.journal_commits, other.journal_commits),
            journal_records: join(self.journal_records, other.journal_records),
            journal_bytes: join(self.journal_bytes, other.journal_bytes),
            journal_ns: join(self.journal_ns, other.journal_ns),
        }
    }
}
