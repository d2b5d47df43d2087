//! The durable records of every process, present and past, and the values that they choose.

use std::collections::{BTreeMap, HashMap};

use qlab_engine::laws::Verdict;
use qlab_engine::laws::disks::{Content, Disks};
use qlab_kernel::{Batch, Chain, Index, Lsn, NodeSet};

use crate::Ballot;
use crate::multi::Record;
use crate::simulation::laws::agreement::Chosen;

/// The disks of all processes.
#[derive(Debug)]
pub(crate) struct Ledger {
    quorum: usize,
    pub(crate) disks: Disks<Acceptor>,
    /// Nodes that ever accepted something in a slot and ballot. Twins count once.
    accepted_by: HashMap<(Index, Ballot), NodeSet>,
    pub(crate) chosen: Chosen<Index, Batch>,
    /// Chain over the chosen values up to the first slot without one. `hashes` holds its hash at every index.
    prefix: Chain,
    hashes: HashMap<Index, [u8; 32]>,
}

/// The state of an acceptor on one disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acceptor {
    pub(crate) promised: Ballot,
    /// Ballot of the last accept in every slot that no snapshot covers.
    pub(crate) accepted: BTreeMap<Index, Ballot>,
}

impl Content for Acceptor {
    type Record = Record;

    fn apply(&mut self, record: &Record) {
        match record {
            Record::Promise { ballot } => self.promised = *ballot,
            Record::Accept { ballot: Ballot::CHOSEN, .. } => {}
            Record::Accept { ballot, index, .. } => {
                self.promised = self.promised.max(*ballot);
                self.accepted.insert(*index, *ballot);
            }
            Record::Image { chunk } if chunk.is_last() => {
                self.accepted = self.accepted.split_off(&chunk.index.next());
            }
            Record::Image { .. } => {}
        }
    }
}

impl Ledger {
    pub(crate) fn new(nodes: usize, quorum: usize) -> Self {
        Self {
            quorum,
            disks: Disks::new(nodes),
            accepted_by: HashMap::new(),
            chosen: Chosen::new("P1 a slot has at most one chosen value"),
            prefix: Chain::default(),
            hashes: HashMap::new(),
        }
    }

    /// The last slot up to which every slot has a chosen value.
    pub(crate) fn prefix(&self) -> Index {
        self.prefix.index
    }

    /// The hash of the chosen values up to `index`, if every slot has one.
    pub(crate) fn hash(&self, index: Index) -> Option<&[u8; 32]> {
        self.hashes.get(&index)
    }

    /// Whether the node of this process ever accepted something durably in this slot and ballot.
    pub(crate) fn has_accepted(&self, process: usize, index: Index, ballot: Ballot) -> bool {
        let node = self.disks.node(process);
        self.accepted_by.get(&(index, ballot)).is_some_and(|nodes| nodes.contains(node))
    }

    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        for record in self.disks.synced(process, durable) {
            if let Record::Accept { ballot, index, batch } = record
                && ballot != Ballot::CHOSEN
            {
                self.count(process, index, ballot, batch)?;
            }
        }
        Ok(())
    }

    /// **Chosen**: durably accepted by a quorum in one ballot (Paxos Made Simple §2.2).
    fn count(&mut self, process: usize, index: Index, ballot: Ballot, batch: Batch) -> Verdict {
        let node = self.disks.node(process);
        let acceptors = self.accepted_by.entry((index, ballot)).or_default();
        acceptors.insert(node);
        if acceptors.len() < self.quorum {
            return Ok(());
        }
        self.chosen.add(index, ballot, batch)?;
        while let Some(chosen) = self.chosen.get(&self.prefix.index.next()) {
            self.prefix.extend(self.prefix.index.next(), &chosen.value);
            self.hashes.insert(self.prefix.index, self.prefix.hash);
        }
        Ok(())
    }
}
