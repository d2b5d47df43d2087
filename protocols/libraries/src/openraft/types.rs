//! The library's type configuration, and its values in the terms of the store.
//!
//! Entry 0 has the members, as `Raft::initialize` writes it. They never change, so it is not stored.

use std::fmt;

use openraft::impls::leader_id_std::LeaderId;
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, VoteOf};
use openraft::{EmptyNode, EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership};
use qlab_kernel::{Batch, Image, Index, NodeId, NodeSet, Term, wire};
use qlab_parts::Snapshot;

use super::runtime::Runtime;
use crate::store::Entry;

/// The requests of an entry.
#[derive(Clone, Debug)]
pub(super) struct Requests(pub(super) Batch);

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(
    /// One leader for each term, as in the paper.
    pub(super) Types: D = Requests, R = (), NodeId = u16, Node = EmptyNode, LeaderId = LeaderId<u64, u16>, AsyncRuntime = Runtime,
);

/// A vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    term: Term,
    voted_for: NodeId,
    is_committed: bool,
}

wire!(struct Vote { term, voted_for, is_committed });

impl Vote {
    pub(super) const fn of(vote: &VoteOf<Types>) -> Self {
        Self {
            term: Term(vote.leader_id.term),
            voted_for: NodeId(vote.leader_id.voted_for),
            is_committed: vote.committed,
        }
    }

    pub(super) const fn to_library(self) -> VoteOf<Types> {
        openraft::Vote {
            leader_id: LeaderId { term: self.term.0, voted_for: self.voted_for.0 },
            committed: self.is_committed,
        }
    }
}

/// The term and the index of an entry.
pub(super) type Place = (Term, Index);

pub(super) fn place_of(id: LogIdOf<Types>) -> Place {
    (Term(id.leader_id.term), Index(id.index))
}

pub(super) fn log_id((term, index): Place) -> LogIdOf<Types> {
    LogId::new_term_index(term.0, index.0)
}

fn membership(members: NodeSet) -> Membership<u16, EmptyNode> {
    Membership::new_with_defaults(vec![members.iter().map(|node| node.0).collect()], [])
}

pub(super) fn first_entry(members: NodeSet) -> EntryOf<Types> {
    openraft::Entry {
        log_id: log_id(Place::default()),
        payload: EntryPayload::Membership(membership(members)),
    }
}

pub(super) fn library_entry(index: Index, Entry { term, batch }: Entry) -> EntryOf<Types> {
    let payload = if batch.is_empty() { EntryPayload::Blank } else { EntryPayload::Normal(Requests(batch)) };
    openraft::Entry { log_id: log_id((term, index)), payload }
}

pub(super) fn entry_of(entry: EntryOf<Types>) -> Entry {
    let batch = match entry.payload {
        EntryPayload::Normal(Requests(batch)) => batch,
        EntryPayload::Blank | EntryPayload::Membership(_) => Batch::default(),
    };
    Entry { term: place_of(entry.log_id).0, batch }
}

pub(super) fn library_snapshot(members: NodeSet, snapshot: Snapshot) -> SnapshotOf<Types, Image> {
    let last_membership = StoredMembership::new(Some(log_id(Place::default())), membership(members));
    let meta = SnapshotMeta { last_log_id: Some(log_id((snapshot.term, snapshot.index))), last_membership };
    openraft::Snapshot { meta, snapshot: snapshot.image }
}

pub(super) fn snapshot_of(meta: &SnapshotMetaOf<Types>, image: Image) -> Snapshot {
    let (term, index) = place_of(meta.last_log_id.expect("a snapshot covers an entry"));
    Snapshot { index, term, image }
}
