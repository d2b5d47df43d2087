//! Messages between replicas of the store. Any of them may be lost.

use qlab_causality::VectorClock;
use qlab_kernel::{Lane, NodeSet, wire};
use qlab_parts::rewriting::Items;

use super::Write;
use crate::Life;

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A message of the node: membership and objects.
    Node(crate::Message),
    /// Begins a round, or answers its offer.
    Round {
        /// What the sender has.
        digest: Digest,
        /// Whether the sender asks for an exchange.
        pulls: bool,
        /// The end of the sender's feed. A receiver that is behind it asks for an exchange.
        offer: Option<Cursor>,
    },
    /// A batch of an exchange.
    Deltas(Deltas),
    /// Acknowledges a batch.
    Received {
        /// What the sender has now.
        digest: Digest,
        /// The batch's `attempt`, if an earlier batch is missing.
        gap: Option<u32>,
    },
}

/// What a replica has durably, as it tells one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// Its knowledge.
    pub knowledge: VectorClock,
    /// How far it has taken in that peer's feed without a gap.
    pub cursor: Cursor,
}

/// A place in a replica's feed. Places of later lives come after all places of earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    /// The life in which the replica started.
    pub life: Life,
    /// The position in the feed of that life; 0 is before the first.
    pub position: u64,
}

/// A part of the sender's feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deltas {
    /// The place after which the part begins.
    pub after: Cursor,
    /// Its last position.
    pub until: u64,
    /// Counts how often the sender has gone back after a gap, so that it goes back once for each.
    pub attempt: u32,
    /// The part's writes, without those that the receiver's knowledge covers.
    pub writes: Items<Write>,
    /// The sender's knowledge, if the part ends the feed.
    pub knowledge: Option<VectorClock>,
}

impl Message {
    /// Whether its version vectors count only members.
    pub(super) fn is_sound(&self, members: NodeSet) -> bool {
        let knowledge = match self {
            Self::Node(_) => None,
            Self::Round { digest, .. } | Self::Received { digest, .. } => Some(&digest.knowledge),
            Self::Deltas(deltas) => deltas.knowledge.as_ref(),
        };
        knowledge.is_none_or(|knowledge| knowledge.len() <= members.len())
    }
}

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        match self {
            Self::Node(_) | Self::Round { .. } => Lane::Datagram,
            Self::Deltas(_) => Lane::Bulk,
            Self::Received { .. } => Lane::Control,
        }
    }
}

wire!(struct Digest { knowledge, cursor });
wire!(struct Cursor { life, position });
wire!(struct Deltas { after, until, attempt, writes, knowledge });
wire!(enum Message {
    0 => Node(message),
    1 => Round { digest, pulls, offer },
    2 => Deltas(deltas),
    3 => Received { digest, gap },
});
