//! Journal records of a Multi-Paxos replica.

use qlab_kernel::{Batch, Index, wire};
use qlab_parts::snapshot::Chunk;

use crate::Ballot;

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The replica promises and accepts nothing below this ballot any more (Paxos Made Simple §2.2, P2c).
    Promise {
        /// The ballot.
        ballot: Ballot,
    },
    /// The value is accepted in a slot, and replaces any value accepted there before.
    Accept {
        /// The ballot; [`Ballot::CHOSEN`] if this slot and all before it are chosen.
        ballot: Ballot,
        /// The slot.
        index: Index,
        /// The value.
        batch: Batch,
    },
    /// A chunk of a snapshot. With its last chunk, the snapshot replaces all slots up to its index.
    Image {
        /// The chunk.
        chunk: Chunk,
    },
}

wire!(enum Record {
    0 => Promise { ballot },
    1 => Accept { ballot, index, batch },
    2 => Image { chunk },
});
