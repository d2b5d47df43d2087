//! Records in the journal of a replica of the store.

use qlab_causality::{HybridTime, VectorClock};
use qlab_kernel::fields::List;
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{Reader, SessionId, Sink, Wire, WireError, wire};
use qlab_parts::rewriting::Items;

use super::Write;
use crate::Life;

/// One journal record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The node began a life. Its encoding is the bare number, which was the only record of the earliest journals.
    Life(Life),
    /// The store changed.
    Store(Change),
}

/// A change of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sessions were opened at this replica. None of them is ever opened again.
    Opened {
        /// In the order in which they were opened.
        sessions: Vec<SessionId>,
    },
    /// Writes have won here, of clients and of peers.
    Written {
        /// In the order in which they won.
        writes: Items<Write>,
    },
    /// Registers are written again, so that older records can be deleted.
    Rewritten {
        /// Their winning writes.
        writes: Items<Write>,
    },
    /// The knowledge has grown by that of a peer, or a rewrite begins.
    Known {
        /// The knowledge.
        knowledge: VectorClock,
        /// A timestamp above all that this replica has seen, also those of removed tombstones.
        clock: HybridTime,
    },
}

/// Precedes a change. No life has this number.
const NO_LIFE: u32 = 0;

impl Wire for Record {
    fn encode(&self, sink: &mut impl Sink) {
        match self {
            Self::Life(life) => life.encode(sink),
            Self::Store(change) => {
                NO_LIFE.encode(sink);
                change.encode(sink);
            }
        }
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        if reader.left() == size_of::<u32>() {
            return Life::decode(reader).map(Self::Life);
        }
        match reader.u32()? {
            NO_LIFE => Change::decode(reader).map(Self::Store),
            value => Err(WireError::Invalid { what: "beginning of a change", value: value.into() }),
        }
    }
}

wire!(enum Change {
    0 => Opened { sessions: List<SESSIONS_MAX> },
    1 => Written { writes },
    2 => Rewritten { writes },
    3 => Known { knowledge, clock },
});
