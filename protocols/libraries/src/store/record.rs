//! The records of a store.

use qlab_kernel::{Index, wire};
use qlab_parts::snapshot::Chunk;

use super::Entry;

/// A record of the journal. `S` is the library's own state.
#[derive(Clone, Debug)]
pub enum Record<S> {
    /// A change by itself.
    Change(Change),
    /// The library's state.
    State(S),
    /// Begins a transaction. One that has not ended is void.
    Begin,
    /// A change within a transaction.
    Staged(Change),
    /// Ends a transaction, with the library's state.
    End(S),
}

wire!(enum Record<S> {
    0 => Change(change),
    1 => State(state),
    2 => Begin,
    3 => Staged(change),
    4 => End(state),
});

/// A change of the log or of the snapshot.
#[derive(Clone, Debug)]
pub enum Change {
    /// This entry is now the last one.
    Put {
        /// Its place.
        index: Index,
        /// The entry.
        entry: Entry,
    },
    /// The log now ends earlier.
    Truncate {
        /// Its last entry.
        last: Index,
    },
    /// A chunk of a snapshot. With its last one, the snapshot replaces the entries that it covers.
    Chunk {
        /// The chunk.
        chunk: Chunk,
        /// Whether it replaces the later entries too.
        replaces_log: bool,
    },
}

wire!(enum Change {
    0 => Put { index, entry },
    1 => Truncate { last },
    2 => Chunk { replaces_log, chunk },
});
