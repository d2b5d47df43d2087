//! What happened during each measurement: `courses.jsonl`.

use serde::{Deserialize, Serialize};

use crate::CellKey;

/// What happened during one measurement: a line of `courses.jsonl`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Course {
    /// [`Cell::system`](crate::Cell::system).
    pub system: String,
    /// [`Cell::cell`](crate::Cell::cell).
    pub cell: String,
    /// [`Cell::round`](crate::Cell::round).
    pub round: u32,
    /// For each of a number of equal parts of the window, the longest response time of the answered operations that were due in it,
    /// in microseconds; 0 without any.
    pub slowest_us: Vec<u64>,
    /// The replicas that ran at the end.
    pub replicas: Vec<ReplicaTimes>,
    /// The elections, the snapshots and the slowest syncs.
    pub marks: Vec<Mark>,
}

impl Course {
    /// The row of `cells.csv` that it belongs to.
    pub fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }
}

/// The times of one replica, from the start of the window until the load has ended. `None` if it had no such time, or cannot know it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaTimes {
    /// Number of the replica.
    pub replica: u16,
    /// The median time of a sync, in nanoseconds.
    pub sync_p50_ns: Option<u64>,
    /// The 99th percentile of that time.
    pub sync_p99_ns: Option<u64>,
    /// The longest time of a sync.
    pub sync_max_ns: Option<u64>,
    /// Time for which its main thread was ready and had no CPU, in nanoseconds.
    pub processor_wait_ns: Option<u64>,
}

/// Something that a replica did in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// What it did.
    pub kind: MarkKind,
    /// Number of the replica.
    pub replica: u16,
    /// When it began, in microseconds from the start of the window.
    pub at_us: u64,
    /// How long it took, in microseconds; 0 for an election.
    pub length_us: u64,
}

/// What a [`Mark`] shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// A slow sync of the journal.
    Sync,
    /// A snapshot was made or restored.
    Snapshot,
    /// The replica became a candidate or the leader.
    Election,
}
