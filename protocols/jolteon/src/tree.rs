//! The blocks of a replica: a chain of executed ones, and a tree that grows from the last of these.

use std::collections::{BTreeMap, VecDeque};

use qlab_kernel::{Index, Lsn};

use crate::block::Block;
use crate::certificate::BlockId;
use crate::rounds::Round;

#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// The last executed block.
    root: BlockId,
    /// Blocks of later rounds, each with its record.
    pending: BTreeMap<BlockId, (Block, Lsn)>,
    /// Executed blocks that peers may still fetch, oldest first.
    history: VecDeque<Executed>,
    history_bytes: usize,
    added_bytes: usize,
}

#[derive(Debug)]
struct Executed {
    block: Block,
    record: Lsn,
    /// The last entry of the state machine before this block.
    after: Index,
}

impl Tree {
    pub(crate) fn with_root(root: BlockId) -> Self {
        Self { root, ..Self::default() }
    }

    pub(crate) const fn root(&self) -> BlockId {
        self.root
    }

    pub(crate) fn contains(&self, id: BlockId) -> bool {
        id == self.root || self.pending.contains_key(&id)
    }

    pub(crate) fn pending(&self, id: BlockId) -> Option<&Block> {
        self.pending.get(&id).map(|(block, _)| block)
    }

    /// Adds a new block whose parent is here, and returns whether it did. Only then is `record` called.
    pub(crate) fn add(&mut self, block: &Block, record: impl FnOnce() -> Lsn) -> bool {
        let fits = self.contains(block.parent()) && !self.contains(block.id);
        if fits {
            self.added_bytes += block.bytes();
            self.pending.insert(block.id, (block.clone(), record()));
        }
        fits
    }

    /// Bytes of the blocks that were added since the last call.
    pub(crate) fn take_added_bytes(&mut self) -> usize {
        std::mem::take(&mut self.added_bytes)
    }

    /// The blocks after the root up to `tip`, oldest first; `None` if `tip` is missing or does not extend the root.
    pub(crate) fn branch(&self, mut tip: BlockId) -> Option<Vec<&Block>> {
        let mut branch = Vec::new();
        while tip != self.root {
            let block = self.pending(tip)?;
            branch.push(block);
            tip = block.parent();
        }
        branch.reverse();
        Some(branch)
    }

    /// Makes a child of the root the new root. The state machine was at entry `after` before it. Returns the block as it is archived.
    pub(crate) fn advance(&mut self, child: BlockId, after: Index) -> &Block {
        let (mut block, record) = self.pending.remove(&child).expect("an executed block is pending");
        assert_eq!(block.parent(), self.root, "blocks are executed in the order of their chain");
        self.root = child;
        while self.pending.first_key_value().is_some_and(|(id, _)| id.round <= child.round) {
            self.pending.pop_first();
        }
        self.history_bytes += block.bytes();
        block.requests = block.requests.archived();
        &self.history.push_back_mut(Executed { block, record, after }).block
    }

    /// The blocks after `ancestor` up to `tip`, executed or not; `None` if there is none, or if one is missing.
    pub(crate) fn chain(&self, ancestor: BlockId, tip: BlockId) -> Option<impl Iterator<Item = &Block>> {
        let pending = self.branch(tip)?.into_iter().filter(move |block| block.id.round > ancestor.round);
        let mut chain = self.executed_after(ancestor.round).map(|it| &it.block).chain(pending).peekable();
        (chain.peek()?.parent() == ancestor).then_some(chain)
    }

    /// The first record of a block after this round.
    pub(crate) fn first_record_after(&self, round: Round) -> Option<Lsn> {
        let pending = self.pending.values().map(|(_, record)| *record);
        self.executed_after(round).map(|executed| executed.record).chain(pending).min()
    }

    fn executed_after(&self, round: Round) -> impl Iterator<Item = &Executed> {
        self.history.range(self.history.partition_point(|executed| executed.block.id.round <= round)..)
    }

    #[cfg(feature = "simulation")]
    pub(crate) fn pending_blocks(&self) -> impl Iterator<Item = &Block> {
        self.pending.values().map(|(block, _)| block)
    }

    pub(crate) const fn history_bytes(&self) -> usize {
        self.history_bytes
    }

    /// Forgets executed blocks up to entry `until`, as long as more than `retained_bytes` are here.
    pub(crate) fn cut(&mut self, until: Index, retained_bytes: usize) {
        while self.history_bytes > retained_bytes
            && let Some(oldest) = self.history.pop_front_if(|oldest| oldest.after < until)
        {
            self.history_bytes -= oldest.block.bytes();
        }
    }
}
