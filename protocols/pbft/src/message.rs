//! Messages between PBFT replicas (OSDI '99 §4).

mod signed;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::fields::List;
use qlab_kernel::{Index, Lane, NodeId, Term, wire};
use qlab_keys::{Digest, Hasher, Signature, Statement};
use qlab_parts::snapshot::Chunk;

use crate::record::SignedCertificate;

pub(crate) use signed::claim;
pub use signed::{NewView, Proposal, Report, StableCheckpoint, ViewChange};

/// Largest valid sequence number and view. No cluster runs long enough to reach either.
pub(crate) const NUMBERS_MAX: u64 = 1 << 40;

/// Maximum number of entries in one message of a view change. This limit for decoding is far above any valid window.
pub(crate) const ENTRIES_MAX: usize = 1 << 14;

/// The primary's proposal for an entry, with its requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrePrepare {
    /// View of the proposal.
    pub view: Term,
    /// Sequence number of the entry.
    pub seq: Index,
    /// The entry's requests.
    pub requests: Requests,
}

/// A message from one replica to another.
///
/// Signed content may be forwarded by any replica. Unsigned content counts only as a statement of the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A client's request, relayed by a replica that accepts the client's proof. The receiver checks the proof, too.
    Relay(ClientRequest),
    /// First phase: the primary proposes an entry.
    PrePrepare(PrePrepare),
    /// Second phase: the sender has accepted this digest for the entry, and no other in this view.
    Prepare {
        /// View of the proposal.
        view: Term,
        /// Sequence number of the entry.
        seq: Index,
        /// Digest of the entry's requests.
        digest: Digest,
    },
    /// Third phase: the sender holds a durable certificate that the entry is prepared.
    Commit {
        /// View of the certificate.
        view: Term,
        /// Sequence number of the entry.
        seq: Index,
        /// Digest of the entry's requests.
        digest: Digest,
    },
    /// The sender has executed all entries up to `seq`, and can reach this checkpoint again after any crash.
    Checkpoint {
        /// The last executed entry.
        seq: Index,
        /// Hash of the history up to `seq`.
        digest: Digest,
        /// The sender's signature over [`checkpoint_statement`].
        signature: Signature,
    },
    /// Proof of a stable checkpoint, for a replica that lacks it.
    Stable(StableCheckpoint),
    /// A replica's vote for a later view. Other replicas may forward it.
    ViewChange(Arc<ViewChange>),
    /// The beginning of a view. Other replicas may forward it.
    NewView(Arc<NewView>),
    /// Requests the votes that the new-view message of a view names.
    FetchVotes {
        /// The view.
        view: Term,
    },
    /// Requests the body of an entry.
    FetchBody {
        /// Sequence number of the entry.
        seq: Index,
        /// Digest of the entry's requests.
        digest: Digest,
    },
    /// Answers [`Message::FetchBody`].
    Body {
        /// Sequence number of the entry.
        seq: Index,
        /// The entry's requests.
        requests: Requests,
    },
    /// Requests pieces of the snapshot at a checkpoint, or the hashes of these pieces.
    FetchState {
        /// The last entry in the snapshot.
        seq: Index,
        /// Bytes of the snapshot that the sender already has.
        have_bytes: u64,
        /// Whether to answer with hashes instead of pieces.
        hashes: bool,
    },
    /// Answers [`Message::FetchState`].
    State {
        /// A piece of the snapshot.
        chunk: Chunk,
    },
    /// Answers [`Message::FetchState`] if hashes were requested.
    StateHashes {
        /// The last entry in the snapshot.
        seq: Index,
        /// Offset of the first piece, in bytes.
        offset: u64,
        /// Hash of each piece, including its offset and the index of the snapshot.
        digests: Vec<Digest>,
    },
    /// Progress of the sender. A receiver that is ahead sends what the sender is missing.
    Status {
        /// The sender's view, or the next one after the sender has voted for it.
        view: Term,
        /// Whether that view has begun at the sender.
        active: bool,
        /// The last stable checkpoint.
        stable: Index,
        /// The last executed entry.
        executed: Index,
    },
    /// Consecutive entries are committed, in any view. Sent to replicas that cannot follow the agreement, for example because they
    /// are in another view.
    Executed {
        /// Sequence number of the first entry.
        first: Index,
        /// Digest of the requests of each entry.
        digests: Vec<Digest>,
    },
    /// The client's proof in a proposed or relayed request is invalid at the sender.
    Doubt {
        /// Digest of the request together with its proof.
        request: Digest,
    },
    /// From a backup: the client's proof in a request is valid at the sender. From the primary: it will propose the request.
    Vouch {
        /// Digest of the request together with its proof.
        request: Digest,
    },
    /// Answers [`Message::FetchBody`] too, if the journal of an earlier version has this proof for the entry.
    Certificate(SignedCertificate),
}

