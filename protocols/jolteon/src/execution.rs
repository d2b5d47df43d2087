//! Executes committed blocks in order, each once.

use qlab_bft::execution::{answer_reads, writes};
use qlab_kernel::{Commit, Effects, Time};

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Checkpoint};

impl Jolteon {
    /// Executes all blocks that are here and known to be committed.
    pub(crate) fn execute_committed(&mut self, now: Time, effects: &mut Effects<Self>) {
        for committed in [self.stable().block, self.committed()] {
            self.execute_up_to(now, committed, effects);
        }
    }

    /// Executes a committed block and its ancestors, if they are here.
    pub(crate) fn execute_up_to(&mut self, now: Time, committed: BlockId, effects: &mut Effects<Self>) {
        let blocks: Vec<Block> = self.tree.branch(committed).into_iter().flatten().cloned().collect();
        blocks.into_iter().for_each(|block| self.execute(now, block, effects));
    }

    /// An empty block is no entry of the state machine, unless it is a checkpoint: snapshots are known by their entries.
    fn execute(&mut self, now: Time, block: Block, effects: &mut Effects<Self>) {
        let archived = self.tree.advance(block.id, self.applied);
        self.voting.replace_block(archived);
        let is_checkpoint = self.checkpoints.count(block.bytes(), self.config.checkpoint_bytes);
        let Block { id, requests, .. } = block;
        if is_checkpoint || !requests.is_empty() {
            self.applied = self.applied.next();
            effects.commit(Commit::Apply { index: self.applied, batch: writes(&requests) });
        }
        if !requests.is_empty() {
            self.proposing.unannounced = Some(self.safety.certificates.high.round());
            answer_reads(&requests, effects);
            self.retire(now, &requests);
        }
        if is_checkpoint {
            self.reach(Checkpoint { index: self.applied, block: id }, effects);
        }
    }
}
