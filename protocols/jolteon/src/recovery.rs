//! A restart: the last complete snapshot, the last state, and the blocks after the snapshot. Executed blocks are executed again.

use qlab_bft::authentication::Authenticator;
use qlab_bft::budget::Budget;
use qlab_bft::quorum::Quorum;
use qlab_kernel::{Effects, Lsn, Seat, Time, mutant};
use qlab_parts::snapshot::Assembly;
use qlab_parts::{Images, Snapshot};

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Checkpoint};
use crate::checkpoints::Checkpoints;
use crate::config::Config;
use crate::message::Record;
use crate::pacemaker::Pacemaker;
use crate::rounds::Rotation;
use crate::safety::Safety;
use crate::tree::Tree;

/// What a journal holds.
#[derive(Default)]
struct Stored {
    safety: Safety,
    executed: BlockId,
    base: Checkpoint,
    snapshot: Option<Snapshot>,
    blocks: Vec<(Lsn, Block)>,
}

impl Stored {
    fn read(records: impl Iterator<Item = (Lsn, Record)>) -> Self {
        let (mut stored, mut assembly, mut announced) =
            (Self::default(), Assembly::default(), Checkpoint::default());
        for (lsn, record) in records {
            match record {
                Record::Block(block) => stored.blocks.push((lsn, block)),
                Record::State { safety, executed } => (stored.safety, stored.executed) = (safety, executed),
                Record::Base(checkpoint) => announced = checkpoint,
                // Only a snapshot that a later one replaces can have lost the record of its checkpoint.
                Record::Image(chunk) => {
                    if let Some(snapshot) = assembly.add(&chunk).filter(|it| it.index == announced.index) {
                        (stored.base, stored.snapshot) = (announced, Some(snapshot));
                        stored.blocks.retain(|(_, block)| block.id.round > announced.block.round);
                    }
                }
            }
        }
        mutant!(FORGOTTEN_VOTE, { stored.safety.voted = Default::default() });
        stored
    }
}

pub(crate) fn recover(
    seat: Seat,
    config: &Config,
    now: Time,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &mut Effects<Jolteon>,
) -> Jolteon {
    let Stored { safety, executed, base, snapshot, blocks } = Stored::read(records);
    let images = Images::recover(seat, snapshot.clone(), config.snapshot_log_bytes as u64, effects);
    let mut tree = Tree::with_root(base.block);
    for (lsn, block) in blocks {
        tree.add(&block, || lsn);
    }
    let rotation = Rotation::new(seat.members, config);
    let mut replica = Jolteon {
        seat,
        quorum: Quorum::of(seat.members),
        rotation,
        config: config.clone(),
        authenticator: Authenticator::new(seat.me, &config.keys, config.authentication),
        pacemaker: Pacemaker::in_view(rotation.view(safety.round())),
        safety,
        tree,
        applied: base.index,
        mempool: Default::default(),
        intake: Default::default(),
        proposing: Default::default(),
        outlines: Vec::new(),
        voting: Default::default(),
        fetching: Default::default(),
        sent_blocks: Budget::for_answers(config.snapshot_chunk_bytes),
        sent_proposals: Budget::for_answers(config.snapshot_chunk_bytes),
        sent_certificates: Budget::for_answers(config.snapshot_chunk_bytes),
        checkpoints: Checkpoints::new(seat, config.snapshot_chunk_bytes, images, snapshot),
        durable: effects.last(),
        own: Default::default(),
        status_at: now,
        counts: Default::default(),
    };
    replica.execute_up_to(now, executed, effects);
    assert!(
        replica.tree.root().round >= executed.round,
        "the journal holds every executed block after its snapshot"
    );
    replica
}
