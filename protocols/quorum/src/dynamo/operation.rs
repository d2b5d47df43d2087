//! The state of a coordinator's operations in progress.

use bytes::Bytes;
use qlab_causality::VectorClock;
use qlab_kernel::{NodeId, NodeSet, Outcome, Sequence, SessionId};

use super::content::State;
use super::digest::Digest;

/// An operation that waits for the answers of other replicas.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) key: Bytes,
    /// The replicas that store the key.
    pub(crate) homes: NodeSet,
    /// The client's command; `None` once it is answered, or if no client waits.
    pub(crate) client: Option<(SessionId, Sequence)>,
    pub(crate) task: Task,
}

/// The kind of an operation, and its progress.
#[derive(Clone, Debug)]
pub(crate) enum Task {
    Read(Read),
    /// A coordinator that is not a home of the key learns its state from a home before it writes.
    Learn(Write),
    /// Stores a state on all homes. The replicas in `holders` hold it durably.
    Store {
        state: State,
        holders: NodeSet,
        outcome: Outcome,
    },
    /// Asks the other homes whether a tombstone can be removed. Those in `agreeing` hold the same tombstone or nothing.
    ConfirmTombstone {
        deletion: Digest,
        agreeing: NodeSet,
    },
}

/// A client's write.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// Context of the put: it covers the writes that this one replaces.
    pub(crate) seen: VectorClock,
    /// `None` for a deletion.
    pub(crate) value: Option<Bytes>,
    /// The outcome without the dot, which the write gets later.
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Debug)]
pub(crate) struct Read {
    /// The coordinator's own state when the read began, and its digest.
    pub(crate) base: State,
    pub(crate) known: Digest,
    /// The join of all reported states.
    pub(crate) joined: State,
    pub(crate) reports: Vec<(NodeId, Digest)>,
    pub(crate) asked: NodeSet,
}

impl Read {
    pub(crate) fn answered(&self) -> NodeSet {
        self.reports.iter().map(|(node, _)| *node).collect()
    }

    /// Adds the state that a replica reports. Repeated reports are ignored.
    pub(crate) fn add_report(&mut self, from: NodeId, digest: Digest, state: &State) {
        if self.answered().contains(from) {
            return;
        }
        if self.reports.is_empty() {
            self.joined = state.clone();
        } else if self.reports.iter().all(|(_, known)| *known != digest) {
            self.joined.join(state);
        }
        self.reports.push((from, digest));
    }

    /// A replica reports the same state as `base`.
    pub(crate) fn add_same_report(&mut self, from: NodeId) {
        self.add_report(from, self.known, &self.base.clone());
    }

    /// Whether all reported states are equal.
    pub(crate) fn is_unanimous(&self) -> bool {
        self.reports.windows(2).all(|reports| reports[0].1 == reports[1].1)
    }
}
