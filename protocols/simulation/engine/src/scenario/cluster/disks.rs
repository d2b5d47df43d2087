//! Commands that sync disks, and that end and start processes.

use qlab_journal::FaultDisk;
use qlab_journal::fault_disk::{Fate, SECTOR_BYTES};
use qlab_kernel::NodeId;

use super::{Cluster, CommandError};
use crate::laws::Laws;
use crate::scenario::command::{Answered, Crash};
use crate::scenario::protocol::ScenarioProtocol;
use crate::world::Replica as _;

impl<S: ScenarioProtocol> Cluster<S> {
    /// Completes the writes of a replica's disk.
    pub(crate) fn sync(&mut self, node: NodeId) -> Result<(), CommandError> {
        let process = self.running_replica(node)?;
        let running = self.replicas[process].running.as_mut().expect("the replica runs");
        running.commit()?;
        self.laws.synced(process, running.durable())?;
        self.burst(node, Vec::new())
    }

    /// Ends a process.
    pub(crate) fn crash(&mut self, node: NodeId, crash: Crash) -> Result<(), CommandError> {
        let process = self.place(node)?;
        let replica = &mut self.replicas[process];
        let Some(running) = &mut replica.running else {
            return Err(CommandError::Impossible(format!("{node} is down already")));
        };
        // The mark is synced first, so that only the write itself can be torn.
        running.journal.sync_mark()?;
        if crash != Crash::Idle {
            if !running.wants_commit() {
                return Err(CommandError::Impossible(format!("{node} has nothing to write")));
            }
            replica.disk = std::mem::take(&mut replica.disk).stop_after(1);
            running.commit().expect_err("the disk stops after the write, so the sync fails");
        }
        replica.running = None;
        let mut kept_bytes = if let Crash::Torn { bytes } = crash { bytes } else { usize::MAX };
        replica.disk.lose_power(|| torn(&mut kept_bytes));
        replica.is_paused = false;
        self.laws.ended(process);
        self.common.ended(process);
        Ok(())
    }

    /// Starts a replica again; from an empty disk only if `anyway` is set.
    pub(crate) fn restart(&mut self, node: NodeId, anyway: bool) -> Result<(), CommandError> {
        let process = self.stopped_replica(node)?;
        self.answered = Answered::Not;
        if self.replicas[process].disk.segments().is_empty() && !anyway {
            self.refuse(format!("{node} does not start: it has run before, but its disk is empty"));
            return Ok(());
        }
        self.start(node, Vec::new())
    }

    /// Replaces the disk of a replica that is down by an empty one.
    pub(crate) fn wipe(&mut self, node: NodeId) -> Result<(), CommandError> {
        let process = self.stopped_replica(node)?;
        self.replicas[process].disk = FaultDisk::default();
        Ok(())
    }

    /// Pauses a process.
    pub(crate) fn pause(&mut self, node: NodeId) -> Result<(), CommandError> {
        let process = self.running_replica(node)?;
        self.replicas[process].is_paused = true;
        Ok(())
    }

    /// Continues a paused process.
    pub(crate) fn resume(&mut self, node: NodeId) -> Result<(), CommandError> {
        let process = self.place(node)?;
        if std::mem::take(&mut self.replicas[process].is_paused) {
            return Ok(());
        }
        Err(CommandError::Impossible(format!("{node} is not paused")))
    }
}

/// The fate of the next sector of a write whose first `kept_bytes` bytes are kept.
fn torn(kept_bytes: &mut usize) -> Fate {
    let bytes = (*kept_bytes).min(SECTOR_BYTES);
    *kept_bytes -= bytes;
    match bytes {
        0 => Fate::Lost,
        SECTOR_BYTES => Fate::Kept,
        bytes => Fate::Torn { bytes },
    }
}
