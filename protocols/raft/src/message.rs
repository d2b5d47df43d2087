//! Messages between Raft replicas.

use qlab_kernel::{Batch, Index, Lane, NodeSet, Term, mutant, wire};
use qlab_parts::snapshot::Chunk;

use crate::membership::Membership;

/// Index and term of a log entry. Two logs that hold an entry with the same index and term are identical up to that entry (Raft
/// §5.3, Log Matching).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Place {
    /// Index of the entry; zero means before the first entry.
    pub index: Index,
    /// Term of the entry.
    pub term: Term,
}

/// A log entry: a batch of commands and the term in which it was proposed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The term in which the entry was proposed.
    pub term: Term,
    /// The commands; empty for a no-op and for a configuration.
    pub batch: Batch,
}

/// The kind of a vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ballot {
    /// Pre-vote: asks whether the voter would grant its vote. It changes neither term nor vote (thesis §9.6).
    Pre,
    /// A vote in an ordinary election (Raft §5.2).
    Real,
    /// A vote in an election that the leader requested. Voters do not refuse it because of a recent message from the leader (thesis §3.10).
    Transfer,
}

/// A message between replicas. It carries the sender's term, except that a pre-vote request and a granted pre-vote carry the term
/// of the election that would follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Requests a vote.
    Vote {
        /// The candidate's term; for a pre-vote, the term after it.
        term: Term,
        /// The kind of the request.
        ballot: Ballot,
        /// The candidate's last log entry.
        last: Place,
    },
    /// Reply to [`Message::Vote`].
    VoteReply {
        /// The requested term if a pre-vote is granted, otherwise the voter's term.
        term: Term,
        /// Whether this is the reply to a pre-vote.
        pre: bool,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// The leader's entry after `previous`. Without an entry, it only asks whether the follower's log contains `previous`.
    Append {
        /// The leader's term.
        term: Term,
        /// The leader's log entry directly before `entry`.
        previous: Place,
        /// The leader's commit index.
        commit: Index,
        /// The entry to append, if any.
        entry: Option<Entry>,
    },
    /// The follower's log is durable and matches the leader's up to `matched`.
    Matched {
        /// The follower's term.
        term: Term,
        /// Index of the last matching entry.
        matched: Index,
    },
    /// The follower's log does not contain `previous` of an [`Message::Append`].
    Conflict {
        /// The follower's term.
        term: Term,
        /// Index of the rejected `previous`.
        previous: Index,
        /// The follower's last entry at or before `previous` whose term is not above that of `previous`. No later entry can match
        /// the leader's log.
        hint: Place,
    },
    /// Sent by the leader at regular intervals and to confirm reads.
    Heartbeat {
        /// The leader's term.
        term: Term,
        /// Number of the heartbeat within the leader's term.
        round: u64,
        /// Index up to which the follower may commit: the leader's commit index, but at most the index that the follower has acknowledged.
        commit: Index,
    },
    /// Reply to [`Message::Heartbeat`].
    HeartbeatReply {
        /// The follower's term.
        term: Term,
        /// `round` of the heartbeat.
        round: u64,
        /// Index up to which the follower has received the leader's log, durable or not.
        received: Index,
    },
    /// A chunk of the leader's snapshot.
    Install {
        /// The leader's term.
        term: Term,
        /// The chunk.
        chunk: Chunk,
        /// The configuration of the log up to the snapshot's index.
        membership: Membership,
    },
    /// Reply to `Install`: the progress of the transfer.
    InstallReply {
        /// The follower's term.
        term: Term,
        /// Index of the last entry that the snapshot covers.
        index: Index,
        /// Bytes of the snapshot that were received without a gap, from its beginning.
        have_bytes: u64,
    },
    /// The leader asks the follower to start an election at once (thesis §3.10).
    TakeOver {
        /// The leader's term.
        term: Term,
    },
    /// The receiver's term is out of date.
    Stale {
        /// The sender's term.
        term: Term,
    },
    /// Like [`Message::Append`], for an entry that holds a configuration.
    Configure {
        /// The leader's term.
        term: Term,
        /// The leader's log entry directly before `entry`.
        previous: Place,
        /// The leader's commit index.
        commit: Index,
        /// The entry, which has no commands.
        entry: Entry,
        /// The configuration.
        membership: Membership,
    },
}

impl Message {
    /// Whether it answers a message of a leader. Only such a message shows that the leader reaches its sender.
    pub(crate) fn answers_leader(&self) -> bool {
        match self {
            Self::Matched { .. } | Self::Conflict { .. } | Self::InstallReply { .. } => true,
            Self::HeartbeatReply { .. } => {
                mutant!(true, "raft: heartbeat replies do not count as support of a leader", false)
            }
            Self::Vote { .. } => mutant!(false, "raft: pre-votes count as support of a leader", true),
            _ => false,
        }
    }

    /// The term that the message carries.
    #[must_use]
    pub const fn term(&self) -> Term {
        match self {
            Self::Vote { term, .. }
            | Self::VoteReply { term, .. }
            | Self::Append { term, .. }
            | Self::Configure { term, .. }
            | Self::Matched { term, .. }
            | Self::Conflict { term, .. }
            | Self::Heartbeat { term, .. }
            | Self::HeartbeatReply { term, .. }
            | Self::Install { term, .. }
            | Self::InstallReply { term, .. }
            | Self::TakeOver { term }
            | Self::Stale { term } => *term,
        }
    }
}

impl Message {
    /// Whether the terms in the message are consistent: a log holds no entry of a term later than its replica's, and terms never
    /// decrease along a log. A configuration must have a voter, and name only `replicas`.
    #[must_use]
    pub(crate) fn is_sound(&self, replicas: NodeSet) -> bool {
        let is_possible = |membership: &Membership| {
            !membership.voters.is_empty() && membership.replicas().difference(replicas).is_empty()
        };
        match self {
            Self::Append { term, previous, entry, .. } => {
                let entry_term = entry.as_ref().map_or(*term, |entry| entry.term);
                previous.term <= entry_term && entry_term <= *term
            }
            Self::Configure { term, previous, entry, membership, .. } => {
                (previous.term..=*term).contains(&entry.term)
                    && entry.batch.is_empty()
                    && is_possible(membership)
            }
            Self::Vote { term, last, .. } => last.term < *term,
            Self::Install { term, chunk, membership } => chunk.term <= *term && is_possible(membership),
            _ => true,
        }
    }
}

impl qlab_kernel::Message for Message {
    fn lane(&self) -> Lane {
        match self {
            Self::Append { .. } | Self::Configure { .. } | Self::Install { .. } => Lane::Bulk,
            _ => Lane::Control,
        }
    }
}

wire!(struct Place { index, term });
wire!(struct Entry { term, batch });
wire!(enum Ballot { 0 => Pre, 1 => Real, 2 => Transfer });
wire!(enum Message {
    0 => Vote { term, ballot, last },
    1 => VoteReply { term, pre, granted },
    2 => Append { term, previous, commit, entry },
    3 => Matched { term, matched },
    4 => Conflict { term, previous, hint },
    5 => Heartbeat { term, round, commit },
    6 => HeartbeatReply { term, round, received },
    7 => Install { term, membership, chunk },
    8 => InstallReply { term, index, have_bytes },
    9 => TakeOver { term },
    10 => Stale { term },
    11 => Configure { term, previous, commit, entry, membership },
});
