//! Messages between replicas, and records of the journal.

use std::sync::Arc;

use qlab_bft::request::{ClientRequest, REQUESTS_MAX};
use qlab_kernel::fields::ShortList;
use qlab_kernel::{Index, Lane, wire};
use qlab_keys::{Digest, Signature};
use qlab_parts::snapshot::Chunk;

use crate::block::Block;
use crate::certificate::{BlockId, Certificates, Checkpoint, Qc, Tc, Vote};
use crate::rounds::Round;
use crate::safety::Safety;

/// Most blocks or digests in one message.
pub(crate) const ITEMS_MAX: usize = 1024;

/// A proposal with digests instead of requests.
#[derive(Clone, Debug)]
pub struct Outline {
    pub(crate) block: BlockId,
    pub(crate) qc: Qc,
    pub(crate) tc: Option<Arc<Tc>>,
    pub(crate) requests: Vec<Digest>,
}

wire!(struct Outline { block, qc, tc, requests: ShortList<REQUESTS_MAX> });

impl Outline {
    pub(crate) fn of(block: &Block, tc: Option<Arc<Tc>>) -> Self {
        let requests = block.requests.iter().map(|request| *request.digest()).collect();
        Self { block: block.id, qc: Arc::clone(&block.qc), tc, requests }
    }
}

/// A message between replicas. The connection authenticates its sender.
#[derive(Clone, Debug)]
pub enum Message {
    /// From the leader to all. It has a TC unless the block follows its parent's round directly.
    Proposal {
        block: Block,
        tc: Option<Arc<Tc>>,
    },
    Outline(Arc<Outline>),
    /// The sender cannot fill the outline of this round.
    WantProposal(Round),
    /// To the leader of the next round.
    Vote {
        vote: Vote,
        signature: Signature,
    },
    /// To all. The signature covers `round` and the round of the highest QC.
    Timeout {
        round: Round,
        certificates: Certificates,
        signature: Signature,
    },
    /// Asks for certificates that are newer in any of these respects.
    Status {
        round: Round,
        high_round: Round,
        committed: Round,
        stable: Index,
    },
    Certificates(Certificates),
    /// The sender knows that these requests come from their clients, and waits for them.
    Vouch {
        requests: Vec<Digest>,
    },
    /// The sender will blame a stable leader that does not order this request.
    Relay(ClientRequest),
    /// The sender cannot authenticate a proposal.
    Doubt,
    /// Asks for the blocks up to that of `qc`: after `fetched` if that is an ancestor, and otherwise after `executed`.
    Fetch {
        qc: Qc,
        fetched: BlockId,
        executed: BlockId,
    },
    /// A part of a chain, oldest first. `qc` certifies the last block.
    Blocks {
        blocks: Vec<Block>,
        qc: Qc,
        ends_answer: bool,
    },
    Checkpoint {
        checkpoint: Checkpoint,
        signature: Signature,
    },
    FetchState {
        index: Index,
        have_bytes: u64,
        hashes: bool,
    },
    State(Chunk),
    StateHashes {
        index: Index,
        offset: u64,
        digests: Vec<Digest>,
    },
}

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        match self {
            Self::Proposal { .. }
            | Self::Outline(_)
            | Self::Relay(_)
            | Self::Blocks { .. }
            | Self::State(_) => Lane::Bulk,
            _ => Lane::Control,
        }
    }
}

/// A record of the journal.
#[derive(Clone, Debug)]
pub enum Record {
    /// Follows the record of its parent, unless a snapshot ends with that.
    Block(Block),
    /// Replaces the previous one.
    State { safety: Safety, executed: BlockId },
    /// The stable checkpoint of the next snapshot that is completed.
    Base(Checkpoint),
    /// A piece of a snapshot.
    Image(Chunk),
}

wire!(enum Message {
    0 => Proposal { block, tc },
    1 => Vote { vote, signature },
    2 => Timeout { round, certificates, signature },
    3 => Status { round, high_round, committed, stable },
    4 => Certificates(certificates),
    5 => Vouch { requests: ShortList<ITEMS_MAX> },
    6 => Doubt,
    7 => Fetch { qc, fetched, executed },
    8 => Blocks { blocks: ShortList<ITEMS_MAX>, qc, ends_answer },
    9 => Checkpoint { checkpoint, signature },
    10 => FetchState { index, have_bytes, hashes },
    11 => State(chunk),
    12 => StateHashes { index, offset, digests: ShortList<ITEMS_MAX> },
    13 => Outline(outline),
    14 => WantProposal(round),
    15 => Relay(request),
});
wire!(enum Record {
    0 => Block(block),
    1 => State { safety, executed },
    2 => Base(checkpoint),
    3 => Image(chunk),
});
