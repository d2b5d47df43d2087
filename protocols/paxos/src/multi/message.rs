//! Messages between Multi-Paxos replicas.

use qlab_kernel::fields::ShortList;
use qlab_kernel::{Batch, Index, Lane, NodeId, mutant, wire};
use qlab_parts::snapshot::Chunk;

use crate::Ballot;

/// Slots `first ..= last`, all accepted in one ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The first slot.
    pub first: Index,
    /// The last slot.
    pub last: Index,
    /// The ballot.
    pub ballot: Ballot,
}

/// Slots `first ..= last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first slot.
    pub first: Index,
    /// The last slot.
    pub last: Index,
}

/// Maximum number of runs or spans in one message.
pub const RUNS_MAX: usize = 2048;
/// The largest valid index, and so the maximum number of slots that one message can cover. No cluster reaches it.
pub(crate) const SLOTS_MAX: u64 = 1 << 40;

/// A message between replicas.
///
/// A candidate or leader sends messages in its own ballot, and replies repeat that ballot. Messages about chosen values
/// ([`Message::Learn`], [`Message::Chosen`], [`Message::Image`]) have no ballot, because they are valid in every ballot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks whether the receiver would promise `ballot`. It changes no promise.
    Canvass {
        /// The ballot that the sender would prepare.
        ballot: Ballot,
        /// The last slot up to which the sender knows all slots to be chosen.
        chosen: Index,
    },
    /// Reply to [`Message::Canvass`].
    CanvassReply {
        /// The requested ballot.
        ballot: Ballot,
        /// Whether the sender would promise it now.
        granted: bool,
        /// The ballot that the sender has promised. The next attempt must be above it.
        promised: Ballot,
        /// The last slot up to which the sender knows all slots to be chosen.
        chosen: Index,
    },
    /// Phase 1a, for all slots from `first` on.
    Prepare {
        /// The candidate's ballot.
        ballot: Ballot,
        /// The first slot that the candidate asks about.
        first: Index,
        /// The ballot of the leader that requested this election; zero if none did. Followers of that leader promise even if its
        /// last message is recent.
        handover: Ballot,
    },
    /// Phase 1b: the acceptor accepts nothing below `ballot` any more. The promise names accepted slots and ballots, and the
    /// candidate gets the values with [`Message::Fetch`].
    Promise {
        /// The promised ballot.
        ballot: Ballot,
        /// The first slot that the candidate asked about.
        first: Index,
        /// The last slot that `runs` covers, if more slots are accepted after it; `None` if `runs` is complete.
        until: Option<Index>,
        /// The last slot up to which the acceptor knows all slots to be chosen; `runs` begins after it.
        chosen: Index,
        /// The accepted slots with their ballots, in order.
        runs: Vec<Run>,
    },
    /// Asks for a value that a promise named and the candidate lacks.
    Fetch {
        /// The candidate's ballot.
        ballot: Ballot,
        /// The slot.
        index: Index,
        /// The ballot in which the value was accepted.
        accepted_in: Ballot,
    },
    /// Reply to [`Message::Fetch`].
    Value {
        /// The candidate's ballot.
        ballot: Ballot,
        /// The slot.
        index: Index,
        /// The requested ballot, or `Ballot::CHOSEN` if the value is known to be chosen.
        accepted_in: Ballot,
        /// The value.
        batch: Batch,
    },
    /// Phase 2a.
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slot.
        index: Index,
        /// The last slot up to which the leader knows all slots to be chosen.
        commit: Index,
        /// The value.
        batch: Batch,
    },
    /// Phase 2b: these slots are accepted and durable, or already chosen.
    Accepted {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slots.
        spans: Vec<Span>,
    },
    /// Sent by the leader at regular intervals and to confirm reads.
    Heartbeat {
        /// The leader's ballot.
        ballot: Ballot,
        /// Number of the heartbeat within the leader's ballot.
        round: u64,
        /// The last slot up to which the leader knows all slots to be chosen.
        commit: Index,
        /// The first slot that is in flight to this acceptor; zero if there is none.
        oldest: Index,
    },
    /// Reply to [`Message::Heartbeat`].
    HeartbeatReply {
        /// The leader's ballot.
        ballot: Ballot,
        /// `round` of the heartbeat.
        round: u64,
        /// The acceptor has received every slot from `oldest` up to here, durable or not.
        received: Index,
    },
    /// Asks for the chosen values from `first` on.
    Learn {
        /// The first slot that the sender does not know to be chosen.
        first: Index,
        /// The last slot of the snapshot that the sender has begun to receive; zero if there is none.
        image: Index,
        /// Bytes of that snapshot that the sender has received.
        have_bytes: u64,
    },
    /// The value chosen in a slot.
    Chosen {
        /// The slot.
        index: Index,
        /// The value.
        batch: Batch,
        /// Whether this message ends the answer, so that the receiver asks for more.
        last: bool,
    },
    /// A chunk of a snapshot, for a replica that lacks slots no longer in the sender's memory.
    Image {
        /// The chunk.
        chunk: Chunk,
        /// Whether this message ends the answer, so that the receiver asks for more.
        last: bool,
    },
    /// The leader asks this replica to start an election at once.
    TakeOver {
        /// The leader's ballot.
        ballot: Ballot,
    },
    /// The receiver's ballot is out of date.
    Stale {
        /// The ballot that the sender has promised.
        promised: Ballot,
    },
    /// Asks for the receiver's own ballot, in the [election of Omni-Paxos](super::omni).
    Poll {
        /// Names the sender's round.
        round: u64,
    },
    /// Reply to [`Message::Poll`].
    PollReply {
        /// `round` of the question.
        round: u64,
        /// The sender's own ballot, which may be zero; `None` if it is not quorum-connected.
        ballot: Option<Ballot>,
        /// Whether the sender leads or has lately heard a leader.
        has_leader: bool,
    },
}

