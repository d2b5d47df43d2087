//! The memory of the replicas during long windows: `memory.jsonl`.

use serde::{Deserialize, Serialize};

use crate::CellKey;

/// A line of `memory.jsonl`. System, cell and round name its row.
#[expect(missing_docs, reason = "the first three name the row")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryReading {
    pub system: String,
    pub cell: String,
    pub round: u32,
    /// Time from the start of the window.
    pub at_ms: u64,
    /// [`Cell::memory_peak_bytes`](crate::Cell::memory_peak_bytes) until then.
    pub memory_peak_bytes: u64,
}

impl MemoryReading {
    pub(crate) fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }
}
