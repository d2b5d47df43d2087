//! Fetches the blocks that a replica lacks below its highest QC.
//!
//! The correct signers of that QC have the block and all its ancestors on their disks, back to a stable checkpoint. The replica asks the
//! signers in turn. One that cannot help has a later commit or checkpoint, and answers with its certificates. Blocks arrive oldest first,
//! so they are executed as they come. One QC proves all blocks of a message, so catching up verifies fewer signatures than taking part.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Qc};
use crate::message::{ITEMS_MAX, Message, Record};
use crate::outlines::transfer_time;
use crate::verification::{Checked, require};

/// Most messages in one answer.
const ANSWER_MESSAGES: Knob = Knob { usual: 8, tiny: 2 };
/// A missing block is mostly on its way. A replica waits for this part of a status interval before it asks.
const PATIENCE_DIVISOR: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct Fetching {
    /// When the next signer is asked; `None` while no block is missing.
    pub(crate) due: Option<Time>,
    /// The last block that each peer has brought. If they shared one, a Byzantine peer could set it back.
    fetched: BTreeMap<NodeId, BlockId>,
    /// The peer that was asked last, until its answer ends.
    source: Option<NodeId>,
    turn: usize,
    /// The peers that have brought blocks since enough had, or since this replica last turned to a snapshot.
    pub(crate) suppliers: NodeSet,
}

impl Fetching {
    /// Whether so many peers have brought blocks since this was last true.
    pub(crate) fn take_suppliers(&mut self, count: usize) -> bool {
        self.suppliers.len() >= count && !std::mem::take(&mut self.suppliers).is_empty()
    }
}

impl Jolteon {
    pub(crate) fn fetch(&mut self, now: Time, effects: &mut Effects<Self>) {
        let (qc, interval) = (Arc::clone(&self.safety.certificates.high), self.config.status_interval);
        let patience = interval / PATIENCE_DIVISOR + self.intake.lateness.patience;
        if self.tree.contains(qc.block()) {
            self.fetching.due = None;
        } else if *self.fetching.due.get_or_insert(now + patience) <= now {
            let signers: NodeSet = qc.signatures.iter().map(|(signer, _)| *signer).collect();
            let source = self.peer_in_turn(signers, self.fetching.turn);
            let executed = self.tree.root();
            let fetched = self
                .fetching
                .fetched
                .get(&source)
                .copied()
                .filter(|it| self.tree.contains(*it))
                .unwrap_or(executed);
            // The answer shares the link with the clients. Another peer would send the same blocks, and delay
            // them further. If this one is silent, the wait can cost a replica with a large pool its turn to lead.
            let rounds = qc.round().0.saturating_sub(executed.round.0) as usize;
            let bytes = self.mempool.bytes().min(rounds.saturating_mul(self.config.block_bytes));
            let wait = interval + 4 * transfer_time(bytes, &self.config);
            (self.fetching.due, self.fetching.source) = (Some(now + wait), Some(source));
            self.fetching.turn += 1;
            self.tell(source, Message::Fetch { qc, fetched, executed }, effects);
        }
    }

    pub(crate) fn on_fetch(
        &mut self,
        from: NodeId,
        qc: &Qc,
        ancestors: [BlockId; 2],
        effects: &mut Effects<Self>,
    ) -> Checked {
        // The QC is only sent back, but must fit beside the blocks.
        require(qc.signatures.len() == self.quorum.certificate())?;
        let mut tips = [&self.safety.certificates.high, qc];
        tips.sort_by_key(|tip| std::cmp::Reverse(tip.round()));
        match tips.iter().find_map(|tip| ancestors.iter().find_map(|ancestor| self.answer(*ancestor, tip))) {
            Some(messages) => messages.into_iter().for_each(|message| self.tell(from, message, effects)),
            None => self.send_certificates(from, effects),
        }
        Ok(())
    }

    fn answer(&self, ancestor: BlockId, tip: &Qc) -> Option<Vec<Message>> {
        let mut chain = self.tree.chain(ancestor, tip.block())?.peekable();
        let mut messages = Vec::new();
        while let Some(first) = chain.next_if(|_| messages.len() < ANSWER_MESSAGES.get()) {
            let (mut blocks, mut bytes) = (vec![first.clone()], first.bytes());
            while let Some(block) = chain
                .next_if(|next| blocks.len() < ITEMS_MAX && bytes + next.bytes() <= self.config.fetched_bytes)
            {
                bytes += block.bytes();
                blocks.push(block.clone());
            }
            let qc = Arc::clone(chain.peek().map_or(tip, |next| &next.qc));
            let ends_answer = chain.peek().is_none() || messages.len() + 1 == ANSWER_MESSAGES.get();
            messages.push(Message::Blocks { blocks, qc, ends_answer });
        }
        Some(messages)
    }

    pub(crate) fn on_blocks(
        &mut self,
        now: Time,
        from: NodeId,
        (blocks, qc): (&[Block], &Qc),
        ends_answer: bool,
        effects: &mut Effects<Self>,
    ) -> Checked {
        let certified = || blocks.iter().zip(blocks.iter().skip(1).map(|child| &child.qc).chain([qc]));
        require(mutant!(certified().all(|(block, qc)| block.id == qc.block()), UNLINKED, true))?;
        self.verify_qc(qc)?;
        let (rule, mut has_advanced) = (self.config.commit_rule, false);
        for (block, qc) in certified() {
            self.safety.observe_qc(qc, rule);
            self.tree.add(block, || effects.persist_unawaited(Record::Block(block.clone())));
            // Known blocks count, too: an answer may consist of them.
            if self.tree.contains(block.id) {
                self.fetching.suppliers.insert(from);
                has_advanced = self.fetching.fetched.insert(from, block.id) != Some(block.id);
            }
            self.execute_up_to(now, rule.commits(&qc.of), effects);
        }
        if ends_answer && self.fetching.source.take_if(|source| *source == from).is_some() && has_advanced {
            self.fetching.due = Some(now);
        }
        Ok(())
    }
}
