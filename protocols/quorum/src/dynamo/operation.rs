//! The state of a coordinator's operations in progress.

use bytes::Bytes;
use qlab_causality::dotted::Context;
use qlab_kernel::{NodeId, NodeSet, Outcome, Sequence, SessionId, Time};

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
        /// What the homes get in its place.
        delta: Option<Box<Delta>>,
        holders: NodeSet,
        outcome: Outcome,
    },
    /// Asks whether a tombstone can be removed. Those in `awaited` have not agreed yet.
    ConfirmTombstone {
        examination: Examination,
        awaited: NodeSet,
    },
}

/// How far the removal of a tombstone has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Examination {
    pub(super) deletion: Digest,
    pub(super) asked: Asked,
    /// The replicas that held the tombstone when all were asked.
    pub(super) holders: NodeSet,
}

/// The rounds of a removal, in their order.
#[derive(Clone, Copy, Debug)]
pub(super) enum Asked {
    All,
    StandIns,
    Homes,
}

/// See `deltas`.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    pub(crate) state: State,
    /// The round of the key's write before it.
    pub(crate) previous: u64,
    /// The homes that have reported a gap.
    pub(crate) gaps: NodeSet,
}

/// A client's write.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// Context of the put: it covers the writes that this one replaces.
    pub(crate) seen: Context,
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
    /// The replicas that have reported `base`, and the others with their digests.
    same: NodeSet,
    others: Vec<(NodeId, Digest)>,
    /// The join of all reported states; `None` while there are no `others`.
    joined: Option<State>,
    pub(crate) asked: NodeSet,
    pub(crate) began_at: Time,
}

impl Read {
    pub(crate) const fn new(base: State, known: Digest, asked: NodeSet, began_at: Time) -> Self {
        Self { base, known, same: NodeSet::EMPTY, others: Vec::new(), joined: None, asked, began_at }
    }

    pub(crate) fn answered(&self) -> NodeSet {
        self.same.union(self.others.iter().map(|(node, _)| *node).collect())
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = (NodeId, Digest)> {
        self.same.iter().map(|node| (node, self.known)).chain(self.others.iter().copied())
    }

    /// The join of all reported states, of which there must be one.
    pub(crate) fn joined(&mut self) -> &mut State {
        self.joined.as_mut().unwrap_or(&mut self.base)
    }

    /// Adds the state that a replica reports. Repeated reports are ignored.
    pub(crate) fn add_report(&mut self, from: NodeId, digest: Digest, state: &State) {
        if !self.answered().contains(from) {
            let first = if self.same.is_empty() { state } else { &self.base };
            self.joined.get_or_insert_with(|| first.clone()).join(state);
            self.others.push((from, digest));
        }
    }

    /// A replica reports the same state as `base`.
    pub(crate) fn add_same_report(&mut self, from: NodeId) {
        if !self.answered().contains(from) {
            self.joined.iter_mut().for_each(|joined| joined.join(&self.base));
            self.same.insert(from);
        }
    }

    /// Whether all reported states are equal.
    pub(crate) fn is_unanimous(&self) -> bool {
        self.others.first().is_none_or(|(_, first)| self.reports().all(|(_, digest)| digest == *first))
    }
}