/// The statement that a replica signs when it has reached a checkpoint.
#[must_use]
pub fn checkpoint_statement(seq: Index, digest: &Digest) -> Statement {
    Hasher::new("checkpoint").field(&seq).field(digest).finish()
}

impl Message {
    /// Whether the sequence numbers and views of the message are in range.
    pub(crate) fn is_sound(&self) -> bool {
        let view_is = |view: Term| view.0 <= NUMBERS_MAX;
        let seq_is = |seq: Index| (1..=NUMBERS_MAX).contains(&seq.0);
        match self {
            Self::PrePrepare(PrePrepare { view, seq, .. })
            | Self::Prepare { view, seq, .. }
            | Self::Commit { view, seq, .. } => view_is(*view) && seq_is(*seq),
            Self::Checkpoint { seq, .. } | Self::FetchBody { seq, .. } | Self::Body { seq, .. } => {
                seq_is(*seq)
            }
            Self::FetchState { seq, .. } | Self::StateHashes { seq, .. } => seq_is(*seq),
            Self::Executed { first, .. } => seq_is(*first),
            Self::Certificate(certificate) => seq_is(certificate.seq),
            Self::Stable(stable) => seq_is(stable.seq),
            Self::ViewChange(vote) => view_is(vote.view) && vote.stable.seq.0 <= NUMBERS_MAX,
            Self::NewView(new_view) => view_is(new_view.view),
            Self::FetchVotes { view } => view_is(*view),
            Self::State { chunk, .. } => seq_is(chunk.index),
            Self::Status { view, stable, executed, .. } => {
                view_is(*view) && stable.0 <= NUMBERS_MAX && executed.0 <= NUMBERS_MAX
            }
            Self::Relay(_) | Self::Doubt { .. } | Self::Vouch { .. } => true,
        }
    }
}

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        match self {
            Self::Relay(_)
            | Self::PrePrepare(_)
            // In the same lane as the new primary's proposals, so that these do not overtake it.
            | Self::ViewChange(_)
            | Self::NewView(_)
            | Self::Body { .. }
            | Self::State { .. } => Lane::Bulk,
            _ => Lane::Control,
        }
    }
}

/// A replica and its signature: an element of the proof of a checkpoint.
pub type Signed = (NodeId, Signature);

wire!(struct PrePrepare { view, seq, requests });
wire!(enum Message {
    0 => Relay(request),
    1 => PrePrepare(pre_prepare),
    2 => Prepare { view, seq, digest },
    3 => Commit { view, seq, digest },
    4 => Checkpoint { seq, digest, signature },
    5 => Stable(stable),
    6 => ViewChange(vote),
    7 => NewView(new_view),
    8 => FetchVotes { view },
    9 => FetchBody { seq, digest },
    10 => Body { seq, requests },
    11 => FetchState { seq, have_bytes, hashes },
    12 => State { chunk },
    13 => Status { view, active, stable, executed },
    14 => Doubt { request },
    15 => Vouch { request },
    16 => Executed { first, digests: List<ENTRIES_MAX> },
    17 => StateHashes { seq, offset, digests: List<ENTRIES_MAX> },
    18 => Certificate(certificate),
});
