//! Journal records: the state that must survive a crash. Commits are recorded only some time after
//! their execution, because peers report committed entries again.

mod signed;

use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::fields::List;
use qlab_kernel::{Index, Term, wire};
use qlab_keys::Digest;
use qlab_parts::snapshot::Chunk;

use crate::message::{ENTRIES_MAX, PrePrepare, Proposal, StableCheckpoint, ViewChange};

pub use signed::{SignedCertificate, SignedPrePrepare, SignedVote};

/// One record of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A pre-prepare was accepted.
    Accepted(PrePrepare),
    /// The requests of an entry arrived after its digest.
    Body {
        /// Sequence number of the entry.
        seq: Index,
        /// The entry's requests.
        requests: Requests,
    },
    /// An entry is prepared. This replaces certificates of earlier views for the same sequence number.
    Prepared {
        /// Sequence number of the entry.
        seq: Index,
        /// The view of the certificate, and its digest.
        proposal: Proposal,
    },
    /// This replica has voted for a view, and sends nothing in earlier views any more.
    Voted(Arc<ViewChange>),
    /// This replica is in a view. It stands for the first view, and for a [`Record::Began`] that the journal releases.
    Entered {
        /// The view.
        view: Term,
    },
    /// A piece of a snapshot.
    Image {
        /// The piece.
        chunk: Chunk,
    },
    /// Entries were executed. A restarted replica executes those after its snapshot again.
    Executed {
        /// The last of these entries.
        seq: Index,
        /// Hash of the history up to `seq`.
        history: Digest,
        /// Digests of the entries executed since the previous such record, in order.
        digests: Vec<Digest>,
    },
    /// A checkpoint that this replica has reached is stable. Votes and certificates for entries up to it no longer count.
    Stable(StableCheckpoint),
    /// The new-view message of a view decides all entries up to `last`. Precedes [`Record::Entered`] in every view but the first, for this
    /// view and for the earlier ones that have left more entries free.
    Planned {
        /// The view.
        view: Term,
        /// The paper's *max-s*.
        last: Index,
    },
    /// A view has begun with this plan, whose digests this replica has thus pre-prepared.
    Began {
        /// The view.
        view: Term,
        /// The paper's *min-s*.
        after: Index,
        /// The digests of the consecutive entries after it.
        digests: Vec<Digest>,
    },
    /// [`Record::Accepted`] in a journal of version 0.5.0 or earlier.
    SignedPrePrepare(SignedPrePrepare),
    /// [`Record::Prepared`] in such a journal.
    SignedCertificate(SignedCertificate),
    /// [`Record::Voted`] in such a journal. Each restart makes the vote anew.
    SignedVote(SignedVote),
}

wire!(enum Record {
    0 => SignedPrePrepare(signed),
    1 => Body { seq, requests },
    2 => SignedCertificate(signed),
    3 => SignedVote(signed),
    4 => Entered { view },
    5 => Image { chunk },
    6 => Stable(stable),
    7 => Executed { seq, history, digests: List<ENTRIES_MAX> },
    8 => Planned { view, last },
    9 => Accepted(pre_prepare),
    10 => Prepared { seq, proposal },
    11 => Voted(vote),
    12 => Began { view, after, digests: List<ENTRIES_MAX> },
});
