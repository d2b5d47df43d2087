//! The durable records of every correct process, present and past, and the entries that they commit.

use std::collections::{BTreeMap, HashMap};

use qlab_engine::laws::disks::{Content, Disks};
use qlab_kernel::{Index, Lsn, NodeId, NodeSet, Term};
use qlab_keys::{Claim, Digest, Keyring, Signature, Signer, Statement};

use crate::Record;

/// The disks of all correct processes.
#[derive(Debug)]
pub(crate) struct Ledger {
    keys: Keyring,
    /// Nodes that have started as correct replicas. All others count as Byzantine.
    correct: NodeSet,
    disks: Disks<Disk>,
    /// Nodes that ever held a certificate durably.
    holders: HashMap<(Index, Term, Digest), NodeSet>,
    committed: BTreeMap<Index, Certificate>,
}

/// A certificate. Its entry is committed once 2f + 1 replicas hold it. Byzantine replicas count as holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    pub(crate) seq: Index,
    pub(crate) view: Term,
    pub(crate) digest: Digest,
}

/// The state on one disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    /// The last view entered.
    pub(crate) entered: Option<Term>,
    /// The last stable checkpoint.
    pub(crate) stable: Index,
    /// The last entry that it records as executed.
    pub(crate) executed: Index,
    /// Prepared entries, each with its latest view and digest.
    prepared: BTreeMap<Index, (Term, Digest)>,
}

/// The part of a record that the laws use.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Note {
    Entered(Term),
    Prepared(Certificate),
    Stable(Index),
    Executed(Index),
}

impl Content for Disk {
    type Record = Note;

    fn apply(&mut self, note: &Note) {
        match note {
            Note::Entered(view) => self.entered = self.entered.max(Some(*view)),
            Note::Executed(seq) => self.executed = self.executed.max(*seq),
            Note::Stable(seq) => {
                self.stable = self.stable.max(*seq);
                self.prepared = self.prepared.split_off(&seq.next());
            }
            Note::Prepared(certificate) => {
                self.prepared.insert(certificate.seq, (certificate.view, certificate.digest));
            }
        }
    }
}

impl Ledger {
    pub(crate) fn new(nodes: usize, keys: Keyring) -> Self {
        Self {
            keys,
            correct: NodeSet::EMPTY,
            disks: Disks::new(nodes),
            holders: HashMap::new(),
            committed: BTreeMap::new(),
        }
    }

    /// The paper's *f*.
    pub(crate) const fn faulty(&self) -> usize {
        (self.disks.nodes() - 1) / 3
    }

    pub(crate) const fn certificate_size(&self) -> usize {
        2 * self.faulty() + 1
    }

    pub(crate) fn primary(&self, view: Term) -> NodeId {
        NodeId((view.0 % self.disks.nodes() as u64) as u16)
    }

    pub(crate) fn node(&self, process: usize) -> NodeId {
        self.disks.node(process)
    }

    pub(crate) fn byzantine(&self) -> NodeSet {
        NodeSet::first(self.disks.nodes()).difference(self.correct)
    }

    /// The durable state on a disk.
    pub(crate) fn disk(&self, process: usize) -> &Disk {
        &self.disks.disk(process).durable
    }

    /// The certificate committed at `seq`, whether any replica knows it or not.
    pub(crate) fn committed(&self, seq: Index) -> Option<&Certificate> {
        self.committed.get(&seq)
    }

    pub(crate) fn all_committed(&self) -> impl Iterator<Item = &Certificate> {
        self.committed.values()
    }

    /// Whether a replica signed this. Signatures are verified one by one, not in a batch.
    pub(crate) fn is_signed(&self, node: NodeId, statement: &Statement, signature: Signature) -> bool {
        let claim = Claim { signer: Signer::Replica(node), statement: *statement, signature };
        usize::from(node.0) < self.disks.nodes() && self.keys.verify(&claim)
    }

    /// Takes in a record that a process persists. It counts once it is durable.
    pub(crate) fn write(&mut self, process: usize, lsn: Lsn, record: &Record) {
        let note = match record {
            Record::Entered { view } | Record::Began { view, .. } => Note::Entered(*view),
            Record::Prepared { seq, proposal } => {
                Note::Prepared(Certificate { seq: *seq, view: proposal.view, digest: proposal.digest })
            }
            Record::Stable(stable) => Note::Stable(stable.seq),
            Record::Executed { seq, .. } => Note::Executed(*seq),
            _ => return,
        };
        self.disks.write(process, lsn, note);
    }

    /// Everything prepared at a process after `seq`, durable or not: a vote must report it.
    pub(crate) fn prepared_after(
        &self,
        process: usize,
        seq: Index,
    ) -> impl Iterator<Item = (&Index, &(Term, Digest))> {
        self.disks.disk(process).written.prepared.range(seq.next()..)
    }

    /// Takes in the records that have become durable. Returns the certificates among them, and whether each commits its entry.
    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) -> Vec<(Certificate, bool)> {
        let notes = self.disks.synced(process, durable).into_iter();
        let certificates = notes.filter_map(|note| match note {
            Note::Prepared(certificate) => Some((certificate, self.count(process, certificate))),
            _ => None,
        });
        certificates.collect()
    }

    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.correct.insert(self.disks.node(process));
        self.disks.started(process, last);
    }

    pub(crate) fn became_byzantine(&mut self, node: NodeId) {
        self.correct = self.correct.without(node);
    }

    /// **Committed**: 2f + 1 replicas hold the certificate of one view durably (OSDI '99 §4.2). Byzantine replicas count as holders.
    fn count(&mut self, process: usize, certificate: Certificate) -> bool {
        let byzantine = self.byzantine().len();
        let (node, needed) = (self.disks.node(process), self.certificate_size());
        let holders =
            self.holders.entry((certificate.seq, certificate.view, certificate.digest)).or_default();
        if !holders.insert(node) || holders.len() + byzantine < needed {
            return false;
        }
        self.committed.entry(certificate.seq).or_insert(certificate);
        true
    }
}
