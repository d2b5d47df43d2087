//! The votes on a read that is not ordered (Castro and Liskov, OSDI '99, §5.1).
//!
//! The client asks at least 2f + 1 replicas, its *readers*, and accepts a result that 2f + 1 have returned, from whichever entries. One of
//! them, the *replier*, sends long values, and the others their digests. The replier is the leader, whose failure delays clients anyway.
//!
//! The attempt ends in a *conflict* if the first 2f + 1 answers do not all agree, or if the replier's differs from theirs. Among correct
//! replicas that takes a write to the same key, which some have executed and others have not. Every later attempt is ordered, and needs
//! only f + 1 answers. So neither a silent replica nor one that a primary has cut off can keep a read from its answer.

use std::collections::VecDeque;

use qlab_kernel::client::{Form, long_value_digest};
use qlab_kernel::{Index, NodeId, NodeSet, mutant};

/// The share of conflicts above which an attempt costs more than it saves.
const CONFLICT_SHARE_MAX: f32 = 0.25;
/// Weight of the latest attempt in that share.
const LATEST_WEIGHT: f32 = 1.0 / 64.0;
/// Above that share, one read in so many is still tried.
const SAMPLED_READS: u32 = 64;

/// Where an unordered read goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readers {
    /// The replicas that get it.
    pub replicas: NodeSet,
    /// The one that sends long values.
    pub replier: NodeId,
}

impl Readers {
    /// The form in which a replica is to answer.
    #[must_use]
    pub fn form(&self, replica: NodeId) -> Form {
        if replica == self.replier { Form::Values } else { Form::Digests }
    }
}

/// What a client has learnt from its unordered reads.
#[derive(Debug, Default)]
pub(super) struct Experience {
    conflict_share: f32,
    /// Reads that were ordered at once, since the last attempt.
    skipped: u32,
    /// The last f repliers that have not answered in time.
    passed_over: VecDeque<NodeId>,
}

impl Experience {
    /// The readers of the next read; `None` if it should be ordered at once.
    pub(super) fn readers(&mut self, replicas: NodeSet, leader: Option<NodeId>) -> Option<Readers> {
        self.skipped += 1;
        if self.conflict_share > CONFLICT_SHARE_MAX && self.skipped < SAMPLED_READS {
            return None;
        }
        self.skipped = 0;
        let mut candidates =
            leader.filter(|leader| replicas.contains(*leader)).into_iter().chain(replicas.iter());
        Some(Readers { replicas, replier: candidates.find(|replica| !self.passed_over.contains(replica))? })
    }

    pub(super) fn note(&mut self, is_conflict: bool) {
        self.conflict_share += (f32::from(is_conflict) - self.conflict_share) * LATEST_WEIGHT;
    }

    /// The client has stopped waiting for this attempt.
    pub(super) fn note_given_up(&mut self, tally: &Tally, faulty: usize) {
        if !tally.answered.contains(tally.replier) && !self.passed_over.contains(&tally.replier) {
            self.passed_over.push_front(tally.replier);
            self.passed_over.truncate(faulty);
        }
    }
}

/// The answers to one read. Only the first of each replica counts.
#[derive(Debug)]
pub(super) struct Tally {
    replier: NodeId,
    pub(super) answered: NodeSet,
    results: Vec<Counted>,
}

#[derive(Debug)]
struct Counted {
    status: u8,
    /// That of a long value.
    digest: Option<[u8; 32]>,
    /// A short value, or a long one from the replier.
    value: Option<Box<[u8]>>,
    /// The lowest that a voter has named.
    index: Index,
    voters: usize,
}

/// One replica's result, borrowed from its frame.
pub(super) struct Vote<'a> {
    pub(super) index: Index,
    pub(super) status: u8,
    pub(super) form: Form,
    pub(super) bytes: &'a [u8],
}

/// How an attempt has ended.
pub(super) enum End<'a> {
    Accepted { index: Index, status: u8, value: &'a [u8] },
    Conflict,
}

impl Tally {
    pub(super) const fn new(replier: NodeId) -> Self {
        Self { replier, answered: NodeSet::EMPTY, results: Vec::new() }
    }

    /// Counts a result, or with `None` a refusal.
    pub(super) fn count(&mut self, from: NodeId, vote: Option<&Vote<'_>>) {
        if !self.answered.insert(from) {
            return;
        }
        let Some(&Vote { index, status, form, bytes }) = vote else { return };
        let (digest, value) = match form {
            Form::Values => (long_value_digest(bytes), Some(bytes)),
            Form::Digests if let Ok(digest) = bytes.try_into() => (Some(digest), None),
            Form::Digests => return,
        };
        let value = value.filter(|_| digest.is_none() || from == self.replier);
        let is_equal = |it: &&mut Counted| {
            let is_same = it.digest == digest && (digest.is_some() || it.value.as_deref() == value);
            it.status == status
                && mutant!(is_same, "votes: unordered results match although their values differ", true)
        };
        match self.results.iter_mut().find(is_equal) {
            Some(counted) => {
                (counted.voters, counted.index) = (counted.voters + 1, counted.index.min(index));
                if counted.value.is_none() {
                    counted.value = value.map(Box::from);
                }
            }
            None => {
                self.results.push(Counted { status, digest, value: value.map(Box::from), index, voters: 1 })
            }
        }
    }

    /// `None` while the attempt goes on. `matching` is f + 1.
    pub(super) fn end(&self, matching: usize) -> Option<End<'_>> {
        let needed = mutant!(2 * matching - 1, "votes: f + 1 unordered answers are enough", matching);
        if self.answered.len() < needed {
            return None;
        }
        match self.results.iter().find(|counted| counted.voters >= needed) {
            Some(&Counted { index, status, value: Some(ref value), .. }) => {
                Some(End::Accepted { index, status, value })
            }
            Some(_) if !self.answered.contains(self.replier) => None,
            _ => Some(End::Conflict),
        }
    }
}

#[cfg(test)]
mod tests;
