//! The memory, disk, files, ports and processors that a measurement may use on a host machine.

use std::path::Path;

use qlab_loadgen::history::{self, HISTORY_OPERATIONS_MAX};
use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

use super::cores::Cores;
use super::machine;
use super::ports::{self, Ports};

/// The file system in memory, on which emulated disks keep their contents.
pub(crate) const SHARED_MEMORY: &str = "/dev/shm";
/// The share of the host machine's memory that the history of a run may take, as a divisor.
const MEMORY_SHARE: u64 = 4;

/// What the replicas of a host machine may use, as far as it is known and limited.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Resources {
    /// Bytes of memory.
    pub memory: Option<u64>,
    /// Bytes of the disk.
    pub disk: Option<u64>,
    /// Free bytes of the file system in memory.
    pub shared_memory: Option<u64>,
    /// The files that the process which starts them may have open.
    pub files: Option<u64>,
    /// The ports of its range.
    pub ports: Option<u64>,
    /// The processors.
    pub cores: u64,
}

impl Resources {
    /// Those of this host machine, for journals under `dir`.
    pub fn here(dir: &Path) -> Self {
        Self {
            memory: machine::memory_limit_bytes(),
            disk: machine::free_disk_bytes(dir).ok(),
            shared_memory: machine::free_disk_bytes(Path::new(SHARED_MEMORY)).ok(),
            files: getrlimit(Resource::Nofile).current,
            ports: ports::range().map(Ports::count),
            cores: Cores::allowed().len() as u64,
        }
    }
}

/// Operations that a run may keep in memory on a host machine with `memory_bytes`, if that is known.
pub fn operations_max(memory_bytes: Option<u64>) -> usize {
    let fitting = memory_bytes.map(|bytes| bytes / MEMORY_SHARE / size_of::<history::Operation>() as u64);
    fitting.map_or(HISTORY_OPERATIONS_MAX, |fitting| HISTORY_OPERATIONS_MAX.min(fitting as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_takes_at_most_a_quarter_of_the_memory() {
        assert_eq!(operations_max(Some(2 << 30)) * size_of::<history::Operation>(), (512 << 20) / 48 * 48);
        assert_eq!([operations_max(Some(64 << 30)), operations_max(None)], [HISTORY_OPERATIONS_MAX; 2]);
    }
}
