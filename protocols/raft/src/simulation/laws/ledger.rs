//! The durable state of every process, computed from its records.

use std::collections::BTreeMap;

use qlab_engine::laws::disks::{Content, Disks};
use qlab_kernel::{Index, NodeId, Term};

use crate::Record;

/// The disks of all processes.
pub(crate) type Ledger = Disks<Log>;

/// The vote and the log on a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    /// The last term and vote.
    pub(crate) vote: (Term, Option<NodeId>),
    /// The last index that a snapshot covers.
    image: Index,
    terms: BTreeMap<Index, Term>,
}

impl Content for Log {
    type Record = Record;

    fn apply(&mut self, record: &Record) {
        match record {
            Record::Vote { term, voted_for } => self.vote = (*term, *voted_for),
            Record::Append { index, entry } => {
                self.terms.split_off(index);
                self.terms.insert(*index, entry.term);
            }
            Record::Snapshot { chunk, replaces_log } if chunk.is_last() => {
                self.image = self.image.max(chunk.index);
                if *replaces_log {
                    self.terms.clear();
                }
                self.terms = self.terms.split_off(&chunk.index);
            }
            Record::Snapshot { .. } => {}
        }
    }
}

impl Log {
    /// Whether it holds this entry, or a snapshot that covers it.
    fn holds(&self, index: Index, term: Term) -> bool {
        index <= self.image || self.terms.get(&index) == Some(&term)
    }

    /// The index of the last entry.
    pub(crate) fn last(&self) -> Index {
        self.terms.last_key_value().map_or(self.image, |(last, _)| self.image.max(*last))
    }
}

/// Number of replicas that hold the entry of `term` at `index` durably. Twins count once.
pub(crate) fn holders(ledger: &Ledger, index: Index, term: Term) -> usize {
    (0..ledger.nodes()).filter(|node| holds(ledger, *node, index, term)).count()
}

/// Whether a replica or its twin holds this entry durably.
pub(crate) fn holds(ledger: &Ledger, node: usize, index: Index, term: Term) -> bool {
    [node, node + ledger.nodes()].into_iter().any(|process| ledger.disk(process).durable.holds(index, term))
}