impl Message {
    /// Whether a correct replica `from` can have sent this message to `to`: proposers use only their own ballots, indices and
    /// rounds are within their limits, and runs are in order.
    pub(crate) fn is_sound(&self, from: NodeId, to: NodeId) -> bool {
        let is_of = |ballot: Ballot, node| {
            mutant!(ballot.node == node, "multi-paxos: two proposers use the same ballot", true)
        };
        let of = |ballot: Ballot, node| is_of(ballot, node) && ballot.is_proposable();
        let exists = |index: Index| index.0 <= SLOTS_MAX;
        let is_slot = |index: Index| index.0 > 0 && exists(index);
        match self {
            Self::Canvass { ballot, chosen } => of(*ballot, from) && exists(*chosen),
            Self::CanvassReply { ballot, promised, chosen, .. } => {
                of(*ballot, to) && promised.round.0 <= Ballot::ROUND_MAX && exists(*chosen)
            }
            Self::Prepare { ballot, first, .. } => of(*ballot, from) && is_slot(*first),
            Self::Promise { ballot, first, until, chosen, runs } => {
                let is_valid_end = |until: Index| *first <= until && exists(until);
                of(*ballot, to)
                    && is_slot(*first)
                    && until.is_none_or(is_valid_end)
                    && are_sound(runs, *chosen)
            }
            Self::Fetch { ballot, index, accepted_in } => {
                of(*ballot, from) && is_slot(*index) && *accepted_in > Ballot::ZERO
            }
            Self::Value { ballot, index, .. } => of(*ballot, to) && is_slot(*index),
            Self::Accept { ballot, index, commit, .. } => {
                of(*ballot, from) && is_slot(*index) && exists(*commit)
            }
            Self::Heartbeat { ballot, commit, .. } => of(*ballot, from) && exists(*commit),
            Self::TakeOver { ballot } => of(*ballot, from),
            Self::Accepted { ballot, .. } | Self::HeartbeatReply { ballot, .. } => of(*ballot, to),
            Self::Learn { first, .. } => is_slot(*first),
            Self::Chosen { index, .. } => is_slot(*index),
            Self::Image { chunk, .. } => exists(chunk.index),
            Self::Stale { promised } => promised.is_proposable(),
            Self::Poll { .. } => true,
            Self::PollReply { ballot, .. } => {
                ballot.is_none_or(|ballot| ballot == Ballot::ZERO || of(ballot, from))
            }
        }
    }
}

/// Whether the runs are in order, begin after `chosen` and have valid ballots.
fn are_sound(runs: &[Run], chosen: Index) -> bool {
    let mut after = chosen;
    runs.iter().all(|run| {
        let in_order = after < run.first && run.first <= run.last && run.last.0 <= SLOTS_MAX;
        after = run.last;
        in_order && (run.ballot.is_proposable() || run.ballot == Ballot::CHOSEN)
    })
}

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        match self {
            Self::Accept { .. } | Self::Value { .. } | Self::Chosen { .. } | Self::Image { .. } => Lane::Bulk,
            _ => Lane::Control,
        }
    }
}

wire!(struct Run { first, last, ballot });
wire!(struct Span { first, last });
wire!(enum Message {
    0 => Canvass { ballot, chosen },
    1 => CanvassReply { ballot, granted, promised, chosen },
    2 => Prepare { ballot, first, handover },
    3 => Promise { ballot, first, until, chosen, runs: ShortList<RUNS_MAX> },
    4 => Fetch { ballot, index, accepted_in },
    5 => Value { ballot, index, accepted_in, batch },
    6 => Accept { ballot, index, commit, batch },
    7 => Accepted { ballot, spans: ShortList<RUNS_MAX> },
    8 => Heartbeat { ballot, round, commit, oldest },
    9 => HeartbeatReply { ballot, round, received },
    10 => Learn { first, image, have_bytes },
    11 => Chosen { index, batch, last },
    12 => Image { chunk, last },
    13 => TakeOver { ballot },
    14 => Stale { promised },
    15 => Poll { round },
    16 => PollReply { round, ballot, has_leader },
});

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use qlab_kernel::Wire;

    proptest! {
        #[test]
        fn arbitrary_bytes_make_neither_decode_nor_is_sound_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            if let Ok(message) = Message::decode_all(bytes.into()) {
                let _ = message.is_sound(NodeId(0), NodeId(1));
            }
        }
    }
}
