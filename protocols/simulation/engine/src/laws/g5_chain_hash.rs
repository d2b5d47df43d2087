//! G5: replicas that applied up to the same index applied the same entries. Each replica applies in order, and each entry once.
//! Snapshots of the same index are the same on all replicas, byte for byte (Raft: R15).

use std::collections::HashMap;

use qlab_kernel::Index;

use super::{Verdict, broken};
use crate::process::Done;

const LAW: &str = "G5 replicas apply the same entries in the same order";
const SNAPSHOTS: &str = "R15 snapshots of the same index are identical";

/// The hash at every index, as first reported.
#[derive(Debug, Default)]
pub(crate) struct ChainHash {
    hashes: HashMap<Index, [u8; 32]>,
    snapshots: HashMap<Index, [u8; 32]>,
    applied: HashMap<usize, Index>,
}

impl ChainHash {
    pub(crate) fn check(&mut self, process: usize, done: &Done) -> Verdict {
        match done {
            Done::Applied { index, hash } => {
                let last = self.applied.insert(process, *index).unwrap_or_default();
                if last.next() != *index {
                    return broken(LAW, format!("process {process} applied {index} after {last}"));
                }
                same(LAW, &mut self.hashes, *index, *hash)
            }
            Done::Restored { index, hash } => {
                self.applied.insert(process, *index);
                same(SNAPSHOTS, &mut self.hashes, *index, *hash)
            }
            Done::Captured { index, hash } => same(SNAPSHOTS, &mut self.snapshots, *index, *hash),
            Done::Queried { .. } => Ok(()),
        }
    }

    /// The process ended. Its next start begins with a snapshot or with nothing.
    pub(crate) fn forget(&mut self, process: usize) {
        self.applied.remove(&process);
    }
}

fn same(law: &'static str, known: &mut HashMap<Index, [u8; 32]>, index: Index, hash: [u8; 32]) -> Verdict {
    if *known.entry(index).or_insert(hash) == hash {
        Ok(())
    } else {
        broken(law, format!("two replicas hold different histories up to {index}"))
    }
}
