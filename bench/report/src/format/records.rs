//! What a run has recorded besides its rows.

use crate::format::{course::Course, latencies::Latencies, memory::MemoryReading, operations::Sample};
use crate::{Run, RunError, Slice};

/// Each record names the cell of its row.
pub(crate) struct Records {
    pub(crate) latencies: Latencies,
    pub(crate) slices: Vec<Slice>,
    pub(crate) courses: Vec<Course>,
    pub(crate) samples: Vec<Sample>,
    pub(crate) memory: Vec<MemoryReading>,
}

impl Records {
    pub(crate) fn read(run: &Run) -> Result<Self, RunError> {
        Ok(Self {
            latencies: Latencies::read(run)?,
            slices: run.slices()?,
            courses: run.courses()?,
            samples: run.samples()?,
            memory: run.memory()?,
        })
    }

    /// Keeps the records whose cell and system `keep` accepts. It may rename the cell.
    pub(crate) fn retain(&mut self, keep: impl Fn(&mut String, &str) -> bool) {
        self.latencies.encoded.retain_mut(|it| keep(&mut it.key.cell, &it.key.system));
        self.slices.retain_mut(|it| keep(&mut it.cell, &it.system));
        self.courses.retain_mut(|it| keep(&mut it.cell, &it.system));
        self.memory.retain_mut(|it| keep(&mut it.cell, &it.system));
        self.samples.retain_mut(|it| keep(&mut it.cell, &it.system));
    }
}
