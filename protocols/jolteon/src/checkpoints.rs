//! Checkpoints and snapshots, which the paper leaves out. They work as in PBFT.
//!
//! All replicas take a snapshot after the same blocks. A replica signs that checkpoint once a restart would execute up to it again. With
//! 2f + 1 signatures it is *stable*. A replica keeps all snapshots and blocks from its last stable checkpoint on. So f + 1 correct replicas
//! have the snapshot of the latest one, which is what a state transfer needs. Only stable snapshots replace blocks in the journal.

use std::collections::BTreeMap;

use qlab_bft::state_transfer::{Arrived, Stable, StateTransfer};
use qlab_kernel::knob::Knob;
use qlab_kernel::{Commit, Effects, Event, Image, Index, NodeId, NodeSet, Seat, Term, Time};
use qlab_keys::{Digest, Signature};
use qlab_parts::snapshot::{Chunk, removable_up_to};
use qlab_parts::{Images, Snapshot};

use crate::Jolteon;
use crate::certificate::{BlockId, Certificate, Checkpoint, Signable};
use crate::mempool::Mempool;
use crate::message::{Message, Record};
use crate::tree::Tree;
use crate::verification::Checked;

/// Snapshots from the stable checkpoint on, beyond which a replica takes no part. Byzantine voters that sign no checkpoint could otherwise
/// fill its memory and its journal while a correct replica is cut off.
const SNAPSHOTS_MAX: Knob = Knob { usual: 8, tiny: 2 };
/// Most blocks between two checkpoints. Each round may leave an abandoned block in the journal, however small the executed one is.
const BLOCKS_MAX: Knob = Knob { usual: 1024, tiny: 4 };
/// Status intervals after which a replica asks for a snapshot although blocks arrive, unless they come from f + 1 peers. A Byzantine
/// one may send one at a time.
const INTERVALS_BEHIND_MAX: u32 = 20;

#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// Bytes of the blocks that were executed since the last checkpoint.
    bytes: usize,
    /// That checkpoint, and those that this replica has yet to sign.
    reached: Checkpoint,
    unsigned: Vec<Checkpoint>,
    signed: BTreeMap<NodeId, BTreeMap<Index, (Checkpoint, Signature)>>,
    pub(crate) snapshots: BTreeMap<Index, Snapshot>,
    /// The last stable checkpoint that was considered for the journal.
    considered: Index,
    pub(crate) images: Images,
    pub(crate) transfer: StateTransfer<Checkpoint>,
    /// The last executed block at the previous status interval.
    executed: BlockId,
    /// Status intervals for which this replica has been behind the stable checkpoint.
    intervals_behind: u32,
}

impl Checkpoints {
    /// The state of a replica whose journal begins with this snapshot, if any.
    pub(crate) fn new(seat: Seat, chunk_bytes: usize, images: Images, base: Option<Snapshot>) -> Self {
        Self {
            bytes: 0,
            reached: Checkpoint::default(),
            unsigned: Vec::new(),
            signed: BTreeMap::new(),
            snapshots: base.map(|snapshot| (snapshot.index, snapshot)).into_iter().collect(),
            considered: images.index(),
            images,
            transfer: StateTransfer::new(seat, chunk_bytes),
            executed: BlockId::default(),
            intervals_behind: 0,
        }
    }

    /// Whether this replica may propose and vote: PBFT's high watermark.
    pub(crate) fn has_room(&self) -> bool {
        self.snapshots.len() <= SNAPSHOTS_MAX.get()
    }

    /// Counts an executed block. Returns whether it is a checkpoint.
    pub(crate) fn count(&mut self, block_bytes: usize, interval_bytes: usize) -> bool {
        let block_bytes = block_bytes.max(interval_bytes.div_ceil(BLOCKS_MAX.get()));
        let is_due = self.bytes + block_bytes >= interval_bytes;
        self.bytes = if is_due { 0 } else { self.bytes + block_bytes };
        is_due
    }
}

/// Agreement on checkpoints.
impl Jolteon {
    pub(crate) const fn stable(&self) -> Checkpoint {
        self.safety.certificates.stable.of
    }

    pub(crate) fn reach(&mut self, checkpoint: Checkpoint, effects: &mut Effects<Self>) {
        self.checkpoints.reached = checkpoint;
        if checkpoint.index >= self.stable().index {
            self.checkpoints.unsigned.push(checkpoint);
            effects.commit(Commit::Capture);
        }
    }

    pub(crate) fn on_captured(&mut self, index: Index, image: Image) {
        self.checkpoints.snapshots.insert(index, Snapshot { index, term: Term::ZERO, image });
        self.drop_old_snapshots();
    }

    fn sign_checkpoint(&mut self, checkpoint: Checkpoint, effects: &mut Effects<Self>) {
        if checkpoint.index <= self.stable().index {
            return;
        }
        let signature = self.authenticator.sign(&checkpoint.statement());
        self.promise(self.seat.members, &Message::Checkpoint { checkpoint, signature }, effects);
    }

    pub(crate) fn on_checkpoint(
        &mut self,
        from: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        effects: &mut Effects<Self>,
    ) -> Checked {
        if checkpoint.index <= self.stable().index {
            self.answer_lagging(from, effects);
            return Ok(());
        }
        self.verify_signature(from, &checkpoint, signature)?;
        let of_sender = self.checkpoints.signed.entry(from).or_default();
        of_sender.insert(checkpoint.index, (checkpoint, signature));
        if of_sender.len() > self.config.signed_checkpoints_max {
            of_sender.pop_first();
        }
        let matching = self.checkpoints.signed.iter().filter_map(|(signer, signed)| {
            let (signed, signature) = signed.get(&checkpoint.index)?;
            (*signed == checkpoint).then_some((*signer, *signature))
        });
        let signatures: Vec<_> = matching.take(self.quorum.certificate()).collect();
        if signatures.len() == self.quorum.certificate() {
            self.stabilize(Certificate { of: checkpoint, signatures }, effects);
        }
        Ok(())
    }

