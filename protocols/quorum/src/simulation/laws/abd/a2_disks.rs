//! A2: the tag that a replica holds never decreases, not even across restarts, and is durable before the replica reports it.

use std::collections::HashMap;

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken, disks};
use qlab_kernel::{Lsn, NodeId, NodeSet};

use crate::abd::{Record, Tag};

const MONOTONE: &str = "A2 the stored tag of a register never decreases";
const DURABLE: &str = "A2 replies follow durable records";

/// The disks of all processes.
#[derive(Debug)]
pub(crate) struct Disks {
    /// The tag of each key.
    disks: disks::Disks<HashMap<Bytes, Tag>>,
    /// The highest tag of each key that a node's disk ever held.
    ever: HashMap<(NodeId, Bytes), Tag>,
}

impl Disks {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { disks: disks::Disks::new(nodes), ever: HashMap::new() }
    }

    /// Replicas whose disks ever held this tag or a later one.
    pub(crate) fn holders(&self, key: &Bytes, tag: Tag) -> NodeSet {
        let nodes = (0..self.disks.nodes()).map(|node| NodeId(node as u16));
        nodes.filter(|node| self.ever.get(&(*node, key.clone())).is_some_and(|held| *held >= tag)).collect()
    }

    /// Checks a record that a process persists.
    pub(crate) fn check_record(&mut self, process: usize, lsn: Lsn, record: &Record) -> Verdict {
        let written = &self.disks.disk(process).written;
        let written = |key: &Bytes| written.get(key).copied().unwrap_or_default();
        match record {
            Record::Life { .. } | Record::Opened { .. } => Ok(()),
            Record::Stored { key, version } => {
                check_increase(process, key, written(key), version.tag)?;
                self.disks.write(process, lsn, (key.clone(), Some(version.tag)));
                Ok(())
            }
            Record::Images { images } => {
                let mut changed = images.iter().filter(|(key, version)| written(key) != version.tag);
                changed
                    .try_for_each(|(key, version)| check_increase(process, &key, written(&key), version.tag))
            }
        }
    }

    /// Checks that a process holds a tag durably when it reports it.
    pub(crate) fn check_report(&self, process: usize, key: &Bytes, tag: Tag) -> Verdict {
        let held = self.disks.disk(process).durable.get(key).copied().unwrap_or_default();
        if held >= tag {
            return Ok(());
        }
        broken(DURABLE, format!("process {process} reports {tag} for {key:?}, but its disk holds {held}"))
    }

    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) {
        let node = self.disks.node(process);
        for (key, tag) in self.disks.synced(process, durable) {
            let ever = self.ever.entry((node, key)).or_default();
            *ever = tag.unwrap_or_default().max(*ever);
        }
    }

    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.disks.started(process, last);
    }
}

fn check_increase(process: usize, key: &Bytes, before: Tag, tag: Tag) -> Verdict {
    if tag > before {
        return Ok(());
    }
    broken(MONOTONE, format!("process {process} writes {tag} for {key:?} after {before}"))
}
