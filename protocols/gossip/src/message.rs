//! Messages between gossiping nodes. Each fits a datagram, and any of them may be lost.

use qlab_kernel::fields::List;
use qlab_kernel::{NodeId, wire};

use crate::delta::Delta;
use crate::digest::{Digest, Summaries, Summary};
use crate::member_state::{Incarnation, RUMOURS_PER_MESSAGE_MAX, Rumour};

/// One message: its body, and the membership data that travels along with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's incarnation. It also shows that the sender is alive in this incarnation.
    pub incarnation: Incarnation,
    /// Updates about other nodes and about the receiver; at most [`RUMOURS_PER_MESSAGE_MAX`].
    pub rumours: Vec<Rumour>,
    /// Content of the message.
    pub body: Body,
}

/// Content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// The sender's knowledge of a range of writers.
    Digest(Digest),
    /// A request for newer entries of these writers, with the sender's knowledge of each.
    Want(Vec<Summary>),
    /// Entries that the receiver lacks.
    Deltas(Vec<Delta>),
    /// A probe.
    Ping {
        /// Number of the probe among those of its origin.
        sequence: u64,
        /// The node that started the probe.
        prober: NodeId,
    },
    /// The acknowledgement of a probe, from its target or forwarded.
    Ack {
        /// Number of the probe.
        sequence: u64,
        /// The node that started the probe.
        prober: NodeId,
        /// The probed node, which is alive.
        target: NodeId,
    },
    /// A request to probe `target` on behalf of the sender (SWIM §3.1).
    PingRequest {
        /// Number of the probe.
        sequence: u64,
        /// The node to probe.
        target: NodeId,
    },
}

/// Maximum bytes of a message without the items in its body.
pub const ENVELOPE_BYTES_MAX: usize = 8 + 4 + RUMOURS_PER_MESSAGE_MAX * Rumour::BYTES + 1 + 4;

wire!(struct Message { incarnation, rumours: List<RUMOURS_PER_MESSAGE_MAX>, body });
wire!(enum Body {
    0 => Digest(digest),
    1 => Want(summaries: Summaries),
    2 => Deltas(deltas: List<{ usize::MAX }>),
    3 => Ping { sequence, prober },
    4 => Ack { sequence, prober, target },
    5 => PingRequest { sequence, target },
});
