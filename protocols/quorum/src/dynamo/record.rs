//! Records in the journal of a Dynamo replica.

use bytes::Bytes;
use qlab_causality::HybridTime;
use qlab_kernel::fields::{Key, List};
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{Lsn, NodeId, SessionId, wire};
use qlab_parts::rewriting::Items;

use super::content::{State, state_bytes};

/// One journal record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The replica started.
    Life {
        /// Number of starts so far, from 1.
        incarnation: u32,
        /// What the replica may have used for keys that it has forgotten.
        forgotten: Forgotten,
    },
    /// Sessions were opened at this replica. None of them is ever opened again.
    Opened {
        /// In the order in which they were opened.
        sessions: Vec<SessionId>,
    },
    /// The replica holds this state from now on.
    Held {
        /// The key.
        key: Bytes,
        /// The state, which replaces any earlier one; or the delta of a write, which is joined to it.
        state: State,
    },
    /// The replica has forgotten a key: all homes hold its state, or the grace period of its tombstone is over.
    Forgotten {
        /// The key.
        key: Bytes,
        /// What the replica may have used for keys that it has forgotten.
        forgotten: Forgotten,
    },
    /// Keys that are written again, so that older records can be deleted.
    Images {
        /// Keys and the states held.
        images: Items<State>,
    },
}

/// Upper bounds of what a replica may have used for keys that it has forgotten. A write to one of them uses more: a replica that
/// still holds the old state must find the write newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Forgotten {
    /// Highest counter of a dot that the replica has given.
    pub dot: u64,
    /// Latest timestamp of a value.
    pub written_at: HybridTime,
}

impl Forgotten {
    /// `me` forgets a key with this state, when `last` is its last journal record.
    pub(super) fn add(&mut self, me: NodeId, state: &State, last: Lsn) {
        self.merge(Self { dot: state.context().get(me), written_at: state.last_written_at() }, last);
    }

    /// A counter above the number of the `last` record comes from a forged context, and must not reach other keys.
    pub(super) fn merge(&mut self, other: Self, last: Lsn) {
        self.dot = self.dot.max(other.dot.min(last.0));
        self.written_at = self.written_at.max(other.written_at);
    }
}

wire!(struct Forgotten { dot, written_at });

/// Upper bound of the bytes that a key and its state add to a record.
pub(crate) fn item_bytes(key: &Bytes, state: &State) -> usize {
    2 + key.len() + state_bytes(state)
}

wire!(enum Record {
    0 => Life { incarnation, forgotten },
    1 => Opened { sessions: List<SESSIONS_MAX> },
    2 => Held { key: Key, state },
    3 => Forgotten { key: Key, forgotten },
    4 => Images { images },
});
