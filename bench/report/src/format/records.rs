//! What a run has recorded besides its rows.

use crate::format::{course::Course, memory::MemoryReading, operations::Sample};
use crate::{LatencyRecord, Run, RunError, Slice};

/// Each record names the cell of its row.
pub(crate) struct Records {
    pub(crate) latencies: Vec<LatencyRecord>,
    pub(crate) slices: Vec<Slice>,
    pub(crate) courses: Vec<Course>,
    pub(crate) samples: Vec<Sample>,
    pub(crate) memory: Vec<MemoryReading>,
}

impl Records {
    pub(crate) fn read(run: &Run) -> Result<Self, RunError> {
        Ok(Self {
            latencies: run.latencies()?,
            slices: run.slices()?,
            courses: run.courses()?,
            samples: run.samples()?,
            memory: run.memory()?,
        })
    }

    /// The name of the cell in each record.
    pub(crate) fn cell_names(&mut self) -> impl Iterator<Item = &mut String> {
        (self.latencies.iter_mut().map(|it| &mut it.key.cell))
            .chain(self.slices.iter_mut().map(|it| &mut it.cell))
            .chain(self.courses.iter_mut().map(|it| &mut it.cell))
            .chain(self.memory.iter_mut().map(|it| &mut it.cell))
            .chain(self.samples.iter_mut().map(|it| &mut it.cell))
    }
}