    /// Adopts a later stable checkpoint, but none beyond the known commit: the highest QC must always extend the executed blocks.
    pub(crate) fn stabilize(&mut self, stable: Certificate<Checkpoint>, effects: &mut Effects<Self>) {
        if stable.of.block.round <= self.committed().round {
            self.checkpoints.transfer.prefer(&stable.of, effects);
            self.safety.certificates.stable = stable;
            self.drop_old_snapshots();
        }
    }

    fn drop_old_snapshots(&mut self) {
        let (stable, Checkpoints { snapshots, images, .. }) = (self.stable(), &mut self.checkpoints);
        snapshots.extract_if(..stable.index, |_, _| true).for_each(|(_, old)| images.free_later(old.image));
    }

    /// Called in each status interval. A replica that is behind the stable checkpoint and gets no blocks asks for the snapshot.
    pub(crate) fn review_checkpoints(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.checkpoints.unsigned.is_empty() {
            self.sign_checkpoint(self.checkpoints.reached, effects);
        }
        let (stable, root) = (self.stable(), self.tree.root());
        let Checkpoints { transfer, executed, intervals_behind, .. } = &mut self.checkpoints;
        transfer.forget_old(now, self.config.status_interval);
        let is_supplied = self.fetching.take_suppliers(self.quorum.weak());
        *intervals_behind =
            if stable.index > self.applied && !is_supplied { *intervals_behind + 1 } else { 0 };
        let gets_blocks = std::mem::replace(executed, root) != root;
        if *intervals_behind > if gets_blocks { INTERVALS_BEHIND_MAX } else { 0 } {
            self.fetching.suppliers = NodeSet::EMPTY;
            transfer.pursue(&stable, effects);
        } else {
            transfer.end();
        }
    }
}

/// Snapshots in memory and in the journal.
impl Jolteon {
    /// Signs new checkpoints, drops what the stable one replaces, and writes the pieces of a snapshot that are due.
    pub(crate) fn compact(&mut self, effects: &mut Effects<Self>) {
        for checkpoint in std::mem::take(&mut self.checkpoints.unsigned) {
            self.persist_state(effects);
            self.sign_checkpoint(checkpoint, effects);
        }
        if let bytes @ 1.. = self.tree.take_added_bytes() {
            self.checkpoints.images.log_grew(bytes);
        }
        let (stable, retained_bytes) = (self.stable(), self.config.retained_log_bytes);
        let Checkpoints { snapshots, considered, images, transfer, .. } = &mut self.checkpoints;
        let excess_bytes = self.tree.history_bytes().saturating_sub(retained_bytes);
        self.tree.cut(removable_up_to(stable.index, excess_bytes, transfer.sent_snapshots()), retained_bytes);
        if let Some(snapshot) = snapshots.get(&stable.index).filter(|_| *considered < stable.index) {
            *considered = stable.index;
            let needed_from =
                || self.tree.first_record_after(stable.block.round).unwrap_or(effects.last().next());
            if images.ask(stable.index, self.config.snapshot_log_bytes as u64, false, needed_from) {
                images.captured(snapshot);
                self.persist_base(stable, effects);
            }
        }
        let images = &mut self.checkpoints.images;
        if images.write(self.config.snapshot_chunk_bytes, Record::Image, effects) {
            images.wrote_last(effects.last());
        }
    }

    /// Writes what a restart needs beside a snapshot. It precedes the last piece.
    fn persist_base(&self, checkpoint: Checkpoint, effects: &mut Effects<Self>) {
        effects.persist_unawaited(Record::Base(checkpoint));
        self.persist_state(effects);
    }

    /// Takes in the pieces of a peer's snapshot, and installs it when it is complete.
    pub(crate) fn take_pieces(&mut self, now: Time, effects: &mut Effects<Self>) {
        // If the blocks have arrived meanwhile, this replica may have voted for their descendants, and must not drop them.
        self.execute_committed(now, effects);
        let Checkpoints { transfer, images, .. } = &mut self.checkpoints;
        let Some(arrived) = transfer.take_pieces(self.applied, images, effects) else { return };
        let Arrived { snapshot, stable, last_chunk, first } = arrived;
        self.persist_base(stable, effects);
        let last = effects.persist(Record::Image(last_chunk));
        effects.commit(Commit::Restore { index: stable.index, image: snapshot.image.clone() });
        effects.event(Event::Installed(stable.index));
        // Any waiting request may be in the snapshot. The clients of the others retry.
        (self.tree, self.applied, self.mempool) =
            (Tree::with_root(stable.block), stable.index, Mempool::default());
        (self.checkpoints.bytes, self.checkpoints.considered) = (0, stable.index);
        self.checkpoints.intervals_behind = 0;
        self.checkpoints.images.installed(&snapshot, first, last);
        self.checkpoints.snapshots.insert(stable.index, snapshot);
        self.fetching.due = Some(now);
    }
}

impl Stable for Checkpoint {
    type Of = Jolteon;

    fn index(&self) -> Index {
        self.index
    }

    fn fetch_message(index: Index, have_bytes: u64, hashes: bool) -> Message {
        Message::FetchState { index, have_bytes, hashes }
    }

    fn piece_message(chunk: Chunk) -> Message {
        Message::State(chunk)
    }

    fn hashes_message(index: Index, offset: u64, digests: Vec<Digest>) -> Message {
        Message::StateHashes { index, offset, digests }
    }

    fn piece_record(chunk: Chunk) -> Record {
        Record::Image(chunk)
    }
}
