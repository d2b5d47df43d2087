//! The steps that replicas send to each other. A message carries all steps of a burst.

use qlab_kernel::fields::List;
use qlab_kernel::{Batch, wire};

use crate::ids::{Ballot, Id, Prefix};
use crate::record::{Decision, Floor, ITEMS_MAX, Proposal, RegisterCopy, Vote};

/// Upper bound of a step without its batch or list: two prefixes of 64 replicas, and a few numbers.
const HEADER_BYTES_MAX: usize = 1100;

/// One step of the protocol.
#[derive(Clone, Debug)]
pub enum Step {
    /// Precedes the steps that need the proposal. A replica that lacks the proposal treats those steps as lost.
    Proposal {
        id: Id,
        proposal: Proposal,
    },
    Ask {
        id: Id,
        ballot: Ballot,
        question: Question,
    },
    Answer {
        id: Id,
        ballot: Ballot,
        answer: Answer,
    },
    /// The sender has promised this higher ballot.
    Rejected {
        id: Id,
        ballot: Ballot,
    },
    Commit {
        id: Id,
        decision: Decision,
    },
    /// A recovery waits, and more than n − f − e replicas beside the owner have pre-accepted the initial dependencies.
    Waiting {
        id: Id,
    },
    /// Asks for the instances that write these keys.
    Read {
        round: u64,
        keys: Batch,
    },
    ReadOk {
        round: u64,
        dependencies: Prefix,
    },
    /// The sender's durable commits, what it has discarded, and whether it gets the receiver's reports.
    Progress {
        committed: Prefix,
        discarded: Prefix,
        receives: bool,
        /// Whether the sender is connected to a majority.
        has_majority: bool,
    },
    /// Asks for committed instances. If one is discarded, the answer is the first registers.
    Fetch {
        round: u64,
        ids: Vec<Id>,
    },
    /// Asks for the registers from this place on.
    FetchRegisters {
        round: u64,
        place: u64,
    },
    Registers {
        piece: Piece,
    },
    /// Ends the answer to a fetch.
    Fetched {
        round: u64,
    },
}

/// A request in a ballot, by its name in the specification.
#[derive(Clone, Debug)]
pub enum Question {
    PreAccept,
    Accept(Decision),
    Recover,
    Validate,
}

impl Question {
    /// Whether only a replica with the proposal can ask it, or answer it.
    pub(crate) const fn needs_proposal(&self) -> bool {
        !matches!(self, Self::Recover | Self::Accept(Decision::NoOp))
    }

    /// The stage of a recovery that asks it, counted from 1.
    pub(crate) const fn recovery_stage(&self) -> u8 {
        match self {
            Self::PreAccept => 0,
            Self::Recover => 1,
            Self::Validate => 2,
            Self::Accept(_) => 3,
        }
    }
}

/// The answer to a [`Question`].
#[derive(Clone, Debug)]
pub enum Answer {
    PreAccepted(Prefix),
    Accepted,
    Promised(Vote),
    /// These instances are not committed, and may still invalidate the proposal.
    Validated(Vec<Id>),
    /// A committed instance invalidates the proposal.
    Invalidated,
}

/// Consecutive registers of the sender.
#[derive(Clone, Debug)]
pub struct Piece {
    /// Places are valid only within one incarnation of the sender.
    pub(crate) incarnation: u32,
    pub(crate) place: u64,
    pub(crate) copies: Vec<RegisterCopy>,
    pub(crate) is_last: bool,
    pub(crate) floor: Floor,
}

impl Step {
    /// The instance that the step is about.
    pub(crate) const fn id(&self) -> Option<Id> {
        match self {
            Self::Proposal { id, .. }
            | Self::Ask { id, .. }
            | Self::Answer { id, .. }
            | Self::Rejected { id, .. }
            | Self::Commit { id, .. }
            | Self::Waiting { id } => Some(*id),
            _ => None,
        }
    }
}

impl qlab_parts::steps::Step for Step {
    fn bytes_max(&self) -> usize {
        let body_bytes = match self {
            Self::Proposal { proposal, .. } => proposal.writes.len(),
            Self::Read { keys, .. } => keys.len(),
            Self::Fetch { ids, .. } | Self::Answer { answer: Answer::Validated(ids), .. } => 8 * ids.len(),
            Self::Registers { piece } => piece.copies.iter().map(RegisterCopy::bytes).sum(),
            _ => 0,
        };
        HEADER_BYTES_MAX + body_bytes
    }

    /// Most small steps take the bulk lane too, so that they do not overtake the proposals that they need.
    fn is_bulk(&self) -> bool {
        !matches!(
            self,
            Self::ReadOk { .. } | Self::Answer { answer: Answer::PreAccepted(_) | Answer::Accepted, .. }
        )
    }
}

wire!(enum Step {
    0 => Proposal { id, proposal },
    1 => Ask { id, ballot, question },
    2 => Answer { id, ballot, answer },
    3 => Rejected { id, ballot },
    4 => Commit { id, decision },
    5 => Waiting { id },
    6 => Read { round, keys },
    7 => ReadOk { round, dependencies },
    8 => Progress { committed, discarded, receives, has_majority },
    9 => Fetch { round, ids: List<ITEMS_MAX> },
    10 => FetchRegisters { round, place },
    11 => Registers { piece },
    12 => Fetched { round },
});
wire!(enum Question { 0 => PreAccept, 1 => Accept(decision), 2 => Recover, 3 => Validate });
wire!(enum Answer {
    0 => PreAccepted(dependencies),
    1 => Accepted,
    2 => Promised(vote),
    3 => Validated(ids: List<ITEMS_MAX>),
    4 => Invalidated,
});
wire!(struct Piece { incarnation, place, copies: List<ITEMS_MAX>, is_last, floor });
